/**
 * Detects crash loops, and terminates a node whose agent cannot run. Such a node would otherwise cost money and block
 * its slot.
 *
 * The agent records each start in a file, and deletes the file when it exits cleanly. Five starts within five minutes
 * are a crash loop: the controller then drains the node, which launches a replacement and terminates the instance. If
 * the agent crashes twice more, it terminates the instance without starting the controller.
 */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CloudCall, Outcome } from '@synkti/core/cloud/calls';
import { messageOf } from '@synkti/core/text/error-message';
import { MINUTE_MS } from '@synkti/core/units';

type StartAssessment = 'normal' | 'crash-loop' | 'unrecoverable';

interface RecordedStart {
  readonly assessment: StartAssessment;
  /** Why the start could not be written to the file, or null if it was. */
  readonly problem: string | null;
}

export const CRASH_LOOP_STARTS = 5;
export const MAX_FAILED_STARTS = 7;
const CRASH_LOOP_WINDOW_MS = 5 * MINUTE_MS;
const MAX_RECORDED_STARTS = 20;

const TERMINATE_TIMEOUT_MS = 5_000;
const MAX_TERMINATE_ATTEMPTS = 100;
const FIRST_RETRY_DELAY_MS = 500;
const MAX_RETRY_DELAY_MS = 30_000;

const startsFile = (stateDir: string): string => join(stateDir, 'starts.json');

/** @param startsMs the times of all starts since the last clean exit, including the current one */
export function evaluateStarts(startsMs: readonly number[], nowMs: number): StartAssessment {
  const recentStarts = startsMs.filter((startMs) => startMs <= nowMs && nowMs - startMs < CRASH_LOOP_WINDOW_MS).length;
  if (recentStarts >= MAX_FAILED_STARTS) return 'unrecoverable';
  return recentStarts >= CRASH_LOOP_STARTS ? 'crash-loop' : 'normal';
}

/**
 * Records and assesses this start. If the state folder is not writable, the agent runs but cannot detect crash loops.
 */
export function recordStart(stateDir: string, nowMs: number): RecordedStart {
  const starts = [...readStarts(startsFile(stateDir)), nowMs].slice(-MAX_RECORDED_STARTS);
  let problem: string | null = null;
  try {
    mkdirSync(stateDir, { recursive: true });
    writeFileSync(startsFile(stateDir), JSON.stringify(starts));
  } catch (error) {
    problem = `Cannot write to the state folder ${stateDir}: ${messageOf(error)}`;
  }
  return { assessment: evaluateStarts(starts, nowMs), problem };
}

export function recordCleanExit(stateDir: string): void {
  try {
    rmSync(startsFile(stateDir), { force: true });
  } catch {
    // The only consequence is that the next agent counts this run as a crash.
  }
}

/** A missing or damaged file counts as no earlier starts. */
function readStarts(path: string): number[] {
  try {
    const stored: unknown = JSON.parse(readFileSync(path, 'utf8'));
    if (!Array.isArray(stored)) return [];
    return stored.filter((startMs): startMs is number => Number.isFinite(startMs)).slice(-MAX_RECORDED_STARTS);
  } catch {
    return [];
  }
}

/**
 * Asks EC2 to terminate this instance, and retries with a backoff. Returns null once EC2 accepts the call. Otherwise,
 * it returns the last error, and the caller must power off the machine instead.
 */
export async function terminateSelf(
  instanceId: string,
  terminate: (call: CloudCall & { readonly op: 'terminate' }, timeoutMs: number) => Promise<Outcome>,
  pause: (ms: number) => Promise<void>,
): Promise<string | null> {
  let lastError = '';
  for (let attempt = 0; attempt < MAX_TERMINATE_ATTEMPTS; attempt++) {
    const outcome = await terminate({ op: 'terminate', instanceId }, TERMINATE_TIMEOUT_MS);
    if (outcome.ok) return null;
    lastError = `${outcome.error.code}: ${outcome.error.message}`;
    // A retry cannot fix a configuration error, such as a missing permission.
    if (outcome.error.kind === 'configuration') break;
    await pause(Math.min(MAX_RETRY_DELAY_MS, FIRST_RETRY_DELAY_MS * 2 ** attempt));
  }
  return lastError;
}
