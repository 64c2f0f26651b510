import { describe, expect, it } from 'vitest';
import { answerStates, type StatesParts, startState } from '../../../cluster/tasks/states.js';
import { ENDED, OPEN } from '../../../core/tasks/queue/keys.js';
import type { Lease, TaskSpec } from '../../../core/tasks/queue/task.js';
import { FakeQueue, leaseOf, NOW_MS } from './fake-queue.js';

const UPLOADED = { fencingToken: 3, files: 1, bytes: 7 };

/** Starts a state with this task. `finish` ends its task, and returns what Step Functions is told. */
async function stateWith(task: Readonly<Record<string, unknown>>) {
  const store = new FakeQueue();
  const told: object[] = [];
  const parts: StatesParts = {
    store,
    tell: async (what, _, more) => what === 'Heartbeat' || told.push({ what, ...more }) > 0,
    copy: () => Promise.reject(new Error('The task has no folder.')),
    nowMs: () => NOW_MS,
  };
  const start = { task, execution: 'arn:a', state: 'Train', enteredTime: new Date(NOW_MS).toISOString() };
  await startState(parts, { ...start, token: 'first', retryCount: 0 });
  const spec: TaskSpec = JSON.parse(store.objects.get(store.keys(OPEN)[0] ?? '')?.body ?? '');
  async function finish(change: Partial<Lease>): Promise<readonly object[]> {
    for (const _ of store.archive(spec, leaseOf(spec, 'done', change)));
    await answerStates(parts, store.keys(ENDED)[0] ?? '');
    return told;
  }
  return { store, parts, start, spec, told, finish };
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
    const { store, parts, start, spec, told } = await stateWith({ command: ['train'], output: 'out' });
    store.hold(leaseOf(spec, 'done', { output: UPLOADED }));
    await store.remove(store.keys('states/'));
    await startState(parts, { ...start, token: 'second', retryCount: 1 });
    const outputUri = `s3://synkti-training/tasks/outputs/${spec.id}.1/3/`;
    expect(told).toEqual(success({ id: spec.id, result: null, output: '', outputUri }));
  });

  it('is a failure if an older node kept no files', async () => {
    const { finish } = await stateWith({ command: ['train'], output: 'out' });
    expect(await finish({})).toEqual([
      { what: 'Failure', error: 'Synkti.TaskFailed', cause: expect.stringContaining('kept no files') },
    ]);
  });
});
