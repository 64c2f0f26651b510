import { selectionOf } from '@synkti/cli/test/internals';
import { completeCommands } from '@synkti/client/terminal';
import { idOf, NOW_MS, opsNode, target, view } from '@synkti/client/test/scene';
import type { OpsNode } from '@synkti/client/view';
import { workloadsDigest } from '@synkti/core/spec/revision';
import type { ScalingSpec } from '@synkti/core/spec/spec';
import { specOf, TARGET_GROUP } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { MAX_INCIDENTS, MAX_LINES, MAX_NODES } from '../src/picture.ts';
import { nextIntervalMs } from '../src/source/cluster-poller.ts';
import { ClusterHistory, describeChanges } from '../src/source/history.ts';
import { incidentCard } from '../src/source/termination-tracker.ts';
import { tasksCard } from '../src/tasks/board.ts';
import { clusterOf, pictureIn, reportOf } from './ui-scene.ts';

const NONE = new Map();
const HEALTHY = [opsNode(0), opsNode(1, 1, { instanceType: 'm6g.large' }), opsNode(2, 1, { zone: 'us-east-1b' })];
const at = (seconds: number, nodes: readonly OpsNode[], spec = {}) =>
  view(nodes, { atMs: NOW_MS + seconds * 1_000 }, spec);
const others = HEALTHY.slice(1);

describe('the picture of a cluster in AWS', () => {
  it('shows nodes by zone, prices, and figures of a healthy cluster', () => {
    const { nodes, parts } = pictureIn(new ClusterHistory(view(HEALTHY), NONE));
    expect(nodes.map(({ condition, slotLabel }) => [slotLabel, condition])).toEqual([
      ['0.1', 'serving'],
      ['1.1', 'serving'],
      ['2.1', 'serving'],
    ]);
    expect(nodes.every((node) => node.requests === null && node.seenBy === null && node.deadlineMs === null)).toBe(
      true,
    );
    expect(nodes.map(({ facts }) => facts?.find(([name]) => name === 'gossip'))).toEqual(
      nodes.map(() => ['gossip', 'reaches most peers']),
    );
    expect(nodes.some(({ cutOff }) => cutOff)).toBe(false);
    expect(parts.traffic).toBeNull();
    expect(parts.tasks).toBeNull();
    expect(parts.zones.map(({ name, pools }) => [name, ...pools])).toEqual([
      ['us-east-1a', 'm7g.large $0.0300/h', 'm6g.large $0.0400/h'],
      ['us-east-1b', 'm7g.large'],
    ]);
    expect(parts.head).toMatchObject({ title: 'web us-east-1', stage: 'live', serving: 3, desired: 3, acts: false });
    expect(parts.head.figures.map(({ name, value }) => `${name} ${value}`)).toEqual([
      'spot $0.0700/h',
      'api 3 / 3',
      'template 3',
    ]);
    expect(parts.head.commands[0]?.text).toBe('synkti drain {id} --cluster web --region us-east-1');
    expect(parts.issues).toEqual([]);
    expect(parts.incidents).toEqual([]);
  });

  it('shows the target, the load, and the last change of a cluster that scales', () => {
    const nodes = [opsNode(0, 1, { load: [{ metric: 'concurrency', perNode: 7.64 }] }), ...others];
    const scaling = { min: 2, max: 20, targets: [{ metric: 'concurrency', perNode: 8 }] } as unknown as ScalingSpec;
    const sizeChange = {
      cause: 'concurrency',
      load: 24,
      headroom: 0,
      from: 2,
      atMs: wallMs(NOW_MS),
      by: 'i-1',
    } as const;
    const { parts } = pictureIn(new ClusterHistory(view(nodes, {}, { scaling, sizeChange }), NONE));
    expect(parts.head.figures.slice(0, 2)).toEqual([
      { name: 'scaling', value: '2 to 20', note: 'slots, for 24 requests in flight', bad: false },
      { name: 'load per node', value: '7.6 / 8', note: 'requests in flight', bad: false },
    ]);
  });

  it('shows pools with nodes and the cheapest other pools', () => {
    const types = Array.from({ length: 12 }, (_, i) => `m${i}g.large`);
    const pools = types.map((instanceType) => ({ instanceType, zone: 'us-east-1a', subnetId: 'subnet-a' }));
    const prices = pools.map(({ instanceType, zone }, i) => ({
      instanceType,
      zone,
      usdPerHour: 0.01 * (i + 1),
      sinceMs: NOW_MS,
    }));
    const one = view(
      [opsNode(0, 1, { instanceType: 'm11g.large' })],
      { prices },
      { launch: { ...specOf().launch, pools } },
    );
    expect(pictureIn(new ClusterHistory(one, NONE)).parts.zones[0]?.pools).toEqual([
      'm0g.large $0.0100/h',
      'm1g.large $0.0200/h',
      'm2g.large $0.0300/h',
      'm3g.large $0.0400/h',
      'm4g.large $0.0500/h',
      'm11g.large $0.1200/h',
      '6 more',
    ]);
  });

  it.each<[string, Partial<OpsNode>, string]>([
    ['boots', { phase: null, launchTimeMs: NOW_MS }, 'booting'],
    ['drains', { phase: 'draining' }, 'draining'],
    ['is drained', { phase: 'drained' }, 'ending'],
    ['terminates after a drain', { phase: 'drained', state: 'shutting-down' }, 'ending'],
    ['terminates without notice', { state: 'shutting-down' }, 'dead'],
    ['terminates before it served', { state: 'shutting-down', phase: null }, 'ending'],
  ])('a node that %s', (_, change, condition) => {
    const history = new ClusterHistory(view([opsNode(0, 1, change), ...others]), NONE);
    expect(pictureIn(history).nodes.find(({ id }) => id === idOf(0))?.condition).toBe(condition);
  });

  it('shows the reason of Elastic Load Balancing for an unhealthy node, as a fact and as an issue', () => {
    const groups = [
      {
        arn: TARGET_GROUP,
        targets: HEALTHY.map((node, i) =>
          target(node, i === 0 ? 'unhealthy' : 'healthy', i === 0 ? 'codes: [500]' : null),
        ),
      },
    ];
    const { nodes, parts } = pictureIn(new ClusterHistory(view(HEALTHY, { groups }), NONE));
    expect(nodes[0]).toMatchObject({ condition: 'unwell' });
    expect(nodes[0]?.facts).toContainEqual(['load balancer', 'unhealthy: codes: [500]']);
    expect(parts.issues?.[0]).toMatchObject({ level: 'down' });
    expect(parts.head.figures.find(({ name }) => name === 'api')).toMatchObject({ value: '2 / 3', bad: true });
  });

  it('shows the gossip state of a node, and marks a node that reaches few peers as disconnected', () => {
    const few = [
      opsNode(0, 1, { aliveMembers: 2 }),
      opsNode(1, 1, { aliveMembers: 4 }),
      opsNode(2, 1, { phase: 'draining', aliveMembers: 1 }),
    ];
    const rest = [3, 4, 5, 6].map((slot) => opsNode(slot));
    const boots = opsNode(7, 1, { phase: null, launchTimeMs: NOW_MS });
    const { nodes } = pictureIn(new ClusterHistory(view([...few, ...rest, boots], {}, { desired: 8 }), NONE));
    expect(
      nodes.map(({ facts, cutOff }) => [cutOff, ...(facts?.find(([name]) => name === 'gossip') ?? []).slice(1)]),
    ).toEqual([
      [true, 'reaches 1 of 5 peers', true],
      [false, 'reaches 3 of 5 peers'],
      [true, 'reaches 0 of 6 peers', true],
      ...rest.map(() => [false, 'reaches most peers']),
      [false],
    ]);
    expect(nodes[0]?.label).toContain('Slot 0: serving, disconnected from most of its peers; m7g.large');
    const alone = pictureIn(new ClusterHistory(view([opsNode(0)], {}, { desired: 1 }), NONE)).nodes[0];
    expect(alone?.facts?.map(([name]) => name)).not.toContain('gossip');
  });

  it('names unreadable data and shows no number for it', () => {
    const unseen = [{ what: 'target group web', why: 'You may not.' }];
    const { parts } = pictureIn(new ClusterHistory(view(HEALTHY, { groups: [], prices: [], unseen }), NONE));
    expect(parts.head.figures.map(({ name }) => name)).toEqual(['template']);
    expect(parts.issues?.at(-1)?.text).toBe('Cannot read target group web. You may not.');
  });

  it('shows a card for tasks, marks minimum counts, and omits the card without tasks', () => {
    const tally = { waiting: 5, running: 3, done: 100, failed: 1, canceled: 1 };
    const history = new ClusterHistory(view(HEALTHY), NONE);
    expect(pictureIn(history, { tasks: tasksCard(tally, true) }).parts.tasks).toEqual({
      submitted: 110,
      waiting: 5,
      running: 3,
      done: 100,
      ended: 2,
      atLeast: ['submitted', 'done', 'ended'],
    });
    expect(tasksCard(tally, false)).not.toHaveProperty('atLeast');
  });

  it('shows an error in the header and keeps the last data', () => {
    const { nodes, parts } = pictureIn(new ClusterHistory(view(HEALTHY), NONE), {
      trouble: 'The credentials have expired.',
    });
    expect(parts.head.stage).toBe('trouble');
    expect(parts.head.stageText).toBe(
      'The credentials have expired.\nLast update at 11:00:00 UTC. Next try within 10s.',
    );
    expect(nodes).toHaveLength(3);
  });

  it('shows nodes with problems first when there are too many nodes', () => {
    const nodes = Array.from({ length: 1_000 }, (_, slot) =>
      opsNode(slot, 1, slot === 900 ? { phase: 'draining' } : {}),
    );
    const picture = pictureIn(new ClusterHistory(view(nodes, {}, { desired: 1_000 }), NONE));
    expect(picture.nodes).toHaveLength(MAX_NODES);
    expect(picture.nodes.map(({ id }) => id)).toContain(idOf(900));
    expect(picture.parts.issues?.map(({ text }) => text)).toContain(
      'The page shows 400 of 1000 nodes, including all that do not serve.',
    );
  });
});

describe('an incident', () => {
  it('is first based on EC2 and the target group, and exact after the node has reported', () => {
    const history = new ClusterHistory(at(0, HEALTHY), NONE);
    const leaving = opsNode(0, 1, { phase: 'draining' });
    const replacement = opsNode(0, 2, { phase: null, launchTimeMs: NOW_MS + 9_000 });
    history.update(at(10, [leaving, replacement, ...others]), NONE);
    const first = pictureIn(history).parts.incidents[0];
    expect(first).toMatchObject({ title: 'Slot 0: draining, 1a', atMs: NOW_MS + 10_000 });
    expect(first?.overText).toBeUndefined();
    expect(first?.steps.map(({ name, afterMs }) => [name, afterMs])).toEqual([
      ['deregistered', 0],
      ['drained and stopped', null],
      ['replacement launched', 0],
      ['replacement serves', null],
    ]);
    expect(history.losses.awaitsReport(NOW_MS + 20_000)).toBe(true);

    const reports = new Map([[idOf(0), reportOf(0, NOW_MS + 8_000)]]);
    const serving = opsNode(0, 2, { launchTimeMs: NOW_MS + 9_000 });
    history.update(at(20, [opsNode(0, 1, { phase: 'drained' }), serving, ...others]), reports);
    expect(pictureIn(history).parts.incidents[0]).toMatchObject({
      title: 'Slot 0: interruption, 1a',
      atMs: NOW_MS + 8_000,
      overText: 'replaced after about 12 s',
      steps: [
        { name: 'stopped', afterMs: 3_000, budgetMs: 12_000 },
        { name: 'replacement serves', afterMs: 12_000, budgetMs: null, about: true },
      ],
    });
    expect(history.losses.awaitsReport(NOW_MS + 20_000)).toBe(false);
    expect(pictureIn(history).parts.lines.map(({ text }) => text)).toEqual([
      `slot 0 (${idOf(0)}) reported: interruption`,
      `slot 0 (${idOf(0)}) is drained`,
      `slot 0 (${idOf(0, 2)}) serves`,
      `slot 0 (${idOf(0)}) drains`,
      `slot 0 (${idOf(0, 2)}) was launched, m7g.large spot in us-east-1a`,
      '3 of 3 slots serve, 3 nodes in total',
    ]);
  });

  it('includes a node failure, and shows the failed node for some time', () => {
    const history = new ClusterHistory(at(0, HEALTHY), NONE);
    const gone = opsNode(0, 1, { state: 'terminated', endedMs: NOW_MS + 4_000 });
    history.update(at(10, [gone, ...others]), NONE);
    expect(pictureIn(history).parts.incidents[0]).toMatchObject({ kind: 'silent', atMs: NOW_MS + 4_000 });
    expect(pictureIn(history).nodes.find(({ id }) => id === idOf(0))?.condition).toBe('dead');
    history.update(at(20, [gone, opsNode(0, 2), ...others]), NONE);
    expect(pictureIn(history).parts.incidents[0]?.overText).toBe('replaced after about 16 s');
    history.update(at(60, [gone, opsNode(0, 2), ...others]), NONE);
    expect(pictureIn(history).nodes.find(({ id }) => id === idOf(0))).toBeUndefined();
  });

  it('shows no unknown times when it ended before the first poll', () => {
    const history = new ClusterHistory(
      at(0, [opsNode(0, 2), ...others]),
      new Map([[idOf(0), reportOf(0, NOW_MS - 600_000)]]),
    );
    expect(pictureIn(history).parts.incidents[0]).toMatchObject({ overText: '10:50, replaced' });
    expect(pictureIn(history).parts.incidents[0]?.steps.map(({ name }) => name)).toEqual(['stopped']);
    expect(history.losses.awaitsReport(NOW_MS)).toBe(false);
  });

  it.each<['scale-in' | 'surplus' | 'stop']>([['scale-in'], ['surplus'], ['stop']])(
    'shows no replacement after %s',
    (cause) => {
      const gone = opsNode(2, 1, { state: 'terminated', phase: 'drained', endedMs: NOW_MS });
      const report = reportOf(2, NOW_MS - 60_000, { cause });
      const history = new ClusterHistory(at(0, [...HEALTHY.slice(0, 2), gone]), new Map([[idOf(2), report]]));
      const [card] = history.losses.all.map((loss) => incidentCard(loss, new Set([0, 1]), 'us-east-1'));
      expect(card?.overText).toBe('10:59, terminated');
      expect(card?.steps.map(({ name }) => name)).toEqual(['stopped']);
    },
  );

  it('is no scale-in, and stays behind many of them', () => {
    const scaleIns = Array.from({ length: 30 }, (_, i) => reportOf(10 + i, NOW_MS - 60_000, { cause: 'scale-in' }));
    const reports = new Map([reportOf(0, NOW_MS - 600_000), ...scaleIns].map((one) => [one.instanceId, one]));
    const leaving = opsNode(3, 1, { phase: 'draining' });
    const history = new ClusterHistory(at(0, [opsNode(0, 2), ...others, leaving]), reports);
    expect(pictureIn(history).parts.incidents.map(({ node }) => node)).toEqual([idOf(0)]);
  });

  it('does not include a launch that never served', () => {
    const history = new ClusterHistory(at(0, [...HEALTHY, opsNode(3, 1, { phase: null })]), NONE);
    history.update(at(10, [...HEALTHY, opsNode(3, 1, { phase: null, state: 'terminated' })]), NONE);
    expect(history.losses.all).toEqual([]);
  });

  it('stays bounded and is never repeated for any sequence of EC2 states', () => {
    const node = fc.record({
      slot: fc.nat(30),
      generation: fc.integer({ min: 1, max: 3 }),
      state: fc.constantFrom('pending', 'running', 'shutting-down', 'terminated', 'stopped'),
      phase: fc.constantFrom(null, 'serving', 'draining', 'drained'),
    });
    fc.assert(
      fc.property(fc.array(fc.array(node, { maxLength: 60 }), { minLength: 1, maxLength: 8 }), (looks) => {
        const views = looks.map((drawn, i) => {
          const nodes = new Map(
            drawn.map(({ slot, generation, ...rest }) => [
              idOf(slot, generation),
              opsNode(slot, generation, rest as never),
            ]),
          );
          return at(i * 10, [...nodes.values()], { desired: 20 });
        });
        const [first, ...later] = views;
        if (first === undefined) return;
        const history = new ClusterHistory(first, NONE);
        for (const next of later) history.update(next, NONE);
        const { nodes, parts } = pictureIn(history);
        const ids = nodes.map(({ id }) => id);
        expect(new Set(ids).size).toBe(ids.length);
        expect(ids).toEqual(expect.arrayContaining(views.at(-1)?.nodes.map((row) => row.node.instanceId) ?? []));
        expect(parts.incidents.length).toBeLessThanOrEqual(MAX_INCIDENTS);
        expect(parts.lines.length).toBeLessThanOrEqual(MAX_LINES);
        const names = parts.zones.map(({ name }) => name);
        expect(nodes.every(({ zone }) => names.includes(zone))).toBe(true);
      }),
      { numRuns: 60 },
    );
  });
});

it('reports a new spec as a change', () => {
  const changes = describeChanges(at(0, HEALTHY), at(10, HEALTHY, { version: 2, desired: 5 }));
  expect(changes).toEqual(['new spec version 2: 5 slots instead of 3']);
});

it('shows a node on trial as serving once it gets requests', () => {
  const node = opsNode(0, 1, { phase: null, trial: workloadsDigest(view([], {}, { desired: 1 }).spec) });
  const shown = (state: 'initial' | 'healthy') => {
    const groups = [{ arn: TARGET_GROUP, targets: [target(node, state)] }];
    const { nodes, parts } = pictureIn(new ClusterHistory(view([node], { groups }, { desired: 1 }), NONE));
    return [nodes[0]?.condition, nodes[0]?.label.split(';')[0], parts.head.serving];
  };
  expect(shown('initial')).toEqual(['booting', 'Slot 0: booting', 0]);
  expect(shown('healthy')).toEqual(['serving', 'Slot 0: serving, on trial', 1]);
});

it('reports trouble while the table shows the tasks of an earlier poll', () => {
  const history = new ClusterHistory({ ...view(HEALTHY), unseen: [{ what: 'tasks', why: 'S3 is slow.' }] }, NONE);
  expect(pictureIn(history).parts.head.stage).toBe('live');
  expect(pictureIn(history, { board: { polls: 1, isMain: true } }).parts.head).toMatchObject({
    stage: 'trouble',
    stageText: 'It cannot update the tasks. S3 is slow.',
  });
});

it('polls less often after throttling, and returns to the normal interval immediately', () => {
  let ms = 10_000;
  for (let i = 0; i < 9; i++) ms = nextIntervalMs(10_000, ms, true);
  expect(ms).toBe(300_000);
  expect(nextIntervalMs(10_000, ms, false)).toBe(10_000);
  expect(nextIntervalMs(3_600_000, 3_600_000, true)).toBe(3_600_000);
});

it('creates commands with the flags of the cluster, quoted for a shell', () => {
  const seen = clusterOf(3);
  expect(completeCommands('synkti status', selectionOf({ profile: "it's mine" }, seen, null))).toBe(
    "synkti status --cluster web --profile 'it'\\''s mine' --region us-east-1",
  );
  expect(completeCommands('synkti status', selectionOf({ local: true }, seen, null))).toBe('synkti status --local');
  expect(completeCommands('synkti status', selectionOf({}, seen, 'http://127.0.0.1:4566'))).toBe(
    'synkti status --cluster web --endpoint http://127.0.0.1:4566',
  );
});
