/** The fields of an attempt that only inform users. No decision depends on them. */
import { type Field, optional, type ReadBy, type Readers } from '../../spec/field.js';

/** The maximum length of a lease's `saveProblem`. */
export const MAX_SAVE_PROBLEM = 200;

const USAGE = {
  /** The most memory that the program's processes held at one time. */
  peakMemoryMiB: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  /** The CPU time of all its processes and threads together. */
  cpuMs: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
} satisfies Readers;

/** What an execution has used, as far as the node's samples show. */
export interface Usage extends ReadBy<typeof USAGE> {}

export const saveProblem = (field: Field): string =>
  field.text(/^[\s\S]{0,200}$/, `text of at most ${MAX_SAVE_PROBLEM} characters`);

/** Nodes before 0.4 write none of these fields. */
export const ATTEMPT_EXTRAS = {
  /** This is absent if the node took no sample. */
  usage: optional((field): Usage => field.kept(USAGE)),
  /** Why the last checkpoint of the execution could not be saved, if that cost work. */
  saveProblem: optional(saveProblem),
} satisfies Readers;

export interface AttemptExtras extends ReadBy<typeof ATTEMPT_EXTRAS> {}
