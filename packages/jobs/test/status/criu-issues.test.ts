import { idOf, opsNode, view } from '@synkti/client/test/scene';
import { CRIU_PROBLEMS } from '@synkti/core/tasks/queue/keys';
import { expect, it } from 'vitest';
import { criuIssues } from '../../src/status/criu-issues.ts';
import { FakeQueue } from '../tasks/fake-queue.ts';

it('names the running nodes on which CRIU does not work, once for each reason', async () => {
  const { nodes } = view([opsNode(0), opsNode(1), opsNode(2), opsNode(3), opsNode(4, 1, { state: 'terminated' })]);
  const queue = new FakeQueue();
  expect(await criuIssues(queue, nodes)).toEqual([]);
  for (const slot of [0, 2, 4]) queue.put(CRIU_PROBLEMS + idOf(slot), 'the AMI has no CRIU');
  queue.put(CRIU_PROBLEMS + idOf(3), 'a test \x1b[2Jfailed');
  const issues = await criuIssues(queue, nodes);
  expect(issues.map(({ level }) => level)).toEqual(['risk', 'risk']);
  expect(issues[0]?.text).toMatch(new RegExp(`run on ${idOf(0)}(,| and) ${idOf(2)}, because the AMI has no CRIU\\.`));
  expect(issues[1]?.text).toContain(`run on ${idOf(3)}, because a test`);
  expect(issues[1]?.text).not.toContain('\x1b');
});
