/** What `synkti status` and `synkti update` say about a version that changes only the workloads. */

import { statusJson, statusText } from '@synkti/cli/test/internals';
import { workloadsDigest } from '@synkti/core/spec/revision';
import { specOf } from '@synkti/core/test/fixtures';
import { provenOf, recordOf, trialOf } from '@synkti/core/test/release-fixtures';
import pc from 'picocolors';
import { expect, it } from 'vitest';
import { rolled, updatePlan } from '../../src/change/update.ts';
import type { Cluster } from '../../src/cluster/open.ts';
import type { ClusterView } from '../../src/view/view.ts';
import { idOf, kinds, opsNode, view } from '../scene.ts';

const SPEC = specOf();
const FORMER = specOf({ workloads: SPEC.workloads.map((one) => ({ ...one, environment: { VERSION: '1' } })) });
const nodesOf = (spec = SPEC) => [0, 1, 2].map((slot) => opsNode(slot, 1, { workloads: workloadsDigest(spec) }));
const TRIED = opsNode(0, 2, { phase: null, trial: workloadsDigest(SPEC) });
const FAILED = trialOf(SPEC, { check: 'GET / on port 8080: status 500', log: ['no configuration'] });

function planOf(now: ClusterView) {
  const ec2 = { send: async () => ({ LaunchTemplateVersions: [{ VersionNumber: 3 }] }) };
  const cluster = { name: 'web', parameter: '/synkti/web/spec', session: { client: async () => ec2 } };
  return updatePlan({ to: null, again: false }, cluster as unknown as Cluster, now);
}

it('shows the node on trial', () => {
  const now = view([...nodesOf(FORMER), TRIED], { release: recordOf({ proven: provenOf(FORMER) }) });
  expect(now.issues.find(({ kind }) => kind === 'version-on-trial')?.text).toBe(
    `No node has stayed healthy with the new version yet. It is on trial on ${idOf(0, 2)}. Lost nodes get the former version. It may not boot if the deployment has finished without a rollback, because that removes its permissions.`,
  );
  expect(rolled(now)).toMatchObject({ done: false });
  expect(rolled(now).hasFailed).toBeUndefined();
});

it.each([
  ['an update', nodesOf(FORMER), provenOf(FORMER)],
  ['a first deployment', nodesOf(), null],
])('reports the failure of %s with its reason and its log', async (_what, nodes, proven) => {
  const now = view(nodes, { release: recordOf({ proven, trial: FAILED }) });
  const plan = await planOf(now);
  expect([plan.nothing, plan.safety.safe]).toEqual([null, true]);
  expect(plan.progress?.(now)).toMatchObject({ done: false, hasFailed: true });
  const status = statusText(now, { width: 300, colors: pc.createColors(false), all: false, endpoint: null });
  for (const text of [status, rolled(now).text]) {
    expect(text).toMatch(/The new version has failed\..*exited 3 times.*status 500[\s\S]*\n *no configuration/);
  }
  expect(statusJson(now).release).toMatchObject({ state: 'failed', workload: 'api', log: ['no configuration'] });
});

it('follows the rollout after the proof, until the last node is replaced', async () => {
  const release = recordOf({ proven: provenOf(SPEC), previous: provenOf(FORMER) });
  const half = view([...nodesOf().slice(0, 2), ...nodesOf(FORMER).slice(2)], { release });
  expect(kinds(half)).toContain('update');
  expect((await planOf(half)).title).toMatch(/^Watch the update/);
  expect((await planOf(half)).progress?.(half)).toMatchObject({
    done: false,
    step: 2,
    text: expect.stringContaining('remaining: slot 2'),
  });
  const whole = view(nodesOf(), { release });
  expect(rolled(whole).done).toBe(true);
  expect((await planOf(whole)).nothing).toContain('already runs the newest version');
});

it('names a node that waits for its tasks, without a time limit', async () => {
  const blockedDisruption = 'replace: The node takes no new tasks, and waits for 1 task.';
  const waiting = opsNode(2, 1, { workloads: workloadsDigest(FORMER), blockedDisruption });
  const now = view([...nodesOf().slice(0, 2), waiting]);
  const progress = (await planOf(now)).progress?.(now);
  expect(progress).toMatchObject({ done: false, isHeld: true, text: expect.stringContaining('waits for 1 task') });
});
