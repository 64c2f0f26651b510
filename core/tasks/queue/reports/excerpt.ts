/**
 * The `tail` of a lease is the program's own log, and often its result, so it stays exact. If the program has printed one
 * of its secrets there, the lease also has an `excerpt` without it. Messages, pages, and reasons of failures quote that.
 */
import { truncateTail } from '../leases.ts';
import type { Lease } from '../task.ts';
import { keptOf, tailHash } from './tail-facts.ts';

export type Quotable = Pick<Lease, 'tail' | 'excerpt'>;

/**
 * Returns the end of a task's output for a quotation. It is empty if the excerpt belongs to another tail: a node that
 * does not know the field keeps it, and the program has probably printed its secret there too.
 */
export function excerptOf(lease: Quotable | null | undefined): string {
  const { tail = '', excerpt } = lease ?? {};
  if (excerpt === undefined) return tail;
  return excerpt.tailHash === tailHash(tail) ? excerpt.text : '';
}

/** Returns a lease that is safe to show as a whole. Its tail can differ, so it has no facts about that. */
export function withoutSecrets(lease: Lease): Lease {
  const { excerpt: _, tailFacts: __, ...rest } = lease;
  return { ...rest, tail: excerptOf(lease) };
}

/** @param masked the same text as `tail`, without its secrets */
export const quotable = (tail: string, masked = tail): Quotable =>
  masked === tail ? { tail } : { tail, excerpt: { text: masked, tailHash: tailHash(tail) } };

/**
 * Returns the lease with the excerpt for its tail.
 * @param output the tail before the node has added its own lines, which can also have pushed out its start
 */
export function withExcerpt(lease: Lease, output: Quotable | undefined): Lease {
  const { excerpt: _, ...rest } = lease;
  if (output?.excerpt === undefined) return rest;
  const kept = keptOf(output.tail, lease.tail);
  return { ...rest, ...quotable(lease.tail, truncateTail(excerptOf(output) + lease.tail.slice(kept.length))) };
}
