/** Each part of an answer consists of frames. A frame is a line of JSON, followed by as many bytes as that line says. */
import { failure, type Result, success } from '../../result.ts';
import { optional, type ReadBy, type Readers } from '../../spec/field.ts';
import { MIB } from '../../units.ts';
import { argument, bytes, innerPath, readBounded } from '../queue/fields.ts';
import { LOG_PLACE } from '../queue/reports/live-log.ts';

const FRAMES = {
  /** The node is working on the request. */
  alive: {},
  stdout: {},
  stderr: {},
  /** The bytes of the log that end at this place. */
  log: LOG_PLACE,
  /** Bytes of the file that the next frame of the type `file` names. */
  data: { offset: bytes },
  /** The file consists of the data since the last such frame. All its other bytes are as the client has them. */
  file: { path: innerPath, size: bytes, isExecutable: (field) => field.boolean(false) },
  /** The node has gone through all files once more, and has found so many. */
  round: { files: bytes, size: bytes },
  note: { text: argument },
  end: {
    /** `refused` means that nothing was done, `stopped` that a part was, and `gone` that the execution had ended. */
    reason: (field) => field.oneOf('done', 'refused', 'stopped', 'timeout', 'gone'),
    /** This clause can follow "because". */
    why: optional(argument),
    exitCode: optional((field) => field.integer(0, 255)),
  },
} satisfies Record<string, Readers>;

type Type = keyof typeof FRAMES;
export type Frame<T extends Type = Type> = {
  [Name in Type]: { readonly type: Name } & ReadBy<(typeof FRAMES)[Name]>;
}[T];
export type End = Omit<Frame<'end'>, 'type'>;
export type ReceivedFrame = Frame & { readonly payload: Uint8Array };

export const frameLine = (frame: Frame, length: number): string => `${JSON.stringify({ ...frame, length })}\n`;

/** Skips the types of later releases. */
export function parseFrames(part: Uint8Array): Result<ReceivedFrame[]> {
  const frames: ReceivedFrame[] = [];
  const decoder = new TextDecoder();
  for (let at = 0; at < part.length;) {
    const start = part.indexOf(0x0a, at) + 1;
    if (start === 0) return failure('The answer ends within a line.');
    const end = readBounded('answer', decoder.decode(part.subarray(at, start)), MIB, (field) => {
      const type = field.at('type').word<Type>();
      const payload = part.subarray(start, start + field.at('length').integer(0, part.length - start));
      if (Object.hasOwn(FRAMES, type)) frames.push({ ...field.fields(FRAMES[type]), type, payload } as ReceivedFrame);
      return start + payload.length;
    });
    if (!end.ok) return end;
    at = end.value;
  }
  return success(frames);
}
