/** Plans for `scale`, `pause`, and `resume`. They change the spec, and the agents apply it. */

import { slotLabel } from '@synkti/core/cloud/slot-generation';
import { scalingText } from '@synkti/core/scaling/text';
import { OVERRIDE_RULE, sizeNote } from '@synkti/core/spec/size-override';
import { isPaused, type ScalingSpec } from '@synkti/core/spec/spec';
import { hasZoneShare, zoneSpotLimit } from '@synkti/core/spec/zone-share';
import { countText, elapsedText, timeText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import { driftText, type SpecEdit, type SpecJson } from '../cluster/change-spec.ts';
import type { Cluster } from '../cluster/open.ts';
import { checkSafetyInOrder, safe } from '../view/safety.ts';
import { type ClusterView, surplusNodes } from '../view/view.ts';
import { nodeText } from './pick.ts';
import { type ActionPlan, type Progress, servingProgress } from './plan.ts';

const MAX_NAMED = 8;

const OVERRIDE_NOTE = `This change is not in the CDK template. ${OVERRIDE_RULE}`;

export function scalePlan(desired: number, cluster: Cluster, view: ClusterView): ActionPlan {
  const before = view.spec.desired;
  const leaving = surplusNodes(view.nodes, { desired });
  const fewer = desired < before;
  const names = leaving.slice(0, MAX_NAMED).map(nodeText);
  const more = leaving.length - names.length;
  const gone =
    before - desired === 1 ? 'This slot is empty, so no node drains.' : 'These slots are empty, so no node drains.';
  const leave =
    leaving.length === 0
      ? gone
      : `These nodes drain and terminate, ${desired === 0 ? 'at the same time' : 'one after the other'}: ${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}.`;
  const fill = `The agents launch nodes for ${countText(desired - before, 'new slot')}: ${before}${desired - before > 1 ? ` to ${desired - 1}` : ''}, ${view.spec.launch.onDemandAfter === 0 ? 'on-demand' : 'spot first'}.`;
  const notes = [OVERRIDE_NOTE];
  if (before === 0 && desired > 0) {
    notes.push(
      'An empty cluster has no agents, so the reconciler launches the first nodes. It runs every few minutes.',
    );
  }
  const [share, formerShare] = [zoneSpotLimit({ ...view.spec, desired }), zoneSpotLimit(view.spec)];
  if (hasZoneShare(view.spec) && share !== null && formerShare !== null && share < formerShare) {
    notes.push(
      `With capacity.maxZoneSpotPercent, a zone may then hold ${countText(share, 'Spot node')} instead of ${formerShare}. Synkti replaces the others, with On-Demand nodes if no zone has room.`,
    );
  }
  if (fewer && isPaused(view.spec.policy, wallMs(view.atMs)))
    notes.push('The cluster is paused. Nodes drain only after you run: synkti resume.');
  return {
    title: `Scale cluster "${cluster.name}" from ${before} to ${countText(desired, 'slot')}`,
    steps: [specStep(cluster.parameter, `desired ${desired}`), fewer ? leave : fill],
    safety: fewer ? checkSafetyInOrder('scale-in', leaving, view, desired) : safe('The change only adds nodes.'),
    undo: `synkti scale ${before} --cluster ${cluster.name}${fewer ? ' (this launches new nodes)' : ''}`,
    notes,
    nothing: desired === before ? `Cluster "${cluster.name}" already has ${countText(before, 'slot')}.` : null,
    carryOut: (did) =>
      applyEdit(cluster, did, `desired size set to ${countText(desired, 'slot')}`, (json) => {
        json.desired = desired;
        json.appSize = sizeNote(view.spec, view.atMs);
      }),
    progress: scaled,
  };
}

/** Done when every slot serves and no node is left outside of the spec. */
export function scaled(view: ClusterView): Progress {
  const { desired } = view.spec;
  const serving = view.slots.filter(({ state }) => state === 'serving').length;
  const outside = surplusNodes(view.nodes, view.spec);
  const named = outside
    .slice(0, 4)
    .flatMap(({ node: { slotLaunch }, condition }) =>
      slotLaunch === null ? [] : `${slotLabel(slotLaunch)} ${condition}`,
    );
  const beyond =
    outside.length === 0 ? '' : `; ${countText(outside.length, 'node')} outside of the spec: ${named.join(', ')}`;
  const text = `${serving} of ${countText(desired, 'slot')} serving${beyond}.`;
  return servingProgress(serving === desired && outside.length === 0, text, view);
}

/** @param forMs duration of the pause. Null: until a user resumes the cluster */
export function pausePlan(
  paused: boolean,
  cluster: Cluster,
  view: ClusterView,
  forMs: number | null = null,
): ActionPlan {
  const untilMs = forMs === null ? null : view.atMs + forMs;
  const isSo = isPaused(view.spec.policy, wallMs(view.atMs)) === paused;
  const waiting = view.issues.filter(({ kind }) => kind === 'update' || kind === 'scale-in').map(({ text }) => text);
  const other = paused ? 'resume' : 'pause';
  return {
    title: `${paused ? 'Pause' : 'Resume'} cluster "${cluster.name}"`,
    steps: [
      specStep(
        cluster.parameter,
        `policy.paused ${paused}${untilMs === null ? '' : ` until ${timeText(untilMs)} UTC`}`,
      ),
      paused
        ? 'Agents and fallback functions start no rolling update, scale-in, early replacement, or return to spot. They complete the disruptions that are in progress.'
        : 'The agents continue with voluntary disruptions, one at a time, when the safety check passes.',
      ...(paused ? ['The agents still replace nodes that fail or are interrupted.'] : []),
      ...(untilMs === null ? [] : ['The pause then ends automatically.']),
    ],
    safety: safe(paused ? 'The change terminates no node.' : 'The agents run the safety check before each disruption.'),
    undo: `synkti ${other} --cluster ${cluster.name}`,
    notes: [
      ...(paused && waiting.length > 0 ? [`The pause blocks: ${waiting.join(' ')}`] : []),
      driftText('the policies of the template without the pause'),
    ],
    nothing:
      // A pause with another duration is a change.
      isSo && (!paused || (untilMs === null && view.spec.policy.pausedUntilMs === null))
        ? `Cluster "${cluster.name}" is ${paused ? 'already paused' : 'not paused'}.`
        : null,
    carryOut: (did) =>
      applyEdit(cluster, did, paused ? 'paused' : 'resumed', (json) => {
        const { pausedUntilMs: _, ...policy } = (json.policy ?? {}) as SpecJson;
        json.policy = { ...policy, paused, ...(untilMs === null ? {} : { pausedUntilMs: untilMs }) };
      }),
  };
}

export const specStep = (parameter: string, what: string): string =>
  `Write a new version of ${parameter} with ${what}. Every agent reads it within one minute.`;

/** Changes the spec and reports it. */
export async function applyEdit(
  cluster: Cluster,
  did: (text: string) => void,
  what: string,
  edit: SpecEdit,
): Promise<undefined> {
  const { version, between } = await cluster.change(edit);
  const others = between === 0 ? '' : ` This keeps ${countText(between, 'simultaneous change')} by other users.`;
  did(`Version ${version} of ${cluster.parameter}: ${what}.${others}`);
}

export interface ScaleRequest {
  /** Null: not given. */
  readonly desired: number | null;
  readonly forMs: number | null;
  readonly min: number | null;
  readonly max: number | null;
  /** If true, a manual size ends now, and the size follows the load again. */
  readonly auto: boolean;
}

/** @throws UserError if the request does not suit the cluster */
export function limitsPlan(
  { desired, forMs, min, max, auto }: ScaleRequest,
  cluster: Cluster,
  view: ClusterView,
): ActionPlan {
  const { spec } = view;
  const { scaling } = spec;
  const { name } = cluster;
  if (scaling === undefined) {
    throw new UserError(
      `Cluster "${name}" has a fixed number of slots. Set scaling in its CDK app, or change that number:\n  synkti scale SLOTS`,
    );
  }
  const limits = { min: min ?? scaling.min, max: max ?? scaling.max };
  if (limits.min > limits.max)
    throw new UserError(`--min ${limits.min} is above the maximum of ${limits.max}. Use --max, too.`);
  if (desired !== null && forMs === null) {
    throw new UserError(
      `Cluster "${name}" scales with its load. Use --for 2h to set the number for a time, or --min and --max to change the limits.`,
    );
  }
  if (desired !== null && (desired < limits.min || desired > limits.max)) {
    throw new UserError(
      `Cluster "${name}" has ${limits.min} to ${countText(limits.max, 'slot')}, not ${desired}. Change the limits with --min and --max.`,
    );
  }
  const untilMs = view.atMs + (forMs ?? 0);
  const { pin, ...rest } = scaling;
  const hasManualSize = pin !== undefined && pin.untilMs > view.atMs;
  const next: ScalingSpec = {
    ...rest,
    ...limits,
    ...(desired !== null
      ? { pin: { desired, untilMs: untilMs as NonNullable<typeof pin>['untilMs'] } }
      : hasManualSize && !auto
        ? { pin }
        : {}),
  };
  const what =
    desired !== null
      ? `${countText(desired, 'slot')} until ${timeText(untilMs)} UTC`
      : auto
        ? 'a size that follows the load'
        : `${limits.min} to ${countText(limits.max, 'slot')}`;
  const isSame =
    desired === null && limits.min === scaling.min && limits.max === scaling.max && !(auto && hasManualSize);
  return {
    title: `Scale cluster "${name}" to ${what}`,
    steps: [
      specStep(cluster.parameter, what),
      'One agent then writes the new number of slots. The agents launch nodes for new slots, and drain nodes in removed slots one after the other.',
      ...(desired === null ? [] : [`After ${elapsedText(forMs ?? 0)}, the size follows the load again.`]),
    ],
    safety: safe('The agents run the safety check before each drain.'),
    undo:
      desired === null
        ? `synkti scale --min ${scaling.min} --max ${scaling.max} --cluster ${name}`
        : `synkti scale --auto --cluster ${name}`,
    notes: [scalingText(spec, view.load, view.atMs), OVERRIDE_NOTE],
    nothing: isSame ? `Cluster "${name}" already has these limits.` : null,
    carryOut: (did) =>
      applyEdit(cluster, did, what, (json) => {
        json.scaling = next;
        json.appSize = sizeNote(spec, view.atMs);
      }),
    progress(now) {
      const { done, text } = scaled(now);
      const isReached =
        desired === null
          ? now.spec.desired >= limits.min && now.spec.desired <= limits.max
          : now.spec.desired === desired;
      return { done: done && isReached, text };
    },
  };
}
