/** The results in the page's table, and the order of its rows. */

import { arrayMemberSpec } from '@synkti/core/tasks/queue/arrays/arrays';
import { logKey, notesKey } from '@synkti/core/tasks/queue/keys';
import { MAX_TAIL } from '@synkti/core/tasks/queue/task';
import { attemptOf, FakeQueue, leaseOf } from '@synkti/jobs/test/tasks/fake-queue';
import { expect, it } from 'vitest';
import type { Sort, TaskTable } from '../src/task-cards.ts';
import { numberOrText, sortedBy } from '../src/tasks/order.ts';
import { ago, archive, openBoard, pythonTask, researchQueue } from './task-scene.ts';

const unfolded = [{ id: 'sweep', rows: 3 }];
const names = ({ rows }: TaskTable): string =>
  rows.flatMap(({ kind, name }) => (kind === 'more' ? [] : name)).join(' ');

it.each([
  ['name', '', false, 'evaluate prepare sweep sweep-0 sweep-1 sweep-2 train'],
  ['state', '', false, 'train sweep sweep-5 sweep-6 sweep-7 evaluate prepare'],
  ['progress', '', false, 'sweep sweep-5 sweep-0 sweep-1 train prepare evaluate'],
  ['values', '', false, 'sweep sweep-6 sweep-7 sweep-4 train evaluate prepare'],
  ['result', 'loss', false, 'sweep sweep-3 sweep-4 sweep-1 train evaluate prepare'],
  ['result', 'eval.accuracy', true, 'sweep sweep-4 sweep-3 sweep-1 train evaluate prepare'],
  ['interruptions', '', true, 'train sweep sweep-2 sweep-5 sweep-6 evaluate prepare'],
  ['reason', '', false, 'sweep sweep-2 sweep-6 sweep-7 evaluate train prepare'],
] as const)('sorts all tasks by %s %s before it selects the rows', async (column, field, isDescending, expected) => {
  const { table } = await openBoard(researchQueue());
  expect(names(await table({ unfolded, sort: { column, field, isDescending } }))).toBe(expected);
});

it.each(['duration', 'cost'] as const)('sorts by the %s, and not by its text', async (column) => {
  const queue = new FakeQueue();
  const records = [9, 100, 20].map((minutes) => {
    const spec = pythonTask(`t${minutes}`);
    const attempts = [attemptOf(1, { startedMs: ago(minutes), endedMs: ago(0), end: 'done' })];
    return { spec, lease: leaseOf(spec, 'done', { attempts }) };
  });
  archive(queue, records);
  queue.submit(pythonTask('new'));
  const sort: Sort = { column, field: '', isDescending: true };
  const { rows } = await (await openBoard(queue)).table({ sort });
  expect(rows).toMatchObject(['1h 40m', '20m', '9m', ''].map((duration) => ({ duration })));
});

it('gives an array the time in which any of its tasks ran', async () => {
  const queue = new FakeQueue();
  const records = [60, 58, 55, 10].map((minutes, index) => {
    const spec = arrayMemberSpec({ task: pythonTask('grid') }, `grid-${index}`, '');
    const attempts = [attemptOf(1, { startedMs: ago(minutes), endedMs: ago(minutes - 10), end: 'done' })];
    return { spec, lease: leaseOf(spec, 'done', { attempts }) };
  });
  archive(queue, records);
  expect((await (await openBoard(queue)).table({})).rows).toMatchObject([{ name: 'grid', duration: '25m' }]);
});

it('has columns for the results of the arrays that are unfolded', async () => {
  const { table } = await openBoard(researchQueue());
  expect((await table()).fields).toEqual([]);
  expect(await table({ unfolded, search: 'sweep-1' })).toMatchObject({
    fields: ['loss', 'eval.accuracy'],
    rows: [{ name: 'sweep' }, { name: 'sweep-1', results: ['9.25', '0.91'] }],
  });
});

it('reads a long result from the log when it has arrived, and only once', async () => {
  const queue = new FakeQueue();
  const spec = pythonTask('fit');
  const log = `${JSON.stringify({ loss: 0.25, curve: Array(2_000).fill(0.5) })}\n`;
  const attempts = [attemptOf(1, { end: 'done', endedMs: ago(0) })];
  archive(queue, [{ spec, lease: leaseOf(spec, 'done', { attempts, tail: log.slice(-MAX_TAIL) }) }]);
  const { table, poll } = await openBoard(queue);
  expect((await table()).fields).toEqual([]);
  queue.put(logKey(spec, 1), log);
  await poll();
  queue.put(logKey(spec, 1), '{"other": 1}');
  await poll();
  expect(await table()).toMatchObject({ fields: ['loss', 'curve'], rows: [{ results: { 0: '0.25' } }] });
});

it('says that a result is carried over, and shows the notes of its execution', async () => {
  const queue = new FakeQueue();
  const carried = { lacks: [], needs: { memoryMiB: 1, gpuMemoryMiB: 0 } };
  const spec = pythonTask('fit', { continues: { id: 'old', sources: [], carried } });
  archive(queue, [{ spec, lease: leaseOf(spec, 'done', { tail: '1\n' }) }]);
  queue.put(notesKey(spec, 1), 'One.\nTwo.\n');
  expect(await (await openBoard(queue)).details('fit')).toMatchObject({
    row: { reason: 'Carried over from old. It ran with the old files.' },
    log: { text: '1', notes: ['One.', 'Two.'] },
  });
});

it.each([
  [false, ['-1', '1e-4', '0.1', 'b2', 'b10', null]],
  [true, ['0.1', '1e-4', '-1', 'b10', 'b2', null]],
])('puts numbers before texts, and empty cells last (descending: %s)', (isDescending, expected) => {
  const cells = [null, 'b10', '0.1', 'b2', '-1', '1e-4'];
  expect(sortedBy(cells, (cell) => (cell === null ? null : [numberOrText(cell)]), isDescending)).toEqual(expected);
});
