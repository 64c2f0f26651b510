import type { TargetAnswer } from '@synkti/aws/describe';
import { statusJson, statusText } from '@synkti/cli/test/internals';
import { repairFromTag } from '@synkti/core/cloud/repair-tag';
import { policyOf, specOf, TARGET_GROUP } from '@synkti/core/test/fixtures';
import * as fc from 'fast-check';
import pc from 'picocolors';
import { describe, expect, it } from 'vitest';
import { answersOf, idOf, kinds, NOW_MS, opsNode, target, UNREAD, view } from '../scene.ts';

const WIDE_POOLS = [opsNode(0), opsNode(1, 1, { instanceType: 'm6g.large' }), opsNode(2, 1, { zone: 'us-east-1b' })];

describe('viewOf', () => {
  it('returns no issues for a healthy cluster, and sums its prices', () => {
    const seen = view(WIDE_POOLS);
    expect(seen.slots.map(({ state }) => state)).toEqual(['serving', 'serving', 'serving']);
    expect(seen.spot).toBe(3);
    expect(seen.spotUsdPerHour).toBeCloseTo(0.07);
    expect(seen.pools.map(({ spot }) => spot)).toEqual([1, 1, 1]);
    expect(seen.workloads).toEqual([
      { name: 'api', kind: 'process', replicas: null, healthy: 3, registered: 3, hasTargets: true },
    ]);
    expect(seen.issues).toEqual([]);
  });

  it('returns since when a slot is empty, and its failed launch attempts', () => {
    const gone = opsNode(1, 4, { state: 'terminated', endedMs: NOW_MS - 90_000 });
    const slotRecords = new Map([[1, { slot: 1, generation: 5, attempt: 2 }]]);
    const seen = view([opsNode(0), gone, opsNode(2, 1, { zone: 'us-east-1b' })], { slotRecords });
    expect(seen.slots[1]).toMatchObject({ state: 'empty', emptySinceMs: NOW_MS - 90_000, hint: { attempt: 2 } });
    expect(seen.issues[0]).toMatchObject({ level: 'down', kind: 'empty-slot', slots: [1] });
    expect(seen.issues[0]?.text).toBe(
      'Slot 1 is empty for 1m. Its launch attempts have failed, and the next one requests on-demand capacity.',
    );
    expect(seen.ended.map(({ instanceId }) => instanceId)).toEqual([idOf(1, 4)]);
  });

  it('reports running nodes that are unhealthy or not registered', () => {
    const nodes = WIDE_POOLS;
    const targets = [
      target(opsNode(0), 'unhealthy', 'Health checks failed with these codes: [500]'),
      target(opsNode(1)),
    ];
    const seen = view(nodes, { groups: [{ arn: TARGET_GROUP, targets }] });
    expect(seen.nodes.map(({ condition }) => condition)).toEqual(['unhealthy', 'serving', 'unhealthy']);
    expect(seen.issues.map(({ text }) => text)).toEqual([
      `Slot 0, ${idOf(0)}, runs but is not healthy: Health checks failed with these codes: [500].`,
      `Slot 2, ${idOf(2)}, runs but is not healthy: not registered.`,
    ]);
  });

  it('reports unknown health when a target group did not answer', () => {
    const seen = view(WIDE_POOLS, UNREAD);
    expect(kinds(seen)).toEqual([]);
    expect(seen.unknownHealth).toBe(
      'It is unknown which nodes serve, because target group web cannot be read. Denied.',
    );
    expect(statusJson(seen)).toMatchObject({ serving: null, workloads: [{ healthy: null, registered: null }] });
    const text = statusText(seen, { width: 80, colors: pc.createColors(false), all: false, endpoint: null });
    expect(text).toContain('3 slots, health unknown');
    expect(text).toContain('api (process)  health unknown');
    expect(text).not.toContain('No issues found.');
    expect(view(WIDE_POOLS).unknownHealth).toBeNull();
  });

  it('accepts unused targets only if no listener uses the group', () => {
    const [a, b, c] = [opsNode(0), opsNode(1), opsNode(2)];
    const states = (...targets: TargetAnswer[]) =>
      view([a, b, c], { groups: [{ arn: TARGET_GROUP, targets }] }).nodes.map(({ condition }) => condition);
    expect(states(target(a, 'unused'), target(b, 'unused'), target(c, 'unused'))).toEqual(Array(3).fill('serving'));
    const zone = 'Target is in an Availability Zone that is not enabled for the load balancer';
    const targets = [target(a), target(b), target(c, 'unused', zone)];
    expect(states(...targets)).toEqual(['serving', 'serving', 'unhealthy']);
    expect(view([a, b, c], { groups: [{ arn: TARGET_GROUP, targets }] }).issues[0]?.text).toContain(zone);
  });

  it.each<[string, Parameters<typeof view>, string[]]>([
    ['nothing serves', [[opsNode(0, 1, { phase: 'drained' })], {}, { desired: 1 }], ['nothing-serves', 'leaving']],
    [
      'a slow boot',
      [[...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { phase: null })]],
      ['stuck-boot', 'largest-pool', 'broken-zone', 'starting'],
    ],
    [
      'a boot',
      [[...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { phase: null, launchTimeMs: NOW_MS - 1_000 })]],
      ['largest-pool', 'starting'],
    ],
    [
      'duplicate nodes',
      [[...WIDE_POOLS, opsNode(2, 1, { instanceId: 'i-duplicate', zone: 'us-east-1b' })]],
      ['duplicates'],
    ],
    ['a standby node', [[...WIDE_POOLS, opsNode(0, 2, { zone: 'us-east-1b' })]], ['standby']],
    ['a node without a slot', [[...WIDE_POOLS, opsNode(9, 1, { slotLaunch: null })]], ['no-slot']],
    [
      'a partitioned node',
      [[...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { aliveMembers: 1, zone: 'us-east-1b' })]],
      ['partition'],
    ],
    [
      'a crash loop',
      [[...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { crashLoop: 'api', zone: 'us-east-1b' })]],
      ['crash-loop'],
    ],
    [
      'a restarted workload',
      [[...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { repair: repairFromTag('restarted api 1 9'), zone: 'us-east-1b' })]],
      ['repair'],
    ],
    [
      'a shared cause',
      [[...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { repair: repairFromTag('shared api 1 9'), zone: 'us-east-1b' })]],
      ['shared-failure'],
    ],
    ['one pool', [[opsNode(0), opsNode(1), opsNode(2)]], ['largest-pool', 'unbalanced']],
    [
      'one pool, without a balance',
      [[opsNode(0), opsNode(1), opsNode(2)], {}, { launch: { ...specOf().launch, balanceZones: false } }],
      ['largest-pool'],
    ],
    [
      'an avoided zone',
      [WIDE_POOLS, { release: { proven: null, previous: null, trial: null, avoidedZones: ['us-east-1b'] } }],
      ['avoided-zone'],
    ],
    [
      'one on-demand',
      [[...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { lifecycle: 'on-demand', zone: 'us-east-1b' })]],
      ['on-demand'],
    ],
    [
      'a cluster that never uses spot',
      [
        WIDE_POOLS.map((node) => ({ ...node, lifecycle: 'on-demand' })),
        {},
        { launch: { ...specOf().launch, onDemandAfter: 0 } },
      ],
      [],
    ],
    [
      'an older template',
      [[...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { templateVersion: 2, zone: 'us-east-1b' })]],
      ['update'],
    ],
    [
      'a blocked disruption',
      [[...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { blockedDisruption: 'Too few would serve.', zone: 'us-east-1b' })]],
      ['unsafe'],
    ],
    ['a pause', [WIDE_POOLS, {}, { policy: policyOf({ paused: true }) }], ['paused']],
    ['a surplus node', [[...WIDE_POOLS, opsNode(3, 1, { zone: 'us-east-1b' })]], ['scale-in']],
  ])('%s', (_, [nodes, change, spec], expected) => {
    expect(kinds(view(nodes, change, spec))).toEqual(expected);
  });

  it('checks the loss of a pool with the safety check', () => {
    const [loss] = view([opsNode(0), opsNode(1), opsNode(2, 1, { zone: 'us-east-1b' })]).issues;
    expect(loss?.text).toBe(
      'If EC2 interrupts the 2 spot nodes in m7g.large in us-east-1a, only 1 of 3 slots would serve, and the minimum is 2.',
    );
    expect(kinds(view([opsNode(0), opsNode(1, 1, { lifecycle: 'on-demand' }), opsNode(2)]))).toContain('largest-pool');
  });

  it('names the nodes of a network partition', () => {
    const [parted] = view(
      [WIDE_POOLS[0], WIDE_POOLS[1], opsNode(2, 1, { aliveMembers: 1, zone: 'us-east-1b' })].flatMap(
        (one) => one ?? [],
      ),
    ).issues;
    expect(parted).toMatchObject({ level: 'risk', kind: 'partition', nodes: [idOf(2)], slots: [2] });
    expect(parted?.text).toContain(`Network partition: ${idOf(2)} reaches 0 peers. Allow UDP and TCP port 7946`);
  });

  it('reports that an update waits for an empty slot', () => {
    const seen = view([opsNode(0, 1, { templateVersion: 2 }), opsNode(1, 1, { instanceType: 'm6g.large' })]);
    expect(seen.issues.find(({ kind }) => kind === 'update')?.text).toContain(
      'The agents wait until every slot serves (slot 2).',
    );
  });

  it('names the node that stopped an update, its cause, and the commands that help', () => {
    const blockedDisruption = `update: Its replacement ${idOf(9)} did not become healthy.`;
    const old = opsNode(2, 1, { templateVersion: 2, zone: 'us-east-1b', blockedDisruption });
    const [issue, ...others] = view([...WIDE_POOLS.slice(0, 2), old]).issues;
    expect(issue).toMatchObject({ level: 'risk', kind: 'update-stopped', nodes: [idOf(2)], slots: [2] });
    expect(issue?.text).toContain(`Its replacement ${idOf(9)} did not become healthy.`);
    expect(issue?.text).toContain(`synkti logs ${idOf(9)} --workload`);
    expect(issue?.text).toContain('synkti update --to 2');
    expect(others).toEqual([]);
  });

  it('reports an update without launches as stopped, because agents of an earlier release write no tag', () => {
    const nodes = [...WIDE_POOLS.slice(0, 2), opsNode(2, 1, { templateVersion: 2, zone: 'us-east-1b' })];
    const since = (ms: number) => kinds(view(nodes, { specChangedMs: NOW_MS - ms }));
    expect(since(60_000)).toEqual(['update']);
    expect(since(600_000)).toEqual(['update-stopped']);
  });

  it('shows every slot and node once for any state of EC2, as text and as JSON', () => {
    const node = fc.record({
      slot: fc.nat(5),
      generation: fc.integer({ min: 1, max: 3 }),
      state: fc.constantFrom('pending', 'running', 'shutting-down', 'terminated', 'stopped', 'stopping'),
      phase: fc.constantFrom(null, 'serving', 'draining', 'drained'),
      lifecycle: fc.constantFrom('spot', 'on-demand'),
    });
    fc.assert(
      fc.property(fc.array(node, { maxLength: 20 }), fc.integer({ min: 0, max: 5 }), (drawn, desired) => {
        const nodes = drawn.map(({ slot, generation, ...rest }, i) =>
          opsNode(slot, generation, { ...rest, instanceId: `i-${String(i).padStart(17, '0')}` } as never),
        );
        const seen = view(nodes, {}, { desired });
        const live = nodes.filter(({ state }) => state !== 'terminated' && state !== 'stopped');
        expect(seen.nodes).toHaveLength(live.length);
        expect(seen.slots).toHaveLength(desired);
        const options = { width: 80, colors: pc.createColors(false), all: true, endpoint: null };
        const lines = statusText(seen, options).split('\n');
        for (const { instanceId, state } of live) {
          if (state === 'running' || state === 'pending')
            expect(lines.filter((line) => line.includes(instanceId)).length).toBeGreaterThan(0);
        }
        expect(statusJson(seen).nodes).toHaveLength(live.length);
      }),
      { numRuns: 100 },
    );
  });

  it('prints tables that fit 80 columns, with more details in a wider terminal', () => {
    const seen = view(WIDE_POOLS);
    const text = (width: number): string =>
      statusText(seen, { width, colors: pc.createColors(false), all: false, endpoint: null });
    expect(
      Math.max(
        ...text(80)
          .split('\n')
          .map((line) => line.length),
      ),
    ).toBeLessThanOrEqual(80);
    expect(text(80).split('\n')[0]).toMatch(/^web {2}us-east-1 +\d{4}-\d\d-\d\d [\d:]{8} UTC$/);
    expect(text(80)).not.toContain('TEMPLATE');
    expect(text(160)).toContain('TEMPLATE');
    expect(text(80)).not.toContain('\u001b[');
    expect(text(80)).toMatch(/No issues found\.\n$/);
  });

  it('fits text to a narrow terminal', () => {
    const why = 'ada may not call ec2:DescribeSpotPriceHistory. No policy allows it.';
    const seen = view(WIDE_POOLS, { unseen: [{ what: 'spot prices', why }] });
    const endpoint = 'http://127.0.0.1:4666';
    const lines = statusText(seen, { width: 52, colors: pc.createColors(false), all: false, endpoint }).split('\n');
    expect(lines.filter((line) => line.length > 52)).toEqual([]);
    expect(lines[0]).toBe(`web  us-east-1 at ${endpoint}`);
    expect(lines[1]).toMatch(/^\d{4}-\d\d-\d\d [\d:]{8} UTC$/);
    expect(lines.join(' ')).toContain('spec ');
  });

  it('counts many nodes, and lists only those with problems', () => {
    const nodes = Array.from({ length: 100 }, (_, slot) =>
      opsNode(slot, 1, slot === 42 ? { lifecycle: 'on-demand' } : {}),
    );
    const seen = view(nodes, {}, { desired: 100 });
    const text = statusText(seen, { width: 80, colors: pc.createColors(false), all: false, endpoint: null });
    expect(text).toContain(idOf(42));
    expect(text).not.toContain(idOf(41));
    expect(text).toContain('and 99 others (show with --all)');
    expect(answersOf(nodes).nodes).toHaveLength(100);
  });
});
