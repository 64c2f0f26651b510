/** Fixtures for the tests of core/: contexts, a small spec, members, and nodes as EC2 shows them. */

import type { CloudErrorKind, NodeView, Outcome } from '../cloud/calls.ts';
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import type { Member, Meta } from '../gossip/member.ts';
import { seededRng } from '../rng.ts';
import { DEFAULT_POLICY } from '../spec/policy.ts';
import type { PolicySpec, Spec } from '../spec/spec.ts';
import { type Context, monoMs, type Rng, wallMs } from '../time.ts';

/** Wall time at monotonic time 0. */
export const EPOCH_MS = Date.parse('2026-01-17T10:00:00Z');

/** A context with `nowMs` on both clocks. */
export function at(nowMs: number, rng: Rng = seededRng(nowMs)): Context {
  return { nowMs: monoMs(nowMs), wallMs: wallMs(EPOCH_MS + nowMs), rng };
}

export const policyOf = (change: Partial<PolicySpec> = {}): PolicySpec => ({ ...DEFAULT_POLICY, ...change });

export function specOf(change: Partial<Spec> = {}): Spec {
  return {
    format: 1,
    version: 1,
    cluster: 'web',
    clusterUid: 'e1',
    desired: 3,
    launch: {
      templateId: 'lt-0123456789abcdef0',
      templateVersion: 3,
      pools: [
        { instanceType: 'm7g.large', zone: 'us-east-1a', subnetId: 'subnet-a' },
        { instanceType: 'm6g.large', zone: 'us-east-1a', subnetId: 'subnet-a' },
        { instanceType: 'm7g.large', zone: 'us-east-1b', subnetId: 'subnet-b' },
      ],
      onDemandAfter: 2,
      onDemandBase: 0,
      // The nodes of these fixtures all run in one zone.
      maxZoneSpotPercent: 100,
    },
    workloads: [
      {
        kind: 'process',
        name: 'api',
        command: ['node', 'server.mjs'],
        workingDirectory: null,
        port: 8080,
        environment: {},
        health: { path: '/health', intervalMs: 1_000, timeoutMs: 500, healthyAfter: 1, unhealthyAfter: 3 },
        inFlightPath: null,
        targetGroupArns: [TARGET_GROUP],
        stopTimeoutMs: 10_000,
      },
    ],
    policy: policyOf(),
    gossip: { preset: 'local', port: 7946, secretId: 'synkti/web/gossip' },
    bucket: 'synkti-web',
    ...change,
  };
}

export const TARGET_GROUP = 'arn:aws:elasticloadbalancing:us-east-1:123456789012:targetgroup/web/0123456789abcdef';

export const slotLaunchOf = (slot: number, generation = 1, attempt = 0): SlotLaunch => ({ slot, generation, attempt });

export function metaOf(change: Partial<Meta> = {}): Meta {
  return {
    slotLaunch: slotLaunchOf(0),
    zone: 'us-east-1a',
    instanceType: 'm7g.large',
    lifecycle: 'spot',
    freeMemoryMiB: 1_024,
    freeGpuMemoryMiB: 0,
    newestTaskAt: 0,
    cachedData: [],
    workload: 'healthy',
    runningReplicas: 0,
    healthyReplicas: 0,
    replicaMemoryMiB: 0,
    replicaGpuMemoryMiB: 0,
    specVersion: 1,
    sizeRevision: 0,
    revision: '1.web',
    standby: 'none',
    provisioning: [],
    leaving: null,
    ...change,
  };
}

export function memberOf(id: string, meta: Partial<Meta> = {}, change: Partial<Member> = {}): Member {
  const address = { host: `10.0.0.${(id.length * 7) % 250}`, port: 7946 };
  return { id, address, incarnation: EPOCH_MS, status: 'alive', meta: metaOf(meta), ...change };
}

export function nodeViewOf(
  instanceId: string,
  slotLaunch: SlotLaunch | null,
  change: Partial<NodeView> = {},
): NodeView {
  return {
    instanceId,
    state: 'running',
    statusOk: null,
    privateIp: '10.0.0.9',
    zone: 'us-east-1a',
    instanceType: 'm7g.large',
    lifecycle: 'spot',
    launchTimeMs: EPOCH_MS,
    slotLaunch,
    ...change,
  };
}

export const failure = (kind: CloudErrorKind, code = `Test.${kind}`): Outcome & { readonly ok: false } => ({
  ok: false,
  error: { kind, code, message: `a ${kind} error` },
});
