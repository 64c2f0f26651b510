/** Where the time before the start of an execution's program went. It only informs users. */
import { type Field, optional, type ReadBy, type Readers, read } from '../../../spec/field.ts';
import { wallTime } from '../fields.ts';
import type { AttemptExtras } from './attempt-extras.ts';

const span = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);

const NODE_BOOT = {
  /** When EC2 launched the node. */
  launchedMs: wallTime,
  /** When the node could first run tasks. */
  readyMs: wallTime,
} satisfies Readers;

export interface NodeBoot extends ReadBy<typeof NODE_BOOT> {}

/** A step is absent if the task lacks it. The data, the packages, and the image are fetched at the same time. */
const START_TIMES = {
  /** The time from the claim of the task to the start of its program. */
  totalMs: span,
  dataMs: optional(span),
  /** This includes the download and the copy of the working folder. */
  packagesMs: optional(span),
  imageMs: optional(span),
  restoreMs: optional(span),
  /** This is absent if the node was ready before the task was submitted. */
  boot: optional((field): NodeBoot => field.fields(NODE_BOOT)),
} satisfies Readers;

export interface StartTimes extends ReadBy<typeof START_TIMES> {}

/** Returns null if the program has not started, or if the times are missing or damaged. */
export function startTimesOf({ start }: AttemptExtras): StartTimes | null {
  const times = read('start', JSON.stringify(start ?? null), (field) => field.fields(START_TIMES));
  return times.ok ? times.value : null;
}
