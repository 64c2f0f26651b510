import { expect, it } from 'vitest';
import type { LaunchRequest } from '../../cloud/calls.ts';
import { readNodeTags } from '../../cloud/tags.ts';
import { EMPTY_RECORD, parseRelease, releaseText } from '../../release/record.ts';
import { provenSpec } from '../../release/versions.ts';
import { poolName } from '../../safety/check.ts';
import { launchRequest } from '../../slots/launch.ts';
import { planAttempt } from '../../slots/plan.ts';
import { handleLaunchResult } from '../../slots/provisioning-launch.ts';
import { type Provisioning, startProvisioning } from '../../slots/provisioning-state.ts';
import { parseSpec } from '../../spec/parse.ts';
import type { LaunchSpec, Spec } from '../../spec/spec.ts';
import { at, specOf } from '../fixtures.ts';

const rootVolume = { deviceName: '/dev/xvda', sizeGiB: 20, iops: 3_000, throughput: 125, maxThroughput: 1_000 };
const FIRST = { slot: 0, generation: 1, attempt: 0 };
const withLaunch = (change: Partial<LaunchSpec>): Spec =>
  specOf({ launch: { ...specOf().launch, maxTaskDiskGiB: 100, rootVolume, ...change } });

/** Returns the size of the volume in a request, and the room that its node will report. */
function launched(spec: Spec, plan: Parameters<typeof launchRequest>[3]): (number | undefined)[] {
  const { overrides, tags } = launchRequest(spec, FIRST, 'spot', plan);
  return [overrides[0]?.volume?.sizeGiB, readNodeTags(Object.fromEntries(tags), at(0).wallMs).diskGiB];
}
const planOf = (diskGiB?: number) => ({ zones: ['us-east-1a'], without: [], ...(diskGiB && { diskGiB }) });

it('gives a launch the disk of its plan, but never more than the spec allows', () => {
  expect(launched(withLaunch({}), planOf(10))).toEqual([31, 10]);
  expect(launched(withLaunch({}), planOf(60_000))).toEqual([122, 100]);
  expect(launched(withLaunch({}), planOf())).toEqual([undefined, undefined]);
  expect(launched(specOf(), planOf(10))).toEqual([undefined, undefined]);
});

it('gives each node of a cluster without sizes the most that a task may ask for, with and without a plan', () => {
  const spec = withLaunch({});
  const state = { ...startProvisioning('required', FIRST, at(0), []), stage: 'claim' } as const;
  const { plan } = planAttempt(state, spec, () => ({ nodes: [], failedZones: [], purpose: 'fill' }), at(0).wallMs);
  expect(launched(spec, null)).toEqual([122, 100]);
  // A deployment between two tries of one attempt must not change its request.
  expect(launched(withLaunch({ maxTaskDiskGiB: 200 }), plan)).toEqual([122, 100]);
});

it('replaces a node with the key of the version that worked, while a new key is on trial', () => {
  const spec = withLaunch({ rootVolume: { ...rootVolume, keyId: 'new' } });
  const proven = {
    revision: '2..a',
    templateId: spec.launch.templateId,
    templateVersion: 2,
    templateDigest: null,
    instanceTypes: ['m7g.large'],
    workloads: [],
    instanceId: 'i-1',
    atMs: at(0).wallMs,
    rootVolume: { ...rootVolume, keyId: 'old' },
  };
  const record = parseRelease(releaseText({ ...EMPTY_RECORD, proven }));
  const request = launchRequest(provenSpec(spec, record.ok ? record.value : null), FIRST);
  expect([request.templateVersion, request.overrides[0]?.volume?.keyId]).toEqual([2, 'old']);
});

it('refuses a spec that has a limit, but no volume to enlarge', () => {
  const text = JSON.stringify(specOf({ launch: { ...specOf().launch, maxTaskDiskGiB: 100 } }));
  expect(parseSpec(text)).toEqual({ ok: false, error: expect.stringContaining('but no rootVolume') });
});

it.each([0, 3])('asks for 252 pools with volumes in three parts, from attempt %i on', (attempt) => {
  const pools = [...'abcdef'].flatMap((letter) =>
    Array.from({ length: 42 }, (_, i) => ({
      instanceType: `m${i}.large`,
      zone: `us-east-1${letter}`,
      subnetId: `subnet-${letter}`,
    })),
  );
  const spec = withLaunch({ pools, onDemandAfter: 3, balanceZones: false });
  const error = { kind: 'capacity', code: 'InsufficientInstanceCapacity', message: '' } as const;
  const requests: LaunchRequest[] = [];
  let state: Provisioning = { ...startProvisioning('required', { ...FIRST, attempt }, at(0)), stage: 'claim' };
  while (state.stage === 'claim') {
    state = planAttempt(state, spec, () => ({ nodes: [], failedZones: [], purpose: 'fill' }), at(0).wallMs);
    const request = launchRequest(spec, state.slotLaunch, undefined, state.plan);
    requests.push(request);
    state = handleLaunchResult({ ...state, capacityType: request.capacityType }, { ok: false, error }, spec, at(0));
  }
  const sent = requests.map(({ capacityType, overrides }) => [capacityType, overrides.length]);
  expect(sent).toEqual(Array(3).fill([attempt === 0 ? 'spot' : 'on-demand', 84]));
  expect(new Set(requests.flatMap(({ overrides }) => overrides.map(poolName))).size).toBe(252);
  expect(launchRequest(withLaunch({ pools, maxTaskDiskGiB: 0 }), FIRST).overrides).toHaveLength(252);
});
