import { describe, expect, it } from 'vitest';
import { releaseText } from '../../../release/record.ts';
import { wantedRevision } from '../../../spec/revision.ts';
import type { PolicySpec } from '../../../spec/spec.ts';
import { policyOf, slotLaunchOf, TARGET_GROUP } from '../../fixtures.ts';
import { nextSpec, OLD, recordOf } from '../../release/fixtures.ts';
import { trialOf } from '../../release-fixtures.ts';
import { FAILS, Scene } from './health-scene.ts';

const SICK = { health: 'unhealthy' } as const;

function serving(policy: Partial<PolicySpec> = {}): Scene {
  const scene = new Scene({ ...OLD, policy: policyOf({ bootTimeoutMs: 30_000, ...policy }) }, recordOf(OLD));
  scene.pass(1);
  return scene;
}

const restarts = ({ host }: Scene): number => host.done('restart-workload').length;
const lastTag = ({ host }: Scene): string | undefined => host.tagValues('synkti:repair').at(-1);

describe('a workload that stays unhealthy', () => {
  it('is restarted, gets the boot timeout to start, and is then replaced without a gap', () => {
    const scene = serving();
    scene.pass(4, SICK);
    expect(restarts(scene)).toBe(0);
    scene.pass(28, SICK);
    expect([restarts(scene), scene.launches()]).toEqual([1, []]);
    expect(lastTag(scene)).toMatch(/^restarted api 1 /);
    scene.pass(6, SICK);
    expect([scene.launches(), scene.host.state.leaving]).toEqual([['generation 5, template 3'], null]);
    expect(lastTag(scene)).toMatch(/^replacing api 2 /);
    scene.peers['i-9'] = { slotLaunch: slotLaunchOf(1, 5) };
    scene.pass(4, SICK);
    expect(scene.host.state.leaving?.cause).toBe('repair');
  });

  it('is replaced if it hangs a third time', () => {
    const scene = serving();
    for (const launches of [0, 0, 1]) {
      scene.pass(7, SICK);
      scene.pass(3);
      expect(scene.launches()).toHaveLength(launches);
    }
  });

  it('is replaced if it exits repeatedly', () => {
    const scene = serving();
    scene.pass(8, { ...SICK, exits: 5 });
    expect([restarts(scene), scene.launches().length]).toEqual([0, 1]);
  });

  it('is restarted if only the load balancer checks it', () => {
    const spec = { ...OLD, workloads: OLD.workloads.map((workload) => ({ ...workload, health: null })) };
    const scene = new Scene(spec, recordOf(spec));
    scene.pass(2);
    scene.balancer = FAILS;
    scene.pass(10);
    expect([restarts(scene), scene.host.state.meta.workload]).toEqual([1, 'unhealthy']);
  });

  it('is not restarted for a target group that has never passed it, while another one does', () => {
    const other = `${TARGET_GROUP}0`;
    const workloads = OLD.workloads.map((one) => ({ ...one, health: null, targetGroupArns: [TARGET_GROUP, other] }));
    const spec = { ...OLD, workloads, policy: policyOf({ bootTimeoutMs: 30_000 }) };
    const scene = new Scene(spec, recordOf(spec));
    scene.groups[other] = FAILS;
    scene.pass(90);
    expect([restarts(scene), scene.host.state.meta.workload]).toEqual([0, 'healthy']);
  });

  it('keeps its node, reports the shared cause, and launches one canary if most nodes are unhealthy', () => {
    const scene = serving();
    scene.peers['i-1'] = { slotLaunch: slotLaunchOf(0), workload: 'unhealthy' };
    scene.pass(20, SICK);
    expect([restarts(scene), scene.launches()]).toEqual([1, []]);
    // The peer has a lower slot, but publishes no turn, like a node of release 0.5.0.
    scene.pass(20, SICK);
    expect([scene.launches(), scene.host.state.leaving]).toEqual([['generation 5, template 3'], null]);
    expect(lastTag(scene)).toMatch(/^shared api /);
  });

  it.each([
    ['wait', 0],
    ['try', 0],
    ['pause', 1],
  ] as const)('launches no canary beside a peer in the phase %s', (phase, failures) => {
    const scene = serving();
    scene.peers['i-1'] = { slotLaunch: slotLaunchOf(0), workload: 'unhealthy', turn: { phase, failures } };
    scene.pass(40, SICK);
    expect(scene.launches()).toEqual([]);
  });

  it('launches no canary if repairs are turned off', () => {
    const scene = serving({ repair: false });
    scene.peers['i-1'] = { slotLaunch: slotLaunchOf(0), workload: 'unhealthy' };
    scene.pass(80, SICK);
    expect([restarts(scene), scene.launches()]).toEqual([0, []]);
    expect(lastTag(scene)).toMatch(/^shared api /);
  });

  it('is replaced if no other node is healthy, but none is unhealthy either', () => {
    const scene = serving();
    for (const peer of Object.values(scene.peers)) Object.assign(peer, { workload: 'starting' });
    scene.pass(8, { ...SICK, exits: 5 });
    expect(scene.launches()).toHaveLength(1);
  });

  it('launches no replacement while its node has not taken the slot over', () => {
    const scene = serving();
    scene.peers['i-3'] = { slotLaunch: slotLaunchOf(1, 3), standby: 'keep' };
    scene.pass(8, { ...SICK, exits: 5 });
    expect(scene.launches()).toEqual([]);
  });

  it('is replaced with the former version beside a trial that has a problem', () => {
    const scene = serving();
    const next = { ...nextSpec('new'), policy: scene.host.state.spec.policy };
    scene.pass(10, SICK);
    scene.host.state.spec = next;
    scene.pass(2, SICK);
    scene.peers['i-9'] = { slotLaunch: slotLaunchOf(1, 5), revision: wantedRevision(next), workload: 'starting' };
    scene.pass(28, SICK);
    expect(scene.launches()).toEqual(['generation 5, template 4 on trial']);
    scene.stored = releaseText({ ...recordOf(OLD), trial: trialOf(next, { hasFailed: false }) });
    scene.pass(4, SICK);
    expect(scene.launches().slice(1)).toEqual(['generation 6, template 3']);
  });

  it('is left alone if repairs are turned off', () => {
    const scene = serving({ repair: false });
    scene.pass(45, SICK);
    expect([restarts(scene), scene.launches()]).toEqual([0, []]);
  });
});

it('leaves a model alone that loads again after an exit', () => {
  const scene = serving();
  scene.pass(28, { ...SICK, exits: 1 });
  scene.pass(5);
  expect([restarts(scene), scene.launches()]).toEqual([0, []]);
});

describe('a canary whose workload only the load balancer checks', () => {
  function canary(): Scene {
    const workloads = OLD.workloads.map((workload) => ({ ...workload, health: null }));
    const spec = { ...OLD, workloads, policy: policyOf({ bootTimeoutMs: 60_000 }) };
    const scene = new Scene(spec, recordOf(spec));
    scene.peers['i-3'] = { slotLaunch: slotLaunchOf(1, 3), workload: 'unhealthy', turn: { phase: 'try', failures: 0 } };
    return scene;
  }

  it('reports that it is healthy only after its test', () => {
    const scene = canary();
    scene.pass(25);
    expect(scene.host.state.meta.workload).toBe('starting');
    scene.pass(10);
    expect(scene.host.state.meta.workload).toBe('healthy');
  });

  it('leaves without a replacement if the load balancer never passes it', () => {
    const scene = canary();
    scene.balancer = FAILS;
    scene.pass(55);
    expect([scene.host.state.meta.workload, scene.host.state.leaving]).toEqual(['starting', null]);
    scene.pass(7);
    expect([scene.host.state.leaving?.cause, scene.launches()]).toEqual(['surplus', []]);
  });
});
