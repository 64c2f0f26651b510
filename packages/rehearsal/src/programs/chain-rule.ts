/**
 * The computation of example tasks: a chain of digests. Tasks cannot guess, skip, or reorder steps, and a check can compute
 * the correct result quickly.
 */
import { createHash } from 'node:crypto';

/** Digests per step. This is some work for a processor, and little for a machine with many tasks. */
const ROUNDS = 16;

/** Digest before the first step. */
export const chainStart = (seed: string): string => sha256(`synkti chain ${seed}`);

/** Digest after step `step`. Steps start at 1. */
export function chainStep(digest: string, step: number): string {
  let next = digest;
  for (let round = 0; round < ROUNDS; round++) next = sha256(`${next} ${step} ${round}`);
  return next;
}

export function chainDigest(seed: string, steps: number): string {
  let digest = chainStart(seed);
  for (let step = 1; step <= steps; step++) digest = chainStep(digest, step);
  return digest;
}

/**
 * Saved state of a task: its digest, stretched to a realistic size. Each step changes all of it. Nothing in it repeats,
 * because a save uploads equal chunks only once.
 */
export const chainState = (digest: string, kib: number): string =>
  createHash('shake128', { outputLength: Math.max(32, kib * 512) })
    .update(digest)
    .digest('hex');

/** Last output line of a completed task. */
export const resultLine = (digest: string): string => `result ${digest}`;

/** Finds the result in the output of a task. Null: there is none. */
export const resultIn = (tail: string): string | null => /^result ([0-9a-f]{64})\s*$/m.exec(tail)?.[1] ?? null;

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');
