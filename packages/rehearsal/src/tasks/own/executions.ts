/** Combines the lease, the checkpoints, and the agents' events of a user's task into its executions. Pure. */
import { isQuietState } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import type { AgentEvent, Notice, OwnTask, StoredCheckpoint } from './facts.ts';

/** An execution whose program started. */
export interface OwnExecution {
  /** Starts at 1, and also counts the executions whose program did not start. */
  readonly number: number;
  readonly fencingToken: number;
  /** Null: it still runs. */
  readonly end: Attempt['end'];
  readonly exitCode: number | null;
  /** When its program started. */
  readonly startedMs: number;
  /** Time from the start of the program until it was asked to stop, or until it ended. It excludes the last uploads. */
  readonly workedMs: number;
  /** Computing time that the next execution had to repeat, according to the lease. It excludes the setup. */
  readonly redoneMs: number;
  /** Null: it started without a checkpoint. */
  readonly restored: StoredCheckpoint | null;
  /** True if it took an older state, because the execution before it failed with the newest one. */
  readonly isFallback: boolean;
  /** True if its node received an interruption notice before the execution ended. */
  readonly hadNotice: boolean;
  /** True if its lease expired before the end of the notice, while the node was still there. */
  readonly lostLease: boolean;
  /** When its node noticed that it had not renewed the lease in time, and ended it. Null: that did not happen. */
  readonly leaseExpiredMs: number | null;
  /** Null: the node did not stop the program. */
  readonly stop: Stop | null;
  /** What the leaving node planned for the task: see core/placement/evacuate.ts. */
  readonly plan: string | null;
  /** The upload of its last state, after the first signal. */
  readonly upload: Upload | null;
  /** Why the last attempt to upload a checkpoint failed, during a drain or before. Null: it succeeded, or there was none. */
  readonly uploadProblem: string | null;
  /** True if that attempt ran out of time. */
  readonly isUploadLate: boolean;
  /** True if the task has changed its files too often for that attempt. */
  readonly isRestless: boolean;
  /** Why it missed an interval after its last save. Null: it did not. */
  readonly overdueProblem: string | null;
  /** Its last checkpoint that the lease named. */
  readonly saved: StoredCheckpoint | null;
  /** For a task with `suspend`, how long its last dump took. Null: the node stopped it without one, or not at all. */
  readonly dumpMs: number | null;
  /** Null: it did not continue an image. */
  readonly restore: { readonly downloadMs: number; readonly restoreMs: number } | null;
  /** Why it gave up an image. Null: it did not. */
  readonly restartReason: string | null;
}

export interface Stop {
  /** When the program received the notification or SIGTERM. */
  readonly signaledMs: number;
  /** True if a notification reached a handler. */
  readonly notified: boolean;
  /** Time from the first signal to the last marker, or to the exit. */
  readonly saveMs: number;
  /** True if the program replaced its marker after the first signal. */
  readonly marked: boolean;
  /** `exit`: the program exited by itself. */
  readonly endedBy: 'exit' | 'SIGTERM' | 'SIGKILL';
  /** Time from the first signal to SIGTERM. Null: the program exited before. */
  readonly terminatedAfterMs: number | null;
  /** Time from the first signal to the end of the program. */
  readonly endedAfterMs: number;
}

export interface Upload {
  readonly seq: number;
  readonly ms: number;
  readonly bytes: number;
  /** False: no marker confirms that the files are consistent. */
  readonly confirmed: boolean;
}

/** A shell reports with this code that SIGTERM ended its child. */
const TERMINATED_IN_SHELL = 143;

/** Times in the log can be this much later than the events. */
const LOG_DELAY_MS = 50;

export const wasInterrupted = ({ end }: Pick<Attempt, 'end'>): boolean =>
  end === 'interrupted' || end === 'handed-off' || end === 'lost';

/** False: the node failed or lost its lease, without a chance to stop the task. */
export const wasDrained = ({ hadNotice, plan, stop }: OwnExecution): boolean =>
  hadNotice || plan !== null || stop !== null;

/** A program that has run for less time has not had a chance to save anything. */
export const MIN_WORK_MS = 2_000;

/** True if the program ended before it had begun to work, so that its end shows nothing about its saves. */
export const wasStarting = ({ workedMs, stop }: OwnExecution): boolean =>
  workedMs < MIN_WORK_MS && stop?.notified !== true && stop?.marked !== true;

/** True if a snapshot of the task failed on a disk without reflinks. */
export const lackedReflinks = ({ events }: OwnTask): boolean =>
  events.some(({ code }) => code === 'checkpoint-no-reflinks');

export const NO_REFLINKS =
  'This disk has no reflinks, with which real nodes also save one file that never rests, so the rehearsal cannot show whether they would miss these saves. To find out, set TMPDIR to a folder on XFS.';

export const isEmpty = (checkpoint: StoredCheckpoint | null): boolean =>
  checkpoint === null || checkpoint.contents?.files === 0;

/** False if the contents of one of them are unknown. */
export const hasSameFiles = (a: StoredCheckpoint | null, b: StoredCheckpoint | null): boolean =>
  a === b || (isEmpty(a) && isEmpty(b)) || (a?.contents != null && a.contents.digest === b?.contents?.digest);

/**
 * Checks if the program ended before it had saved. A program without a handler is not asked to save, and relies on its
 * regular checkpoints. One that uses no marker shows a save by its new files.
 */
export function wasCutShort({ stop, saved, restored }: OwnExecution): boolean {
  if (stop === null || stop.marked) return false;
  if (stop.endedBy === 'SIGKILL') return true;
  return stop.notified && (saved?.isConfirmed === true || hasSameFiles(saved ?? restored, restored));
}

export function executionsOf(task: OwnTask, notices: readonly Notice[]): OwnExecution[] {
  const attempts = task.lease?.attempts ?? [];
  return attempts.flatMap((attempt, index): OwnExecution[] => {
    const { fencingToken, instanceId, end, exitCode, redoneMs } = attempt;
    const events = task.events.filter(
      (event) => event.fencingToken === fencingToken && event.instanceId === instanceId,
    );
    const last = (...codes: readonly string[]) => events.findLast(({ code }) => codes.includes(code));
    const started = last('task-started');
    // If the agents' logs are not available, the lease is the only evidence.
    if (started === undefined && task.events.length > 0) return [];
    const startedMs = started?.atMs ?? attempt.startedMs;
    const nextMs = attempts[index + 1]?.startedMs ?? startedMs;
    const endedMs = attempt.endedMs ?? nextMs;
    // The node that takes over a lease counts the setup and the downloads as lost work, unless the lease has their time.
    // A slow setup would then look as if the checkpoints had failed.
    const wasTakenOver = end === 'lost' && last('task-failed') === undefined && attempt.setupMs === undefined;
    const preparedMs = wasTakenOver ? Math.max(0, startedMs - attempt.startedMs) : 0;
    const stop = stopOf(last('task-stopped'), last('task-evacuated'));
    const lastUpload = last('checkpoint-saved', 'checkpoint-failed', 'checkpoint-not-saved');
    const [dumped, continued] = [last('task-dumped'), last('task-restored')];
    const restored =
      started === undefined
        ? task.checkpoints.findLast((checkpoint) => checkpoint.fencingToken < fencingToken)
        : task.checkpoints.find(({ manifest }) => manifest === started.fields.restored);
    return [
      {
        number: index + 1,
        fencingToken,
        end,
        exitCode,
        startedMs,
        workedMs: Math.max(0, (stop?.signaledMs ?? last('task-exited')?.atMs ?? endedMs) - startedMs),
        redoneMs: Math.max(0, redoneMs - preparedMs),
        restored: restored ?? null,
        isFallback: last('task-run')?.fields.fallback === true,
        hadNotice: notices.some((notice) => notice.instanceId === instanceId && notice.atMs <= endedMs),
        lostLease:
          end === 'lost' &&
          notices.some((one) => one.instanceId === instanceId && one.atMs <= nextMs && nextMs < one.deadlineMs),
        // A node also loses the lease of a task that is canceled, but no work is repeated then.
        leaseExpiredMs:
          end === 'lost' || end === 'interrupted' ? (last('lease-expired', 'lease-lost')?.atMs ?? null) : null,
        stop,
        plan: textOf(last('task-evacuated'), 'kind'),
        upload: uploadOf(last('checkpoint-saved'), stop),
        // A save of the marker before the last one is as good as any if the markers follow each other quickly.
        uploadProblem:
          lastUpload?.code === 'checkpoint-saved' && redoneMs < MIN_WORK_MS ? null : textOf(lastUpload, 'why'),
        isUploadLate: lastUpload?.fields.isLate === true,
        isRestless: lastUpload?.fields.isRestless === true,
        overdueProblem: textOf(last('checkpoint-saved', 'checkpoint-overdue'), 'why'),
        saved: task.checkpoints.findLast((one) => one.fencingToken === fencingToken && !isQuietState(one)) ?? null,
        dumpMs: dumped?.fields.last === true ? numberOf(dumped, 'dumpMs') : null,
        restore:
          continued === undefined
            ? null
            : { downloadMs: numberOf(continued, 'downloadMs'), restoreMs: numberOf(continued, 'restoreMs') },
        restartReason: attempt.restartReason ?? textOf(last('task-not-restored'), 'why'),
      },
    ];
  });
}

/** @param evacuated logged with SIGTERM, if the program received it */
function stopOf(event: AgentEvent | undefined, evacuated: AgentEvent | undefined): Stop | null {
  if (event === undefined) return null;
  const { notified, marked, killed, signal, exitCode } = event.fields;
  const saveMs = numberOf(event, 'saveMs');
  const terminatedAfterMs = typeof event.fields.terminatedAfterMs === 'number' ? event.fields.terminatedAfterMs : null;
  const isTerminated = signal === 'SIGTERM' || exitCode === TERMINATED_IN_SHELL;
  // A program can run on after its last marker, so `saveMs` does not always end with the program.
  const signaledMs =
    marked === true && terminatedAfterMs !== null && evacuated !== undefined
      ? evacuated.atMs - terminatedAfterMs
      : event.atMs - saveMs;
  return {
    signaledMs,
    notified: notified === true,
    saveMs,
    marked: marked === true,
    endedBy: killed === true ? 'SIGKILL' : isTerminated ? 'SIGTERM' : 'exit',
    terminatedAfterMs,
    endedAfterMs: event.atMs - signaledMs,
  };
}

function uploadOf(event: AgentEvent | undefined, stop: Stop | null): Upload | null {
  if (event === undefined || stop === null || event.atMs < stop.signaledMs) return null;
  const [seq, ms, bytes] = [numberOf(event, 'seq'), numberOf(event, 'uploadMs'), numberOf(event, 'bytes')];
  // An upload that was in progress at the last marker has an older state.
  if (stop.marked && event.fields.last !== true && event.atMs - ms < stop.signaledMs + stop.saveMs - LOG_DELAY_MS) {
    return null;
  }
  return { seq, ms, bytes, confirmed: event.fields.confirmed !== false };
}

function textOf(event: AgentEvent | undefined, name: string): string | null {
  const value = event?.fields[name];
  return typeof value === 'string' ? value : null;
}

function numberOf({ fields }: AgentEvent, name: string): number {
  const value = fields[name];
  return typeof value === 'number' ? value : 0;
}
