/** Says why the version of the spec has not proved itself. */

import { describeTrialProblem } from '@synkti/core/fallback/proof-wait';
import { EMPTY_RECORD, type ProvenVersion } from '@synkti/core/release/record';
import { addedSubnets } from '@synkti/core/release/subnets';
import { digestOf, workloadsDigest } from '@synkti/core/spec/revision';
import { isPaused, type Spec } from '@synkti/core/spec/spec';
import { several } from '@synkti/core/text/format';
import { wallMs } from '@synkti/core/time';
import { delayedRollbackText, isRollingBack } from './versions.ts';
import { type Issue, issueOf, type Observed } from './view.ts';

/** The status cannot tell whether a deployment still waits for the version, and so keeps the former permissions. */
const FALLBACK =
  ' Lost nodes get the former version. It may not boot if the deployment has finished without a rollback, because that removes its permissions.';

/** Returns no issue if the version has proved itself, or if the first nodes of the cluster still start. */
export function findReleaseIssues(view: Observed): Issue[] {
  const { release, nodes, spec, atMs } = view;
  if (release === null || release.state === 'proven' || spec.desired === 0) return [];
  const { trial, former } = release;
  const problem = trial === null ? '' : ` ${describeTrialProblem(trial).text.replace(/\.?$/, '.')}`;
  const meanwhile = former === null ? '' : FALLBACK;
  const tried = nodes.filter(
    ({ node, old, condition }) => node.trial != null && old !== true && condition !== 'ending',
  );
  if (trial !== null && isRollingBack(view)) {
    const kind = release.state === 'failed' ? 'version-failed' : 'version-on-trial';
    return [issueOf(kind, delayedRollbackText(view, problem.trimStart()), tried)];
  }
  if (view.hasWorkedBefore && trial !== null) {
    if (release.state === 'pending') return [issueOf('version-on-trial', `No new node is healthy yet.${problem}`)];
    const text = `New nodes do not become healthy.${problem} The same version has worked before, so look for a change outside the cluster, such as a package, an image, or a permission. The cluster keeps trying.`;
    return [issueOf('version-failed', text)];
  }
  if (release.state === 'failed') {
    // Only `synkti update` sets `exactVersion`, and a deployment of the unchanged app would not undo it.
    const undo =
      former !== null &&
      spec.launch.exactVersion &&
      digestOf(former.revision) === workloadsDigest(spec) &&
      former.templateVersion !== spec.launch.templateVersion
        ? `run: synkti update --to ${former.templateVersion} --cluster ${spec.cluster}`
        : 'the former one.';
    const again =
      view.rollout?.phase === 'failed'
        ? ` If the cause was elsewhere, try it again: synkti update --again --cluster ${spec.cluster}.`
        : '';
    const fix = former === null ? 'Deploy a corrected version.' : `Deploy a corrected version, or ${undo}`;
    return [
      issueOf(
        'version-failed',
        `The new version has failed.${problem}${subnetsText(spec, former)}${meanwhile}${again} ${fix}`,
        tried,
      ),
    ];
  }
  if (trial === null && former === null) return [];
  const ids = tried.map(({ node }) => node.instanceId).join(', ');
  const paused = isPaused(spec.policy, wallMs(atMs));
  const where = ids !== '' ? ` It is on trial on ${ids}.` : former === null || paused ? '' : ' No node runs it yet.';
  const text = `No node has stayed healthy with the new version yet.${where}${problem}${meanwhile}`;
  return [issueOf('version-on-trial', text, tried)];
}

/** If a version fails in all new subnets, they are as likely to be the cause as the version is. */
function subnetsText(spec: Spec, former: ProvenVersion | null): string {
  const added = addedSubnets(spec, { ...EMPTY_RECORD, proven: former }).map(({ subnetId }) => subnetId);
  return added.length === 0 ? '' : ` The deployment also added ${several(added)}, which may be the cause.`;
}

/** The last lines of the log of the workload that keeps the version from proving itself. */
export const trialLog = ({ release }: Pick<Observed, 'release'>): readonly string[] =>
  release === null || release.state === 'proven' || release.trial === null
    ? []
    : describeTrialProblem(release.trial).log;
