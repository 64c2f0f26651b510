/** The names of what a run of the end-to-end test creates. Each contains the ID of the run, so no other cluster has it. */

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

/** This stack is the first that a run creates, and the last that it deletes. */
export const TIMER_STACK = /^synkti-e2e-([\da-f]{6})-timer$/;
