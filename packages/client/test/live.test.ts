/** Reads a cluster from the AWS emulator through the SDK clients. */

import { createCloud } from '@synkti/aws/cloud';
import { listTextInText as listText } from '@synkti/cli/test/internals';
import { repairTag } from '@synkti/core/cloud/repair-tag';
import { TAG } from '@synkti/core/cloud/tags';
import { startDrainSteps } from '@synkti/core/drain/steps';
import { launchRecordCall } from '@synkti/core/slots/launch';
import type { Spec } from '@synkti/core/spec/spec';
import { slotLaunchOf } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { startCluster } from '@synkti/rehearsal/test/cluster';
import { clientConfig } from '@synkti/rehearsal/test/internals';
import pc from 'picocolors';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { openSession, type Session } from '../src/account/session.ts';
import { findCluster, listClusters, openCluster } from '../src/cluster/open.ts';
import { examine } from '../src/doctor/checks.ts';
import { gather } from '../src/doctor/gather.ts';

let cloud: AwsEmulator;
let spec: Spec;
let session: Session;

beforeAll(async () => {
  ({ cloud, spec } = await startCluster(4));
  session = await openSession({ endpoint: cloud.endpoint }, {});
});

afterAll(async () => {
  session.close();
  await cloud.stop();
});

describe('against the AWS emulator', () => {
  it('finds the only cluster, and suggests a name for a typing error', async () => {
    expect(await listClusters(session)).toEqual(['rehearsal']);
    expect((await findCluster(session, {})).spec).toEqual({ ...spec, changedMs: expect.any(Number) });
    await expect(findCluster(session, { cluster: 'rehersal' })).rejects.toThrow(
      'Cluster "rehersal" not found in us-east-1. Did you mean "rehearsal"?',
    );
    await expect(findCluster(session, { cluster: 'zz' })).rejects.toThrow('Existing clusters: rehearsal.');
  });

  it('rejects a Region that is not the one of the rehearsal', async () => {
    for (const region of ['eu-central-1', 'us-east-1']) {
      const flags = { endpoint: cloud.endpoint, region };
      const own = await openSession(flags, {});
      try {
        const found = findCluster(own, flags);
        if (region === 'us-east-1') expect((await found).name).toBe('rehearsal');
        else {
          await expect(found).rejects.toThrow(
            'Cluster "rehearsal" is in us-east-1, not in eu-central-1. Use --region us-east-1.',
          );
        }
      } finally {
        own.close();
      }
    }
    const elsewhere = await openSession({ endpoint: cloud.endpoint }, { AWS_REGION: 'eu-central-1' });
    expect((await findCluster(elsewhere, {})).name).toBe('rehearsal');
    // `doctor` asks for permissions with ARNs of this Region.
    expect(elsewhere.region).toBe('us-east-1');
    elsewhere.close();
  });

  it('reads the status with at most six calls', async () => {
    const cluster = await openCluster({ endpoint: cloud.endpoint, cluster: 'rehearsal' });
    const { session: own } = cluster;
    const view = await cluster.readView();
    expect(own.calls.map(({ name }) => name).sort()).toEqual([
      'ec2:DescribeInstances',
      'ec2:DescribeSpotPriceHistory',
      'elasticloadbalancing:DescribeTargetHealth',
      's3:GetObject',
      's3:ListObjectsV2',
      'ssm:GetParameter',
    ]);
    expect(view.nodes).toHaveLength(4);
    expect(view.pools.every(({ spotUsdPerHour }) => spotUsdPerHour !== null)).toBe(true);
    expect(view.unseen).toEqual([]);
    expect(own.clockAheadMs()).not.toBeNull();
    cluster.close();
  });

  it('lists the restart of a workload beside the incidents', async () => {
    const { instanceId = '' } = cloud.instances().at(-1) ?? {};
    const repair = { action: 'restarted', workload: 'web', restarts: 1, atMs: wallMs(Date.now()) } as const;
    const tags = { [TAG.repair]: repairTag(repair) };
    await createCloud(clientConfig(cloud)).call({ op: 'tagNode', instanceId, tags }, 60_000);
    const { readIncidents } = await openCluster({}, session);
    const found = await readIncidents({ sinceMs: 0, limit: 10, id: null, onDemand: new Map() });
    const text = listText(found, {
      width: 200,
      colors: pc.createColors(false),
      region: 'us-east-1',
      nowMs: Date.now(),
    });
    expect(text).toMatch(
      new RegExp(`${instanceId}, .* ago: The workload web stayed unhealthy, so the agent restarted it`),
    );
  });

  it('combines the report, the launch record, and EC2 data into an incident', async () => {
    const aws = createCloud(clientConfig(cloud));
    const [lost, replacement] = cloud.instances();
    if (lost === undefined || replacement === undefined) throw new Error('no instances');
    const drainSteps = startDrainSteps(lost.instanceId, slotLaunchOf(0), 'interruption', wallMs(Date.now()), null);
    const body = JSON.stringify({
      format: 1,
      zone: lost.zone,
      instanceType: lost.instanceType,
      lifecycle: 'spot',
      ...drainSteps,
    });
    await aws.call({ op: 'putObject', bucket: spec.bucket, key: `incidents/${drainSteps.id}.json`, body }, 60_000);
    await aws.call(
      { op: 'putObject', bucket: spec.bucket, key: `incidents/${replacement.instanceId}-1.json`, body: '{}' },
      5_000,
    );
    const record = {
      format: 1,
      slotLaunch: slotLaunchOf(0, 2),
      instanceId: replacement.instanceId,
      by: 'peer',
      launchedBy: lost.instanceId,
      atMs: wallMs(Date.now()),
    } as const;
    await aws.call(launchRecordCall(spec.bucket, record), 60_000);
    const all = { sinceMs: 0, limit: 10, id: null, onDemand: new Map() };
    const { readIncidents } = await openCluster({}, session);
    const { incidents, unreadable } = await readIncidents(all);
    expect(incidents).toHaveLength(1);
    expect(incidents[0]).toMatchObject({
      instanceId: lost.instanceId,
      replacement: { instanceId: replacement.instanceId, by: 'peer' },
    });
    expect(unreadable).toEqual([`incidents/${replacement.instanceId}-1.json`]);
    const one = await readIncidents({ ...all, id: lost.instanceId.slice(0, 8) });
    expect(one.incidents.map(({ id }) => id)).toEqual([drainSteps.id]);
    expect((await readIncidents({ ...all, id: 'i-00000000' })).incidents).toEqual([]);
  });

  it('reports which doctor checks the emulator does not support', async () => {
    const before = cloud.calls().filter(({ action }) => /^(Create|Put|Delete|Modify|Run|Terminate)/.test(action));
    const findings = examine(await gather(await openCluster({}, session)));
    const of = (check: string) => findings.find((finding) => finding.check === check)?.level;
    expect(of('credentials')).toBe('fine');
    expect(of('subnets')).toBe('fine');
    expect(of('launch template')).toBe('fine');
    expect(of('bucket')).toBe('fine');
    expect(of('quotas')).toBe('fine');
    expect(findings.find(({ check }) => check === 'spot placement')?.text).toBe(
      'Not checked: the AWS emulator does not support this API.',
    );
    const after = cloud.calls().filter(({ action }) => /^(Create|Put|Delete|Modify|Run|Terminate)/.test(action));
    expect(after).toEqual(before);
  });
});
