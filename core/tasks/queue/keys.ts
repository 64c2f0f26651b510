/**
 * The task queue is a set of objects in the cluster's bucket. This file builds and parses their keys. Below, `<task>`
 * stands for `<id>.<run>`, `<token>` for a fencing token, and `<time>` for wall time in base 36.
 *
 *     tasks/open/<9 - priority>-<time>-<task>                  a TaskSpec; a listing returns the queue in order
 *     tasks/open/<9 - priority>-<time>-<task>+<from>-<to>      an array part (arrays/arrays.ts)
 *     tasks/blocked/<task>.<time>[.<ID it waits for>...]       a Gate, which holds tasks back (gates/gate.ts)
 *     tasks/blocked/_reserved/<time>-<random>-<n>              the IDs that a command is submitting (store/reservation.ts)
 *     tasks/submitted                                          rewritten after each submission, for an S3 event and idle nodes
 *     tasks/lease/<task>                                       the Lease, until the task is archived
 *     tasks/ended/<time>-<instance or "cli">-<n>.jsonl         a journal with several TaskRecords
 *     tasks/index/<name>.json                                  which journals have a task (store/journal-index.ts)
 *     tasks/failed/<task>.json                                 a failed task's TaskRecord, with its log
 *     tasks/unsaved/<time>-<task>.json                         a report of a missed checkpoint (checkpoints/unsaved.ts)
 *     tasks/unsaved/<time>-<task>-idle.json                    a report of a task that may hang (reports/idleness.ts)
 *     tasks/logs/<task>/<token>.log                            the full output, if it exceeds the lease's tail
 *     tasks/logs/<task>/<token>.streams                        the same, with marks around stderr (reports/streams.ts)
 *     tasks/logs/<task>/<token>.stdout[-unchecked]             all of stdout, if the user has redirected it to a file
 *     tasks/logs/<task>/<token>.live                           the end of the output so far (reports/live-log.ts)
 *     tasks/logs/<task>/<token>.setup[-reused]                 the same for the setup, or for one that had run before
 *     tasks/logs/<task>/<token>.notes                          what the node tells the user (reports/notes.ts)
 *     tasks/logs/<task>/<token>.result                         a result file that exceeds the lease (reports/result-file.ts)
 *     tasks/logs/<task>/<token>.curves                         the history of the reported numbers (reports/curves.ts)
 *     tasks/logs/<task>/<token>.versions.<subject>.<digest>    the versions that the execution has used (../versions/pins.ts)
 *     tasks/logs/versions/<ID>/<subject>.<digest>.json         the versions of a submission (../versions/pins.ts)
 *     tasks/logs/idle/<instance>                               the tasks that are idle on a node (reports/idleness.ts)
 *     tasks/logs/nodes/<instance>                              what a node can do (nodes/abilities.ts)
 *     tasks/logs/progress/<ID>.json                            the members of an array that are done (gates/progress.ts)
 *     tasks/outputs/<task>/<token>/<path>                      the output folder's files, under their own names
 *     tasks/workdirs/<sha256>.zip                              a working folder, which tasks can share
 *     tasks/workdirs/<sha256>.json, pieces/<sha256>            data from the submitter's machine (data/local-data.ts)
 *     tasks/workdirs/sources/<stem>/<old ID>/<new ID>          a hint that one task continues another (newer-work.ts)
 *     tasks/checkpoints/<task>/<token>/<seq>.json              a checkpoint's Manifest
 *     tasks/checkpoints/<task>/<token>/<seq>.details           its times, links, and names (checkpoints/checkpoint-details.ts)
 *     tasks/checkpoints/<task>/<token>/<seq>.states.json       see checkpoints/checkpoint-states.ts
 *     tasks/checkpoints/<task>/<token>/data                    the objects in S3 that the execution got (data/data-versions.ts)
 *     tasks/checkpoints/<task>/<token>/packs/<seq>-<random>    chunks of files (chunks/chunk.ts)
 *     tasks/checkpoints/kept/<task>/<token>/<path>             what an execution without an output has left (files/kept-files.ts)
 *     tasks/checkpoints/kept/<task>/<token>.summary            the KeptFiles for that folder
 *
 * The object in `tasks/open/` is called the task's open object. A task without one must not run.
 *
 * To archive a finished task, a node writes its record to a journal, deletes its open object, and after a delay
 * deletes its checkpoints and its lease. Each step is idempotent. worker/queue/archive.ts explains the order.
 */

import type { WallMs } from '../../time.ts';
import { DAY_MS } from '../../units.ts';
import { ARRAY_KEY } from './fields.ts';
import { type Run, taskKey } from './task.ts';

export const TASKS = 'tasks/';
export const OPEN = 'tasks/open/';
export const BLOCKED = 'tasks/blocked/';
/** These objects are no gates. They are in this folder because submitters may both write to it and delete from it. */
export const RESERVATIONS = `${BLOCKED}_reserved/`;
/** The S3 event for this object starts a cluster that has no nodes. */
export const SUBMITTED = 'tasks/submitted';
export const LEASES = 'tasks/lease/';
export const ENDED = 'tasks/ended/';
export const INDEX = 'tasks/index/';
export const FAILED = 'tasks/failed/';
export const UNSAVED = 'tasks/unsaved/';
export const LOGS = 'tasks/logs/';
/** Each node on which CRIU does not work stores the reason here, under its instance ID. */
export const CRIU_PROBLEMS = `${LOGS}criu/`;
export const CHECKPOINTS = 'tasks/checkpoints/';
/** These files are no checkpoints, and they expire. They are in this folder because submitters may delete from it. */
export const KEPT = `${CHECKPOINTS}kept/`;
export const OUTPUTS = 'tasks/outputs/';
export const WORKDIRS = 'tasks/workdirs/';

/**
 * The age at which a submission, a retry, or the reconciler rewrites a working folder's archive that is still needed.
 * An archive expires 14 days later than a kept file of the same age (lib/tasks.ts), so the renewal may be a week
 * late.
 */
export const WORKDIR_RENEWAL_MS = 7 * DAY_MS;

/** Nine digits in base 36 last for the next 3,000 years. */
const TIME_DIGITS = 9;

/** Encodes a time with a fixed width, so that keys sort chronologically. */
export const timeDigits = (ms: number): string => Math.trunc(ms).toString(36).padStart(TIME_DIGITS, '0');

type QueuedRun = Run & { readonly priority: number; readonly submittedMs: WallMs };

/** Returns the key of a task's open object. The members of an array share the object of their part. */
export const openKey = (task: QueuedRun & { readonly array?: string | undefined }): string =>
  task.array ?? `${OPEN}${9 - task.priority}-${timeDigits(task.submittedMs)}-${taskKey(task)}`;

export const arrayKey = (array: QueuedRun, from: number, to: number): string => `${openKey(array)}+${from}-${to}`;

export const reservationKey = (wallMs: number, nonce: string, round: number): string =>
  `${RESERVATIONS}${timeDigits(wallMs)}-${nonce}-${round}`;

export const leaseKey = (task: Run): string => `${LEASES}${taskKey(task)}`;

export const journalKey = (wallMs: WallMs, writer: string, sequence: number): string =>
  `${ENDED}${timeDigits(wallMs)}-${writer}-${sequence}.jsonl`;

export const failedKey = (task: Run): string => `${FAILED}${taskKey(task)}.json`;

export const logKey = (task: Run, fencingToken: number): string => `${LOGS}${taskKey(task)}/${fencingToken}.log`;

export const liveLogKey = (task: Run, fencingToken: number): string => `${LOGS}${taskKey(task)}/${fencingToken}.live`;

/** The log with the marks that tell its stderr from its stdout: see reports/streams.ts. */
export const streamsKey = (task: Run, fencingToken: number): string =>
  `${LOGS}${taskKey(task)}/${fencingToken}.streams`;

/** All of the program's stdout. It is not exact if the program has resumed from a checkpoint in a way that nobody has checked. */
export const stdoutKey = (task: Run, fencingToken: number, isExact: boolean): string =>
  `${LOGS}${taskKey(task)}/${fencingToken}.stdout${isExact ? '' : '-unchecked'}`;

export const setupLogKey = (task: Run, fencingToken: number, isReused = false): string =>
  `${LOGS}${taskKey(task)}/${fencingToken}.setup${isReused ? '-reused' : ''}`;

export const notesKey = (task: Run, fencingToken: number): string => `${LOGS}${taskKey(task)}/${fencingToken}.notes`;

/** One sentence on a slow step before or after the program, or an empty text. It means nothing once the execution has ended. */
export const stepKey = (task: Run, fencingToken: number): string => `${LOGS}${taskKey(task)}/${fencingToken}.step`;

export const curvesKey = (task: Run, fencingToken: number): string => `${LOGS}${taskKey(task)}/${fencingToken}.curves`;

export const resultKey = (task: Run, fencingToken: number): string => `${LOGS}${taskKey(task)}/${fencingToken}.result`;

/** Each lease holder has its own prefix, so a stale execution cannot overwrite its successor's files. */
export const outputPrefix = (task: Run, fencingToken: number): string => `${OUTPUTS}${taskKey(task)}/${fencingToken}/`;

export const keptPrefix = (task: Run, fencingToken: number): string => `${KEPT}${taskKey(task)}/${fencingToken}/`;

export const keptKey = (task: Run, fencingToken: number): string => `${KEPT}${taskKey(task)}/${fencingToken}.summary`;

export const workdirKey = (sha256: string): string => `${WORKDIRS}${sha256}.zip`;

export const checkpointPrefix = (task: Run): string => `${CHECKPOINTS}${taskKey(task)}/`;

export const manifestKey = (task: Run, fencingToken: number, seq: number): string =>
  `${checkpointPrefix(task)}${fencingToken}/${seq}.json`;

export const contentKey = (task: Run, fencingToken: number, seq: number, sha256: string): string =>
  `${checkpointPrefix(task)}${fencingToken}/files/${seq}-${sha256}`;

export const packKey = (task: Run, fencingToken: number, seq: number, name: string): string =>
  `${checkpointPrefix(task)}${fencingToken}/packs/${seq}-${name}`;

/** Returns the fencing token in the key of a checkpoint's object, or null if the object does not belong to this run. */
export function holderOfKey(task: Run, key: string): number | null {
  const prefix = checkpointPrefix(task);
  const token = key.startsWith(prefix) ? /^[1-9][0-9]*(?=\/)/.exec(key.slice(prefix.length)) : null;
  return token === null ? null : Number(token[0]);
}

/** What the key of an open object says about its task. A listing provides this without reading the object. */
export interface OpenEntry extends Run {
  readonly key: string;
  readonly priority: number;
  readonly submittedMs: WallMs;
}

/** What the key of an array part says. `id` is the array's ID, and the index range includes both `from` and `to`. */
export interface ArrayEntry extends OpenEntry {
  readonly from: number;
  readonly to: number;
}

const OPEN_KEY = /^tasks\/open\/([0-9])-([0-9a-z]{9})-([a-z0-9][a-z0-9-]{0,62})\.([1-9][0-9]{0,5})$/;

/** Returns null if this is not the key of a single task's open object. */
export function parseOpenKey(key: string): OpenEntry | null {
  const [, rank, time = '', id = '', run] = OPEN_KEY.exec(key) ?? [];
  if (rank === undefined) return null;
  return { key, id, run: Number(run), priority: 9 - Number(rank), submittedMs: Number.parseInt(time, 36) as WallMs };
}

/** Returns null if this is not the key of an array part. */
export function parseArrayKey(key: string): ArrayEntry | null {
  const [, keyWithoutRange = '', from, to] = ARRAY_KEY.exec(key) ?? [];
  const entry = parseOpenKey(keyWithoutRange);
  return entry === null ? null : { ...entry, key, from: Number(from), to: Number(to) };
}

const LEASE_KEY = /^tasks\/lease\/([a-z0-9][a-z0-9-]{0,62})\.([1-9][0-9]{0,5})$/;

export function parseLeaseKey(key: string): Run | null {
  const [, id, run] = LEASE_KEY.exec(key) ?? [];
  return id === undefined ? null : { id, run: Number(run) };
}

export const executionKey = (execution: Run & { readonly fencingToken: number }): string =>
  `${taskKey(execution)}/${execution.fencingToken}`;
