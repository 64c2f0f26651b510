/** How long a node waits for its tasks. */
import { describe, expect, it } from 'vitest';
import { planReconciliation } from '../../../fallback/reconcile.ts';
import { isCordoned, taskDeadlineMs } from '../../../node/drain/tasks.ts';
import type { Spec } from '../../../spec/spec.ts';
import { DEFAULT_TASKS } from '../../../spec/workloads.ts';
import { wallMs } from '../../../time.ts';
import { ago, inShort, node, sweepFacts } from '../../fallback/scene.ts';
import { memberOf, policyOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { Host } from '../host.ts';

const HOUR = 3_600_000;
const workloads = [
  {
    ...DEFAULT_TASKS,
    kind: 'tasks',
    name: 'tasks',
    port: null,
    environment: {},
    health: null,
    inFlightPath: null,
    targetGroupArns: [],
    stopTimeoutMs: 30_000,
    memoryMiB: null,
    gpuMemoryMiB: 0,
  },
] as Spec['workloads'];
const ROOM = { freeMemoryMiB: 0, freeGpuMemoryMiB: 0, cachedData: [], work: 0, tasks: [] };

/** A node in slot 1 of two, with this number of tasks without checkpoints. */
function taskNode(immovableTasks: number): Host {
  const spec = specOf({ desired: 2, workloads, policy: policyOf({ taskWaitMs: 3_000 }) });
  const host = new Host({ slotLaunch: slotLaunchOf(1), spec });
  host.serve();
  host.receive(memberOf('i-1', { slotLaunch: slotLaunchOf(0) }));
  host.step({ type: 'publish', ...ROOM, immovableTasks });
  return host;
}

function resize(host: Host, desired: number): void {
  host.state.spec = { ...host.state.spec, desired };
  host.step({ type: 'tick' });
}

const stopTimeouts = (host: Host) =>
  host.done('stop-workload').map((effect) => 'timeoutMs' in effect && effect.timeoutMs);

describe('the task worker of a draining node', () => {
  it('has the whole notice, less the time for the final log', () => {
    const host = taskNode(1);
    host.interrupt(120_000);
    expect(stopTimeouts(host)).toEqual([113_000]);
    expect((taskDeadlineMs(host.state) ?? 0) - (host.state.drain?.drainSteps.detectedMs ?? 0)).toBe(113_000);
  });

  it('has an hour in a scale-in', () => {
    const host = taskNode(0);
    resize(host, 1);
    expect(stopTimeouts(host)).toEqual([HOUR]);
    expect(taskDeadlineMs(host.state)).toBeNull();
  });

  it('has the time that systemd gives the agent when someone stops it, also with tasks without checkpoints', () => {
    const host = taskNode(1);
    host.step({ type: 'stop', reason: 'signal' });
    expect(stopTimeouts(host)).toEqual([host.state.spec.policy.drainMs + 30_000]);
  });
});

describe('a node with a task without checkpoints', () => {
  it.each([1, 0])('is cordoned in a scale-in to %i, and drains when the task has ended', (desired) => {
    const host = taskNode(1);
    resize(host, desired);
    expect(host.state.leaving).toBeNull();
    expect(isCordoned(host.state)).toBe(true);
    expect(host.state.blockedDisruption?.reason).toContain('waits for 1 task that could lose work');
    host.step({ type: 'publish', ...ROOM, immovableTasks: 0 });
    expect(host.state.leaving?.cause).toBe('scale-in');
  });

  it('takes tasks again when the cluster grows', () => {
    const host = taskNode(1);
    resize(host, 1);
    resize(host, 2);
    expect(isCordoned(host.state)).toBe(false);
  });

  it('waits beside its replacement, but not beyond the limit', () => {
    const host = taskNode(1);
    host.receive(memberOf('i-2', { slotLaunch: slotLaunchOf(1, 2) }));
    host.now += host.state.timings.replacementSettleMs;
    host.step({ type: 'tick' });
    expect(isCordoned(host.state)).toBe(true);
    host.now += 3_000;
    host.step({ type: 'tick' });
    expect(host.state.leaving?.cause).toBe('superseded');
  });
});

describe('the reconciler', () => {
  const ends = (hours: number, change: Parameters<typeof node>[2], desired: number, isReplaced = false) => {
    const launchTimeMs = ago(hours * HOUR);
    const nodes = [
      node(0, 1, { launchTimeMs: ago(99 * HOUR), ...change }),
      ...(isReplaced ? [node(0, 2, { launchTimeMs })] : []),
    ];
    const facts = sweepFacts(nodes, { specChangedMs: wallMs(launchTimeMs) }, { desired, workloads });
    return inShort(planReconciliation(facts).actions).filter((action) => action.startsWith('end'));
  };

  it.each([
    ['waits for its tasks', { blockedDisruption: 'scale-in: The node waits.' }],
    ['saves its tasks', { phase: 'draining' }],
  ] as const)('spares a node that %s until the limits have passed', (_, change) => {
    expect([ends(12, change, 0), ends(12, change, 1, true)]).toEqual([[], []]);
    expect([ends(14, change, 0).length, ends(14, change, 1, true).length]).toEqual([1, 1]);
  });

  it('does not wait for a node that says nothing', () => {
    expect(ends(1, {}, 0)).toHaveLength(1);
  });
});
