import type { Attempt, Lease } from '@synkti/core/tasks/queue/task';
import type { AgentEvent, OwnTask, OwnTaskFacts, StoredCheckpoint } from '../../src/tasks/own/facts.ts';
import { attempt, lease } from './facts.ts';

export const MANIFEST = 'tasks/checkpoints/one.1/1/1.json';
export const NOTICE_AT_MS = 10_000;

/** A task that is interrupted after 10 s, saves in 2 s, and completes on another node. Each test changes one thing. */
export interface Changes {
  readonly noticeMs?: number | null;
  readonly task?: Partial<OwnTask>;
  readonly lease?: Partial<Lease>;
  readonly end?: Attempt['end'];
  readonly startedMs?: number;
  readonly plan?: string;
  readonly stop?: Readonly<Record<string, unknown>> | null;
  readonly upload?: Readonly<Record<string, unknown>> | null;
  readonly checkpoint?: Partial<StoredCheckpoint> | null;
  readonly events?: readonly AgentEvent[];
}

export const event = (atMs: number, fencingToken: number, code: string, fields = {}): AgentEvent => ({
  atMs,
  instanceId: fencingToken === 1 ? 'i-a' : 'i-b',
  fencingToken,
  code,
  fields,
});

export function factsWith(changes: Changes = {}): OwnTaskFacts {
  const { noticeMs = 120_000, end = 'interrupted', startedMs = 0, plan = 'full' } = changes;
  const stop = { notified: true, marked: true, killed: false, saveMs: 2_000, terminatedAfterMs: null, ...changes.stop };
  const upload = { seq: 1, last: true, bytes: 100, uploadMs: 500, confirmed: true, ...changes.upload };
  const stoppedMs = NOTICE_AT_MS + stop.saveMs;
  const endedMs = stoppedMs + upload.uploadMs;
  const contents = { files: 1, digest: 'a' };
  const checkpoint = {
    manifest: MANIFEST,
    fencingToken: 1,
    seq: 1,
    isConfirmed: true,
    bytes: 100,
    progress: 0.4,
    contents,
  };
  const attempts = [
    { ...attempt(1, 'i-a', end), startedMs, endedMs, redoneMs: changes.checkpoint === null ? NOTICE_AT_MS : 0 },
    { ...attempt(2, 'i-b', 'done'), startedMs: endedMs, endedMs: endedMs + 5_000 },
  ] as Attempt[];
  const task: OwnTask = {
    key: 'one.1',
    checkpoint: { folder: 'ck', intervalMs: 600_000, notify: { by: 'signal' } },
    output: null,
    stopTimeoutMs: 30_000,
    lease: lease('one', 'done', 2, { attempts, ...changes.lease }),
    checkpoints: changes.checkpoint === null ? [] : [{ ...checkpoint, ...changes.checkpoint }],
    lowestProgress: new Map([[2, 0.4]]),
    outputFiles: { files: 0, bytes: 0 },
    events: [
      event(startedMs, 1, 'task-started', { restored: null }),
      ...(noticeMs === null
        ? []
        : [event(NOTICE_AT_MS + (stop.terminatedAfterMs ?? 0), 1, 'task-evacuated', { kind: plan })]),
      ...(changes.stop === null ? [] : [event(stoppedMs, 1, 'task-stopped', stop)]),
      ...(changes.upload === null ? [] : [event(endedMs, 1, 'checkpoint-saved', upload)]),
      event(endedMs, 2, 'task-started', { restored: changes.checkpoint === null ? null : MANIFEST }),
      ...(changes.events ?? []),
    ],
    ...changes.task,
  };
  const notice = { instanceId: 'i-a', atMs: NOTICE_AT_MS, deadlineMs: NOTICE_AT_MS + (noticeMs ?? 0) };
  return {
    tasks: [task],
    limitsUploads: false,
    noticeMs: noticeMs ?? 6_000,
    notices: noticeMs === null ? [] : [notice],
  };
}
