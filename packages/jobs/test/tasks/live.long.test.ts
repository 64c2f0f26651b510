/** Runs the built CLI with a local S3 and SSM, and checks its output and exit codes. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { type Ended, Run } from '@synkti/cli/test/spawn';
import { OPEN } from '@synkti/core/tasks/queue/keys';
import { specOf } from '@synkti/core/test/fixtures';
import { createS3, type Endpoint, ParameterStore, type S3, SYSTEM_CLOCK, ssmService } from '@synkti/emulator/parts';
import { clientConfig, startTestEndpoint, TEST_KEYS } from '@synkti/emulator/test/endpoint';
import { errorResponse } from '@synkti/emulator/test/internals';
import { afterAll, beforeAll, expect, it } from 'vitest';

const folder = mkdtempSync(join(tmpdir(), 'tasks-live-'));
let endpoint: Endpoint;
let s3: S3;
/** Keys whose writes are denied. */
let closed = /^$/;

beforeAll(async () => {
  s3 = createS3({ directory: join(folder, 's3') });
  const { handle } = s3.service;
  const guarded = {
    ...s3.service,
    handle: (request: Parameters<typeof handle>[0]) =>
      request.method === 'PUT' && closed.test(request.path)
        ? errorResponse(403, 'AccessDenied', 'Access Denied')
        : handle(request),
  };
  const place = { region: 'us-east-1', accountId: '123456789012', clock: SYSTEM_CLOCK };
  endpoint = await startTestEndpoint([guarded, ssmService(new ParameterStore(place))]);
  const tasks = { kind: 'tasks', name: 'tasks', memoryMiB: 4_096 };
  const spec = { ...specOf({ cluster: 'training' }), workloads: [tasks] };
  s3.createBucket(spec.bucket);
  const ssm = new SSMClient(clientConfig(endpoint.url));
  const Value = JSON.stringify(spec);
  await ssm.send(new PutParameterCommand({ Name: '/synkti/training/spec', Type: 'String', Value }));
  await ssm.send(
    new PutParameterCommand({ Name: '/synkti/training/attributes', Type: 'String', Value: ',release=source' }),
  );
  ssm.destroy();
});

afterAll(async () => {
  await endpoint.close();
  rmSync(folder, { recursive: true, force: true });
});

async function synkti(...args: readonly string[]): Promise<Ended> {
  const keys = { AWS_ACCESS_KEY_ID: TEST_KEYS.accessKeyId, AWS_SECRET_ACCESS_KEY: TEST_KEYS.secretAccessKey };
  const where = { AWS_ENDPOINT_URL: endpoint.url, AWS_REGION: 'us-east-1', SYNKTI_CLUSTER: 'training' };
  const run = new Run(args, { ...where, ...keys });
  try {
    return await run.ended;
  } finally {
    await run.cleanUp();
  }
}

/** Each call starts a process, which can be slow on a busy machine. */
const MANY_STARTS_MS = 120_000;

const open = (): string[] => s3.objects().flatMap(({ key }) => (key.startsWith(OPEN) ? [key] : []));

it(
  'submits, lists, cancels, and retries tasks',
  async () => {
    const file = join(folder, 'tasks.jsonl');
    writeFileSync(file, '{"id":"a","command":["true"]}\n{"id":"b","command":["true"],"priority":9}\n');
    const put = await synkti('submit', file);
    expect(put).toEqual({
      code: 0,
      err: '',
      out: '2 tasks in the queue of cluster training: a, b.\n\n  synkti tasks --cluster training\n  synkti tasks follow a b --cluster training\n',
    });
    expect(open()).toHaveLength(2);
    expect((await synkti('tasks')).out).toMatch(/^2 tasks: 2 waiting\n\nTASK .*\nb +waiting .*\na +waiting /);
    expect(await synkti('tasks', 'cancel', 'a')).toMatchObject({ code: 0, out: 'a is canceled.\n' });
    expect((await synkti('tasks', 'retry', 'a')).out).toBe('a is in the queue again as run 2, from the beginning.\n');
    expect(open()).toHaveLength(2);
    expect(await synkti('submit', '--id', 'b', '--', 'true')).toMatchObject({ code: 2, out: '' });
    expect(JSON.parse((await synkti('tasks', '--state', 'waiting', '--json')).out)).toMatchObject({
      format: 1,
      cluster: 'training',
      tasks: [{ id: 'b' }, { id: 'a' }],
    });
  },
  MANY_STARTS_MS,
);

it(
  'submits nothing and prints one error when a task is invalid',
  async () => {
    const before = open();
    const file = join(folder, 'bad.jsonl');
    writeFileSync(file, '{"id":"c","command":["true"]}\n{"id":"d","command":["true"],"memory":"5GiB"}\n');
    const large = await synkti('submit', file);
    expect(large.code).toBe(2);
    expect(large.err).toBe(
      `synkti: ${file}, line 2: d needs 5 GiB of memory, but a node of "training" has 4 GiB for tasks (Workload.tasks). Request less memory, or use larger instance types.\n`,
    );
    expect((await synkti('tasks', 'shwo')).err).toBe(
      'synkti: Unknown subcommand "shwo" of synkti tasks. Did you mean "show"?\n',
    );

    closed = /-d\.1$/;
    writeFileSync(file, '{"id":"c","command":["true"]}\n{"id":"d","command":["true"]}\n');
    const denied = await synkti('submit', file);
    closed = /^$/;
    expect(denied).toMatchObject({ code: 2, out: '' });
    expect(denied.err).toMatch(
      /^synkti: These credentials may not call s3:PutObject on arn:aws:s3:::synkti-web\/tasks\/open\/\S+-d\.1\. .*\nResult: no tasks were submitted\. 1 task was withdrawn from the queue\.\n$/,
    );
    expect(open()).toEqual(before);
  },
  MANY_STARTS_MS,
);
