import { TAG } from '@synkti/core/cloud/tags';
import { LEASE_KEY } from '@synkti/core/fallback/lease';
import { launchRequest } from '@synkti/core/slots/launch';
import { parseSpec } from '@synkti/core/spec/parse';
import * as spec from '@synkti/core/spec/spec';
import { Stack, Stage } from 'aws-cdk-lib';
import { Construct } from 'constructs';
import { expect, it } from 'vitest';
import * as names from '../../lib/names.ts';
import { newApp } from './synth.ts';

it('uses the same names as core/', () => {
  expect(names.TAG_CLUSTER).toBe(TAG.cluster);
  expect(names.TAG_CLUSTER_UID).toBe(TAG.clusterUid);
  const { state, blockedDisruption, aliveMembers, launchDenied, crashLoop, load, answers, failedCheck, repair } = TAG;
  expect(names.OWN_TAGS).toEqual([
    ...[
      state,
      blockedDisruption,
      aliveMembers,
      launchDenied,
      crashLoop,
      load,
      answers,
      failedCheck,
      repair,
      TAG.workloads,
      TAG.drain,
      TAG.longTasks,
    ],
  ]);
  expect(names.CLUSTER_NAME).toEqual(spec.CLUSTER_NAME);
  expect(names.LEASE_KEY).toBe(LEASE_KEY);
  expect(names.specParameterName('web')).toBe(spec.specParameterName('web'));
});

it('gives clusters of different stages different default names', () => {
  const app = newApp();
  const nameIn = (stage: string, stack: string): string =>
    names.defaultClusterName(new Construct(new Stack(new Stage(app, stage), stack), 'Web'));
  expect(nameIn('Test', 'Shop')).toBe('test-shop-web');
  const long = ['Staging', 'Production'].map((stage) => nameIn(stage, 'ShopBackendServicesStack'));
  expect(new Set(long).size).toBe(2);
  for (const name of long) {
    expect(name).toMatch(/^servicesstack-web-[0-9a-f]{6}$/);
    expect(name).toMatch(names.CLUSTER_NAME);
  }
});

it('lists the tags of a launch request', () => {
  const wanted = parseSpec(
    JSON.stringify({
      format: 1,
      version: 1,
      cluster: 'web',
      clusterUid: 'e1',
      desired: 1,
      launch: {
        templateId: 'lt-0123456789abcdef0',
        templateVersion: 1,
        pools: [{ instanceType: 'm7g.large', zone: 'eu-west-1a', subnetId: 'subnet-0123456789abcdef0' }],
      },
      gossip: { preset: 'lan', port: 7946, secretId: 's' },
      bucket: 'bucket',
    }),
  );
  if (!wanted.ok) throw new Error(wanted.error);
  const keys = launchRequest(wanted.value, { slot: 0, generation: 1, attempt: 0 }).tags.map(([key]) => key);
  expect(keys).toEqual(expect.arrayContaining([...names.REQUEST_TAGS]));
});
