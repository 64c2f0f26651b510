/** Runs the built CLI and the library with a local S3 and SSM. The test takes the part of the nodes. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { submitTasks } from '../../../cluster/temporary/submit.js';
import { waitForTasks } from '../../../cluster/temporary/wait.js';
import { parseArrayPart } from '../../../core/tasks/queue/arrays.js';
import { ENDED, leaseKey, OPEN, OUTPUTS } from '../../../core/tasks/queue/keys.js';
import type { Lease, TaskSpec } from '../../../core/tasks/queue/task.js';
import { SYSTEM_CLOCK } from '../../../emulator/clock.js';
import { xmlResponse } from '../../../emulator/s3/response.js';
import { ParameterStore, ssmService } from '../../../emulator/ssm/service.js';
import type { Service } from '../../../emulator/wire/service.js';
import { type Ended, Run } from '../../cli/spawn.js';
import { specOf as clusterSpec } from '../../core/fixtures.js';
import { clientConfig, TEST_KEYS } from '../../emulator/endpoint.js';
import { startBucket, type TestBucket } from './bucket.js';
import { attemptOf, leaseOf } from './fake-queue.js';

/** Each call starts a process, which can be slow on a busy machine. */
const timeout = 120_000;
const SPEC = {
  ...clusterSpec({ cluster: 'training' }),
  workloads: [{ kind: 'tasks', name: 'tasks', memoryMiB: 4_096 }],
};
const denial = () => xmlResponse('Response', { Errors: { Error: { Code: 'UnauthorizedOperation' } } });
const NO_PRICES: Service = {
  name: 'ec2',
  actionOf: () => null,
  handle: () => ({ ...denial(), status: 403 }),
  error: denial,
};
let bucket: TestBucket;

beforeAll(async () => {
  const parameters = new ParameterStore({ region: 'us-east-1', accountId: '123456789012', clock: SYSTEM_CLOCK });
  bucket = await startBucket(SPEC.bucket, [ssmService(parameters), NO_PRICES]);
  const ssm = new SSMClient(clientConfig(bucket.url));
  await ssm.send(
    new PutParameterCommand({ Name: '/synkti/training/spec', Type: 'String', Value: JSON.stringify(SPEC) }),
  );
  ssm.destroy();
});

afterEach(() => {
  bucket.hooks.intercept = null;
  vi.unstubAllEnvs();
});

afterAll(() => bucket.close());

const environment = () => ({
  AWS_ACCESS_KEY_ID: TEST_KEYS.accessKeyId,
  AWS_SECRET_ACCESS_KEY: TEST_KEYS.secretAccessKey,
  AWS_ENDPOINT_URL: bucket.url,
  AWS_REGION: 'us-east-1',
  SYNKTI_CLUSTER: 'training',
});

async function synkti(...args: readonly string[]): Promise<Ended> {
  const run = new Run(args, environment());
  try {
    return await run.ended;
  } finally {
    await run.cleanUp();
  }
}

/** Waits for the open object of a task or an array. */
async function submitted(id: string): Promise<TaskSpec> {
  const find = () => bucket.s3.objects().find(({ key }) => key.startsWith(OPEN) && key.includes(`-${id}.1`))?.key;
  await expect.poll(find, { timeout }).toBeDefined();
  const body = (await bucket.store.get(find() ?? ''))?.body ?? '';
  const part = parseArrayPart(body);
  return part.ok ? part.value.task : JSON.parse(body);
}

const failed = (spec: TaskSpec, exitCode: number | null): Lease =>
  leaseOf(spec, 'failed', { tail: 'boom\n', attempts: [attemptOf(1, { end: 'failed', exitCode })] });

describe('submit --wait', { timeout }, () => {
  it('ends with the task, whose files tasks get then downloads', async () => {
    const waiting = synkti('submit', '--id', 'a', '--checkpoint', 'ck', '--output', 'out', '--wait', '--', 'true');
    const spec = await submitted('a');
    expect(spec.output).toBe('out');
    await bucket.complete(spec, { 'final/model.bin': 'weights' }, 2);
    const end = await waiting;
    expect(end.code).toBe(0);
    expect(end.err).toMatch(/a is done.*\nTo download the output:\n {2}synkti tasks get a --cluster training\n$/);
    expect(end.err).not.toContain('deleted');

    const outputUri = `s3://${SPEC.bucket}/tasks/outputs/a.1/2/`;
    expect((await synkti('tasks', 'show', 'a')).out).toContain(outputUri);
    expect(JSON.parse((await synkti('tasks', 'show', 'a', '--json')).out)).toMatchObject({ outputUri });
    const folder = join(bucket.directory, 'a');
    const out = `Downloaded the output of a to ${folder}: 1 file, 7 B.\n`;
    expect(await synkti('tasks', 'get', 'a', folder)).toEqual({ code: 0, out, err: '' });
    expect(readFileSync(join(folder, 'final/model.bin'), 'utf8')).toBe('weights');
    expect(await synkti('tasks', 'get', 'a', join(folder, 'final/model.bin'))).toMatchObject({
      code: 2,
      err: expect.stringContaining('it is not a folder'),
    });
  });

  it('has the log and the exit code of a failed task, and notes that checkpoints are deleted', async () => {
    const waiting = synkti('submit', '--id', 'b', '--checkpoint', 'ck', '--wait', '--', 'false');
    const spec = await submitted('b');
    await bucket.archive(spec, failed(spec, 7));
    const end = await waiting;
    expect(end).toMatchObject({ code: 7, out: 'boom\n' });
    expect(end.err).toContain(
      'Note: the files in ck are deleted when the task is done.\nTo keep them, add --output ck\n',
    );
  });

  it('fails if an older node kept no files', async () => {
    const waiting = synkti('submit', '--id', 'c', '--output', 'out', '--wait', '--', 'true');
    const spec = await submitted('c');
    await bucket.archive(spec, leaseOf(spec, 'done'));
    expect(await waiting).toMatchObject({ code: 1, err: expect.stringContaining('1 task kept no files') });
    expect((await synkti('tasks', 'show', 'c')).out).toMatch(/^Output +none: its node had a release before 0\.3/m);
  });

  it('follows all tasks of an array, and prints one JSON object', async () => {
    const file = join(bucket.directory, 'tasks.jsonl');
    writeFileSync(file, '{"id": "d", "command": ["true"], "count": 2, "checkpoint": "ck"}\n');
    const waiting = synkti('submit', file, '--wait', '--json');
    const spec = await submitted('d');
    for (const lease of [leaseOf({ ...spec, id: 'd-0' }, 'done'), failed({ ...spec, id: 'd-1' }, null)]) {
      await bucket.put(leaseKey(lease), JSON.stringify(lease));
    }
    const end = await waiting;
    expect(end).toMatchObject({ code: 1, err: expect.stringContaining('add "output": "ck"') });
    expect(JSON.parse(end.out).tasks).toMatchObject([{ state: 'done', outputUri: null }, { state: 'failed' }]);
  });
});

it('submit rejects an output folder only for a cluster of an older release', { timeout }, async () => {
  const deployWith = (...prefixes: readonly string[]): void => {
    const Rule = prefixes.map((Prefix) => ({ Filter: { Prefix }, Status: 'Enabled' }));
    bucket.hooks.intercept = async (request, answer) =>
      request.query.has('lifecycle') ? xmlResponse('LifecycleConfiguration', { Rule }) : answer();
  };
  deployWith(ENDED);
  expect(await synkti('submit', '--output', 'out', '--', 'true')).toMatchObject({
    code: 2,
    err: expect.stringContaining('has a release before 0.3'),
  });
  deployWith(ENDED, OUTPUTS);
  expect(await synkti('submit', '--output', 'out', '--', 'true')).toMatchObject({ code: 0 });
});

it('a program gets the result of each task', { timeout }, async () => {
  for (const [name, value] of Object.entries(environment())) vi.stubEnv(name, value);
  const ids = await submitTasks([
    { id: 'f', command: ['train'], output: 'out' },
    { id: 'e', command: ['false'] },
  ]);
  await expect(waitForTasks(ids, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' });
  const waiting = waitForTasks(ids);
  await bucket.complete(await submitted('f'), { model: 'weights' });
  const second = await submitted('e');
  await bucket.archive(second, failed(second, 3));
  expect(await waiting).toMatchObject([
    { id: 'f', state: 'done', outputUri: `s3://${SPEC.bucket}/tasks/outputs/f.1/1/` },
    { id: 'e', state: 'failed', exitCode: 3, output: 'boom\n', outputUri: null },
  ]);
});
