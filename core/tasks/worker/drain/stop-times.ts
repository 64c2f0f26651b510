/**
 * Divides the time of a drain among the steps that stop a task with checkpoints:
 *
 *     notification --- save --- SIGTERM --- stop timeout --- SIGKILL --- upload --- final writes --- deadline
 *
 * The computed times are upper limits. A checkpoint marker ends the wait for SIGTERM early, and the program's exit ends
 * both waits.
 */
import { HOUR_MS, MINUTE_MS } from '../../../units.ts';
import { DEFAULT_STOP_TIMEOUT_MS } from '../../queue/task.ts';

/** How long tasks have to stop and upload their state in a drain that has no deadline. */
export const MAX_STOP_MS = HOUR_MS;
/**
 * How long to wait for a marker after a notification, unless the stop timeout is longer. The wait needs a limit because
 * some runtimes catch SIGUSR1 without saving anything. A task with the default stop timeout also gets this long after
 * SIGTERM.
 */
export const SAVE_WAIT_MS = 2 * MINUTE_MS;
/** The stop timeout gets at most this share of the window. Even programs that stop at once often have a long one. */
const MAX_STOP_SHARE = 0.5;
/** The upload gets at least this share, because the size of a state is unknown until the task has written it. */
const MIN_UPLOAD_SHARE = 0.1;
/** The estimated upload time is multiplied by this factor, in case it is too low. */
const UPLOAD_MARGIN = 1.25;
/** An estimate that is only a guess, or that exceeds the window anyway, is capped at this share. */
const MAX_UNCERTAIN_UPLOAD_SHARE = 0.3;

/** Both times are in milliseconds after the start of the drain. */
export interface StopTimes {
  /** When a notified task is sent SIGTERM even if it has not marked a checkpoint. */
  readonly terminateMs: number;
  /** When the program must have exited, so that there is still time for the upload. */
  readonly killMs: number;
}

/**
 * @param windowMs the time from the start of the drain until the uploads must be complete
 * @param uploadMs the estimated time to upload the state of all tasks on the node
 */
export function stopTimes(windowMs: number, uploadMs: number, stopTimeoutMs: number): StopTimes {
  const killMs = Math.max(0, windowMs - Math.max(windowMs * MIN_UPLOAD_SHARE, uploadMs * UPLOAD_MARGIN));
  const terminateMs = Math.min(
    killMs - Math.min(stopTimeoutMs, windowMs * MAX_STOP_SHARE),
    Math.max(SAVE_WAIT_MS, stopTimeoutMs),
  );
  return { terminateMs: Math.max(0, Math.floor(terminateMs)), killMs: Math.floor(killMs) };
}

/**
 * Returns how much time to set aside for uploads. A program that is killed while it saves leaves nothing to upload, so
 * the upload may take most of the window only if its estimate is based on a measured rate and fits. In all other cases,
 * the node lets the program save first, and then uploads what it can.
 */
export const uploadBudgetMs = (windowMs: number, estimateMs: number, isMeasured: boolean): number =>
  isMeasured && estimateMs < windowMs ? estimateMs : Math.min(estimateMs, windowMs * MAX_UNCERTAIN_UPLOAD_SHARE);

/**
 * Returns the longest time between SIGTERM and SIGKILL for a task that saves its state on a draining node. The user did
 * not choose the default timeout, so it must not cut short a save for which there is still time.
 */
export const saveTimeoutMs = (stopTimeoutMs: number): number =>
  stopTimeoutMs === DEFAULT_STOP_TIMEOUT_MS ? SAVE_WAIT_MS : stopTimeoutMs;
