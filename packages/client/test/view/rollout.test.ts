/** What `synkti status` and `synkti update` show of a rollout with a bake time and alarms. */

import { newsIn, statusJson, statusText } from '@synkti/cli/test/internals';
import { alarmReason } from '@synkti/core/release/alarms';
import type { ReleaseRecord } from '@synkti/core/release/record';
import type { Rollout } from '@synkti/core/release/rollout-format';
import { wantedRevision, workloadsDigest } from '@synkti/core/spec/revision';
import type { Spec } from '@synkti/core/spec/spec';
import { specOf, TARGET_GROUP } from '@synkti/core/test/fixtures';
import { provenOf, recordOf, trialOf } from '@synkti/core/test/release-fixtures';
import { wallMs } from '@synkti/core/time';
import pc from 'picocolors';
import { expect, it } from 'vitest';
import { updatePlan } from '../../src/change/update.ts';
import type { Cluster } from '../../src/cluster/open.ts';
import type { ClusterView } from '../../src/view/view.ts';
import { kinds, NOW_MS, opsNode, target, view } from '../scene.ts';

const deployment = { bakeTimeMs: 600_000, alarms: ['errors'], maxSurgePercent: 25 };
const NEW = specOf({ deployment });
const OLD = specOf({ deployment, workloads: NEW.workloads.map((one) => ({ ...one, environment: { VERSION: '1' } })) });
const ALARM = {
  result: 'failed',
  alarm: 'errors',
  reason: 'The alarm errors fired.',
  endedMs: wallMs(NOW_MS),
} as const;

const nodesOf = (spec: Spec, from = 0, to = 3, generation = 1) =>
  Array.from({ length: to - from }, (_, i) => opsNode(from + i, generation, { workloads: workloadsDigest(spec) }));

function recordWith(change: Partial<Rollout> = {}, rest: Partial<ReleaseRecord> = {}): { release: ReleaseRecord } {
  const start = { revision: wantedRevision(NEW), specVersion: NEW.version, startedMs: wallMs(NOW_MS - 900_000) };
  const rollout = { ...start, isFirst: false, ignoredAlarms: [], missingAlarms: [], failures: [], ...change };
  return { release: recordOf({ proven: provenOf(NEW), previous: provenOf(OLD), rollout, ...rest }) };
}

const baking = (sinceMs: number, change: Partial<Rollout> = {}): ClusterView =>
  view(nodesOf(NEW), recordWith({ bakingSinceMs: wallMs(NOW_MS - sinceMs), ...change }), NEW);
const rolledBack = (): ClusterView =>
  view(nodesOf(OLD), recordWith({ ...ALARM, isPast: true }, { proven: provenOf(OLD), previous: null }), OLD);

const textOf = (now: ClusterView, width = 200): string =>
  statusText(now, { width, colors: pc.createColors(false), all: false, endpoint: null });

function planOf(now: ClusterView, to: number | null = null) {
  const ec2 = {
    send: async () => ({
      LaunchTemplateVersions: [{ VersionNumber: 3 }, ...(to === null ? [] : [{ VersionNumber: to }])],
    }),
  };
  const cluster = { name: 'web', parameter: '/synkti/web/spec', session: { client: async () => ec2 } };
  return updatePlan({ to, again: false }, cluster as unknown as Cluster, now);
}

it('counts the nodes of each version, and fits a rollout of 100 nodes on a screen of 80 by 24', async () => {
  const nodes = [...nodesOf(NEW, 0, 50, 2), ...nodesOf(OLD, 25, 100)].map((node) => ({
    ...node,
    zone: `us-east-1${'abc'[(node.slotLaunch?.slot ?? 0) % 3]}`,
    subnetId: null,
  }));
  const pools = ['a', 'b', 'c'].map((zone) => ({
    instanceType: 'm7g.large',
    zone: `us-east-1${zone}`,
    subnetId: 'subnet-1',
  }));
  const now = view(nodes, recordWith(), { ...NEW, desired: 100, launch: { ...NEW.launch, pools } });
  const lines = textOf(now, 80).trimEnd().split('\n');
  expect(lines.length).toBeLessThanOrEqual(24);
  expect(lines.filter((line) => line.length > 80)).toEqual([]);
  expect(lines.join('\n')).toMatch(/^New version .*: 50 nodes, 50 serving\nOld version .*: 75 nodes, 75 serving$/m);
  expect(statusJson(now).rollout).toMatchObject({
    phase: 'replacing',
    bakeRemainingMs: 600_000,
    versions: [
      { isCurrent: true, nodes: 50 },
      { isCurrent: false, workloads: workloadsDigest(OLD), nodes: 75 },
    ],
  });
  const { steps, notes } = await planOf(now);
  expect(notes).toEqual(lines.filter((line) => /^(New|Old) version/.test(line)));
  expect(steps[0]).toContain('Replace 75 nodes of another version, up to 25 at a time.');
});

it.each([
  [200_000, 400_000, '7m'],
  [590_000, 10_000, 'less than 1m'],
  [700_000, 0, 'less than 1m'],
  [-60_000, 600_000, '10m'],
])('after %i ms of the bake time, %i ms are left', (sinceMs, leftMs, text) => {
  expect(textOf(baking(sinceMs))).toContain(`The new version is baking: ${text} of 10m left.`);
  expect(statusJson(baking(sinceMs)).rollout).toMatchObject({ phase: 'baking', bakeRemainingMs: leftMs });
});

it('synkti update waits for the bake time', async () => {
  const plan = await planOf(baking(0));
  expect(plan).toMatchObject({ nothing: null, steps: [expect.stringContaining('bake time')] });
  expect(plan.progress?.(baking(200_000))).toMatchObject({
    done: false,
    isHeld: true,
    text: expect.stringContaining('7m of 10m left'),
    facts: { rollout: { bakeRemainingMs: 400_000 } },
  });
  // Agents that never end the bake time must not keep the command waiting forever.
  expect(plan.progress?.(baking(700_000))).toMatchObject({ done: false, isHeld: false });
  const baked = baking(700_000, { result: 'baked' });
  expect(plan.progress?.(baked)).toMatchObject({ done: true });
  expect(textOf(baked)).not.toMatch(/rollout|baking|version/);
});

it('names the alarm that has ended a rollout, before and after the rollback', async () => {
  const trial = trialOf(NEW, { reason: ALARM.reason });
  const failed = view(nodesOf(NEW), recordWith(ALARM, { proven: provenOf(OLD), previous: null, trial }), NEW);
  const plan = await planOf(baking(0));
  for (const now of [failed, rolledBack()]) {
    expect(textOf(now)).toMatch(/rollout failed at .* UTC, because the alarm errors fired\./);
    expect(statusJson(now).rollout).toMatchObject({ phase: 'failed', alarm: 'errors', bakeRemainingMs: null });
    expect(plan.progress?.(now)).toMatchObject({ hasFailed: true, text: expect.stringContaining('alarm errors') });
  }
});

it('a failure before the command began does not fail it', async () => {
  const plan = await planOf(rolledBack());
  expect(plan.nothing).toContain('because the alarm errors fired');
  expect(plan.progress?.(rolledBack())).toMatchObject({ done: true });
});

it('names the alarms that cannot stop the rollout, as plain text', () => {
  const now = baking(0, { ignoredAlarms: ['slow\u001b[2J'], missingAlarms: ['gone'], alarmError: 'Denied.' });
  expect(kinds(now).filter((kind) => kind === 'unwatched-alarm')).toHaveLength(2);
  expect(textOf(now)).toMatch(/ignored: slow\?\[2J\.[\s\S]*stop the rollout: gone\.[\s\S]*cannot read .*: Denied\./);
});

it('says which version has failed, before and during the rollback', async () => {
  const nodes = [...nodesOf(NEW, 0, 2, 2), ...nodesOf(OLD, 2, 3)];
  const restored = { proven: { ...provenOf(OLD), atMs: wallMs(NOW_MS - 1) }, previous: null };
  const failed = view(nodes, recordWith(ALARM, { ...restored, trial: trialOf(NEW) }), NEW);
  expect(textOf(failed)).toMatch(/^Failed version .*: 2 nodes.*\nPrevious version .*: 1 node/m);
  const rollingBack = view(nodes, recordWith({ ...ALARM, isPast: true }, restored), OLD);
  expect(textOf(rollingBack)).toMatch(/^Previous version .*: 1 node.*\nFailed version .*: 2 nodes/m);
  expect(textOf(rollingBack)).toContain('Rollback in progress: 2 of 3 nodes not yet on the previous version.');
  expect(statusJson(rollingBack).rollout.isRollingBack).toBe(true);
  expect(textOf(rollingBack, 80).match(/serving \(rejected\)/g)).toHaveLength(2);
  const plan = await planOf(rollingBack);
  expect(plan.title).toBe('Watch the rollback of cluster "web"');
  expect(plan.steps[0]).toContain('terminate it and try again');
  expect(plan.progress?.(rollingBack).text).toContain('1 of 3 nodes on the previous version');
  const failing = opsNode(0, 3, { phase: null, failedCheck: 'status 500', launchTimeMs: wallMs(NOW_MS) });
  const delayed = view([...nodes, failing], recordWith({ ...ALARM, isPast: true }, restored), OLD);
  expect(textOf(delayed)).toContain('The rollback is delayed, and 2 nodes still have the rejected version.');
});

it('only watches a rollback, although the good nodes have the original of the copied template', async () => {
  const spec = { ...OLD, launch: { ...OLD.launch, templateDigest: 'same' } };
  const good = (slot: number) =>
    opsNode(slot, 1, { workloads: workloadsDigest(OLD), templateVersion: 1, templateDigest: 'same' });
  const record = recordWith({ ...ALARM, isPast: true }, { proven: provenOf(spec), previous: null });
  const plan = await planOf(view([...nodesOf(NEW, 0, 1, 2), good(1), good(2)], record, spec));
  expect([plan.title, plan.steps[0]]).toEqual([
    'Watch the rollback of cluster "web"',
    expect.stringContaining('Replace 1 node '),
  ]);
  expect(plan.progress?.(view([0, 1, 2].map(good), record, spec))).toMatchObject({ done: true });
});

it('shows that a node on trial gets requests', () => {
  const trial = opsNode(0, 2, { trial: workloadsDigest(NEW) });
  const seen = view([...nodesOf(OLD), trial], recordWith({}, { proven: provenOf(OLD), previous: null }), NEW);
  const nodes = seen.nodes.map((row) => (row.node === trial ? { ...row, condition: 'booting' as const } : row));
  expect(textOf({ ...seen, nodes, slots: [] })).toMatch(
    /^New version .*: 1 node, 1 serving$[\s\S]*serving \(on trial\)/m,
  );
});

it('counts a canary from before the proof as one of the former version', () => {
  const booting = [-1, 1].map((ms, slot) =>
    opsNode(slot, 2, { phase: null, launchTimeMs: wallMs(provenOf(NEW).atMs + ms) }),
  );
  const now = view([...nodesOf(OLD), ...booting], recordWith(), NEW);
  expect(statusJson(now).rollout.versions.map(({ nodes }) => nodes)).toEqual([1, 4]);
});

it('counts a node that boots before the proof as one of the former version', () => {
  const booting = [opsNode(1, 2, { phase: null }), opsNode(0, 2, { phase: null, trial: workloadsDigest(NEW) })];
  const now = view([...nodesOf(OLD), ...booting], recordWith({}, { proven: provenOf(OLD), previous: null }), NEW);
  expect(statusJson(now).rollout.versions.map(({ nodes }) => nodes)).toEqual([1, 4]);
});

it('synkti update repeats only the sentence with the numbers', () => {
  const before = '1 of 3 nodes. It bakes. An alarm is ignored.';
  expect(newsIn('2 of 3 nodes. It bakes. An alarm is ignored.', before)).toBe('2 of 3 nodes.');
  expect(newsIn('1 of 3 nodes. It bakes. It is on trial.', before)).toBe('1 of 3 nodes. It is on trial.');
  expect(newsIn('1 of 3 nodes.', before)).toBe('');
});

it('synkti update --to returns to a version that has worked without a bake time, and keeps its nodes', async () => {
  const launch = { ...NEW.launch, templateDigest: 'd1', exactVersion: true };
  const [before, failed] = [2, 3].map((templateVersion) => ({ ...NEW, launch: { ...launch, templateVersion } })) as [
    Spec,
    Spec,
  ];
  const nodes = [0, 1, 2].map((slot) =>
    opsNode(slot, 1, { templateVersion: slot === 0 ? 3 : 2, templateDigest: 'd1' }),
  );
  const { steps } = await planOf(view(nodes, { release: recordOf({ proven: provenOf(before) }) }, failed), 2);
  expect(steps.at(-1)).toContain('Replace 1 node of another version');
});

it('says what to do about an alarm that has never cleared', () => {
  const alarm = { name: 'errors', isFiring: true, sinceMs: wallMs(0), reason: '' };
  const reason = alarmReason(alarm, recordWith().release.rollout as Rollout);
  const record = recordWith({ ...ALARM, reason, isPast: true }, { proven: provenOf(OLD), previous: null });
  expect(textOf(view(nodesOf(OLD), record, OLD), 400)).toContain('deploy it without that alarm');
});

it.each([
  ['healthy', ['serving', 'draining'], false],
  ['unhealthy', ['booting', 'unhealthy'], true],
] as const)('judges a handover that no tag shows yet, if the new target is %s', (state, conditions, isDown) => {
  const [old, next] = [opsNode(0), opsNode(0, 2, { phase: null })];
  const groups = [{ arn: TARGET_GROUP, targets: [target(old, 'draining'), target(next, state)] }];
  const now = view([old, next], { groups }, { desired: 1 });
  expect(now.nodes.map(({ condition }) => condition)).toEqual(conditions);
  expect(textOf(now).includes('Down:')).toBe(isDown);
  expect(kinds(now)).not.toContain('stuck-drain');
});

it('counts a slot in the zone of the node that serves it', () => {
  const now = view([opsNode(0), opsNode(0, 2, { phase: null, zone: 'us-east-1b' })]);
  expect(now.zones.filter(({ nodes }) => nodes > 0)).toMatchObject([{ zone: 'us-east-1a', nodes: 1 }]);
});

it('says that a rollout waits for the metrics of its first batch, which is no stall', async () => {
  const nodes = [...nodesOf(NEW, 0, 1, 2), ...nodesOf(OLD, 1, 3)];
  const waiting = (forMs: number): ClusterView =>
    view(nodes, recordWith({ firstBatch: { sinceMs: wallMs(NOW_MS - forMs), percent: 34 } }), NEW);
  expect(textOf(waiting(10_000))).toContain('The rollout waits for the metrics of its first nodes.');
  expect(textOf(waiting(300_000))).not.toContain('waits for the metrics');
  expect((await planOf(waiting(10_000))).progress?.(waiting(10_000))).toMatchObject({ done: false, isHeld: true });
});

it.each([
  ['status 404', 'unhealthy', 3],
  ['status 503', 'unhealthy', 0],
  ['status 404', 'healthy', 1],
] as const)('counts old nodes with %s beside a new one that is %s as %i serving slots', (result, state, serving) => {
  const [old, trial] = [nodesOf(OLD), nodesOf(NEW, 0, 1, 2)];
  const failedCheck = `GET /healthz on port 8080 from the load balancer: ${result}`;
  const targets = [
    ...old.map((node) => ({ ...target(node, 'unhealthy'), failedCheck })),
    ...trial.map((node) => target(node, state)),
  ];
  const now = view([...old, ...trial], { groups: [{ arn: TARGET_GROUP, targets }] }, NEW);
  expect(now.slots.filter((slot) => slot.state === 'serving')).toHaveLength(serving);
});
