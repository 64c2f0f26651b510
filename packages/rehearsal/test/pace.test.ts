import { NODE_TIMINGS, nodeTimings } from '@synkti/core/node/timings';
import { parseSpec } from '@synkti/core/spec/parse';
import { describe, expect, it, onTestFinished } from 'vitest';
import { findBundles } from '../src/bundles.ts';
import { readSettings } from '../src/settings.ts';
import { adaptSpec, specTimes } from '../src/stack/adapt-spec.ts';
import { defaultStack } from '../src/stack/default-stack.ts';
import { openCloud } from '../src/stage.ts';
import { paceFor, type Timings, timings } from '../src/timings.ts';

const SPEC = JSON.stringify({
  format: 1,
  version: 1,
  cluster: 'web',
  clusterUid: 'u1',
  desired: 2,
  launch: {
    templateId: 'lt-0123456789abcdef0',
    templateVersion: 1,
    pools: [{ instanceType: 'm7g.large', zone: 'us-east-1a', subnetId: 'subnet-0123456789abcdef0' }],
    onDemandAfter: 2,
  },
  scaling: { min: 1, max: 4, targets: [{ metric: 'requests', perNode: 10 }] },
  workloads: [{ kind: 'tasks', name: 'tasks', processes: false }],
  policy: { deregistrationDelayMs: 40_000 },
  gossip: { preset: 'lan', port: 7946, secretId: 'gossip' },
  bucket: 'bucket',
});

/** The spec as the nodes of a rehearsal read it. */
function specWith(times: Timings) {
  const parsed = parseSpec(adaptSpec(SPEC, specTimes(times), { hereOf: () => null, portOf: (port) => port }).value);
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

/** All times that race the notice. Those of the load balancer and the queues are the defaults of the construct. */
function racingTimes(times: Timings): Record<string, number> {
  const { policy, gossip, workloads } = specWith(times);
  const [queue] = workloads;
  return {
    healthCheckInterval: 5_000 * times.balancerScale,
    deregistrationLag: times.deregistrationLagMs,
    launch: times.launchDelayMs,
    replacementSettle: nodeTimings(gossip).replacementSettleMs,
    keepServing: policy.keepServingMs,
    functionDelay: 30_000 * times.pace,
    deregistrationDelay: times.deregistrationDelayMs,
    lease: queue?.kind === 'tasks' ? queue.leaseMs : Number.NaN,
    describeLag: times.describeLagMs,
    drain: policy.drainMs,
    unresponsiveTimeout: policy.unresponsiveTimeoutMs,
    bootTimeout: policy.bootTimeoutMs,
  };
}

const ON_AWS = racingTimes(timings(true, null));
/** Each whole second that --notice accepts. */
const NOTICES_MS = Array.from({ length: 599 }, (_, index) => 1_000 * (index + 2));

describe('the pace', () => {
  it('is the share of a real notice, from a tenth to the whole', () => {
    expect([2_000, 12_000, 30_000, 120_000, 600_000].map(paceFor)).toEqual([0.1, 0.1, 0.25, 1, 1]);
  });

  it('keeps the order of the times on AWS for each notice', () => {
    const names = Object.keys(ON_AWS);
    const pairs = names.flatMap((a) =>
      names.filter((b) => Number(ON_AWS[a]) < Number(ON_AWS[b])).map((b) => [a, b] as const),
    );
    expect(pairs.length).toBeGreaterThan(60);
    const swapped = NOTICES_MS.flatMap((noticeMs) => {
      const times = racingTimes(timings(false, noticeMs));
      return pairs.flatMap(([a, b]) => (Number(times[a]) <= Number(times[b]) ? [] : `${a} > ${b} with ${noticeMs} ms`));
    });
    expect(swapped).toEqual([]);
  });

  it("tells the nodes the deregistration delay of the emulator's load balancer", () => {
    for (const times of [12_000, 60_000, 120_000].map((ms) => timings(false, ms))) {
      expect(specWith(times).policy.deregistrationDelayMs).toBe(40_000 * times.balancerScale);
    }
  });

  it('lets no drain that the function requests end before the notice does', () => {
    const cut = NOTICES_MS.filter((ms) => ms <= 120_000 && specWith(timings(false, ms)).policy.drainMs < ms);
    expect(cut).toEqual([]);
  });

  it('has exactly the times of AWS with a notice of 120 s', () => {
    expect(racingTimes(timings(false, 120_000))).toEqual(ON_AWS);
    expect(ON_AWS).toMatchObject({
      drain: 120_000,
      lease: 60_000,
      replacementSettle: NODE_TIMINGS.lan.replacementSettleMs,
    });
  });

  it('leaves the times short that only make people wait', () => {
    const { policy, scaling, gossip } = specWith(timings(false, 120_000));
    expect([policy.atRiskMs, scaling?.scaleInCooldownMs, gossip.preset]).toEqual([60_000, 30_000, 'local']);
    expect(nodeTimings(gossip).provingMs).toBe(NODE_TIMINGS.local.provingMs);
  });

  it('does not shorten real times for a short notice', () => {
    expect(racingTimes(timings(true, 30_000))).toEqual(ON_AWS);
  });

  it('applies to the queues of the emulator, which delay the functions', async () => {
    const bundles = findBundles();
    const settings = await readSettings({ notice: '60s' }, bundles);
    const cloud = await openCloud(settings, defaultStack(bundles.stack, settings), bundles, () => {});
    onTestFinished(() => cloud.stop());
    expect(cloud.queues.secondMs).toBe(500);
  });

  it('lets the default scenario suspend a node for longer than its lease', async () => {
    const { scenario } = await readSettings({ seed: '1', tasks: '200', notice: '60s' }, findBundles());
    expect(scenario.acts.find(({ act }) => act.type === 'pause')?.act).toMatchObject({ lastsMs: 60_000 });
  });
});
