import { AwsFailure } from '@synkti/aws/explain';
import { queueReader } from '@synkti/aws/tasks/reader';
import type { TaskView } from '@synkti/aws/tasks/view';
import { MINUTE_MS } from '@synkti/core/units';
import { FakeQueue, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { expect, it } from 'vitest';
import type { CommandSession } from '../../src/session.ts';
import { followLog } from '../../src/tasks/follow-log.ts';

it('goes on through an outage, and reports each of its problems once', async () => {
  const store = new FakeQueue();
  store.submit(specOf('a'));
  const real = queueReader(store, MINUTE_MS);
  const first = (await real.read()).tasks[0] as TaskView;
  const failures = ['No answer.', 'Throttled.', 'No answer.', null, 'No answer.'];
  const stop = new AbortController();
  const read = async () => {
    const failure = failures.shift();
    if (failures.length === 0) stop.abort();
    if (failure != null) throw new AwsFailure(failure);
    return real.read();
  };
  const said: string[] = [];
  await followLog(first, {
    session: { explain: (error: unknown) => error } as CommandSession,
    store,
    reader: { ...real, read },
    signal: stop.signal,
    isRun: true,
    terminal: false,
    write: async () => {},
    say: (text) => said.push(text),
    whyWaiting: async () => null,
  });
  expect(said).toEqual(['No answer.', 'Throttled.', 'No answer.'].map((text) => `${text} Trying again.\n`));
});
