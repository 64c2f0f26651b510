/**
 * Limits the sum of what the reconciler reads of `tasks/`. Everybody who may submit tasks can write there. A limit for
 * each object would still let many large ones exhaust the function's memory or time, and no slot would be repaired.
 */

import type { ListedObject } from '../cloud/fallback-calls.ts';
import { callAll, type Script } from '../cloud/script.ts';

/** An object may have grown by this much since its listing. This charge also limits the number of small objects. */
const SLACK_BYTES = 1_024;

export interface ReadBudget {
  bytesLeft: number;
}

/**
 * Reads as many of the objects as the budget allows, and returns their texts by key. It leaves out those that are too
 * large, are gone, or cannot be read. A request accepts only what it was charged, because a listing can be outdated.
 */
export function* readWithin(
  budget: ReadBudget,
  bucket: string,
  objects: readonly ListedObject[],
  maxObjectBytes: number,
): Script<Map<string, string>> {
  const reads = objects.flatMap(({ key, bytes }) => {
    const maxBytes = bytes + SLACK_BYTES;
    if (bytes > maxObjectBytes || maxBytes > budget.bytesLeft) return [];
    budget.bytesLeft -= maxBytes;
    return { op: 'readObject', bucket, key, maxBytes } as const;
  });
  const texts = new Map<string, string>();
  for (const { call, outcome } of yield* callAll(reads)) {
    if (outcome.ok && outcome.value !== null) texts.set(call.key, outcome.value);
  }
  return texts;
}
