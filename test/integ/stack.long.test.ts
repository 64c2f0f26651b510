import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { EventBridgeClient, PutRuleCommand } from '@aws-sdk/client-eventbridge';
import { clientOptions } from '@synkti/aws/client';
import { TAG } from '@synkti/core/cloud/tags';
import { unneeded } from '@synkti/emulator/test/iam/needed';
import type { AwsEmulator, InstanceView } from '@synkti/emulator/test/internals';
import { findBundles } from '@synkti/rehearsal/command';
import {
  clientConfig,
  evaluateRehearsal,
  type HeldOpen,
  type RunEnd,
  readSettings,
  run,
} from '@synkti/rehearsal/test/internals';
import { Size } from 'aws-cdk-lib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { synthesizeCluster } from './template.ts';

/**
 * One rehearsal in which the nodes and all functions act. Then each IAM call is evaluated again without one statement,
 * to find statements that are not needed.
 */
const NODES = 3;
const folder = mkdtempSync(join(tmpdir(), 'synkti-integ-'));
let end: RunEnd;
let cloud: AwsEmulator;

const running = (): InstanceView[] => cloud.instances().filter(({ state }) => state === 'running');
const slotOf = ({ tags }: InstanceView): number => Number(tags[TAG.slot]);
const holder = (slot: number): InstanceView => {
  const found = running().findLast((instance) => slotOf(instance) === slot && !instance.cut);
  if (found === undefined) throw new Error(`slot ${slot} has no node`);
  return found;
};

async function until(what: string, condition: () => boolean): Promise<void> {
  const giveUpAt = performance.now() + 120_000;
  while (!condition()) {
    if (performance.now() > giveUpAt) throw new Error(`Timed out: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}

const serves = (slot: number): boolean =>
  running().some((one) => slotOf(one) === slot && !one.cut && one.tags[TAG.state] === 'serving');

/** Suspends the agents, so that only the functions act. The agent of a node that still boots could act later. */
async function hangAgents(): Promise<void> {
  const settled = (): boolean => [0, 1, 2].every(serves) && cloud.instances().every(({ state }) => state !== 'pending');
  await until('all nodes serve', settled);
  for (const { pid } of running()) if (pid !== null) process.kill(pid, 'SIGSTOP');
}

/** Prevents that the functions treat nodes as new. */
function tenMinutesPass(): void {
  for (const { instanceId } of cloud.instances()) cloud.age(instanceId, 660_000);
}

/** Disables the schedule. The test then calls the reconciler itself. */
async function stopSchedules(): Promise<void> {
  const client = new EventBridgeClient(clientOptions(clientConfig(cloud), 3));
  for (const { Name, ScheduleExpression } of cloud.bus.rules()) {
    if (ScheduleExpression === undefined) continue;
    await client.send(new PutRuleCommand({ Name, ScheduleExpression, State: 'DISABLED' }));
  }
  client.destroy();
}

async function invokeSweep(): Promise<void> {
  const sweep = cloud.functions.list().find(({ FunctionName }) => FunctionName.includes('Reconciler'));
  expect(await cloud.functions.invoke(sweep?.FunctionName ?? '', '{}')).toMatchObject({ ok: true });
}

const terminationLaunched = (): boolean =>
  cloud.iam.permissionLog
    .records()
    .some(({ roleArn, permission }) => roleArn.includes('Termination') && permission.action === 'ec2:CreateFleet');

async function moreToDo(): Promise<void> {
  const { tags } = holder(0);
  const ofCluster = { [TAG.cluster]: tags[TAG.cluster] ?? '', [TAG.clusterUid]: tags[TAG.clusterUid] ?? '' };
  await stopSchedules();
  cloud.createOrphans('network-interface', ofCluster);
  // On a busy machine, a call of the reconciler that began before can fill the slot first.
  for (let tries = 0; tries === 0 || (tries < 3 && !terminationLaunched()); tries++) {
    await hangAgents();
    tenMinutesPass();
    const first = holder(1).instanceId;
    cloud.fail(first);
    await until('the termination function fills slot 1', () =>
      running().some((one) => slotOf(one) === 1 && one.instanceId !== first && !one.cut),
    );
  }

  await hangAgents();
  tenMinutesPass();
  for (const { arn } of cloud.queues.list()) cloud.queues.setAttributes(arn, { DelaySeconds: 900 });
  cloud.createOrphans('network-interface', ofCluster);
  const second = holder(2).instanceId;
  cloud.fail(second, { seenAfterMs: null });
  await invokeSweep();
  const heirServes = (): boolean =>
    running().some((one) => slotOf(one) === 2 && one.instanceId !== second && one.tags[TAG.state] === 'serving');
  await until('the reconciler fills slot 2', heirServes);
  await invokeSweep();
  await until(
    'the reconciler terminates the unresponsive node',
    () => !running().some(({ instanceId }) => instanceId === second),
  );
  // The deletion of the stack must remove it.
  cloud.createOrphans('network-interface', ofCluster);
}

beforeAll(async () => {
  const bundles = findBundles();
  const template = synthesizeCluster(folder, {
    desired: NODES,
    requirements: { vCpuMin: 2, vCpuMax: 4, memoryMin: Size.gibibytes(8), excludedInstanceTypes: ['m5*', 'r*'] },
  });
  const settings = await readSettings(
    // Each call of the reconciler must see all changes.
    {
      rate: '20',
      seed: 'integ',
      notice: '12s',
      interrupt: ['0@1s'],
      keep: true,
      describeLag: '0s',
      template,
      killAgent: ['2@1s'],
    },
    bundles,
  );
  end = await run({
    settings,
    bundles,
    screen: { print: () => {}, line: () => {}, pin: () => {}, refresh: () => {}, close: () => {} },
    signal: new AbortController().signal,
    hold: async (held: HeldOpen) => {
      cloud = held.cloud;
      await moreToDo();
    },
  });
});

afterAll(() => rmSync(folder, { recursive: true, force: true }));

describe('a rehearsal with a stack', () => {
  it('launches only the smallest types that meet the requirements', () => {
    const types = cloud.instances().map(({ instanceType }) => instanceType);
    expect(types.length).toBeGreaterThan(NODES);
    for (const type of types) expect(type).toMatch(/^(m[67][ai]\w*(-flex)?\.large|c[5-7]\w*(-flex)?\.xlarge)$/);
  });

  it('passes all checks', () => {
    if (end.type !== 'played') throw new Error(JSON.stringify(end));
    const broken = evaluateRehearsal(end.timeline).checks.filter(({ state }) => state === 'fail');
    expect(broken).toEqual([]);
    const kept = evaluateRehearsal(end.timeline).checks.filter(({ state }) => state === 'pass');
    expect(kept.map(({ id }) => id)).toEqual(
      expect.arrayContaining(['calls-allowed', 'fallback-acts', 'stack-deleted']),
    );
  });

  it('empties the bucket before its deletion', () => {
    if (end.type !== 'played') throw new Error(JSON.stringify(end));
    const { stack } = end.timeline;
    const lifecycle = stack?.roles.find(({ role }) => role.includes('Lifecycle'));
    const deleted = lifecycle?.used.find(({ action }) => action === 's3:DeleteObjectVersion')?.count ?? 0;
    // At least one report for each terminated node.
    expect(deleted).toBeGreaterThanOrEqual(NODES);
    expect(stack?.left).toEqual([]);
    expect(cloud.s3.objects().filter(({ key }) => key.startsWith('incidents/'))).toEqual([]);
  });

  it('requires every IAM statement, and AWS denies no call', () => {
    expect(cloud.iam.permissionLog.denials()).toEqual([]);
    // The copy for the former version repeats statements, so that none of them would seem necessary.
    const roles = cloud.iam
      .past()
      .map((one) => ({ ...one, policies: one.policies.filter(({ name }) => !name.includes('UntilProof')) }));
    const superfluous = unneeded(roles, cloud.iam.permissionLog.records(), () => []);
    // If a call needed the copy, no statement of the node would be listed.
    expect(superfluous.map(({ sid }) => sid)).toContain('RequestNode');
    const unused = superfluous
      .map(({ roleArn, sid }) => `${/Web\w+Role/.exec(roleArn)} ${sid}`)
      // A slot record is missing only for a slot that a scale-out adds, which does not happen here.
      .filter((one) => !one.endsWith(' DetectMissingObjects'))
      // A node asks the function only after a denied launch, as in denied-launch.long.test.ts.
      .filter((one) => one !== 'WebNodeRole RequestNode')
      // Only an update asks whether the stack rolls back, as in broken-update.long.test.ts.
      .filter((one) => one !== 'WebFallbackLifecycleRole ReadStackStatus')
      // Only a deployment whose nodes cannot start reads their consoles, as in journeys/checkout.ts.
      .filter((one) => one !== 'WebFallbackLifecycleRole ReadConsoles')
      // This counts only after CloudFormation has deleted the separate policy, as in lib/fallback/permissions.test.ts.
      .filter((one) => one !== 'WebFallbackLifecycleRole FindResults')
      // The reconciler asks ECR only for its images, as in aws/test/registry.test.ts. This cluster has none.
      .filter((one) => one !== 'WebFallbackReconcilerRole FindImages')
      // The reconciler publishes events about tasks, empty slots, and required actions. This rehearsal has none of them.
      .filter((one) => !/^WebFallbackReconcilerRole\w* Publish(ed)?Events$/.test(one));
    expect(unused).toEqual([]);
  });
});
