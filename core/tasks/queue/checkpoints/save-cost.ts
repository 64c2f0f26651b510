import type { Field, ReadBy, Readers } from '../../../spec/field.ts';
import { bytes } from '../fields.ts';

const SAVE_COST = {
  /** The total size of the files whose metadata had changed. */
  readBytes: bytes,
  /** The size of the contents that were uploaded. */
  sentBytes: bytes,
  durationMs: (field) => field.integer(1, Number.MAX_SAFE_INTEGER),
} satisfies Readers;

export interface SaveCost extends ReadBy<typeof SAVE_COST> {}

export const readSaveCost = (field: Field): SaveCost => field.kept(SAVE_COST);
