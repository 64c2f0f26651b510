import { sweepGates } from '@synkti/aws/tasks/gates';
import { queueReader } from '@synkti/aws/tasks/reader';
import { readJournal } from '@synkti/aws/tasks/view';
import { MAX_GATE_BYTES } from '@synkti/core/tasks/gates/gate';
import { BLOCKED, ENDED } from '@synkti/core/tasks/queue/keys';
import { SPEC } from '@synkti/core/test/tasks/worker/samples';
import { FakeQueue } from '@synkti/jobs/test/tasks/fake-queue';
import { expect, it } from 'vitest';
import { EXPANDING, gateText, takeExpanding } from './expanding.ts';

const keyOf = (id: string): string => `${BLOCKED}${id}.1.000000000`;

it('accepts the largest arrays, and refuses objects that stand for more tasks', () => {
  expect(EXPANDING.accepted.map(takeExpanding)).toEqual([true, true, true]);
  expect(EXPANDING.refused.map(takeExpanding)).toEqual([false, false, false]);
});

it('gives up on a journal of nothing but invalid lines, and names its problem once', async () => {
  const journal = '{}\n'.repeat(300_000);
  const problems: string[] = [];
  expect(readJournal(journal, problems)).toEqual([]);
  expect(problems).toHaveLength(1_000);
  const store = new FakeQueue();
  store.put(`${ENDED}000000000-cli-1.jsonl`, journal);
  expect((await queueReader(store, 60_000).read()).problems).toHaveLength(1);
});

it('does not copy the variables of a blocked array for each member', async () => {
  const store = new FakeQueue();
  store.put(keyOf(SPEC.id), gateText(1, 1));
  const [view] = (await queueReader(store, 60_000).read([`${SPEC.id}-5`])).tasks;
  expect(view?.spec?.environment).toEqual({ SEED: '7', SYNKTI_ARRAY_INDEX: '5' });
  expect(Object.getOwnPropertyDescriptor(view, 'spec')).not.toHaveProperty('value');
});

it('sweeps the gates without a view of each blocked task, and reads none that is too long', async () => {
  const store = new FakeQueue();
  store.put(keyOf(SPEC.id), gateText(1, 1));
  store.put(keyOf('long'), ' '.repeat(MAX_GATE_BYTES + 1));
  const reader = queueReader(store, 60_000);
  const views: number[] = [];
  const outcomes: typeof reader.outcomes = async (...request) => {
    const found = await reader.outcomes(...request);
    views.push([...found.values()].flat().length);
    return found;
  };
  await sweepGates(store, { outcomes }, { hasTime: () => true, startAt: 0 });
  expect(views).toEqual([0]);
  expect(store.calls).not.toContain(`get ${keyOf('long')}`);
});
