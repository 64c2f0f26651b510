/** Runs actions against the AWS emulator with the session's clients. */

import type { Spec } from '@synkti/core/spec/spec';
import {
  createTemplate,
  deleteTemplate,
  startExperiment,
  startWithNewRole,
  stopExperiment,
} from '@synkti/diagnostics/drill';
import { getExperiment, hasFailed } from '@synkti/diagnostics/test/internals';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { startCluster } from '@synkti/rehearsal/test/cluster';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openSession, type Session } from '../../src/account/session.ts';
import { avoidZonePlan } from '../../src/change/avoid-zone.ts';
import { launchReplacement, replacePlan } from '../../src/change/drain.ts';
import { findDrainDocument, runOnNode, shellCommand } from '../../src/change/run-command.ts';
import { updatePlan } from '../../src/change/update.ts';
import { openCluster } from '../../src/cluster/open.ts';
import { readText } from '../../src/incidents/read.ts';

let cloud: AwsEmulator;
let spec: Spec;
let session: Session;

beforeAll(async () => {
  ({ cloud, spec } = await startCluster(3, { launchDelayMs: 0 }));
  session = await openSession({ endpoint: cloud.endpoint }, {});
});

afterAll(async () => {
  session.close();
  await cloud.stop();
});

const arnOf = (id: string): string => `arn:aws:ec2:us-east-1:123456789012:instance/${id}`;
const ROLE = 'arn:aws:iam::123456789012:role/fis';

async function opened() {
  const cluster = await openCluster({}, session);
  return [cluster, await cluster.readView()] as const;
}
const context = {
  signal: new AbortController().signal,
  timeoutMs: 0,
  say: () => {},
  readView: async () => (await opened())[1],
};

describe('actions against the AWS emulator', () => {
  it('launches one replacement when the same launch is requested several times', async () => {
    const slotLaunch = { slot: 0, generation: 2, attempt: 0 };
    const before = cloud.instances().length;
    const first = await launchReplacement(session, spec, slotLaunch);
    const second = await launchReplacement(session, spec, slotLaunch);
    expect(first.instanceId).toMatch(/^i-/);
    expect(second.instanceId).toBe(first.instanceId);
    expect(cloud.instances()).toHaveLength(before + 1);
    const record = await readText(session, spec.bucket, 'launches/0.2.json');
    expect(JSON.parse(record ?? 'null')).toMatchObject({ by: 'operator', instanceId: first.instanceId });
  });

  it('avoids a zone in later launches, until the end', async () => {
    const avoid = async (zone: string, ends = false) => avoidZonePlan(zone, ends, ...(await opened()));
    const avoided = async () => (await opened())[1].zones.filter((row) => row.avoided).map(({ zone }) => zone);
    const { zones, spec: before } = (await opened())[1];
    const [last = '', ...others] = zones.map(({ zone }) => zone).reverse();
    await expect(avoid('z')).rejects.toThrow(/has no zone "z"\. Use one of these: us-east-1a/);
    expect((await avoid('a', true)).nothing).toContain('does not avoid us-east-1a');
    for (const zone of others) await (await avoid(zone)).carryOut(() => {}, context);
    expect(await avoided()).toEqual(others.toSorted());
    expect((await opened())[1].spec.version).toBe(before.version + others.length);
    await expect(avoid(last)).rejects.toThrow('has no other zone to use. Allow another one first');

    const { instanceId } = await launchReplacement(session, spec, { slot: 0, generation: 3, attempt: 0 });
    expect(cloud.instances().find((one) => one.instanceId === instanceId)?.zone).toBe(last);
    for (const zone of others) await (await avoid(zone, true)).carryOut(() => {}, context);
    expect(await avoided()).toEqual([]);
  });

  it('changes the spec only if its version is unchanged', async () => {
    const seen = await openCluster({}, session);
    const change = await seen.change((json) => {
      json.desired = 5;
    });
    expect(change).toEqual({ version: seen.parameterVersion + 1, between: 0 });
    expect((await openCluster({}, session)).spec).toMatchObject({ desired: 5, version: change.version });
    await expect(seen.change(() => {})).rejects.toThrow('Another user changed the spec');
  });

  it('fills an empty slot at once', async () => {
    const did: string[] = [];
    await replacePlan('4', ...(await opened())).carryOut((text) => did.push(text), context);
    const record = JSON.parse((await readText(session, spec.bucket, 'launches/4.1.json')) ?? 'null');
    expect(did).toEqual([`Launched ${record.instanceId} as node 4.1.`]);
    expect(cloud.instances().map(({ instanceId }) => instanceId)).toContain(record.instanceId);
  });

  it('copies the template version for another update, and rejects an unknown version', async () => {
    const plan = await updatePlan({ to: null, again: true }, ...(await opened()));
    const did: string[] = [];
    await plan.carryOut((text) => did.push(text), context);
    expect(did[0]).toMatch(/^Created version 2 of lt-/);
    expect((await openCluster({}, session)).spec.launch.templateVersion).toBe(2);
    await expect(updatePlan({ to: 9, again: false }, ...(await opened()))).rejects.toThrow('has no version 9');
    const rolling = await updatePlan({ to: null, again: false }, ...(await opened()));
    expect(rolling.title).toContain('Watch the update');
    // The undo command returns to the version of the remaining nodes.
    expect(rolling.undo).toContain('synkti update --to 1 ');
  });

  it('replaces nodes that differ only in their AMI', async () => {
    await (await openCluster({}, session)).change((json) => {
      const { exactVersion, ...launch } = json.launch as Record<string, unknown>;
      json.launch = { ...launch, templateDigest: 'd1' };
    });
    const [cluster, now] = await opened();
    const current = { ...now, nodes: now.nodes.map((row) => ({ ...row, old: false })) };
    const plan = await updatePlan({ to: null, again: false }, cluster, current);
    expect(plan.title).toMatch(/^Update cluster/);
    await plan.carryOut(() => {}, context);
    const { launch } = (await openCluster({}, session)).spec;
    expect(launch).toMatchObject({ templateVersion: 2, templateDigest: 'd1', exactVersion: true });
    // The digest does not describe an older version.
    await (await updatePlan({ to: 1, again: false }, ...(await opened()))).carryOut(() => {}, context);
    expect((await openCluster({}, session)).spec.launch.templateDigest).toBeUndefined();
  });

  it('reports that a node is unreachable when it has no machine', async () => {
    const id = cloud.instances()[0]?.instanceId ?? '';
    const end = await runOnNode(session, id, shellCommand('true', 5_000), new AbortController().signal);
    expect(end).toMatchObject({ type: 'failed', why: expect.stringContaining('DeliveryTimedOut') });
    expect(
      await runOnNode(session, `i-${'9'.repeat(17)}`, shellCommand('true', 5_000), new AbortController().signal),
    ).toMatchObject({
      why: expect.stringContaining('SSM cannot reach the node'),
    });
    expect(await findDrainDocument(session, spec.cluster)).toBeNull();
  });

  it('interrupts the selected nodes, and explains errors of the experiment', async () => {
    const id =
      cloud.instances().find(({ lifecycle, state }) => lifecycle === 'spot' && state === 'running')?.instanceId ?? '';
    const interruptions = { cluster: spec.cluster, instanceArns: [arnOf(id)], roleArn: ROLE, alarmArns: [] };
    const template = await createTemplate(session, interruptions);
    const experiment = await startExperiment(session, template, spec.cluster);
    expect(experiment).toMatchObject({ status: 'running', reason: null });
    expect(cloud.instances().find(({ instanceId }) => instanceId === id)?.interruption).not.toBeNull();
    expect(await getExperiment(session, experiment.id)).toEqual(experiment);
    expect((await stopExperiment(session, experiment.id)).id).toBe(experiment.id);
    await deleteTemplate(session, template);
    const gone = await startExperiment(session, template, spec.cluster).catch((error: unknown) =>
      session.explain(error),
    );
    expect(gone).toMatchObject({ name: 'AwsFailure', message: expect.stringContaining('fis:StartExperiment failed') });
  });

  it('fails when the target is not a spot node', async () => {
    const interruptions = {
      cluster: spec.cluster,
      instanceArns: [arnOf(`i-${'8'.repeat(17)}`)],
      roleArn: ROLE,
      alarmArns: [],
    };
    const template = await createTemplate(session, interruptions);
    const experiment = await startExperiment(session, template, spec.cluster);
    expect(experiment).toMatchObject({ status: 'failed' });
    expect(hasFailed(experiment)).toBe(true);
    expect(hasFailed({ ...experiment, status: 'cancelled' })).toBe(true);
    await deleteTemplate(session, template);
  });

  it('waits for a minute until FIS can assume a new role', async () => {
    const roleArn = 'arn:aws:iam::123456789012:role/new';
    const trust = (Service: string) =>
      cloud.iam.putResourcePolicy(roleArn, {
        Version: '2012-10-17',
        Statement: [{ Effect: 'Allow', Principal: { Service }, Action: 'sts:AssumeRole' }],
      });
    trust('lambda.amazonaws.com');
    const instanceArns = [arnOf(`i-${'8'.repeat(17)}`)];
    const template = await createTemplate(session, { cluster: spec.cluster, instanceArns, roleArn, alarmArns: [] });
    const start = () => startExperiment(session, template, spec.cluster);
    const said: string[] = [];
    let waitedMs = 0;
    const stop = new AbortController();
    const begin = (onWait = (): void => {}) =>
      startWithNewRole(start, { say: (text) => said.push(text), signal: stop.signal }, async (ms) => {
        waitedMs += ms;
        onWait();
      });
    await expect(begin()).rejects.toThrow(`Unable to assume role ${roleArn}`);
    expect(waitedMs).toBe(60_000);
    expect(said).toEqual([expect.stringContaining('FIS cannot assume the role yet')]);
    expect(await begin(() => trust('fis.amazonaws.com'))).toMatchObject({ id: expect.stringMatching(/^EXP/) });
    expect(waitedMs).toBe(65_000);
    trust('lambda.amazonaws.com');
    expect(await begin(() => stop.abort())).toBeNull();
    await deleteTemplate(session, template);
  });
});
