import { describe, expect, it } from 'vitest';
import { planContinuations } from '../../src/tasks/continue/plan.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { Cluster } from './pipeline-cluster.ts';

describe.each([
  ['a task', {}, ['old']],
  ['an array', { count: 2 }, ['old-0', 'old-1']],
])('%s that continues another one', (_, shape, ids) => {
  it.each<[object, object, string[]]>([
    [
      { gpus: 'L4:1', disk: '100GiB' },
      {},
      ['new requests no GPU, but old had --gpus L4:1.', 'new reserves no disk, but old had --disk 100GiB.'],
    ],
    [{ gpuMemory: '4GiB' }, {}, ['new requests no GPU, but old had --gpu-memory 4096MiB.']],
    [{ gpus: 'L4:2' }, { gpus: 2 }, ['new runs on any GPU model, but old had --gpus L4:2.']],
    [{ gpus: 'L4:1' }, { gpus: 'L4,T4:1' }, ['new runs on L4 or T4, but old had --gpus L4:1.']],
    [{ disk: '100GiB' }, { disk: '99GiB' }, ['new reserves 99 GiB of disk, but old had --disk 100GiB.']],
    [{ gpus: 'L4,T4:1', disk: '100GiB' }, { gpus: 'T4:1', disk: '100GiB' }, []],
    [{ gpus: 1 }, { gpus: 'L4:1', disk: '1GiB' }, []],
    [{ onDemand: true }, {}, ['new stays on Spot, but old had --on-demand.']],
    [{ onDemandAfter: 2 }, { onDemand: true }, []],
    [{}, {}, []],
  ])('is told what it drops of %j with %j', async (before, after, expected) => {
    const cluster = new Cluster();
    await cluster.submit({ id: 'old', ...shape, ...before });
    for (const id of ids) await cluster.end(id, 'failed');
    const place = { cluster: 'lab', store: cluster.store, reader: cluster.reader, transfer: { get: async () => [] } };
    const submission = submissionOf([{ id: 'new', continue: 'old', command: ['true'], ...shape, ...after }]);
    const { notes } = await planContinuations(place, submission);
    expect(notes.filter((note) => note.includes('but old had'))).toEqual(expected);
  });
});
