/** Up to 0.10.0, an execution that saved whole files stored the cost of its slow saves beside its manifests. */
import { optional, type Readers } from '../../spec/field.ts';
import type { SaveCost } from '../../tasks/queue/checkpoints/save-cost.ts';
import { bytes, readBounded } from '../../tasks/queue/fields.ts';

const LAST_UPLOAD = {
  bytes,
  readBytes: optional(bytes),
  durationMs: (field) => field.integer(1, Number.MAX_SAFE_INTEGER),
} satisfies Readers;

/** Returns the key of the object that may have the cost of a checkpoint whose reference lacks it. */
export const saveCostKey = (manifestKey: string): string => manifestKey.replace(/[^/]*$/, 'last-upload');

export function parseSaveCost(text: string): SaveCost | null {
  const last = readBounded('last upload', text, 1_024, (field) => field.fields(LAST_UPLOAD));
  if (!last.ok) return null;
  const { bytes: sentBytes, readBytes = sentBytes, durationMs } = last.value;
  return { readBytes, sentBytes, durationMs };
}
