/** The note of a task that is late. test/dst/stories/on-demand-tasks.txt plays deadlines in whole clusters. */
import { expect, it } from 'vitest';
import { wallMs } from '../../../../time.ts';
import { MINUTE_MS } from '../../../../units.ts';
import { EPOCH } from '../bench.ts';
import { Scene } from '../scene.ts';

it.each<[string, number, number, RegExp[]]>([
  ['ends in time', 10, 30, []],
  ['needs more time than it has', 60, 30, [/ UTC, the task was expected to miss its deadline by about 30m/]],
  ['takes longer than expected', 1, 3, [/^The task has missed its deadline\. A deadline never stops a task\.$/]],
])('notes at most once that a task is late, and lets it run, if it %s', (_, expected, deadline, notes) => {
  const scene = new Scene({
    checkpoint: null,
    expectedMs: expected * MINUTE_MS,
    deadline: { atMs: wallMs(EPOCH + deadline * MINUTE_MS), policy: 'uniform-progress' },
  });
  scene.pass(5 * MINUTE_MS);
  expect(scene.effects('add-note').map(({ text }) => text)).toEqual(notes.map((note) => expect.stringMatching(note)));
  expect(scene.effects('stop-task')).toEqual([]);
});
