/** Shared data for tests of clusters. */
import type { TargetAnswer } from '@synkti/aws/describe';
import type { Spec } from '@synkti/core/spec/spec';
import { EPOCH_MS, nodeViewOf, slotLaunchOf, specOf, TARGET_GROUP } from '@synkti/core/test/fixtures';
import type { Answers, OpsNode } from '../src/view/answers.ts';
import { viewOf } from '../src/view/build.ts';
import type { ClusterView } from '../src/view/view.ts';

export const NOW_MS = EPOCH_MS + 3_600_000;

/** A spot node that has served for one hour. Its ID contains its slot and generation. */
export function opsNode(slot: number, generation = 1, change: Partial<OpsNode> = {}): OpsNode {
  const slotLaunch = slotLaunchOf(slot, generation);
  return {
    ...nodeViewOf(idOf(slot, generation), slotLaunch),
    phase: 'serving',
    launchTimeMs: EPOCH_MS,
    templateVersion: 3,
    templateDigest: null,
    subnetId: 'subnet-a',
    imageId: 'ami-00000000000000001',
    architecture: 'arm64',
    securityGroupIds: [],
    endedMs: null,
    ...change,
  };
}

export const idOf = (slot: number, generation = 1): string =>
  `i-${(slot * 256 + generation).toString(16).padStart(17, '0')}`;

export const target = (
  node: OpsNode,
  state: TargetAnswer['state'] = 'healthy',
  reason: string | null = null,
): TargetAnswer => ({
  instanceId: node.instanceId,
  port: 8080,
  state,
  reason,
});

/** All serving nodes are healthy by default. */
export function answersOf(nodes: readonly OpsNode[], change: Partial<Answers> = {}): Answers {
  const well = nodes.filter(({ state, phase }) => state === 'running' && phase === 'serving');
  return {
    atMs: NOW_MS,
    nodes,
    groups: [{ arn: TARGET_GROUP, targets: well.map((node) => target(node)) }],
    prices: [
      { instanceType: 'm7g.large', zone: 'us-east-1a', usdPerHour: 0.03, sinceMs: EPOCH_MS },
      { instanceType: 'm6g.large', zone: 'us-east-1a', usdPerHour: 0.04, sinceMs: EPOCH_MS },
    ],
    reports: [],
    slotRecords: new Map(),
    unseen: [],
    ...change,
  };
}

/** The target group of the spec cannot be read. */
export const UNREAD = { groups: [], unseen: [{ what: 'target group web', why: 'Denied.' }] };

export const view = (nodes: readonly OpsNode[], change: Partial<Answers> = {}, spec: Partial<Spec> = {}): ClusterView =>
  viewOf(specOf(spec), 'us-east-1', answersOf(nodes, change));

export const kinds = ({ issues }: ClusterView): string[] => issues.map(({ kind }) => kind);
