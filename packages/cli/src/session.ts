/** The AWS session of a command, and its output. */

import { openSession, type Session } from '@synkti/client';
import type { LocalOptions } from '@synkti/client/local';
import { completeCommands, wrapAroundCommands } from '@synkti/client/terminal';
import { type Colors, colorsOf, type SessionFlags } from './flags.ts';
import { codePrompt } from './mfa.ts';
import { writeNotes } from './notes.ts';
import { writeError, writeOut } from './terminal.ts';

export interface CommandSession extends Session {
  readonly json: boolean;
  readonly colors: Colors;
  /** Adds the flags of this command to the commands that a text suggests. */
  readonly suggest: (text: string) => string;
}

/** Prints the result of a command. */
export const printResult = ({ json }: CommandSession, result: object, text: () => string): void =>
  writeOut(json ? `${JSON.stringify({ format: 1, ...result }, null, 2)}\n` : text());

/** Opens a session for one command. It reduces an error of the SDK to a short message. */
export async function withSession<T>(
  flags: SessionFlags,
  work: (session: CommandSession) => Promise<T>,
  local: Pick<LocalOptions, 'submits' | 'isBrief'> = {},
): Promise<T> {
  const suggest = (text: string): string => completeCommands(text, flags);
  const onNote = (text: string): void => writeError(`${wrapAroundCommands(suggest(text), 80).join('\n')}\n`);
  const session = Object.assign(await openSession(flags, process.env, { askForCode: codePrompt(), ...local, onNote }), {
    json: flags.json === true,
    colors: colorsOf(flags),
    suggest,
  });
  if (session.regionNote) writeNotes([{ text: session.regionNote }]);
  try {
    return await work(session);
  } catch (error) {
    throw session.explain(error);
  } finally {
    if (process.env.SYNKTI_DEBUG !== undefined) {
      for (const { name, tookMs, ok } of session.calls) {
        writeError(`${name} ${Math.round(tookMs)} ms${ok ? '' : ' failed'}\n`);
      }
    }
    if (local.isBrief && session.local?.isNew) await session.local.stopIfIdle();
    session.close();
  }
}
