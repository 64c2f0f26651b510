/** The progress of example tasks. Each execution writes one line about itself, in its own file. */
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { jsonIn } from '@synkti/core/text/json';
import type { Execution } from './facts.ts';

/** All lines have this length, so that each write replaces the whole line. */
const LENGTH = 240;

export const executionText = (execution: Execution): string => `${JSON.stringify(execution).padEnd(LENGTH - 1)}\n`;

/** Returns null for any other text, for example an empty file. */
export function parseExecution(text: string): Execution | null {
  const execution = (jsonIn(text) ?? {}) as Partial<Execution>;
  const { task, startedMs, endedMs, from, to, state } = execution;
  if (typeof task !== 'string' || (state !== 'running' && state !== 'done' && state !== 'torn')) return null;
  return [startedMs, endedMs, from, to].every(Number.isFinite) ? (execution as Execution) : null;
}

/** Folder in which the tasks of a run write their progress. */
export function executionLogFolder(runDir: string): string {
  const folder = join(runDir, 'witness');
  mkdirSync(folder, { recursive: true });
  return folder;
}

/**
 * Reads the files of all executions, sorted by their start.
 *
 * @param keyOf finds the key of a task by its ID
 */
export const readExecutionLogs = (folder: string, keyOf: (id: string) => string): Execution[] =>
  readdirSync(folder)
    .flatMap((name) => parseExecution(readFileSync(join(folder, name), 'utf8')) ?? [])
    .map((execution) => ({ ...execution, task: keyOf(execution.task) }))
    .sort((a, b) => a.startedMs - b.startedMs || (a.task < b.task ? -1 : 1));
