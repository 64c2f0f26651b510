/** What users see of their tasks when the cluster has been deleted. */
import { DeleteParameterCommand, PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { clientConfig } from '@synkti/emulator/test/endpoint';
import { SPEC, submitted } from '@synkti/jobs/test/tasks/idle-cluster';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type Lab, openLab } from './lab.ts';

const Name = '/synkti/training/spec';
let lab: Lab;
let ssm: SSMClient;
beforeEach(async () => {
  lab = await openLab();
  ssm = new SSMClient(clientConfig(lab.bucket.url));
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  ssm.destroy();
  return lab.close();
});

const deleteCluster = () => ssm.send(new DeleteParameterCommand({ Name }));
const stored = (...words: string[]) => lab.synkti('tasks', ...words, '--bucket', lab.bucket.store.bucket);

it('gives another user the table, the logs, and the files of a sweep, and writes nothing', async () => {
  lab.write({ 'a.sh': 'echo $LR > model; echo "{\\"loss\\": $LR.5}"; [ $LR != 3 ]' });
  lab.startNode();
  await lab.synkti('run', '--id', 'sw', '--workdir', 'job', '--each', 'LR=1,2,3', 'a.sh');
  await lab.settle();
  await lab.stopNode();
  const before = JSON.parse((await lab.synkti('tasks', 'list', 'sw', '--json')).out).tasks;
  await deleteCluster();
  vi.stubEnv('HOME', `${lab.directory}/other`);
  const methods = new Set<string>();
  lab.bucket.hooks.intercept = (request, answer) => {
    methods.add(request.method);
    return answer();
  };
  expect(JSON.parse((await stored('list', 'sw', '--json')).out).tasks).toEqual(before);
  expect((await stored('list', 'sw')).out).toMatch(/sw-1 +done .* LR=2 +2\.5/);
  expect((await stored('logs', 'sw')).out).toContain('sw-0: {"loss": 1.5}');
  const got = await lab.get('sw', '--bucket', `s3://${lab.bucket.store.bucket}/`);
  expect(got.files).toEqual({ '0/model': '1\n', '1/model': '2\n' });
  for (const { advice, said } of [await stored('show', 'sw'), await stored('get', 'sw-2')]) {
    expect(said).not.toContain('--continue');
    expect(advice).not.toEqual([]);
    for (const words of advice) expect(await lab.synkti(...words)).toMatchObject({ code: 0 });
  }
  expect([...methods].filter((method) => method !== 'HEAD')).toEqual(['GET']);
});

it('shows open tasks as canceled only once their cluster is known to be gone', async () => {
  for (const id of ['ran', 'waited']) await lab.synkti('submit', '--id', id, '--', 'true');
  await lab.synkti('submit', '--id', 'next', '--after', 'ran', '--', 'true');
  await lab.bucket.save(await submitted(lab.bucket, 'ran'), 1, { state: 'half' });
  expect((await stored()).out).toContain('2 waiting, 1 running');
  await deleteCluster();
  expect((await stored()).out.match(/canceled \(cluster deleted\)/g)).toHaveLength(3);
  const shown = JSON.parse((await stored('show', 'ran', '--json')).out);
  expect(shown).toMatchObject({ state: 'canceled', cause: 'cluster deleted', endedMs: expect.any(Number) });
  expect((await stored('logs', 'waited')).said).toContain('had not started when its cluster was deleted');
  expect((await lab.get('ran', '--checkpoint', '--bucket', lab.bucket.store.bucket)).files).toEqual({ state: 'half' });

  vi.spyOn(SSMClient.prototype, 'send').mockRejectedValue(new Error('No permission.'));
  expect((await stored()).said).toMatch(/2 waiting, 1 running.*last recorded state.*No permission/);
});

it('explains what a bucket cannot do', async () => {
  await deleteCluster();
  expect((await stored()).out).toMatch(/^The bucket \S+ has no tasks, and no sign/);
  await lab.bucket.store.announce();
  expect((await stored()).out).toContain('records expire');
  for (const line of ['tasks list --cluster training', 'run --attach a']) {
    expect(await lab.synkti(...line.split(' '))).toMatchObject({
      code: 2,
      said: expect.stringContaining('--bucket NAME'),
    });
  }
  for (const [words, text] of [
    ['cancel a', 'needs a cluster'],
    ['clean', 'needs a cluster'],
    ['logs a -f', 'with --follow'],
    ['get a --live x', 'with --live'],
    ['list --cluster a', 'with --cluster'],
    ['show a', 'The bucket has no tasks'],
  ] as const) {
    expect(await stored(...words.split(' '))).toMatchObject({ code: 2, said: expect.stringContaining(text) });
  }
  expect((await lab.synkti('tasks', '--bucket', 'absent')).said).toContain('There is no bucket "absent" in us-east-1');
  expect((await lab.synkti('tasks', '--bucket', 'abc/tasks')).said).toContain('without a path');
});

it.each([
  ['run --id a --workdir job a.sh', false],
  ['run --id a --workdir job --cluster training --each X=1,2 --json a.sh', true],
  ['submit --id a --wait -- true', false],
])('ends "%s" when the cluster is deleted (created again: %s)', async (line, isReplaced) => {
  lab.write({ 'a.sh': '' });
  const running = lab.synkti(...line.split(' '));
  await submitted(lab.bucket, 'a');
  const Value = JSON.stringify({ ...SPEC, bucket: 'new-bucket' });
  await (isReplaced
    ? ssm.send(new PutParameterCommand({ Name, Value, Type: 'String', Overwrite: true }))
    : deleteCluster());
  const { code, said, advice } = await running;
  expect([code, said.includes('The new cluster')]).toEqual([1, isReplaced]);
  expect(said).toContain('The cluster "training" was deleted');
  expect(said).not.toMatch(/The task continues|synkti scale/);
  expect((await lab.synkti(...(advice[0] ?? []))).out).toContain('canceled');
});
