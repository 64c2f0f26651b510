import { queueReader } from '@synkti/aws/tasks/reader';
import type { Session } from '@synkti/client';
import { specOf as clusterSpec } from '@synkti/core/test/fixtures';
import { expect, it } from 'vitest';
import { readWaitReason, whyUnsupported } from '../../src/tasks/reports/waiting.ts';
import { FakeQueue, specOf } from './fake-queue.ts';

const sessionWith = (attributes: string) =>
  ({ client: async () => ({ send: async () => ({ Parameter: { Value: attributes } }) }) }) as unknown as Session;

it('says that a task waits for a release that knows its option', async () => {
  const [store, spec] = [new FakeQueue(), clusterSpec()];
  const task = specOf('a', { format: 2, requires: ['cpus'], cpus: 1 });
  store.submit(task);
  const reader = queueReader(store, 60_000);
  const { tasks } = await reader.read(['a']);
  const reasons = tasks.map((view) =>
    readWaitReason({ session: sessionWith('b,r,s'), spec, store, reader }, view, task),
  );
  expect(await Promise.all(reasons)).toMatchObject([
    {
      kind: 'cannot-run',
      needsAction: true,
      text: expect.stringMatching(/its feature "cpus".* Deploy the cluster with Synkti 0.4.0/),
    },
  ]);
  expect(await whyUnsupported(sessionWith('b,r,s,features=cpus'), spec, task)).toBeNull();
});
