/** The secrets of tasks, with real calls to the emulator while deployments change the spec. */
import { createHash } from 'node:crypto';
import { CreateSecretCommand, SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { type Cloud, createCloud } from '@synkti/aws/cloud';
import { RELEASE_KEY, releaseText } from '@synkti/core/release/record';
import { parseSpec } from '@synkti/core/spec/parse';
import { specParameterName } from '@synkti/core/spec/spec';
import { variablesKey, variablesText } from '@synkti/core/spec/variables';
import { at, specOf } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createTaskSecretReader } from '../../start/task-secrets.ts';

const { cluster, clusterUid, bucket, launch } = specOf();
const TASKS = { name: 'batch', kind: 'tasks' };
const REFUSED = { ok: false, error: expect.stringContaining('belongs to the cluster or to another workload') };
const ALLOWED = { ok: true, value: 'planted' };

let emulator: AwsEmulator;
let cloud: Cloud;
let arn = '';
beforeEach(async () => {
  emulator = await startEmulator({
    seed: 1,
    zones: [{ name: 'us-east-1a', subnetId: 'subnet-a' }],
    pools: [],
    machine: null,
  });
  const { endpoint, region, userKeys: credentials } = emulator;
  cloud = createCloud({ endpoint, region, credentials: async () => credentials });
  emulator.s3.createBucket(bucket);
  const secrets = new SecretsManagerClient({ endpoint, region, credentials });
  arn = (await secrets.send(new CreateSecretCommand({ Name: 'db', SecretString: 'planted' }))).ARN ?? '';
  secrets.destroy();
});
afterEach(async () => {
  cloud.close();
  await emulator.stop();
});

const service = (fields: object) => ({ name: 'api', kind: 'container', image: 'api', ...fields });
const textOf = (workloads: readonly object[]): string => JSON.stringify({ ...specOf(), workloads });
const write = (Value: string) =>
  emulator.parameters.put({ Name: specParameterName(cluster), Value, Type: 'String', Overwrite: true });
const deploy = (...workloads: readonly object[]) => write(textOf(workloads));

/** A node in a cluster of 100 that has booted with these workloads. */
function boot(...workloads: readonly object[]) {
  deploy(...workloads);
  const running = parseSpec(textOf(workloads));
  if (!running.ok) throw new Error(running.error);
  const end = new AbortController();
  const node = { nowMs: 0, specReads: 0, beforeSpecRead: () => {}, stop: () => end.abort() };
  const call = (...request: Parameters<Cloud['call']>) => {
    if (request[0].op === 'readSpec' && ++node.specReads > 1) node.beforeSpecRead();
    return cloud.call(...request);
  };
  const identity = { cluster, clusterUid };
  const agent = { cloud: { ...cloud, call }, identity, clock: () => at(node.nowMs), shutdown: end.signal };
  type Agent = Parameters<typeof createTaskSecretReader>[0];
  return { node, read: createTaskSecretReader(agent as unknown as Agent, running.value, () => 100) };
}

it.each<[string, () => object]>([
  ['secret', () => ({ secrets: { DB: arn } })],
  ['field of a secret', () => ({ secrets: { DB: `${arn}:password::` } })],
  ['secret with a partial ARN', () => ({ secrets: { DB: arn.slice(0, -7) } })],
  ['replica of a secret', () => ({ secrets: { DB: arn.replace('us-east-1', 'eu-west-1') } })],
  ['login to a registry', () => ({ credentialsArn: arn })],
  ['secret of a sidecar', () => ({ sidecars: [{ name: 'proxy', image: 'proxy', secrets: { DB: arn } }] })],
])('refuses the %s of a service that was deployed after the boot', async (_, fields) => {
  const { read } = boot(TASKS);
  deploy(TASKS, service(fields()));
  expect([await read(arn), await read(arn.slice(0, -7))]).toEqual([REFUSED, REFUSED]);
});

it('refuses a secret in the stored variables of a new service, and every secret while they cannot be read', async () => {
  const { node, read } = boot(TASKS);
  const body = variablesText([{ sidecar: '', environment: {}, secrets: { DB: arn } }]);
  const variablesDigest = createHash('sha256').update(body).digest('hex');
  deploy(TASKS, service({ variablesDigest }));
  node.stop();
  expect(await read(arn)).toEqual({ ok: false, error: expect.stringMatching(/^Cannot tell.*variables of api/) });
  await cloud.call({ op: 'putObject', bucket, key: variablesKey(variablesDigest), body }, 60_000);
  expect(await read(arn)).toEqual(REFUSED);
});

it('refuses the secret of a removed service that the node still runs', async () => {
  const { read } = boot(TASKS, service({ secrets: { DB: arn } }));
  deploy(TASKS);
  expect(await read(arn)).toEqual(REFUSED);
});

it('refuses the secret of a removed service while its version replaces lost nodes', async () => {
  const { read } = boot(TASKS);
  const proven = {
    revision: 'former',
    templateId: launch.templateId,
    templateVersion: 1,
    templateDigest: null,
    instanceTypes: ['m7g.large'],
    instanceId: 'i-1',
    atMs: wallMs(0),
    workloads: [TASKS, service({ secrets: { DB: arn } })],
  };
  const body = releaseText({ proven, previous: null, trial: null });
  await cloud.call({ op: 'putObject', bucket, key: RELEASE_KEY, body }, 60_000);
  expect(await read(arn)).toEqual(REFUSED);
});

it('keeps the secrets of the running tasks open, without a read of the spec', async () => {
  const { node, read } = boot({ ...TASKS, secrets: { DB: arn } });
  deploy(TASKS, service({ secrets: { DB: arn } }));
  expect([await read(arn), node.specReads]).toEqual([ALLOWED, 0]);
  expect(await read(`${arn}:password::`)).toEqual(REFUSED);
});

it('allows a secret that a new version shares between a service and the tasks', async () => {
  const { read } = boot(TASKS);
  deploy({ ...TASKS, secrets: { DB: arn } }, service({ secrets: { DB: arn } }));
  expect(await read(arn)).toEqual(ALLOWED);
});

it('reads the spec at most 20 times per second in the whole cluster', async () => {
  const { node, read } = boot(TASKS);
  expect(await Promise.all([read(arn), read(arn)])).toEqual([ALLOWED, ALLOWED]);
  node.nowMs = 4_999;
  expect([await read(arn), node.specReads]).toEqual([ALLOWED, 1]);
  deploy(TASKS, service({ secrets: { DB: arn } }));
  node.nowMs = 5_000;
  expect(await read(arn)).toEqual(REFUSED);
});

it('tries again if it cannot read the spec', async () => {
  const { node, read } = boot(TASKS);
  write('damaged');
  node.beforeSpecRead = () => void deploy(TASKS);
  expect([await read(arn), node.specReads]).toEqual([ALLOWED, 2]);
});

it("reads the current value of the cluster's secret for a name, and says how to set a missing one", async () => {
  const { read } = boot(TASKS);
  const unset = { ok: false, error: expect.stringContaining(`synkti secrets set TOKEN --cluster ${cluster}`) };
  emulator.secrets.create(`synkti/${cluster}-2/tasks/TOKEN`, { SecretString: 'of another cluster' });
  expect(await read('TOKEN')).toEqual(unset);
  const { ARN } = emulator.secrets.create(`synkti/${cluster}/tasks/TOKEN`, { SecretString: 'first' });
  emulator.secrets.put(ARN, { SecretString: 'planted' });
  expect(await read('TOKEN')).toEqual(ALLOWED);
  emulator.secrets.delete(ARN, 7);
  expect(await read('TOKEN')).toEqual(unset);
});
