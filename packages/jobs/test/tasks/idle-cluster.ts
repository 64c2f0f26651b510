/** A cluster for tasks with a local S3 and SSM, and without nodes. The test takes their part. */
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import { OPEN } from '@synkti/core/tasks/queue/keys';
import type { Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { specOf as clusterSpec } from '@synkti/core/test/fixtures';
import { ParameterStore, type Service, SYSTEM_CLOCK, ssmService } from '@synkti/emulator/parts';
import { clientConfig, TEST_KEYS } from '@synkti/emulator/test/endpoint';
import { xmlResponse } from '@synkti/emulator/test/internals';
import { expect } from 'vitest';
import { startBucket, type TestBucket } from './bucket.ts';
import { attemptOf, leaseOf } from './fake-queue.ts';

export const SPEC = {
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

export async function startCluster(services: readonly Service[] = []): Promise<TestBucket> {
  const parameters = new ParameterStore({ region: 'us-east-1', accountId: '123456789012', clock: SYSTEM_CLOCK });
  const bucket = await startBucket(SPEC.bucket, [ssmService(parameters), NO_PRICES, ...services]);
  const ssm = new SSMClient(clientConfig(bucket.url));
  await ssm.send(
    new PutParameterCommand({ Name: '/synkti/training/spec', Type: 'String', Value: JSON.stringify(SPEC) }),
  );
  await ssm.send(
    new PutParameterCommand({ Name: '/synkti/training/attributes', Type: 'String', Value: ',release=source' }),
  );
  ssm.destroy();
  return bucket;
}

export const environmentOf = ({ url }: TestBucket) => ({
  AWS_ACCESS_KEY_ID: TEST_KEYS.accessKeyId,
  AWS_SECRET_ACCESS_KEY: TEST_KEYS.secretAccessKey,
  AWS_ENDPOINT_URL: url,
  AWS_REGION: 'us-east-1',
  SYNKTI_CLUSTER: 'training',
});

/** Waits for the open object of a task or an array. */
export async function submitted(bucket: TestBucket, id: string): Promise<TaskSpec> {
  const find = () => bucket.s3.objects().find(({ key }) => key.startsWith(OPEN) && key.includes(`-${id}.1`))?.key;
  await expect.poll(find).toBeDefined();
  const body = (await bucket.store.get(find() ?? ''))?.body ?? '';
  const part = parseArrayPart(body);
  return part.ok ? part.value.task : JSON.parse(body);
}

export const failed = (spec: TaskSpec, exitCode: number | null): Lease =>
  leaseOf(spec, 'failed', { tail: 'boom\n', attempts: [attemptOf(1, { end: 'failed', exitCode })] });
