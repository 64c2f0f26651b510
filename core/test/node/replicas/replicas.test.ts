/** A workload with a number of replicas, as one controller handles it. */
import { describe, expect, it } from 'vitest';
import type { NodeCall } from '../../../cloud/calls.ts';
import type { Member, Meta } from '../../../gossip/member.ts';
import type { WorkloadStatus } from '../../../node/port.ts';
import { revisionOf } from '../../../spec/revision.ts';
import type { ProcessWorkload, Spec } from '../../../spec/spec.ts';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, memberOf, policyOf, slotLaunchOf, specOf, TARGET_GROUP } from '../../fixtures.ts';
import { Host, type OpenCall } from '../host.ts';

const GROUP = TARGET_GROUP.replace('web', 'model');
const ANSWERED: readonly NodeCall['op'][] = ['registerTarget', 'deregisterTarget', 'tagNode', 'putObject'];
const OK = { ok: true, value: null } as const;
const [every] = specOf().workloads as [ProcessWorkload];

function specWith(replicas: number, change: Partial<ProcessWorkload> = {}, desired = 3): Spec {
  const model = {
    ...every,
    name: 'model',
    port: 9_000,
    targetGroupArns: [GROUP],
    replicas,
    memoryMiB: 600,
    ...change,
  };
  return specOf({
    desired,
    workloads: [every, model],
    launch: { ...specOf().launch, templateVersion: 1 },
    policy: policyOf({ keepServingMs: 5_000, drainMs: 20_000 }),
  });
}

const MODEL = 2;

/** A peer with or without a replica. */
function peer(slot: number, spec: Spec, meta: Partial<Meta> = {}, n = 1): Member {
  const record = {
    slotLaunch: slotLaunchOf(slot),
    revision: revisionOf({ templateVersion: 1 }, spec),
    replicaMemoryMiB: 1_000,
    ...meta,
  };
  const change = { address: { host: `10.0.0.${10 + slot}`, port: 7946 }, incarnation: EPOCH_MS + n };
  return memberOf(`i-${slot}`, record, change);
}

class ReplicaHost extends Host {
  say(name: string, health: WorkloadStatus['health'], inFlight = 0): void {
    this.step({ type: 'workload', name, status: { health, inFlight } });
  }

  /** Advances the time while all calls succeed and all peers answer pings. */
  live(ms: number): void {
    const until = this.now + ms;
    while (this.now < until) {
      const before = this.effects.length;
      this.pass(Math.min(100, until - this.now), ({ call }: OpenCall) => (ANSWERED.includes(call.op) ? OK : null));
      for (const effect of this.effects.slice(before)) {
        if (effect.type !== 'datagram') continue;
        for (const message of effect.messages) {
          if (message.type !== 'ping') continue;
          const ack = { type: 'ack', seq: message.seq, sender: message.target } as const;
          this.step({ type: 'datagram', from: effect.to, messages: [ack] });
        }
      }
    }
  }

  started(name: string): number {
    return this.effects.filter((e) => e.type === 'start-workload' && e.name === name).length;
  }

  stopped(name: string): number {
    return this.effects.filter((e) => e.type === 'stop-workload' && e.name === name).length;
  }

  targets(op: NodeCall['op']): number {
    return this.calls(op).filter((call) => 'targetGroupArn' in call && call.targetGroupArn === GROUP).length;
  }
}

/** A node that serves the workload of every node, with peers in the other slots. */
function among(spec: Spec, peers: readonly Member[]): ReplicaHost {
  const host = new ReplicaHost({ spec });
  host.step();
  host.answer('findNodes', { ok: true, value: [] });
  for (const one of peers) host.receive(one);
  host.say('api', 'healthy');
  host.live(50);
  return host;
}

describe('a replica', () => {
  it('starts when the layout is stable, and is registered and published when healthy', () => {
    const spec = specWith(3);
    const host = among(spec, [peer(0, spec, { runningReplicas: MODEL, healthyReplicas: MODEL }), peer(2, spec)]);
    expect(host.started('model')).toBe(0);
    expect(host.state.meta).toMatchObject({ workload: 'healthy', runningReplicas: 0, replicaMemoryMiB: 1_024 });
    host.live(1_100);
    expect(host.started('model')).toBe(1);
    expect(host.state.meta).toMatchObject({ workload: 'starting', runningReplicas: MODEL, healthyReplicas: 0 });
    expect(host.targets('registerTarget')).toBe(0);
    host.say('model', 'healthy');
    host.live(100);
    expect(host.targets('registerTarget')).toBe(1);
    expect(host.state.meta).toMatchObject({ workload: 'healthy', runningReplicas: MODEL, healthyReplicas: MODEL });
  });

  it('does not start when other nodes run all replicas or when the node has no room', () => {
    const small = specWith(2);
    const two = [0, 2].map((slot) => peer(slot, small, { runningReplicas: MODEL, healthyReplicas: MODEL }));
    const large = specWith(3, { memoryMiB: 2_000 });
    for (const host of [among(small, two), among(large, [peer(0, large), peer(2, large)])]) {
      host.live(5_000);
      expect(host.started('model')).toBe(0);
      expect(host.state.meta.workload).toBe('healthy');
      // An earlier agent process may have left a registration.
      expect(host.targets('deregisterTarget')).toBe(1);
    }
  });

  it('does not start when a newer spec no longer contains it', () => {
    const spec = specWith(1);
    const host = among(spec, [peer(0, spec, { runningReplicas: MODEL, healthyReplicas: MODEL }), peer(2, spec)]);
    host.state.spec = { ...spec, version: 2, workloads: [every] };
    host.live(5_000);
    expect(host.started('model')).toBe(0);
    expect(host.state.meta.workload).toBe('healthy');
  });

  it('does not delay a scale-in to zero', () => {
    const host = running(specWith(1));
    host.state.spec = { ...host.state.spec, version: 2, desired: 0 };
    host.live(100);
    expect(host.state.leaving?.cause).toBe('scale-in');
  });

  it('starts immediately when another node with the replica drains', () => {
    const spec = specWith(1);
    const host = among(spec, [
      peer(0, spec, { runningReplicas: MODEL, healthyReplicas: MODEL }),
      peer(2, spec, { replicaMemoryMiB: 0 }),
    ]);
    host.live(3_000);
    expect(host.started('model')).toBe(0);
    const leaving = { cause: 'interruption', deadlineMs: wallMs(EPOCH_MS + 120_000) } as const;
    host.receive(peer(0, spec, { runningReplicas: MODEL, healthyReplicas: MODEL, leaving }, 2));
    expect(host.started('model')).toBe(1);
  });

  it('is deregistered, keeps serving, and stops when it is surplus, and can start again', () => {
    const spec = specWith(1);
    const host = running(spec);
    // Another node is healthy too, and keeps the replica because of its lower ID.
    host.receive(peer(0, spec, { runningReplicas: MODEL, healthyReplicas: MODEL }, 2));
    host.live(900);
    expect(host.targets('deregisterTarget')).toBe(0);
    host.live(300);
    expect(host.targets('deregisterTarget')).toBe(1);
    expect(host.state.meta.healthyReplicas).toBe(0);
    host.live(4_000);
    expect(host.stopped('model')).toBe(0);
    host.live(2_000);
    host.say('model', 'healthy', 3);
    host.live(2_000);
    expect(host.stopped('model')).toBe(0);
    host.say('model', 'healthy', 0);
    expect(host.stopped('model')).toBe(1);
    host.say('model', 'stopped');
    expect(host.state.meta).toMatchObject({ workload: 'healthy', runningReplicas: 0 });
    host.receive(peer(0, spec, {}, 3));
    host.receive(peer(0, spec, { replicaMemoryMiB: 0 }, 4));
    host.receive(peer(2, spec, { replicaMemoryMiB: 0 }, 4));
    host.live(1_200);
    expect(host.started('model')).toBe(2);
    host.say('model', 'healthy');
    host.live(100);
    expect(host.state.meta).toMatchObject({ workload: 'healthy', healthyReplicas: MODEL });
  });

  it('gets its stop signal before the load balancer cuts its connections', () => {
    const spec = { ...specWith(1), policy: policyOf({ keepServingMs: 5_000, deregistrationDelayMs: 12_000 }) };
    const host = running(spec);
    host.receive(peer(0, spec, { runningReplicas: MODEL, healthyReplicas: MODEL }, 2));
    host.say('model', 'healthy', 3);
    host.live(9_500);
    expect(host.stopped('model')).toBe(0);
    host.live(1_000);
    expect(host.stopped('model')).toBe(1);
  });

  it('is kept while the other replica is not healthy', () => {
    const spec = specWith(1);
    const host = running(spec);
    host.receive(peer(0, spec, { runningReplicas: MODEL, healthyReplicas: MODEL }, 2));
    host.live(2_500);
    expect(host.targets('deregisterTarget')).toBe(1);
    host.receive(peer(0, spec, { runningReplicas: MODEL }, 3));
    host.live(10_000);
    expect(host.stopped('model')).toBe(0);
    expect(host.targets('registerTarget')).toBe(2);
    expect(host.state.meta.healthyReplicas).toBe(MODEL);
  });

  it('is healthy on another node before its node drains for a replacement', () => {
    const spec = specWith(1);
    const host = running(spec);
    const next = { slotLaunch: slotLaunchOf(1, 5) };
    host.receive(peer(3, spec, next, 2));
    host.live(6_000);
    expect(host.state.leaving).toBeNull();
    expect(host.state.blockedDisruption?.reason).toContain('The replica of model on this node');
    host.receive(peer(0, spec, { runningReplicas: MODEL, healthyReplicas: MODEL }, 3));
    host.live(1_000);
    expect(host.state.leaving?.cause).toBe('superseded');
  });

  it('stops with the drain of its node, and serves until then if no other node does', () => {
    const host = running(specWith(1));
    host.interrupt(60_000);
    host.live(20_000);
    expect(host.targets('deregisterTarget')).toBe(0);
    host.receive(peer(0, specWith(1), { runningReplicas: MODEL, healthyReplicas: MODEL }, 3));
    host.live(2_100);
    expect(host.targets('deregisterTarget')).toBe(1);
    host.live(8_000);
    host.say('api', 'healthy', 0);
    host.say('model', 'healthy', 0);
    host.live(500);
    expect(host.stopped('model')).toBe(1);
  });
});

/** The node with the only replica. */
function running(spec: Spec): ReplicaHost {
  const host = among(
    spec,
    [0, 2].map((slot) => peer(slot, spec, { replicaMemoryMiB: slot === 0 ? 500 : 0 })),
  );
  host.live(1_100);
  host.say('model', 'healthy');
  host.live(100);
  expect(host.state.meta).toMatchObject({ runningReplicas: MODEL, healthyReplicas: MODEL });
  host.receive(peer(0, spec, {}, 1));
  return host;
}

it('ignores the number of replicas in the revision', () => {
  expect(revisionOf({ templateVersion: 1 }, specWith(1))).toBe(revisionOf({ templateVersion: 1 }, specWith(4)));
  expect(revisionOf({ templateVersion: 1 }, specWith(1))).not.toBe(
    revisionOf({ templateVersion: 1 }, specWith(1, { memoryMiB: 700 })),
  );
});
