import type { SSMClient } from '@aws-sdk/client-ssm';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { expect, it } from 'vitest';
import { readSupport, refuseUnsupported } from '../../src/tasks/submit/cluster-features.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { sdkError } from './fake-queue.ts';

const [PLAIN, WITH_CPUS] = submissionOf([{ command: ['a'] }, { command: ['a'], cpus: 2 }]).tasks as [
  TaskSpec,
  TaskSpec,
];
const LATER = { ...WITH_CPUS, requires: ['later'] };
const DENIED = Object.assign(sdkError('AccessDeniedException', 400), {
  message: 'User: x is not authorized to perform: ssm:GetParameter on resource: y because no policy allows it',
});

async function submit(answer: string | Error, task: TaskSpec, local?: { release: string }): Promise<void> {
  const send = async () => (typeof answer === 'string' ? { Parameter: { Value: answer } } : Promise.reject(answer));
  const support = await readSupport({ client: async () => ({ send }) as unknown as SSMClient, local }, 'lab');
  refuseUnsupported(support, [PLAIN, task], (index) => `Task ${index}`);
}

it.each([
  'b,r,s,features=later cpus,more,release=0.11.0',
  'b,r,s,features=cpus,up=0.11.0',
  'b,r,s,features=cpus,release=0.11.0',
  'b,r,s,features=cpus,release=7.0.0',
  DENIED,
])('accepts a task on a cluster with %s', (answer) => expect(submit(answer, WITH_CPUS)).resolves.toBeUndefined());

it.each(['release=0.9.0', 'up=0.8.0'])('refuses even a plain task on a cluster with %s', (item) =>
  expect(submit(`b,r,s,features=cpus,${item}`, PLAIN)).rejects.toThrow(
    /runs Synkti 0\.[89]\.0, .* Install these releases in turn, .*: 0\.10\.0, /,
  ),
);

it.each(['', ',up=0.10.0'])('refuses a plain task on a cluster of 0.10.0 with %j', (item) =>
  expect(submit(`b,r,s,features=cpus${item}`, PLAIN)).rejects.toThrow(
    /runs Synkti 0\.10\.0, .* in turn, .*: 0\.11\.0, /,
  ),
);

it('goes by the release of a local cluster that still runs', async () => {
  await expect(submit('b,,,features=cpus', PLAIN, { release: '0.9.0' })).rejects.toThrow('synkti down --local');
  await expect(submit('b,,,features=cpus', LATER, { release: '0.11.0' })).rejects.toThrow('synkti down --local');
  await submit('b,,,features=cpus', WITH_CPUS, { release: '0.11.0' });
});

it.each([
  [
    'b,r,s,features=each,release=0.11.0',
    WITH_CPUS,
    /^Task 1 needs Synkti 0.4.0 for its feature "cpus", .* Deploy the cluster with/,
  ],
  ['b,r,s,features=cpus,release=0.11.0', LATER, /needs a newer Synkti for its feature "later"/],
  [DENIED, LATER, /Allow ssm:GetParameter on \/synkti\/lab\/attributes/],
])('refuses a task whose feature a cluster with %s lacks', (answer, task, message) =>
  expect(submit(answer, task)).rejects.toThrow(message),
);

it('does not hide other failures', () => expect(submit(new Error('down'), PLAIN)).rejects.toThrow('down'));
