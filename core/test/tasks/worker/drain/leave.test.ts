import { describe, expect, it } from 'vitest';
import type { StoreCall } from '../../../../cloud/store-calls.ts';
import { seededRng } from '../../../../rng.ts';
import { leaseKey, manifestKey, openKey } from '../../../../tasks/queue/keys.ts';
import type { Lease } from '../../../../tasks/queue/task.ts';
import type { WorkerEffect, WorkerEvent } from '../../../../tasks/worker/port.ts';
import { createWorker, stepWorker } from '../../../../tasks/worker/worker.ts';
import { type Context, monoMs, wallMs } from '../../../../time.ts';
import { SPEC } from '../samples.ts';

const START_MS = 1_780_000_000_000;
const LEAVES_IN_MS = 4_000;

interface Scene {
  readonly stopTimeoutMs: number;
  readonly bytes: number | null;
  readonly marks: boolean;
  readonly stays?: boolean;
}

/**
 * A worker whose task has replaced its checkpoint marker, and whose bucket responds immediately. The node drains unless
 * `stays` is set.
 */
function leaving({ stopTimeoutMs, bytes, marks, stays = false }: Scene) {
  const task = {
    ...SPEC,
    id: 'a',
    data: [],
    deadline: null,
    expectedMs: null,
    resume: null,
    stopTimeoutMs: stopTimeoutMs,
    // Every save succeeds.
    ...(stays ? { checkpoint: { folder: 'ckpt', intervalMs: null, notify: { by: 'none' as const } } } : {}),
  };
  let nowMs = 1_000;
  const rng = seededRng(4);
  const ctx = (): Context => ({ nowMs: monoMs(nowMs), wallMs: wallMs(START_MS + nowMs), rng });
  let state = createWorker(
    {
      identity: { id: 'i-1', instanceType: 'm7g.large', zone: 'us-east-1a', lifecycle: 'spot' },
      workload: {
        name: 'tasks',
        kind: 'tasks',
        port: null,
        environment: {},
        health: null,
        inFlightPath: null,
        targetGroupArns: [],
        stopTimeoutMs: 5_000,
        memoryMiB: 90_000,
        gpuMemoryMiB: 0,
        maxTasks: 2,
        leaseMs: 60_000,
      },
      capacity: { memoryMiB: 90_000, gpuMemoryMiB: 90_000 },
      preset: 'local',
    },
    ctx(),
  );
  const saves: Extract<WorkerEffect, { type: 'save-task' }>[] = [];
  const stops: Extract<WorkerEffect, { type: 'stop-task' }>[] = [];
  const leases: Lease[] = [];
  let etag = 0;
  const found = (call: StoreCall): unknown => {
    const entry = { key: openKey(task), etag: '"o"', bytes: 1, modifiedMs: wallMs(START_MS) };
    if (call.op === 'list') {
      const entries = call.prefix.startsWith('tasks/open/') ? [entry] : [];
      return { entries, nowMs: wallMs(START_MS + nowMs), more: false };
    }
    if (call.op === 'put' && call.key === leaseKey(task)) leases.push(JSON.parse(call.body));
    if (call.op === 'get') return { body: JSON.stringify(task), etag: '"o"' };
    return call.op === 'put' ? { etag: `"${++etag}"` } : null;
  };
  const send = (event: WorkerEvent): void => {
    const step = stepWorker(state, event, ctx());
    state = step.state;
    for (const effect of step.effects) {
      if (effect.type === 'save-task') saves.push(effect);
      if (effect.type === 'stop-task') stops.push(effect);
      if (effect.type === 'store') {
        send({ type: 'stored', id: effect.id, outcome: { ok: true, value: found(effect.call) } as never });
      }
      if (effect.type === 'run-task') send({ type: 'task-started', task: 'a.1', fencingToken: effect.fencingToken });
    }
  };
  const pass = (ms: number): void => {
    const untilMs = nowMs + ms;
    for (let i = 0; i < 2_000 && nowMs < untilMs; i++) {
      nowMs = Math.min(untilMs, Math.max(nowMs + 1, state.wakeMs));
      send({ type: 'tick' });
    }
  };
  send({ type: 'start' });
  pass(5_000);
  if (bytes !== null) send({ type: 'task-size', task: 'a.1', fencingToken: 1, changedBytes: bytes, bytes });
  if (marks) send({ type: 'task-marked', task: 'a.1', fencingToken: 1, progress: 0.5 });
  const deadlineMs = nowMs + LEAVES_IN_MS;
  if (!stays) send({ type: 'leaving', deadlineMs: wallMs(START_MS + deadlineMs), cause: 'interruption' });
  return { send, pass, saves, stops, leases, deadlineMs };
}

describe('a failed checkpoint', () => {
  it('is reported in the lease until a save succeeds', () => {
    const { send, pass, saves, leases } = leaving({ stopTimeoutMs: 5_000, bytes: 1_000, marks: true, stays: true });
    const renewed = (): string | null | undefined => {
      pass(25_000);
      return leases.at(-1)?.saveProblem;
    };
    pass(1_000);
    expect(leases.at(-1)?.saveProblem).toBeNull();
    send({ type: 'save-failed', task: 'a.1', fencingToken: 1, why: `a\nb can't be a file's name${'.'.repeat(500)}` });
    expect(renewed()).toMatch(/^a\nb can't be a file's name\.+$/);
    expect(renewed()).toHaveLength(200);
    const seq = saves.at(-1)?.seq ?? 0;
    const manifest = manifestKey({ id: 'a', run: 1 }, 1, seq);
    const checkpoint = { fencingToken: 1, seq, manifest, bytes: 1, progress: 0.5, doneMs: 1 };
    send({ type: 'saved', task: 'a.1', fencingToken: 1, checkpoint });
    expect(renewed()).toBeNull();
  });
});

describe('a draining node', () => {
  // The state is too large for an upload after the stop. Only the marked state can be uploaded, from now on.
  const marked = { stopTimeoutMs: 60_000, bytes: 320_000_000, marks: true };

  it('can upload a marked state until its termination, even if the estimate is shorter', () => {
    const { saves, deadlineMs } = leaving(marked);
    expect(saves).toHaveLength(1);
    expect(saves[0]?.byMs).toBeGreaterThanOrEqual(deadlineMs - 2_000);
  });

  it('waits before it retries a failed save', () => {
    const { send, pass, saves } = leaving(marked);
    for (let i = 0; i < 200; i++) {
      send({ type: 'save-failed', task: 'a.1', fencingToken: 1, why: 'no time' });
      pass(10);
    }
    expect(saves.length).toBeGreaterThan(0);
    expect(saves.length).toBeLessThan(10);
  });

  it.each([
    ['whose size is not known yet', null],
    ['that is small', 1_000],
  ])('stops and saves a task %s, although its stop timeout exceeds the remaining time', (_, bytes) => {
    const { send, pass, saves, stops, deadlineMs } = leaving({ stopTimeoutMs: 60_000, bytes, marks: false });
    send({ type: 'task-not-notified', task: 'a.1', fencingToken: 1 });
    // The last third of the notice is for the lease, and a tenth of the rest for the upload.
    expect(stops).toMatchObject([{ task: 'a.1', timeoutMs: 2_400 }]);
    pass(20);
    const end = { exitCode: 143, signal: null, problem: null, tail: '', longLog: false };
    send({ type: 'task-ended', task: 'a.1', fencingToken: 1, ...end });
    expect(saves).toMatchObject([{ task: 'a.1', seq: 1 }]);
    expect(saves[0]?.byMs).toBeLessThanOrEqual(deadlineMs);
  });
});
