/** test/dst/stories/drift.txt runs whole clusters. */
import { describe, expect, it } from 'vitest';
import { effectiveRevision, isMachineCurrent } from '../../release/drift.ts';
import { parseRelease, type ReleaseRecord, releaseState, releaseText } from '../../release/record.ts';
import { hasWorked, provenSpec, subnetsOf } from '../../release/versions.ts';
import { digestOf, isCurrent, workloadsDigest } from '../../spec/revision.ts';
import type { LaunchSpec, Spec } from '../../spec/spec.ts';
import { slotLaunchOf, specOf } from '../fixtures.ts';
import { Scene } from '../node/health/health-scene.ts';
import { versionOf } from './fixtures.ts';

const ZONES: Readonly<Record<string, string>> = { a: 'us-east-1a', b: 'us-east-1b', c: 'us-east-1a' };
/** A pool is a type and the letter of a subnet, such as `m7g.large a`. */
const poolsOf = (...pools: string[]): LaunchSpec['pools'] =>
  pools.map((pool) => {
    const [instanceType = '', subnet = ''] = pool.split(' ');
    return { instanceType, zone: ZONES[subnet] ?? '', subnetId: `subnet-${subnet}` };
  });

const FIRST = specOf({
  launch: { ...specOf().launch, templateDigest: 'd-ami-1', pools: poolsOf('m7g.large a', 'm7g.large b') },
});
const deployed = (launch: Partial<LaunchSpec>): Spec => ({
  ...FIRST,
  version: 2,
  launch: { ...FIRST.launch, ...launch },
});
const pool = { instanceType: 'm7g.large', subnetId: 'subnet-a' };
const NODE = { templateVersion: 3, templateDigest: 'd-ami-1', ...pool };
const proofOf = (spec: Spec) => ({
  ...versionOf(spec),
  instanceTypes: ['m7g.large'],
  subnets: subnetsOf(spec.launch.pools),
  pool,
});
const RECORD: ReleaseRecord = { proven: proofOf(FIRST), previous: null, trial: null };

/** The agent and the readers of EC2 must agree. */
function stays(spec: Spec, record = RECORD, node = NODE): boolean {
  const verdict = isCurrent(effectiveRevision(node, FIRST, spec, record), spec);
  expect(isMachineCurrent(node, spec, record)).toBe(verdict);
  return verdict;
}

describe('a deployment with other pools', () => {
  it.each([
    ['adds a type', ['m7g.large a', 'm7g.xlarge a'], true, ['m7g.large a', 'm7g.xlarge a']],
    ['changes the type', ['m7g.xlarge a', 'm7g.xlarge b'], false, ['m7g.large a', 'm7g.large b']],
    ['changes the subnets', ['m7g.large c'], false, ['m7g.large c']],
    ['changes one subnet', ['m7g.large c', 'm7g.large b'], false, ['m7g.large b']],
    ['changes the type and one subnet', ['m7g.xlarge c', 'm7g.xlarge b'], false, ['m7g.large b']],
  ])('that %s', (_, pools, isKept, forLostNodes) => {
    const spec = deployed({ pools: poolsOf(...pools) });
    expect([stays(spec), releaseState(spec, RECORD).state]).toEqual([isKept, isKept ? 'proven' : 'pending']);
    expect(provenSpec(spec, RECORD).launch.pools).toEqual(poolsOf(...forLostNodes));
    const revision = effectiveRevision(NODE, FIRST, spec, RECORD);
    expect([hasWorked(revision, spec, RECORD), digestOf(revision)]).toEqual([true, workloadsDigest(FIRST)]);
  });

  it('keeps a node whose subnet is unknown', () => {
    expect(stays(deployed({ pools: poolsOf('m7g.large c') }), RECORD, { ...NODE, subnetId: null as never })).toBe(true);
  });

  it('makes a node launch its replacement on trial, after the lower slots have read the spec', () => {
    const scene = new Scene(FIRST, RECORD);
    const { revision } = scene.host.state;
    for (const peer of Object.values(scene.peers)) Object.assign(peer, { revision });
    scene.pass(2);
    scene.host.state.spec = deployed({ pools: poolsOf('m7g.large c', 'm7g.large b') });
    scene.pass(2);
    expect(scene.launches()).toEqual([]);
    scene.peers['i-1'] = { slotLaunch: slotLaunchOf(0), revision, specVersion: 2 };
    scene.pass(2);
    expect(scene.launches()).toEqual(['generation 5, template 3 on trial']);
  });

  it('is not finished by the node that tried it, after a rollback', () => {
    const spec = deployed({ pools: poolsOf('m7g.large b') });
    const scene = new Scene(
      spec,
      { ...RECORD, proven: { ...proofOf(spec), pool: { ...pool, subnetId: 'subnet-b' } } },
      'x',
    );
    scene.pass(2);
    expect(scene.host.state.meta.workload).toBe('starting');
  });
});

describe('a new machine image', () => {
  const spec = deployed({ templateVersion: 4, templateDigest: 'd-ami-2' });
  const proven: ReleaseRecord = { proven: proofOf(spec), previous: proofOf(FIRST), trial: null };

  it('outdates nodes, and reaches no other launch, until it has proved itself', () => {
    expect([stays(spec), provenSpec(spec, RECORD).launch.templateVersion]).toEqual([false, 3]);
    expect([stays(spec, proven), provenSpec(spec, proven).launch.templateVersion]).toEqual([true, 4]);
  });

  it('replaces all nodes on request, or together with another change of the template', () => {
    expect(stays({ ...spec, launch: { ...spec.launch, exactVersion: true } }, proven)).toBe(false);
    const other = deployed({ templateVersion: 4, templateDigest: 'e-ami-2' });
    expect(stays(other, { ...proven, proven: proofOf(other) })).toBe(false);
  });

  it('is not accepted on the node that tried it, after a rollback', () => {
    const restored = deployed({ templateVersion: 5 });
    const tried = { ...NODE, templateVersion: 4, templateDigest: 'd-ami-2' };
    expect([stays(restored), stays(restored, RECORD, tried)]).toEqual([true, false]);
  });
});

it('stores the pool and the subnets of a proof', () => {
  const scene = new Scene(FIRST, null);
  scene.pass(15);
  expect(scene.record?.proven).toMatchObject({ pool, subnets: [{ subnetId: 'subnet-a' }, { subnetId: 'subnet-b' }] });
  expect(parseRelease(releaseText(RECORD))).toEqual({ ok: true, value: RECORD });
});
