import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { misfit } from '@synkti/aws/tasks/room';
import { answerStates, checkStates, type StatesParts, startState } from '@synkti/aws/tasks/states';
import { ENDED, failedKey, logKey, OPEN } from '@synkti/core/tasks/queue/keys';
import type { Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { describe, expect, it } from 'vitest';
import { checkpointOf, FakeQueue, leaseOf, NOW_MS } from './fake-queue.ts';

const UPLOADED = { fencingToken: 3, files: 1, bytes: 7 };

/** Starts a state with this task. Step Functions accepts heartbeats and one answer for the token of the last attempt. */
async function stateWith(task: Readonly<Record<string, unknown>>, more: Partial<StatesParts> = {}) {
  const store = new FakeQueue();
  const told: object[] = [];
  const tokens = new Set<string>();
  const parts: StatesParts = {
    store,
    async tell(what, token, answer) {
      if (what === 'Heartbeat') return tokens.has(token);
      return tokens.delete(token) && told.push({ what, ...answer }) > 0;
    },
    copy: () => Promise.reject(new Error('The task has no folder.')),
    nowMs: () => store.nowMs,
    ...more,
  };
  /** Returns the newest open task. */
  async function attempt(retryCount: number): Promise<TaskSpec> {
    const token = `token-${retryCount}`;
    tokens.clear();
    tokens.add(token);
    const enteredTime = new Date(NOW_MS).toISOString();
    await startState(parts, { task, execution: 'arn:a', state: 'Train', enteredTime, token, retryCount });
    return JSON.parse(store.objects.get(store.keys(OPEN).at(-1) ?? '')?.body ?? 'null');
  }
  /** Archives a task like a node, and returns what Step Functions has been told. */
  async function end(run: TaskSpec, lease: Lease): Promise<readonly object[]> {
    if (lease.state === 'failed') store.put(failedKey(run), JSON.stringify({ spec: run, lease }));
    const before = store.keys(ENDED);
    for (const _ of store.archive(run, lease));
    await answerStates(parts, store.keys(ENDED).find((key) => !before.includes(key)) ?? '');
    return told;
  }
  const spec = await attempt(0);
  const finish = (change: Partial<Lease>) => end(spec, leaseOf(spec, 'done', change));
  return { store, parts, spec, told, attempt, end, finish };
}

const success = (result: object): object[] => [{ what: 'Success', output: JSON.stringify(result) }];

describe('the result of a state', () => {
  it('has the address of the output folder, which the next state takes as data', async () => {
    const { spec, finish } = await stateWith({ command: ['train'], output: './out/' });
    expect(spec.output).toBe('out');
    const outputUri = `s3://synkti-training/tasks/outputs/${spec.id}.1/3/`;
    expect(await finish({ output: UPLOADED, tail: '7\n' })).toEqual(
      success({ id: spec.id, result: 7, output: '7\n', outputUri }),
    );
    expect((await stateWith({ command: ['evaluate'], data: [outputUri] })).spec.data).toEqual([outputUri]);
  });

  it('has no address without an output folder', async () => {
    const { spec, finish } = await stateWith({ command: ['train'] });
    expect(await finish({})).toEqual(success({ id: spec.id, result: null, output: '' }));
  });

  it('names the run that uploaded the files, if the state is retried after its task is done', async () => {
    const { store, attempt, spec, told } = await stateWith({ command: ['train'], output: 'out' });
    store.hold(leaseOf(spec, 'done', { output: UPLOADED }));
    await attempt(1);
    const outputUri = `s3://synkti-training/tasks/outputs/${spec.id}.1/3/`;
    expect(told).toEqual(success({ id: spec.id, result: null, output: '', outputUri }));
  });
});

describe('a long result', () => {
  /** Ends a task whose last line has a text of this length. */
  async function printing(length: number, hasLog = true) {
    const state = await stateWith({ command: ['train'] });
    const result = { text: 'é'.repeat(length) };
    const log = `start\n${JSON.stringify(result)}\n`;
    if (hasLog) state.store.put(logKey(state.spec, 1), log);
    const tail = Buffer.from(log)
      .subarray(-4_096)
      .toString()
      .replace(/^\ufffd+/, '');
    return { ...state, result, log, tail, finished: state.finish({ tail }) };
  }

  it('comes from the log', async () => {
    const { spec, result, tail, finished } = await printing(3_000);
    expect(await finished).toEqual(success({ id: spec.id, result, output: tail }));
  });

  it('replaces the end of the log near the limit of Step Functions, and is an error above it', async () => {
    const { spec, result, finished } = await printing(131_000);
    expect(await finished).toEqual(success({ id: spec.id, result, output: '' }));
    expect(await (await printing(131_072)).finished).toMatchObject([{ error: 'Synkti.ResultTooLarge' }]);
  });

  it.each([true, false])('waits for a late log, but not for ever (it arrives: %s)', async (arrives) => {
    const { store, parts, spec, log, told, finished } = await printing(3_000, false);
    await expect(finished).rejects.toThrow('has not arrived yet');
    expect(told).toEqual([]);
    if (arrives) store.put(logKey(spec, 1), log);
    store.nowMs += 300_000;
    await checkStates(parts, null);
    expect(told).toMatchObject([{ what: arrives ? 'Success' : 'Failure' }]);
  });
});

it.each([
  ['core/tasks/worker/running/ending.ts', 'The output folder is empty,'],
  ['core/tasks/worker/running/ending.ts', 'The output lacks '],
  ['agent/tasks/output/output.ts', 'The output lacks '],
  ['core/tasks/worker/running/unsaved.ts', 'synkti: The checkpoint '],
  ['core/tasks/worker/running/lost-state.ts', 'synkti: The last state of '],
])('the note that %s adds to the tail is not the result', async (file, note) => {
  expect(readFileSync(join(import.meta.dirname, '../../../..', file), 'utf8')).toContain(note.replace('synkti: ', ''));
  const { finish } = await stateWith({ command: ['train'], output: 'out' });
  const told = await finish({ output: UPLOADED, tail: `[7]\n${note}more words.\n${note}again.\n` });
  expect(told).toMatchObject([{ output: expect.stringContaining('"result":[7]') }]);
});

describe('a retry of a state', () => {
  const TASK = { command: ['train'], checkpoint: 'ckpt' };

  it.each(['failed', 'canceled'] as const)(
    'continues from a %s run, also after attempts without a save',
    async (how) => {
      const { spec, attempt, end } = await stateWith(TASK);
      const checkpoint = checkpointOf(spec);
      await end(spec, leaseOf(spec, how, { checkpoint }));
      const second = await attempt(1);
      expect(second.resume).toEqual(checkpoint);
      await end(second, leaseOf(second, how));
      // Lambda throttles the third attempt.
      expect(await attempt(3)).toMatchObject({ run: 4, resume: checkpoint });
    },
  );

  it('cancels a run that is still open, although the attempt between them was throttled', async () => {
    const { store, spec, attempt } = await stateWith(TASK);
    const checkpoint = checkpointOf(spec);
    store.hold(leaseOf(spec, 'held', { checkpoint }));
    expect(await attempt(2)).toMatchObject({ run: 3, resume: checkpoint });
    expect(store.leaseOf(spec)?.state).toBe('canceled');
  });
});

describe('the event of an execution that ended', () => {
  it('cancels its task, but not the task of a redrive', async () => {
    const { store, parts, spec } = await stateWith({ command: ['train'] });
    store.hold(leaseOf(spec, 'held'));
    await checkStates(parts, 'arn:a', NOW_MS - 5_000);
    await checkStates(parts, 'arn:a');
    expect(store.leaseOf(spec)?.state).toBe('held');
    await checkStates(parts, 'arn:a', NOW_MS + 5_000);
    expect(store.leaseOf(spec)?.state).toBe('canceled');
  });
});

it.each([
  [{ memory: '64GiB' }, 'The task needs 64 GiB of memory'],
  [{ count: 2 }, 'a state runs one task'],
  [{ env: Object.fromEntries(Array.from({ length: 200 }, (_, n) => [`V${n}`, ''])) }, 'a state adds SYNKTI_EXECUTION'],
])('a state rejects a task that would never end: %#', async (fields, message) => {
  const room = { memoryMiB: 7_680, gpuMemoryMiB: 0, gpus: 0, source: 'its instance type' };
  const state = stateWith({ command: ['train'], ...fields }, { whyUnfit: async (task) => misfit(task, room, 'a') });
  await expect(state).rejects.toMatchObject({ name: 'UserError', message: expect.stringContaining(message) });
});
