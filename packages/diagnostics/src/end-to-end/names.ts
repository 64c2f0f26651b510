/** The names of what a run of the end-to-end test creates. Each contains the ID of the run, so no other cluster has it. */
import { hash32 } from '@synkti/core/rng';

export const PARTS = ['job', 'web', 'gpu'] as const;
export type Part = (typeof PARTS)[number];

/** @param run six hexadecimal digits */
export const clusterOf = (run: string, part: Part): string => `e2e-${run}-${part}`;

/**
 * The names of the run's stacks start with this. So do those of their buckets and roles: CloudFormation shortens the name of
 * a stack there, but not below 24 characters.
 */
export const prefixOf = (run: string): string => `synkti-e2e-${run}-`;

export const stackOf = (run: string, part: Part | 'timer'): string => `${prefixOf(run)}${part}`;

/** The last two digits of a run's ID are a checksum, so that a user's own cluster, such as `e2e-202701-job`, is no run. */
export const runOf = (digits: string): string => `${digits}${(hash32(digits) % 256).toString(16).padStart(2, '0')}`;

/** Returns the run to which the name of a cluster, stack, bucket, or parameter belongs, or null. */
export function runIn(name: string): string | null {
  const [, run = '', digits = ''] =
    /^(?:synkti-|\/synkti\/)?e2e-(([\da-f]{4})[\da-f]{2})-(?:job|web|gpu|timer)(?:$|[-/])/.exec(name) ?? [];
  return run === runOf(digits) ? run : null;
}

/** This stack is the first that a run creates, and the last that it deletes. */
export const TIMER_STACK = /^synkti-e2e-([\da-f]{6})-timer$/;
