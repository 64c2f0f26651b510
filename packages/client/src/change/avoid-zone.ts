/**
 * The plan for `avoid-zone`. It lists the zone in the release record, which no deployment overwrites. Agents read that
 * record for each new version of the spec, so the plan then writes the same spec again.
 */
import { AwsFailure } from '@synkti/aws/explain';
import { updateObject } from '@synkti/aws/tasks/run-script';
import { queueStore } from '@synkti/aws/tasks/store';
import { EMPTY_RECORD, parseReleaseOrNull, RELEASE_KEY, releaseText } from '@synkti/core/release/record';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import type { Cluster } from '../cluster/open.ts';
import { safe } from '../view/safety.ts';
import { awaitedSpec, type ClusterView, type NodeRow, type ZoneRow } from '../view/view.ts';
import { type ActionPlan, type Progress, servingProgress } from './plan.ts';
import { applyEdit } from './scale.ts';

/** @throws UserError if the cluster has no such zone, or no other one */
export function avoidZonePlan(name: string, ends: boolean, cluster: Cluster, view: ClusterView): ActionPlan {
  const unread = view.unseen.find(({ what }) => what === 'the release record');
  if (unread !== undefined) throw new AwsFailure(`Cannot read which zones the cluster avoids. ${unread.why}`);
  const { zone, avoided } = findZone(name, cluster, view);
  const others = view.zones.filter((row) => row.wanted && !row.avoided && row.zone !== zone).map((row) => row.zone);
  if (!ends && !avoided && others.length === 0) {
    const fix = view.zones.some((row) => row.avoided) ? 'Allow another one first, with --end.' : 'Add a subnet first.';
    throw new UserError(`Cannot avoid ${zone}, because cluster "${cluster.name}" has no other zone to use. ${fix}`);
  }
  const count = nodesIn(zone, view).length;
  const command = `synkti avoid-zone ${zone}`;
  const replace = `The agents replace its ${countText(count, 'node')}, one at a time, also during a pause. Each node serves until its replacement does.`;
  const isDone = ends ? !avoided : avoided && count === 0;
  return {
    title: `${ends ? 'Use' : 'Avoid'} the zone ${zone} in cluster "${cluster.name}"${ends ? ' again' : ''}`,
    steps: ends
      ? [
          'New nodes can start in the zone within one minute.',
          'If the cluster balances its zones, nodes move back, one at a time.',
        ]
      : [`Within one minute, new nodes start only in ${others.join(', ')}.`, ...(count === 0 ? [] : [replace])],
    safety: safe(ends ? 'The change terminates no node.' : 'No node drains before its replacement serves.'),
    undo: `${command}${ends ? '' : ' --end'} --cluster ${cluster.name}`,
    notes: ends ? [] : ['This lasts until --end, also across deployments.'],
    nothing: isDone ? `Cluster "${cluster.name}" ${ends ? 'does not avoid' : 'already avoids'} ${zone}.` : null,
    async carryOut(did) {
      await changeAvoidedZones(cluster, view.spec.bucket, zone, ends);
      did(`The cluster ${ends ? 'can use' : 'avoids'} ${zone}.`);
      return applyEdit(cluster, did, 'the same settings, so that the agents notice the change', () => {});
    },
    ...(ends ? {} : { progress: (now: ClusterView) => emptied(zone, now) }),
  };
}

/** Accepts the name of a zone, or its end as `synkti status` shows it. */
function findZone(name: string, cluster: Cluster, { zones }: ClusterView): ZoneRow {
  const [found, other] = name === '' ? [] : zones.filter(({ zone }) => zone.endsWith(name));
  if (found !== undefined && other === undefined) return found;
  const names = zones.map(({ zone }) => zone).join(', ');
  throw new UserError(`Cluster "${cluster.name}" has no zone "${name.slice(0, 40)}". Use one of these: ${names}.`);
}

const nodesIn = (zone: string, { nodes }: ClusterView): NodeRow[] =>
  nodes.filter(({ node, condition }) => node.zone === zone && condition !== 'ending');

function emptied(zone: string, view: ClusterView): Progress {
  const { desired } = awaitedSpec(view);
  const left = nodesIn(zone, view).length;
  const serving = view.slots.filter(({ state }) => state === 'serving').length;
  const text = `${countText(left, 'node')} left in ${zone}, ${serving} of ${countText(desired, 'slot')} serving.`;
  return { ...servingProgress(left === 0 && serving === desired, text, view), step: Math.max(0, desired - left) };
}

async function changeAvoidedZones({ session }: Cluster, bucket: string, zone: string, ends: boolean): Promise<void> {
  await updateObject(queueStore(await session.client('s3'), bucket), RELEASE_KEY, (stored) => {
    const { avoidedZones: before = [], ...record } =
      parseReleaseOrNull(stored && { text: stored.body }) ?? EMPTY_RECORD;
    const avoidedZones = [...before.filter((other) => other !== zone), ...(ends ? [] : [zone])].sort();
    return { body: releaseText(avoidedZones.length === 0 ? record : { ...record, avoidedZones }), result: null };
  });
}
