/** The result of the user's job, and its check. Pure. */

import { type Evidence, type Finding, seconds } from '@synkti/client/checks';
import { countText } from '@synkti/core/text/format';
import { showDuration } from '@synkti/core/text/values';

export interface JobFacts {
  readonly command: string;
  readonly startedMs: number;
  readonly endedMs: number;
  /** Null: a signal ended the job, or it could not start. */
  readonly exitCode: number | null;
  /** How the job ended, for example `exited with code 3`. */
  readonly ending: string;
  /** The time limit, if the rehearsal stopped the job because of it. Otherwise null. */
  readonly exceededMs: number | null;
  readonly lastLines: readonly string[];
}

export const JOB_CHECK_TEXT = { 'job-succeeds': 'Your job exits with code 0' } as const;

export function jobFinding({ incidents }: Evidence, job: JobFacts): Finding {
  const { startedMs, endedMs, exitCode, ending, exceededMs, lastLines } = job;
  const during = incidents.filter(({ atMs }) => atMs <= endedMs).length;
  const figure = `ran for ${seconds(endedMs - startedMs)}, during ${during} of ${countText(incidents.length, 'node loss', 'node losses')}`;
  if (exceededMs !== null) {
    const because = `it still ran after ${showDuration(exceededMs)}. If it needs more time, raise --run-limit.`;
    return { figure, because: [because] };
  }
  if (exitCode === 0) return { figure, because: [] };
  const last = lastLines.at(-1);
  return { figure, because: [`it ${ending}${last === undefined ? '' : `. Its last output: ${last}`}`] };
}

/** Warns about a job that ended before the scenario could affect it. Null: it did not. */
export function earlyJobText({ exitCode, endedMs }: JobFacts, incidents: Evidence['incidents']): string | null {
  if (exitCode !== 0 || incidents.length === 0 || incidents.some(({ atMs }) => atMs <= endedMs)) return null;
  return 'Your job ended before the first node was lost, so this run does not show that it survives a loss. Let it run longer, or interrupt a node earlier, for example with --interrupt 1@1s.';
}
