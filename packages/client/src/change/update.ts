/** Plans for `update`: the agents roll out another version of the launch template. */

import { CreateLaunchTemplateVersionCommand, DescribeLaunchTemplateVersionsCommand } from '@aws-sdk/client-ec2';
import { classify } from '@synkti/aws/errors';
import { longestStopMs } from '@synkti/core/drain/stop-order';
import { pinsText } from '@synkti/core/release/pins';
import { surgeWithinLimits } from '@synkti/core/release/surge';
import { imagesOf } from '@synkti/core/spec/images';
import { trialTimeoutMs } from '@synkti/core/spec/policy';
import { digestOf, workloadsDigest } from '@synkti/core/spec/revision';
import { isPaused, slotsOf } from '@synkti/core/spec/spec';
import { countText, several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import type { Session } from '../account/session.ts';
import { driftText, type SpecJson } from '../cluster/change-spec.ts';
import type { Cluster } from '../cluster/open.ts';
import { trialLog } from '../view/release-issues.ts';
import { bakeRemainingMs, isRollingOut, rolloutJson, rolloutText, waitsForMetrics } from '../view/rollout.ts';
import { checkSafetyInOrder, type Safety } from '../view/safety.ts';
import { isRollingBack, versionLines } from '../view/versions.ts';
import { awaitedSpec, type ClusterView, type Issue, type NodeRow, waitsForTasks } from '../view/view.ts';
import { type ActionPlan, type Progress, servingProgress } from './plan.ts';
import { applyEdit, specStep } from './scale.ts';

interface UpdateTarget {
  /** Null: the newest version. */
  readonly to: number | null;
  readonly again: boolean;
}

export async function updatePlan(
  { to, again }: UpdateTarget,
  cluster: Cluster,
  view: ClusterView,
): Promise<ActionPlan> {
  const { session } = cluster;
  const { templateId, templateVersion: now } = view.spec.launch;
  const newest = await newestVersion(session, templateId, to);
  const wanted = again ? newest + 1 : (to ?? newest);
  const restored = view.provenVersions?.find((one) => one.templateId === templateId && one.templateVersion === wanted);
  // A version is a template together with the workloads. An earlier template with other workloads has proved nothing,
  // so it needs a bake time like any new version.
  const isRollback =
    wanted !== now &&
    restored !== undefined &&
    (restored.verdict ?? 'good') === 'good' &&
    digestOf(restored.revision) === workloadsDigest(view.spec);
  // CloudFormation's rollback copies the former template. The agents keep the nodes of the original, and so does this command.
  const isWatching = wanted === now && isRollingBack(view);
  const isToReplace = (row: NodeRow): boolean =>
    isRollback ? row.node.templateVersion !== wanted : isBehind(row, isWatching ? null : wanted);
  const old = view.nodes.filter(
    (row) => row.condition !== 'ending' && isToReplace(row) && slotsOf(view.spec).has(row.node.slotLaunch?.slot ?? -1),
  );
  // After a first deployment, a version can fail although no node has another one.
  const isUnproven = view.issues.some(({ kind }) => kind === 'version-failed' || kind === 'version-on-trial');
  const hasFailed = isUnproven || brokenSubnetsText(view) !== '';
  const rolling =
    wanted === now && (old.length > 0 || hasFailed || isRollingOut(view)) && old.every((row) => row.old !== false);
  // The spec's digest describes its version and the copies of that. Without the digest that an earlier version had, the
  // agents would take it for a new one, replace its nodes too, and let it bake.
  const digest = again || wanted === now ? view.spec.launch.templateDigest : (restored?.templateDigest ?? undefined);
  const title = rolling
    ? isRollingBack(view)
      ? `Watch the rollback of cluster "${cluster.name}"`
      : `Watch the update of cluster "${cluster.name}" to version ${wanted} of ${templateId}`
    : wanted === now
      ? `Update cluster "${cluster.name}": every node to version ${now} of ${templateId}`
      : `Update cluster "${cluster.name}" from version ${now} to ${wanted} of ${templateId}`;
  const copy = `Create version ${wanted} of ${templateId} as a copy of version ${now}.${imagesOf(view.spec).length > 0 ? ' Its trial pulls the tags of the images again.' : ''}`;
  const surge = surgeWithinLimits(view.spec);
  const pace = surge === 1 ? 'one slot at a time' : `up to ${surge} at a time`;
  const bake = 'Wait until the version has served on all nodes for the bake time, and no alarm has fired.';
  const [goal, onFailure] =
    isRollback || (rolling && isRollingBack(view))
      ? ['previous', 'try again after a pause']
      : ['new', 'stop the update'];
  const roll = `Replace ${countText(old.length, 'node')} of another version, ${pace}. Each node drains when its replacement serves, and not before a node has stayed healthy with the ${goal} version. If a replacement is not healthy in time, the agents terminate it and ${onFailure}.`;
  const { pools } = view.spec.launch;
  // To undo an update in progress, return to the version of the remaining nodes.
  const back = rolling ? (oldestVersion(old) ?? now) : now;
  return {
    title,
    steps: [
      ...(again ? [copy] : []),
      ...(rolling ? [] : [specStep(cluster.parameter, `templateVersion ${wanted}`)]),
      ...(old.length === 0 && isRollingOut(view) ? [] : [roll]),
      ...(view.spec.deployment?.bakeTimeMs && (rolling ? isRollingOut(view) : !isRollback) ? [bake] : []),
    ],
    safety: rolling ? WATCHING : checkSafetyInOrder('replace', old, view),
    undo:
      rolling && isRollingBack(view)
        ? 'This only watches the rollback, and changes nothing.'
        : rolling && back === now
          ? 'Deploy the former version.'
          : `synkti update --to ${back} --cluster ${cluster.name} (this rolls back in the same way${again ? ', and the copy remains at no cost' : ''})`,
    notes: [
      ...(rolling ? versionLines(view) : []),
      ...(pools.length === 0 ? ['The spec has no capacity pool, so nodes cannot launch.'] : []),
      ...(isPaused(view.spec.policy, wallMs(view.atMs))
        ? ['The cluster is paused. The update starts after you run: synkti resume.']
        : []),
      ...(rolling ? [] : [driftText('the newest version of its launch template')]),
    ],
    nothing:
      wanted === now && old.length === 0 && !rolling
        ? `Every node of cluster "${cluster.name}" already runs ${wanted === newest ? 'the newest version' : 'version'} ${now}.${notServingText(view)} ${rolloutText(view)}`.trimEnd() +
          '\nTo replace the nodes anyway, run:\n  synkti update --again'
        : null,
    async carryOut(did, { signal, say }) {
      if (rolling) return;
      const version = again ? await createVersion(session, templateId, now) : wanted;
      if (again) did(`Created version ${version} of ${templateId}.`);
      if (again && signal.aborted) {
        say(`Stopped before the rollout. To continue:\n  synkti update --to ${version} --cluster ${cluster.name}`);
        return { code: 130, facts: { interrupted: true } };
      }
      return applyEdit(
        cluster,
        did,
        `version ${version} of ${templateId} requested`,
        setVersion(version, digest, again),
      );
    },
    progress: (seen) => ({
      ...(failureSince(view, seen) ?? rolled(seen, isWatching)),
      ...advanceOf(seen),
      facts: { rollout: rolloutJson(seen) },
    }),
    patienceMs:
      trialTimeoutMs(view.spec.policy) + view.spec.policy.drainMs + longestStopMs(view.spec.workloads) + AROUND_BOOT_MS,
  };
}

function notServingText({ slots, release }: ClusterView): string {
  if (slots.length === 0 && release?.state === 'pending' && release.former !== null) {
    return ' The cluster has no nodes, so its next start tries the new version.';
  }
  const named = slots.filter(({ state }) => state !== 'serving').map(({ slot, state }) => `slot ${slot} is ${state}`);
  return named.length === 0 ? '' : ` Not every slot serves: ${several(named, 8)}. To see why, run: synkti status`;
}

/** The time that a step needs besides its boot and drain: agents read the spec, launch, and prove the version. */
const AROUND_BOOT_MS = 480_000;

const WATCHING: Safety = { safe: true, why: 'The command only watches. The agents check each disruption themselves.' };

/** True if the node has another version of the launch template, or other workloads than the spec. @param version null accepts a copy */
const isBehind = ({ node, old }: NodeRow, version: number | null): boolean =>
  old === true || (version !== null && node.templateVersion !== version);

/** Null: no node has a version tag. */
function oldestVersion(rows: readonly NodeRow[]): number | null {
  const versions = rows.flatMap(({ node }) => node.templateVersion ?? []);
  return versions.length === 0 ? null : Math.min(...versions);
}

/** Makes the agents replace every node of another version, even if only its AMI differs. */
const setVersion =
  (version: number, templateDigest: string | undefined, resolvesTags: boolean) =>
  (json: SpecJson): void => {
    const { templateDigest: _, resolvesTags: __, ...launch } = json.launch as SpecJson;
    const digest = templateDigest === undefined ? {} : { templateDigest };
    json.launch = {
      ...launch,
      ...digest,
      templateVersion: version,
      exactVersion: true,
      ...(resolvesTags && { resolvesTags }),
    };
    // Like a deployment, this gives a version that has failed another try.
    delete json.commands;
  };

/**
 * CloudFormation restores the previous spec after a failure, and the update to that one succeeds. A pipeline must not
 * take this for the success of the version that it is waiting for.
 */
function failureSince({ rollout: before }: ClusterView, view: ClusterView): Progress | null {
  const { rollout } = view;
  if (rollout?.phase !== 'failed' || !rollout.isPast || rollout.endedMs === before?.endedMs) return null;
  return { done: false, hasFailed: true, text: rolloutText(view) };
}

/**
 * Done when every node runs the version of the spec, every slot serves, and the bake time is over. Fails if that version
 * or a new subnet has failed.
 */
export function rolled(view: ClusterView, acceptsCopies = false): Progress {
  const { desired, launch } = awaitedSpec(view);
  const live = view.nodes.filter(({ condition }) => condition !== 'ending');
  const old = live.filter((row) => isBehind(row, acceptsCopies ? null : launch.templateVersion));
  const serving = view.slots.filter(({ state }) => state === 'serving').length;
  const slots = old.flatMap(({ node }) => node.slotLaunch?.slot ?? []);
  const rest =
    old.length === 0
      ? ''
      : `; remaining: ${slots.length === 1 ? 'slot' : 'slots'} ${slots.slice(0, 8).join(', ')}${slots.length > 8 ? ', ...' : ''}`;
  // The number of the template says nothing if only the workloads differ.
  const hasOneTemplate = old.length > 0 && old.every(({ node }) => node.templateVersion === launch.templateVersion);
  const goal = isRollingBack(view)
    ? 'on the previous version'
    : hasOneTemplate
      ? 'up to date'
      : `at version ${launch.templateVersion}`;
  const text = `${live.length - old.length} of ${countText(live.length, 'node')} ${goal}, ${serving} of ${countText(desired, 'slot')} serving${rest}.`;
  const failure = view.issues.find(({ kind }) => kind === 'version-failed');
  if (failure !== undefined)
    return { done: false, hasFailed: true, text: [failure.text, ...trialLog(view)].join('\n') };
  const trial = view.issues.find(({ kind }) => kind === 'version-on-trial');
  const isReplaced = old.length === 0 && serving === desired && live.length === desired;
  const done = isReplaced && trial === undefined && !isRollingOut(view);
  const subnets = brokenSubnetsText(view);
  if (done && subnets !== '') return { done: false, hasFailed: true, text: `${text} ${subnets}` };
  const holds = view.issues.filter(({ kind }) => HOLDS.includes(kind));
  const bake = isRollingOut(view) ? rolloutText(view) : '';
  // The text of an issue can end with a command, which must not run into the next one.
  const pins = view.release?.state === 'proven' ? pinsText(view.release.version) : '';
  const lines = done ? [text + pins] : [`${text} ${bake}`.trim(), ...holds.slice(0, 3).map((issue) => issue.text)];
  return servingProgress(done, lines.join('\n'), view);
}

const HOLDS: readonly Issue['kind'][] = [
  'version-on-trial',
  'unwatched-alarm',
  'broken-subnet',
  'replacement-refused',
  'unsafe',
  'paused',
];

/** Returns '' if no subnet has failed since the last change. An earlier failure does not fail later updates. */
const brokenSubnetsText = ({ zones, issues }: ClusterView): string =>
  zones.some(({ brokenSubnet }) => brokenSubnet?.isRecent === true)
    ? issues.flatMap(({ kind, text }) => (kind === 'broken-subnet' ? text : [])).join(' ')
    : '';

/** Each new node that serves is a step. An old node can wait for its tasks for hours, up to `failover.taskWaitTime`. */
function advanceOf(view: ClusterView): Pick<Progress, 'step' | 'isHeld'> {
  const { nodes, spec, rollout } = view;
  const isBaking = rollout?.phase === 'baking' && bakeRemainingMs(view) !== 0;
  return {
    step: nodes.filter((row) => row.condition === 'serving' && !isBehind(row, spec.launch.templateVersion)).length,
    isHeld: isBaking || waitsForMetrics(view) || nodes.some(waitsForTasks),
  };
}

/** @throws UserError if the template or the requested version does not exist */
async function newestVersion(session: Session, templateId: string, asked: number | null): Promise<number> {
  const ec2 = await session.client('ec2');
  try {
    const { LaunchTemplateVersions } = await ec2.send(
      new DescribeLaunchTemplateVersionsCommand({
        LaunchTemplateId: templateId,
        Versions: ['$Latest', ...(asked === null ? [] : [String(asked)])],
      }),
    );
    return Math.max(0, ...(LaunchTemplateVersions ?? []).map(({ VersionNumber }) => VersionNumber ?? 0));
  } catch (error) {
    const { code } = classify(error);
    if (code === 'InvalidLaunchTemplateId.VersionNotFound') {
      throw new UserError(`Launch template ${templateId} has no version ${asked}.`, { cause: error });
    }
    if (code.startsWith('InvalidLaunchTemplateId')) {
      throw new UserError(`The launch template ${templateId} of the spec no longer exists. Deploy the stack again.`);
    }
    throw error;
  }
}

async function createVersion(session: Session, templateId: string, source: number): Promise<number> {
  const ec2 = await session.client('ec2');
  const { LaunchTemplateVersion } = await ec2.send(
    new CreateLaunchTemplateVersionCommand({
      LaunchTemplateId: templateId,
      SourceVersion: String(source),
      VersionDescription: `Copy of version ${source} for another rollout`,
      LaunchTemplateData: {},
    }),
  );
  return LaunchTemplateVersion?.VersionNumber ?? 0;
}
