import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { evaluate } from '@synkti/client/checks';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { findBundles } from '@synkti/rehearsal/command';
import { readSettings, run } from '@synkti/rehearsal/test/internals';
import { afterAll, expect, it } from 'vitest';
import { synthesizeCluster } from './template.ts';

const folder = mkdtempSync(join(tmpdir(), 'synkti-denied-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

it('launches the replacement through the fallback functions when EC2 denies launches by nodes', async () => {
  const template = synthesizeCluster(folder, { desired: 2 });
  const awsBehavior = ['fleetLaunchTemplateKeys=absent'];
  const bundles = findBundles();
  const settings = await readSettings(
    { rate: '5', seed: 'denied', notice: '8s', interrupt: ['0@1s'], keep: true, awsBehavior, template },
    bundles,
  );
  let cloud: AwsEmulator | undefined;
  const end = await run({
    settings,
    bundles,
    screen: { print: () => {}, line: () => {}, pin: () => {}, refresh: () => {}, close: () => {} },
    signal: new AbortController().signal,
    hold: async (held) => {
      cloud = held.cloud;
    },
  });
  if (end.type !== 'played' || cloud === undefined) throw new Error(JSON.stringify(end));
  const { permissionLog } = cloud.iam;
  const denied = permissionLog.denials().map(({ roleArn, action }) => `${roleArn} ${action}`);
  expect(denied.length).toBeGreaterThan(0);
  for (const one of denied) expect(one).toMatch(/-WebNodeRole\w+-\w+ ec2:RunInstances$/);
  // A launch needs several resources. EC2 denies the image.
  const launchers = permissionLog.records().filter(({ permission: { action, resource }, allowed }) => {
    return allowed && action === 'ec2:RunInstances' && resource.includes(':image/');
  });
  expect(launchers.some(({ roleArn }) => /Fallback(Interruption|Termination|Reconciler)Role/.test(roleArn))).toBe(true);
  expect(launchers.some(({ roleArn }) => roleArn.includes('NodeRole'))).toBe(false);
  expect(cloud.instances().some(({ tags }) => tags['synkti:launch-denied'] === 'UnauthorizedOperation')).toBe(true);
  const broken = evaluate(end.timeline).checks.filter(({ state }) => state === 'fail');
  expect(broken.map(({ id }) => id).filter((id) => id !== 'calls-allowed')).toEqual([]);
}, 170_000);
