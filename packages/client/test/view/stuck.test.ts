/** What the status and the commands say about a cluster that serves, but is stuck or lacks something. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { EMPTY_RECORD } from '@synkti/core/release/record';
import { specOf } from '@synkti/core/test/fixtures';
import { withMissingImages } from '@synkti/jobs/reports';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Session } from '../../src/account/session.ts';
import { replacePlan } from '../../src/change/drain.ts';
import { rolled, updatePlan } from '../../src/change/update.ts';
import type { Cluster } from '../../src/cluster/open.ts';
import type { OpsNode } from '../../src/view/answers.ts';
import { idOf, kinds, NOW_MS, opsNode, view } from '../scene.ts';

const THREE = [opsNode(0), opsNode(1, 1, { instanceType: 'm6g.large' }), opsNode(2, 2, { zone: 'us-east-1b' })];

/** Answers each call of EC2 with the same object. */
const sessionWith = (answer: object): Session =>
  ({ endpoint: 'http://127.0.0.1:1', client: async () => ({ send: async () => answer }) }) as unknown as Session;
const TEMPLATE = { LaunchTemplateVersions: [{ VersionNumber: 3, LaunchTemplateData: { ImageId: 'ami-1' } }] };
const cluster = { name: 'web', parameter: '/synkti/web/spec', session: sessionWith(TEMPLATE) } as Cluster;

describe('a drain beside a serving replacement', () => {
  const draining = (change: Partial<OpsNode>, replacedMs: number) =>
    view([
      ...THREE.map((node) => ({ ...node, launchTimeMs: NOW_MS - replacedMs })),
      opsNode(2, 1, { phase: 'draining', ...change }),
    ]);
  const until = (deadlineMs: number) => ({ drain: { deadlineMs, cause: 'superseded', hasServed: true } });

  it('is stuck some time after its deadline', () => {
    expect(kinds(draining(until(NOW_MS - 60_000), 3_000_000))).toEqual(['draining']);
    expect(draining(until(NOW_MS - 420_000), 600_000).issues).toMatchObject([
      { kind: 'stuck-drain', level: 'risk', nodes: [idOf(2)], text: expect.stringContaining('have ended 5m ago') },
    ]);
  });

  it('is stuck without a deadline when the reconciler would end the node', () => {
    expect([kinds(draining({}, 1_200_000)), kinds(draining({}, 3_000_000))]).toEqual([['draining'], ['stuck-drain']]);
  });
});

it.each([
  [[], ['missing-image']],
  [[{ State: 'disabled' }], ['missing-image']],
  [[{ State: 'available' }], []],
])('names an AMI for which EC2 returns %j', async (Images, expected) => {
  expect(kinds(await withMissingImages(sessionWith({ ...TEMPLATE, Images }), view(THREE)))).toEqual(expected);
});

it.each([
  [404, ['missing-image']],
  [200, []],
  [503, []],
])('names a container image for which its registry responds with %d', async (status, expected) => {
  const registry = createServer((_, response) =>
    response.writeHead(status).end('{"errors":[{"code":"MANIFEST_UNKNOWN"}]}'),
  );
  await once(registry.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void registry.close().closeAllConnections());
  const image = `127.0.0.1:${(registry.address() as AddressInfo).port}/shop:1`;
  const workloads = specOf()
    .workloads.slice(0, 1)
    .map((one) => ({ ...one, kind: 'container', image })) as never;
  const session = sessionWith({ ...TEMPLATE, Images: [{ State: 'available' }] });
  const { issues } = await withMissingImages(session, view(THREE, {}, { workloads }));
  expect(issues.filter(({ text }) => text.includes(image)).map(({ kind }) => kind)).toEqual(expected);
});

it('names the image of the trial if the registry has only a later one under its tag', async () => {
  const registry = createServer(({ url }, response) =>
    response.writeHead(url?.includes('sha256') ? 404 : 200).end('{"errors":[{"code":"MANIFEST_UNKNOWN"}]}'),
  );
  await once(registry.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void registry.close().closeAllConnections());
  const repository = `127.0.0.1:${(registry.address() as AddressInfo).port}/shop`;
  const workloads = [{ name: 'web', kind: 'container', image: `${repository}:1` }];
  const provenVersions = [{ workloads, pins: { 'image:web': `${repository}@sha256:1` } }] as never;
  const session = sessionWith({ ...TEMPLATE, Images: [{ State: 'available' }] });
  const { issues } = await withMissingImages(session, { ...view(THREE), provenVersions });
  expect(issues).toMatchObject([{ kind: 'untried-image', text: expect.stringContaining(`${repository}@sha256:1`) }]);
});

it('names the slot that does not serve, if an update has nothing to do', async () => {
  const nothing = async (nodes: readonly OpsNode[]) =>
    (await updatePlan({ to: null, again: false }, cluster, view(nodes))).nothing;
  expect(await nothing(THREE.slice(1))).toContain('Not every slot serves: slot 0 is empty.');
  expect(await nothing(THREE)).toMatch(/--again$/);
});

describe('a new subnet in which nodes fail', () => {
  const { version, launch } = specOf();
  const { subnetId = '' } = launch.pools.find(({ zone }) => zone === 'us-east-1b') ?? {};
  const inOneZone = (specVersion: number) =>
    view([opsNode(0), opsNode(1), opsNode(2)], {
      release: { ...EMPTY_RECORD, brokenSubnets: [{ subnetId, specVersion }] },
    });

  it('fails the update, also after its last node', async () => {
    expect((await updatePlan({ to: null, again: false }, cluster, inOneZone(version))).nothing).toBeNull();
    expect(rolled(inOneZone(version))).toMatchObject({ hasFailed: true, text: expect.stringContaining(subnetId) });
  });

  it('stays in the status, but fails no later update', () => {
    expect(kinds(inOneZone(version - 1))).toContain('broken-subnet');
    expect(rolled(inOneZone(version - 1)).done).toBe(true);
  });
});

it('plans a launch for an empty slot, with the next generation', () => {
  const failed = opsNode(0, 7, { state: 'terminated', phase: null });
  const plan = replacePlan('0', cluster, view([failed, ...THREE.slice(1)]));
  expect(plan).toMatchObject({ nothing: null, steps: [expect.stringContaining('Launch node 0.8 now')] });
  expect([plan.progress?.(view(THREE.slice(1))).done, plan.progress?.(view(THREE)).done]).toEqual([false, true]);
});

it('names a slot whose last three nodes were sent away before they served, unless they tried a version', () => {
  const drain = { deadlineMs: NOW_MS, cause: 'surplus', hasServed: false };
  const after = (generations: readonly number[], change: Partial<OpsNode> = {}): string[] => {
    const gone = { state: 'terminated', phase: 'drained', drain, ...change } as const;
    return kinds(view([...THREE, ...generations.map((n) => opsNode(0, n, { ...gone, launchTimeMs: NOW_MS + n }))]));
  };
  expect([after([2, 3, 4]), after([2, 3]), after([2, 3, 4], { trial: 'a' })]).toEqual([['launch-loop'], [], []]);
});
