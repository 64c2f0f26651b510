import type { CloudResult } from '../cloud/calls.ts';
import { type CloudScript, call } from '../cloud/script.ts';
import { success } from '../result.ts';
import type { Spec } from '../spec/spec.ts';
import { type WallMs, wallMs } from '../time.ts';
import { parseSize, type SizeRecord } from './size.ts';

interface StoredSize {
  /** The size record, or null if it is missing or invalid. */
  readonly record: SizeRecord | null;
  /** The ETag for a conditional write, or null if the object does not exist. */
  readonly etag: string | null;
  readonly changedMs: WallMs;
}

const NO_SIZE: StoredSize = { record: null, etag: null, changedMs: wallMs(0) };

/** Reads the size record. Only a cluster that scales automatically has one. */
export function* readSize({ scaling, bucket }: Spec): CloudScript<CloudResult<StoredSize>> {
  if (scaling === undefined) return success(NO_SIZE);
  const stored = yield* call({ op: 'readSize', bucket });
  if (!stored.ok) return stored;
  if (stored.value === null) return success(NO_SIZE);
  const { text, etag, changedMs } = stored.value;
  const parsed = parseSize(text);
  return success({ record: parsed.ok ? parsed.value : null, etag, changedMs });
}
