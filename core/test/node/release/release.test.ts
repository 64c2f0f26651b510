import { describe, expect, it } from 'vitest';
import { listNodes } from '../../../node/peers/node-list.ts';
import { releaseState, releaseText, type Trial } from '../../../release/record.ts';
import { wantedRevision, workloadsDigest } from '../../../spec/revision.ts';
import { monoMs, wallMs } from '../../../time.ts';
import { failure, policyOf, slotLaunchOf } from '../../fixtures.ts';
import { nextSpec, OLD, recordOf } from '../../release/fixtures.ts';
import { FAILS, PASSES, Scene } from '../health/health-scene.ts';

const NEW = { ...nextSpec('new'), policy: policyOf({ bootTimeoutMs: 30_000 }) };

const failedIn = (zone: string): Trial => ({
  revision: wantedRevision(NEW),
  specVersion: NEW.version,
  hasFailed: false,
  reason: 'It did not become healthy.',
  workload: 'api',
  check: null,
  log: [],
  instanceId: 'i-first',
  atMs: wallMs(0),
  firstFailure: { instanceId: 'i-first', zone },
});

/** This node tries the new version beside the older node of its slot. By default, another node has failed before it. */
function onTrial(failedZone: string | null = 'us-east-1b'): Scene {
  const scene = new Scene(
    NEW,
    { ...recordOf(OLD), trial: failedZone === null ? null : failedIn(failedZone) },
    workloadsDigest(NEW),
  );
  scene.peers['i-4'] = { slotLaunch: slotLaunchOf(1, 3) };
  return scene;
}

/** This node runs the old version, and has launched a node with the new one. */
function updating(): Scene {
  const scene = new Scene(OLD, recordOf(OLD));
  scene.peers['i-1'] = { slotLaunch: slotLaunchOf(0), revision: wantedRevision(NEW) };
  scene.pass(1);
  scene.host.state.spec = NEW;
  scene.pass(3);
  expect(scene.launches()).toEqual(['generation 5, template 4 on trial']);
  return scene;
}

describe('a node with a new version', () => {
  it('reports `starting` until it has been healthy without a break, and then records the proof', () => {
    const scene = onTrial();
    scene.pass(8);
    scene.pass(1, { health: 'unhealthy' });
    scene.pass(8);
    expect([scene.host.state.meta.workload, scene.record?.proven]).toEqual(['starting', recordOf(OLD).proven]);
    scene.pass(4);
    expect(scene.host.state.meta.workload).toBe('healthy');
    expect(scene.record).toMatchObject({ proven: { revision: wantedRevision(NEW) }, previous: recordOf(OLD).proven });
  });

  it('fails with the check of the load balancer and the end of the log, but only at the boot timeout', () => {
    const scene = onTrial();
    scene.balancer = FAILS;
    scene.pass(25);
    expect(releaseState(NEW, scene.record)).toMatchObject({ state: 'pending', trial: { workload: 'api' } });
    scene.pass(10);
    expect(scene.host.state.meta.workload).toBe('starting');
    expect(scene.record?.trial).toMatchObject({
      hasFailed: true,
      reason: 'The load balancer has not called the workload api healthy within 30 seconds.',
      check: "The load balancer's check of port 8080: unhealthy (Target.ResponseCodeMismatch: [500])",
      log: ['one', 'two'],
    });
  });

  it('quotes the answer of AWS if it cannot register', () => {
    const scene = onTrial();
    scene.registerOutcome = { ok: false, error: { kind: 'configuration', code: 'AccessDenied', message: 'No.' } };
    for (const target of scene.host.state.targets) target.state = 'unknown';
    scene.pass(35);
    expect(scene.record?.trial?.reason).toMatch(/not registered .* AWS answered: No\. \(AccessDenied\)$/);
  });

  it('only notes the first failure, and makes way for a node in another zone', () => {
    const scene = onTrial(null);
    scene.pass(9, { health: 'unhealthy', exits: 3 });
    const firstFailure = { instanceId: scene.host.state.identity.id, zone: 'us-east-1a' };
    expect(releaseState(NEW, scene.record)).toMatchObject({ state: 'pending', trial: { firstFailure } });
    expect(scene.host.state.leaving?.cause).toBe('surplus');
  });

  it.each([
    ['a replica beside the older node', 4, true, 'pending'],
    ['a replica without an older node', 4, false, 'failed'],
    ['a workload of all nodes without an older node', undefined, false, 'pending'],
  ])('awaits a second trial only if one can follow: %s', (_, replicas, hasOlderNode, verdict) => {
    const workloads = NEW.workloads.map((workload) => ({ ...workload, ...(replicas && { replicas }) }));
    const spec = { ...NEW, workloads };
    const scene = new Scene(spec, recordOf(OLD), workloadsDigest(spec));
    if (hasOlderNode) scene.peers['i-4'] = { slotLaunch: slotLaunchOf(1, 3) };
    scene.pass(12, { health: 'unhealthy', exits: 3 });
    expect(releaseState(spec, scene.record)).toMatchObject({ state: verdict, trial: { workload: 'api' } });
  });

  it('fails if the second node starts in the same zone, or if the cluster has only one', () => {
    const again = onTrial('us-east-1a');
    const confined = onTrial(null);
    confined.host.state.spec = { ...NEW, launch: { ...NEW.launch, pools: NEW.launch.pools.slice(0, 2) } };
    for (const scene of [again, confined]) {
      scene.pass(9, { health: 'unhealthy', exits: 3 });
      expect(releaseState(NEW, scene.record).state).toBe('failed');
    }
  });

  it('leaves the verdict of a first deployment to a peer in another zone', () => {
    const scene = new Scene(OLD, null);
    scene.peers['i-1'] = { ...scene.peers['i-1'], zone: 'us-east-1b' };
    scene.pass(15, { health: 'unhealthy', exits: 3 });
    expect(releaseState(OLD, scene.record)).toMatchObject({ state: 'pending', trial: { firstFailure: {} } });
    expect(scene.host.state.leaving).toBeNull();
  });

  it.each([
    [
      'unused',
      'Target.NotInUse',
      'Target is in an Availability Zone that is not enabled for the load balancer',
      'pending',
    ],
    ['unavailable', 'Elb.InternalError', 'Health checks failed due to an internal error', 'pending'],
    ['unavailable', 'Target.HealthCheckDisabled', 'Health checks are disabled', 'proven'],
  ])('with a target that is %s (%s: %s) is %s', (state, reason, description, verdict) => {
    const scene = onTrial(null);
    scene.balancer = { state, reason, description };
    scene.pass(15);
    expect(releaseState(NEW, scene.record).state).toBe(verdict);
  });

  it('gives a workload that starts late the whole boot timeout, as a replica needs it', () => {
    const scene = onTrial();
    const { workloads } = scene.host.state;
    for (const [name, view] of workloads) workloads.set(name, { ...view, startedMs: monoMs(25_000) });
    scene.pass(50, { health: 'starting' });
    expect(releaseState(NEW, scene.record).state).toBe('pending');
    scene.pass(10, { health: 'starting' });
    expect(releaseState(NEW, scene.record).state).toBe('failed');
  });

  it('shows its workloads the replicas on nodes of the former version', () => {
    const scene = onTrial();
    scene.peers['i-1'] = { ...scene.peers['i-1'], healthyReplicas: 1 };
    scene.pass(1);
    expect(listNodes(scene.host.state, String).nodes[0]).toMatchObject({ instanceId: 'i-1', replicas: ['api'] });
  });

  it('does not prove itself between two exits', () => {
    const scene = onTrial();
    scene.pass(15, { exits: 1 });
    expect(releaseState(NEW, scene.record).state).toBe('pending');
  });

  it('needs no opinion of a load balancer that does not use the target group', () => {
    const scene = onTrial();
    scene.balancer = { ...PASSES, state: 'unused', reason: 'Target.NotInUse' };
    scene.pass(13);
    expect(releaseState(NEW, scene.record).state).toBe('proven');
  });

  it('fails early if it exits repeatedly, also in a first deployment', () => {
    const scene = new Scene(OLD, null);
    scene.pass(9, { health: 'unhealthy', exits: 3, lastExit: 'the process exited with code 1' });
    expect(releaseState(OLD, scene.record)).toMatchObject({
      state: 'failed',
      trial: { reason: 'The workload api exited 3 times in a row: the process exited with code 1.' },
    });
  });

  it('launches the former version if the older node of its slot has failed', () => {
    const scene = new Scene(NEW, recordOf(OLD), workloadsDigest(NEW));
    scene.pass(5, { health: 'starting' });
    expect(scene.launches()).toEqual(['generation 5, template 3']);
  });
});

describe('the node that updates', () => {
  it('launches the former version at once if EC2 interrupts it', () => {
    const scene = updating();
    scene.host.interrupt(120_000);
    scene.pass(2);
    expect(scene.launches().slice(1)).toEqual(['generation 6, template 3']);
  });

  it('releases the node on trial when the version has failed, and tries again after the next deployment', () => {
    const scene = updating();
    const failing = onTrial();
    failing.pass(9, { health: 'unhealthy', exits: 3 });
    scene.stored = failing.stored;
    scene.peers['i-9'] = { slotLaunch: slotLaunchOf(1, 5), revision: wantedRevision(NEW), workload: 'starting' };
    scene.pass(4);
    expect(scene.host.state).toMatchObject({ standby: 'release', leaving: null, update: { isHalted: true } });
    scene.host.state.spec = { ...NEW, version: 3 };
    scene.pass(2);
    expect(scene.host.state.update?.isHalted).toBe(false);
  });
});

it.each([
  ['InvalidAMIID.NotFound', 'failed'],
  ['InvalidSubnetID.NotFound', 'pending'],
])('blames the version for the error %s of a launch only if it is about the image', (code, state) => {
  const scene = new Scene(OLD, recordOf(OLD));
  scene.peers['i-1'] = { slotLaunch: slotLaunchOf(0), revision: wantedRevision(NEW) };
  scene.launchOutcome = failure('configuration', code);
  scene.pass(1);
  scene.host.state.spec = NEW;
  scene.pass(15);
  expect(releaseState(NEW, scene.record).state).toBe('pending');
  scene.pass(15);
  expect(releaseState(NEW, scene.record).state).toBe(state);
});

it('writes a deleted release record again', () => {
  const scene = updating();
  scene.stored = null;
  scene.pass(4);
  expect(scene.stored).toBe(releaseText(recordOf(OLD)));
});

it('marks the proven version as dormant when the cluster has no slots, so that it starts again with the newest', () => {
  const scene = new Scene(OLD, recordOf(OLD));
  scene.host.state.spec = { ...OLD, version: 2, desired: 0 };
  scene.pass(2);
  expect(scene.record?.proven?.isDormant).toBe(true);
});
