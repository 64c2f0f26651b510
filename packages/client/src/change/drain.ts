/** Plans for `drain` and `replace`. */

import { callerOf } from '@synkti/aws/calls';
import { systemClock } from '@synkti/aws/clock';
import { ec2Calls } from '@synkti/aws/ec2';
import { AwsFailure } from '@synkti/aws/explain';
import { deniedSentence } from '@synkti/aws/failure';
import { realPause, runScript } from '@synkti/aws/fallback/run';
import { s3Calls } from '@synkti/aws/s3';
import type { CloudError, NodeView } from '@synkti/core/cloud/calls';
import { nextGeneration, type SlotLaunch, slotLabel } from '@synkti/core/cloud/slot-generation';
import { type FillResult, fillSlots } from '@synkti/core/launches/fill';
import { attemptCapacityType } from '@synkti/core/slots/launch';
import { nextSlotLaunch } from '@synkti/core/slots/nodes';
import { refusalSummary } from '@synkti/core/slots/refusal';
import { isOnDemandSlot } from '@synkti/core/spec/on-demand';
import { isPaused, runsTasks, type Spec, slotsOf } from '@synkti/core/spec/spec';
import { hasZoneShare } from '@synkti/core/spec/zone-share';
import { countText, elapsedText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { after, wallMs } from '@synkti/core/time';
import type { Session } from '../account/session.ts';
import type { Cluster } from '../cluster/open.ts';
import { checkDrainSafety, checkSafetyInOrder, safe } from '../view/safety.ts';
import { type ClusterView, isLeaving, isReplacement, type NodeRow } from '../view/view.ts';
import { probationText, successorOnProbation } from '../view/zone-share.ts';
import { nodeText, pickOutgoing } from './pick.ts';
import { type ActionPlan, type Progress, servingProgress } from './plan.ts';
import { findDrainDocument, runOnNode, shellCommand } from './run-command.ts';

/** The command of the cluster's drain document, for clusters without this document. */
const LEAVE = 'systemctl stop --no-block synkti.service';
const LEAVE_MS = 60_000;

export async function drainPlan(text: string, cluster: Cluster, view: ClusterView): Promise<ActionPlan> {
  const { session } = cluster;
  const { row, notes } = pickOutgoing(text, view);
  const { instanceId } = row.node;
  const document = await findDrainDocument(session, cluster.name);
  const via =
    document === null ? `AWS-RunShellScript (the cluster has no drain document): ${LEAVE}` : `SSM document ${document}`;
  const outside = row.node.slotLaunch !== null && !slotsOf(view.spec).has(row.node.slotLaunch.slot);
  return {
    title: `Drain ${nodeText(row)} of cluster "${cluster.name}"`,
    steps: [
      `Start the drain on the node with ${via}.`,
      outside
        ? 'The node gets no replacement, because the spec no longer includes its slot.'
        : `The agent launches the replacement in the same slot, as node ${nextLabel(row, view)}.`,
      leavingText(view),
    ],
    safety: checkDrainSafety(row, view),
    undo: 'Not possible: a drain cannot be canceled. The replacement takes over the slot.',
    notes: [...(row.condition === 'serving' ? [] : [`The current state of the node is: ${row.condition}.`]), ...notes],
    nothing:
      row.condition === 'draining' || row.condition === 'drained'
        ? [`${nodeText(row)} is already ${row.condition}.`, ...notes].join(' ')
        : null,
    async carryOut(did) {
      const command =
        document === null ? shellCommand(LEAVE, LEAVE_MS) : { document, parameters: {}, timeoutMs: LEAVE_MS };
      // The command takes a second or two, so Ctrl-C does not stop it. It only stops the progress output.
      const end = await runOnNode(session, instanceId, command, new AbortController().signal);
      if (end.type === 'failed') throw new AwsFailure(`Cannot start the drain of ${nodeText(row)}. ${end.why}`);
      if (end.type === 'ended' && end.exitCode !== 0) {
        throw new AwsFailure(
          `Cannot start the drain of ${nodeText(row)}: ${(end.stderr || end.stdout).trim().slice(0, 300)}`,
        );
      }
      did(`Started the drain of ${instanceId}.`);
    },
    progress: (now) => handedOver(row, now, outside),
  };
}

/** Describes the drain of a node in this cluster. Exported for its tests. */
export function leavingText({ spec }: ClusterView): string {
  const { workloads, policy } = spec;
  const served = workloads.some(({ targetGroupArns }) => targetGroupArns.length > 0);
  const others = workloads.some(({ kind }) => kind !== 'tasks');
  const parts = [
    ...(served
      ? ['deregisters the node from its target groups', `serves for at least ${elapsedText(policy.keepServingMs)} more`]
      : []),
    ...(workloads.some(({ kind }) => kind === 'tasks') ? ['hands off tasks with their checkpoints'] : []),
    ...(others ? ['stops the workloads'] : []),
  ];
  return `The agent ${[...parts, 'terminates the node'].join(', then ')}.`;
}

export function replacePlan(text: string, cluster: Cluster, view: ClusterView): ActionPlan {
  const empty = view.slots.find(({ slot, state }) => String(slot) === text && state === 'empty');
  if (empty !== undefined) return fillPlan(empty.slot, cluster, view);
  const { row, notes } = pickOutgoing(text, view);
  const { node } = row;
  if (node.slotLaunch === null)
    throw new UserError(`${node.instanceId} has no slot, so it cannot be replaced. The reconciler terminates it.`);
  const { slot } = node.slotLaunch;
  if (!slotsOf(view.spec).has(slot)) {
    throw new UserError(
      `The spec no longer includes slot ${slot}, so ${node.instanceId} cannot be replaced. The agent drains it.`,
    );
  }
  const replacement = replacementOf(row, view);
  const nodes = [...view.nodes.map((one) => one.node), ...view.ended];
  const slotLaunch = nextSlotLaunch(slot, nodes);
  const capacityType = isOnDemandSlot(view.spec, slot)
    ? 'on-demand'
    : attemptCapacityType(slotLaunch.attempt, view.spec.launch.onDemandAfter);
  return {
    title: `Replace ${nodeText(row)} of cluster "${cluster.name}"`,
    steps: [
      `Launch node ${slotLabel(slotLaunch)}: ${capacityType}, one attempt in ${countText(view.spec.launch.pools.length, 'capacity pool')}, template version ${view.spec.launch.templateVersion}.`,
      `When the replacement serves, ${node.instanceId} drains and terminates.`,
      ...(hasZoneShare(view.spec) && capacityType === 'spot' ? [shareStep(row, view.spec)] : []),
      ...(runsTasks(view.spec)
        ? ['Before it drains, it can wait for running tasks, and for the replacement to fetch their inputs.']
        : []),
    ],
    safety: checkSafetyInOrder('replace', [row], view),
    undo: 'Terminate the replacement before it serves. After that, the old node drains, and you cannot undo the change.',
    notes: [
      ...(isPaused(view.spec.policy, wallMs(view.atMs))
        ? ['The cluster is paused. This does not affect commands that you run.']
        : []),
      ...versionNotes(view),
      ...notes,
    ],
    nothing:
      replacement !== undefined
        ? `${nodeText(row)} already has a replacement: ${replacement.node.instanceId} is ${replacement.condition}.`
        : null,
    async carryOut(did) {
      const filled = await launchReplacement(cluster.session, view.spec, slotLaunch, nodes);
      if (filled.instanceId === null)
        throw launchFailure(filled.error, `Cannot launch a replacement for ${nodeText(row)}, so the node stays`);
      did(`Launched ${filled.instanceId} as node ${slotLabel(slotLaunch)}.`);
    },
    progress: (now) => handedOver(row, now, false),
  };
}

const shareStep = ({ node }: NodeRow, spec: Spec): string =>
  'If all zones hold their share of Spot nodes (capacity.maxZoneSpotPercent), the replacement is On-Demand.' +
  (node.lifecycle === 'on-demand' ? ` If it is a Spot node, it must first be healthy for ${probationText(spec)}.` : '');

/** The command selects the version as the functions do: see core/release/versions.ts. */
const versionNotes = ({ release }: ClusterView): string[] =>
  release === null || release.state === 'proven' || release.former === null
    ? []
    : [
        'The newest version has not worked on a node yet. The new node gets the last version that worked, unless that has just failed to start in this slot, or the cluster starts from zero.',
      ];

/** Launches a node for an empty slot now, even while the agents and the reconciler back off. */
function fillPlan(slot: number, cluster: Cluster, view: ClusterView): ActionPlan {
  const nodes = [...view.nodes.map(({ node }) => node), ...view.ended];
  const slotLaunch = nextSlotLaunch(slot, nodes);
  let launchedId: string | null = null;
  return {
    title: `Fill the empty slot ${slot} of cluster "${cluster.name}"`,
    steps: [`Launch node ${slotLabel(slotLaunch)} now, even if the last nodes of the slot did not boot.`],
    safety: safe('The change terminates no node.'),
    undo: 'Not needed: the cluster would fill the slot later anyway.',
    notes: versionNotes(view),
    nothing: null,
    async carryOut(did) {
      const filled = await launchReplacement(cluster.session, view.spec, slotLaunch, nodes, 'required');
      if (filled.instanceId === null) throw launchFailure(filled.error, `Cannot launch a node for slot ${slot}`);
      launchedId = filled.instanceId;
      did(`Launched ${launchedId} as node ${slotLabel(filled.slotLaunch)}.`);
    },
    progress(now) {
      const state = now.slots.find((row) => row.slot === slot)?.state;
      if (state !== 'serving' && now.ended.some(({ instanceId }) => instanceId === launchedId)) {
        const text = `${launchedId} ended before it served. To see why, run: synkti status`;
        return { done: false, hasFailed: true, text };
      }
      return servingProgress(state === undefined || state === 'serving', `Slot ${slot} is ${state ?? 'removed'}.`, now);
    },
  };
}

/** Enough time for one launch and a few Describe calls. */
const LAUNCH_MS = 60_000;
const CALL_MS = 20_000;

/** Launches a replacement from this machine, with the launch code of `core/` and the session's clients. */
export async function launchReplacement(
  session: Session,
  spec: Spec,
  slotLaunch: SlotLaunch,
  nodes: readonly NodeView[] = [],
  kind: 'best-effort' | 'required' = 'best-effort',
): Promise<FillResult> {
  const clock = systemClock();
  const options = {
    untilMs: after(clock().nowMs, LAUNCH_MS),
    configRetryMs: 0,
    launchedBy: 'operator',
    nodes,
  } as const;
  const acts = [
    { type: 'fill', slotLaunch, kind, ...(kind === 'best-effort' && ({ reason: 'operator' } as const)) } as const,
  ];
  const [ec2, s3] = [await session.client('ec2'), await session.client('s3')];
  // A launch makes no other calls.
  const send = callerOf({ ...ec2Calls(() => ec2), ...s3Calls(() => s3) });
  const [filled] = await runScript(fillSlots(acts, spec, options), {
    callAws: (call) => send(call as never, CALL_MS),
    clock,
    pause: realPause,
  });
  return filled ?? { slotLaunch, instanceId: null, error: null, optional: true };
}

const replacementOf = ({ node: old }: NodeRow, { nodes }: ClusterView): NodeRow | undefined =>
  nodes.find(({ node, condition }) => condition !== 'ending' && isReplacement(node.slotLaunch, old.slotLaunch));

/** Returns a UserError if the user can fix the cause. */
function launchFailure(error: CloudError | null, head: string): Error {
  const named = Object.assign(new Error(error?.message), { name: error?.code ?? 'NoAnswer' });
  const denied = error === null ? null : deniedSentence(named, { service: 'ec2', action: 'CreateFleet', input: {} });
  if (denied !== null) return new UserError(`${head}. ${denied}`);
  return new AwsFailure(`${head}: ${error?.message ?? 'AWS did not answer in time'} (${named.name}).`);
}

/** Done when the old node is gone and its replacement serves. Nodes outside of the spec get no replacement. */
export function handedOver(old: NodeRow, view: ClusterView, outside: boolean): Progress {
  const now = view.nodes.find(({ node }) => node.instanceId === old.node.instanceId);
  // The load balancer shows a drain some seconds before the node's tags do.
  const isDeregistered = now?.condition === 'unhealthy' && now.health.some(({ state }) => state === 'draining');
  const mine = now === undefined || now.condition === 'ending' ? 'gone' : isDeregistered ? 'draining' : now.condition;
  const next = replacementOf(old, view);
  const gone = `${old.node.instanceId} ${mine === 'gone' ? 'terminated' : `is ${mine}`}`;
  const slot = old.node.slotLaunch?.slot ?? -1;
  // A cluster that scales can remove the slot meanwhile, and the command would wait for a node that never comes.
  const isRemoved = view.spec.scaling !== undefined && !slotsOf(view.spec).has(slot);
  if (outside || isRemoved) return { done: mine === 'gone', text: `${gone}.` };
  // The probation lasts longer than the command waits.
  if (now !== undefined && next !== undefined && successorOnProbation(now, view) === next) {
    const text = `${next.node.instanceId} is serving. ${old.node.instanceId} drains when that Spot node has been healthy for ${probationText(view.spec)}.`;
    return { done: true, text };
  }
  const refused = view.refusals?.get(slot);
  const why = refused === undefined || refused.hasLaunched ? '' : ` ${refusalSummary(refused.refusal)}`;
  // A node can release its replacement, and launch another one later.
  const [, wait = ''] = /^replace:( .*)/.exec(now?.node.blockedDisruption ?? '') ?? [];
  const after =
    next === undefined
      ? `no replacement yet.${why || wait}`
      : `its replacement ${next.node.instanceId} is ${next.condition}.`;
  return servingProgress(mine === 'gone' && next?.condition === 'serving', `${gone}, ${after}`, view);
}

/** Earlier replacements may have failed, and their generations are not used again. */
function nextLabel({ node: { slotLaunch } }: NodeRow, { nodes, ended }: ClusterView): string {
  if (slotLaunch === null) return '';
  const gone = [...ended, ...nodes.filter(isLeaving).map(({ node }) => node)];
  const used = gone.flatMap((node) => (isReplacement(node.slotLaunch, slotLaunch) ? (node.slotLaunch ?? []) : []));
  const [last = slotLaunch] = used.sort((a, b) => b.generation - a.generation);
  return slotLabel(nextGeneration(last));
}
