import { NO_TEAM_SETTINGS, type UpPlan } from '@synkti/client/up';
import type { NodeRow } from '@synkti/client/view';
import { expect, it } from 'vitest';
import { givesTasksMore, takesTasksWithOldSettings } from '../src/up/old-nodes.ts';

it.each([
  ['change', { readBuckets: ['a', 'b'] }, true],
  ['change', { secrets: ['A'] }, true],
  ['change', { readBuckets: [] }, false],
  ['change', { tags: ['a=b'] }, false],
  ['create', { secrets: ['A'] }, false],
])('after the action %s with %j, up waits for old nodes: %s', (action, change, waits) => {
  const before = { ...NO_TEAM_SETTINGS, readBuckets: ['a'] };
  expect(givesTasksMore({ action, before, after: { ...before, ...change } } as unknown as UpPlan)).toBe(waits);
});

it.each([
  [{}, true],
  [{ condition: 'booting' }, true],
  [{ condition: 'draining' }, false],
  [{ old: false }, false],
  [{ node: { blockedDisruption: 'The node takes no new tasks, and waits for 1 task' } }, false],
])('up waits for an old node with %j: %s', (change, waits) => {
  expect(takesTasksWithOldSettings({ old: true, condition: 'serving', node: {}, ...change } as NodeRow)).toBe(waits);
});
