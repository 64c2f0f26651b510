/**
 * Reads a rehearsed cluster from the memory of the emulator, without calls and without delay. The result has the same type as
 * the answers of AWS. It also contains the states that only a rehearsal knows.
 */

import {
  type Answers,
  type ClusterView,
  type HiddenState,
  type NodeRow,
  type OpsNode,
  opsNode,
  viewOf,
} from '@synkti/client/view';
import { TAG } from '@synkti/core/cloud/tags';
import { type SizeRecord, sizedSpec } from '@synkti/core/scaling/size';
import { parseSpec } from '@synkti/core/spec/parse';
import { type Spec, specParameterName } from '@synkti/core/spec/spec';
import type { AwsEmulator } from '@synkti/emulator';

type Instance = ReturnType<AwsEmulator['instances']>[number];

/** Returns the current view. Null: the cluster does not exist yet, or no longer. */
export type Look = () => ClusterView | null;

/**
 * @param hung IDs of the nodes whose agents hang
 * @param size returns the last size record; null if there is none
 */
export function createLook(
  cloud: AwsEmulator,
  cluster: string,
  hung: ReadonlySet<string>,
  size: () => SizeRecord | null = () => null,
): Look {
  let known: { readonly text: string; readonly spec: Spec } | null = null;
  return () => {
    const text = cloud.parameter(specParameterName(cluster));
    if (text === null) return null;
    if (known?.text !== text) {
      const parsed = parseSpec(text);
      // Like the agents, keep the last valid spec.
      if (parsed.ok) known = { text, spec: parsed.value };
    }
    return known === null
      ? null
      : viewOf(sizedSpec(known.spec, size()), cloud.region, answersOf(cloud, known.spec, hung));
  };
}

function answersOf(cloud: AwsEmulator, { cluster, clusterUid }: Spec, hung: ReadonlySet<string>): Answers {
  const own = cloud
    .instances()
    .filter(({ tags }) => tags[TAG.cluster] === cluster && tags[TAG.clusterUid] === clusterUid);
  const live = own.filter(({ state, cut }) => state === 'running' && !cut);
  const { network } = cloud;
  const reachesFew = ({ instanceId }: Instance): boolean => {
    const peers = live.filter((other) => other.instanceId !== instanceId);
    return 2 * peers.filter((other) => network.connected(instanceId, other.instanceId)).length < peers.length;
  };
  return {
    atMs: Date.now(),
    nodes: own.flatMap((one) => {
      const { interruption } = one;
      const hidden = {
        deadlineMs: interruption === null || interruption.announce === 'none' ? null : interruption.atMs,
        atRisk: one.rebalanceNoticeMs !== null,
        isDisconnected: live.includes(one) && reachesFew(one),
        agentHangs: hung.has(one.instanceId),
      };
      return nodeOf(one, hidden) ?? [];
    }),
    groups: cloud.elb.targetGroups().map(({ arn, targets }) => ({
      arn,
      targets: targets.map(({ id, port, state, reason }) => ({ instanceId: id, port, state, reason })),
    })),
    prices: [],
    reports: [],
    slotRecords: new Map(),
    unseen: [],
  };
}

function nodeOf(one: Instance, hidden: HiddenState): OpsNode | null {
  const node = opsNode({
    InstanceId: one.instanceId,
    // EC2 reports a failed machine as running for some seconds.
    State: { Name: one.cut && one.state === 'running' ? 'shutting-down' : one.state },
    PrivateIpAddress: one.privateIp,
    Placement: { AvailabilityZone: one.zone },
    InstanceType: one.instanceType as NonNullable<Parameters<typeof opsNode>[0]['InstanceType']>,
    LaunchTime: new Date(one.launchTimeMs),
    Tags: Object.entries(one.tags).map(([Key, Value]) => ({ Key, Value })),
    ...(one.lifecycle === 'spot' ? { InstanceLifecycle: 'spot' } : {}),
  });
  return node === null ? null : { ...node, hidden };
}

/** The node received a notice, and EC2 will interrupt it. */
export const isNoticed = ({ node, condition }: NodeRow): boolean =>
  condition !== 'ending' && (node.hidden?.deadlineMs ?? null) !== null;

/** Running nodes of a slot, the newest generation first. */
export const holdersOf = (view: ClusterView | null, slot: number): readonly NodeRow[] =>
  view?.nodes.filter(({ node, condition }) => node.slotLaunch?.slot === slot && condition !== 'ending') ?? [];

/** Selects the node of a slot for an action. It prefers serving nodes and skips those with a notice. Null: none. */
export function targetOf(view: ClusterView | null, slot: number): NodeRow | null {
  const staying = holdersOf(view, slot).filter((row) => !isNoticed(row));
  return staying.find(({ condition }) => condition === 'serving') ?? staying[0] ?? null;
}

export const servingSlots = (view: ClusterView | null): number =>
  view?.slots.filter(({ state }) => state === 'serving').length ?? 0;

/** True if every slot and every replica serves, so that requests can start. */
export const isReady = (view: ClusterView | null): boolean =>
  view !== null &&
  servingSlots(view) === view.spec.desired &&
  view.workloads.every(({ replicas, healthy }) => replicas === null || healthy === null || healthy >= replicas);

/** True if every slot has one serving node and no other node runs. */
export function isHealed(view: ClusterView | null): boolean {
  if (view === null || servingSlots(view) < view.spec.desired) return false;
  // The reconciler would terminate a replaced node with a hanging agent only after the rehearsal.
  const isLeft = ({ node, condition }: NodeRow): boolean =>
    node.hidden?.agentHangs === true &&
    condition !== 'ending' &&
    node.slotLaunch !== null &&
    (holdersOf(view, node.slotLaunch.slot)[0]?.node.slotLaunch?.generation ?? 0) > node.slotLaunch.generation;
  const nodes = view.nodes.filter((row) => !isLeft(row));
  return nodes.length === view.spec.desired && !nodes.some(isNoticed);
}
