/** Takes the samples from which the worker tells whether a task is idle: see core/tasks/worker/running/activity.ts. */
import { statSync } from 'node:fs';
import type { ActivitySample } from '@synkti/core/tasks/worker/running/activity';
import { SECOND_MS } from '@synkti/core/units';
import { plainBytes, readAfter } from '../../drivers/log-file.ts';
import type { Program } from './program.ts';

/** The lines that the agent adds to a log, such as the one about a missed checkpoint. */
const AGENT_LINES = /^(synkti: .*\n)+$/;
const MAX_AGENT_BYTES = 4_096;

/**
 * Returns a function that tells whether the program has written to its log since the previous call. Lines that the
 * agent has added do not count.
 */
export function watchOutput(logPath: string): () => boolean {
  let position = { part: 0, endByte: 0 };
  let modifiedMs = 0;
  return () => {
    try {
      const { size, mtimeMs } = statSync(logPath);
      // A shell that writes to /dev/stderr empties the log first, so the size can stay the same.
      if (size === position.endByte && (size === 0 || mtimeMs === modifiedMs)) return false;
      const { part, bytes } = readAfter(logPath, position, MAX_AGENT_BYTES);
      position = { part, endByte: size };
      modifiedMs = mtimeMs;
      return bytes.length === MAX_AGENT_BYTES || !AGENT_LINES.test(plainBytes(bytes).toString('latin1'));
    } catch (error) {
      // A container has no log before its first output. After any other error, the program must not pass for silent.
      return (error as NodeJS.ErrnoException).code !== 'ENOENT';
    }
  };
}

/** The setups that run on this node, by the paths of their logs. Several tasks can wait for the same one. */
export const runningSetups = new Map<string, Pick<Program, 'sampleUsage'>>();

const SETUP_SAMPLE_MS = 10 * SECOND_MS;

/** Samples the setup with this log whenever it runs. Returns the function that ends this. */
export function watchSetup(logPath: string, onSample: (sample: ActivitySample) => void): () => void {
  const hasNewOutput = watchOutput(logPath);
  let hasSampled = false;
  const timer = setInterval(() => {
    const setup = runningSetups.get(logPath);
    if (setup === undefined) return;
    hasSampled = true;
    onSample({ hasWritten: hasNewOutput(), cpuMs: setup.sampleUsage()?.cpuMs ?? null, gpuPercents: [] });
  }, SETUP_SAMPLE_MS);
  return () => {
    clearInterval(timer);
    // The end of the setup is progress, and the program may not start for a while.
    if (hasSampled) onSample({ hasWritten: true, cpuMs: null, gpuPercents: [] });
  };
}
