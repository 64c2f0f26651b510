/**
 * While a task runs, its node copies the end of its log to the bucket. So users can read it without access to the node,
 * and it outlives a node that fails. The object has one line of JSON, followed by the bytes of the log.
 */
import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import type { ReadBy, Readers } from '../../../spec/field.ts';
import { MIB, SECOND_MS } from '../../../units.ts';
import { readBounded } from '../fields.ts';

/** S3 cannot append to an object, so each copy sends up to this much again. */
export const LIVE_LOG_BYTES = MIB / 4;

/** A node stores this much of the end of a log. */
export const KEPT_LOG_BYTES = 32 * MIB;
/** The first line of a stored log whose start is missing. */
export const TRUNCATION_MARKER = '(truncated)\n';

/** Each copy costs a request. A task that ends within the first delay needs none, and a long one gets few. */
export const liveLogDelayMs = (runningMs: number): number =>
  Math.min(30 * SECOND_MS, Math.max(5 * SECOND_MS, runningMs / 2));

/** The bucket of a local cluster costs nothing. */
export const LOCAL_LOG_DELAY_MS = 2 * SECOND_MS;

/** A user waits for the output of a setup, and a node runs few of them. */
export const setupLogDelayMs = (runningMs: number): number => Math.min(30 * SECOND_MS, SECOND_MS + runningMs / 10);

export const LOG_PLACE = {
  /** This is 0 at first, and changes each time the node empties the log file: see agent/drivers/log-file.ts. */
  part: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  /** The size of the log file. The copy ends there, and can begin in the part before it. */
  endByte: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
} satisfies Readers;

/** Tells a reader which bytes of a copy are new. */
export interface LogPlace extends ReadBy<typeof LOG_PLACE> {}

export const liveLogHeader = ({ part, endByte }: LogPlace): string =>
  `${JSON.stringify({ format: FORMAT.liveLog, part, endByte })}\n`;

export const parseLiveLogHeader = (line: string): Result<LogPlace> =>
  readBounded('log', line, 1_024, (field) => {
    field.format(FORMAT.liveLog);
    return field.fields(LOG_PLACE);
  });
