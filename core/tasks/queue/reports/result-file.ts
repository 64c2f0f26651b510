/** What a lease says about the file SYNKTI_RESULT_FILE of the execution that has completed its task. */
import { type Field, optional, type ReadBy, type Readers } from '../../../spec/field.ts';
import { MIB } from '../../../units.ts';

/** A result of this size is in the record, so that a list of a sweep needs no request for each task. */
export const MAX_INLINE_RESULT_BYTES = 4_096;
/** A log holds as much before it is rotated, so whatever a program could print, it can also write. */
export const MAX_RESULT_BYTES = 8 * MIB;
export const RESULT_TOO_LARGE = `has more than ${MAX_RESULT_BYTES / MIB} MiB`;

const text = (field: Field): string =>
  field.text(/^[\s\S]{0,4096}$/, `text of at most ${MAX_INLINE_RESULT_BYTES} characters`);

/** If it has neither `text` nor `problem`, the contents are at `resultKey`. */
const RESULT_FILE = {
  /** The contents as the program wrote them. They stay text, because a parser would round long integers. */
  text: optional(text),
  /** Why the node has not stored the file, as the end of a sentence about it. */
  problem: optional(text),
} satisfies Readers;

export interface ResultFile extends ReadBy<typeof RESULT_FILE> {}

export const readResultFile = (field: Field): ResultFile => field.kept(RESULT_FILE);
