import { describe, expect, it } from 'vitest';
import { BLOCKED, OPEN } from '../../../core/tasks/queue/keys.js';
import type { StoreCall } from '../../../core/tasks/worker/port.js';
import { isPlayed, runs } from '../../campaign.js';
import { type GraphPlan, type GraphTask, graphPlanOf } from './graph-plan.js';
import { GraphWorld } from './graphs.js';
import type { TaskPlan } from './plan.js';
import type { TaskWorldOptions } from './world.js';

const SEEDS = runs(4, 160);
const BATCH = Math.min(20, SEEDS);

describe('fault schedules of pipelines', () => {
  for (let first = 1; first <= SEEDS; first += BATCH) {
    if (!isPlayed((first - 1) / BATCH, SEEDS / BATCH)) continue;
    it(`seeds ${first} to ${first + BATCH - 1}`, () => {
      for (let seed = first; seed < first + BATCH; seed++) {
        const replay = `npm run dst -- --graphs --from ${seed} --seeds 1 --trace`;
        expect(() => new GraphWorld(seed).run(), replay).not.toThrow();
      }
    });
  }

  it.each([
    [106, 'a cancellation that reached the gate only after its lease had become an orphan'],
    [472, 'a cancellation between the check of the gate and the start'],
  ])('seed %i: %s', (seed) => {
    expect(() => new GraphWorld(seed).run()).not.toThrow();
  });
});

/** Nodes with the times of AWS, and no faults. */
const CALM: TaskPlan = {
  ...graphPlanOf(1).world,
  preset: 'lan',
  leaseMs: 60_000,
  nodes: 3,
  maxTasks: 2,
  events: [],
  stormMs: 60_000,
  uploadMs: 50,
  lostReply: 0,
  lostCall: 0,
  throttle: 0,
  slow: 0,
  lostNote: 0,
  uploadFails: 0,
};

const task = (id: string, more: Partial<GraphTask> = {}): GraphTask => ({
  id,
  atMs: 0,
  after: [],
  workMs: 2_000,
  ...more,
});

/** Without the reconciler, so that the nodes and the client must do everything. */
const planOf = (tasks: readonly GraphTask[], world: Partial<TaskPlan> = {}): GraphPlan => ({
  world: { ...CALM, ...world },
  tasks,
  cancelsMs: [],
  clientDies: 0,
  sweepMs: null,
  retryMs: null,
});

const PAIR = [task('a', { workMs: 20_000 }), task('b', { after: ['a'] })];

function play(plan: GraphPlan, seed = 1, tamper?: TaskWorldOptions['tamper']): GraphWorld {
  const graph = new GraphWorld(seed, { plan, ...(tamper && { tamper }) });
  graph.run();
  return graph;
}

/** Changes the requests of nodes. The change can also drop a request, which then times out. */
const changing =
  (change: (call: StoreCall) => StoreCall | null): TaskWorldOptions['tamper'] =>
  (_, effect) => {
    if (effect.type !== 'store') return [effect];
    const call = change(effect.call);
    return call === null ? [] : [{ ...effect, call }];
  };

describe('a successor', () => {
  const diamond = [
    task('a', { workMs: 100_000 }),
    ...['b', 'c', 'd'].map((id) => task(id, { after: ['a'], workMs: 70_000 })),
    task('e', { after: ['b', 'c', 'd'], count: 3 }),
    task('f', { after: ['e'], workMs: 100 }),
    task('g', { after: ['f'] }),
  ];
  const busy = task('busy', { count: 7, workMs: 600_000 });

  it.each([
    ['one node', diamond, { nodes: 1, maxTasks: 4 }],
    ['idle nodes', diamond, { nodes: 5, maxTasks: 1 }],
    ['mostly full nodes', [...diamond, busy], { nodes: 10, maxTasks: 1 }],
  ])('starts within 10 s with the times of AWS, on %s', (_, tasks, world) => {
    const delays = Array.from({ length: runs(2, 10) }, (_, seed) => {
      const { checkers } = play(planOf(tasks, world), seed + 1);
      return [...checkers.startedMs].flatMap(([id, startedMs]) => {
        const ends = checkers.predecessorsOf(id).map((other) => checkers.doneMs.get(other) ?? Number.NaN);
        return ends.length === 0 ? [] : startedMs - Math.max(...ends);
      });
    }).flat();
    expect(delays).toHaveLength(8 * runs(2, 10));
    expect(Math.max(...delays)).toBeLessThan(10_000);
  });

  it('starts whenever its predecessor ends during the submission', () => {
    const { checkers } = play(planOf([task('a')]));
    const endMs = checkers.doneMs.get('a') ?? 0;
    for (let atMs = endMs - 200; atMs <= endMs + 40; atMs += runs(40, 10)) {
      expect(play(planOf([task('a'), task('b', { atMs, after: ['a'] })])).checkers.unfinished).toEqual([]);
    }
  });

  it('has no open object while its predecessor has failed, and starts after the retry', () => {
    const tasks = [task('a', { fails: true }), task('b', { after: ['a'] })];
    const graph = new GraphWorld(1, { plan: { ...planOf(tasks), retryMs: 600_000, sweepMs: 300_000 } });
    graph.begin();
    graph.world.runUntil(590_000);
    expect([graph.world.s3.under(OPEN).length, graph.world.s3.under(BLOCKED).length]).toEqual([0, 1]);
    graph.world.runUntil(4_000_000);
    expect(graph.checkers.unfinished).toEqual([]);
  });

  it('is released by the reconciler if no node does it', () => {
    const blind = changing((call) =>
      call.op === 'list' && call.prefix === BLOCKED ? { ...call, prefix: 'none/' } : call,
    );
    expect(play({ ...planOf(PAIR), sweepMs: 300_000 }, 1, blind).checkers.startedMs.get('b')).toBeGreaterThan(300_000);
  });

  it('is released by nodes alone although S3 loses requests and responses', () => {
    const tasks = [...diamond, task('h', { after: ['a'], count: 6, maxRunning: 2 })];
    for (let seed = 1; seed <= runs(1, 10); seed++) {
      const { checkers } = play(planOf(tasks, { lostReply: 0.2, lostCall: 0.1, stormMs: 900_000 }), seed);
      expect(checkers.unfinished).toEqual([]);
    }
  });
});

/** Plays PAIR, and then lets the request that created the open object of `b` arrive again. */
function revive(tamper: (call: StoreCall, graph: GraphWorld) => StoreCall): GraphWorld {
  const puts: StoreCall[] = [];
  const graph: GraphWorld = new GraphWorld(1, {
    plan: planOf(PAIR),
    tamper: changing((call) => {
      if (call.op === 'put' && call.key.startsWith(OPEN)) puts.push(call);
      return tamper(call, graph);
    }) as NonNullable<TaskWorldOptions['tamper']>,
  });
  graph.run();
  expect(puts).toHaveLength(1);
  for (const call of puts) graph.world.s3.carryOut('late', call);
  graph.world.runUntil(graph.world.queue.nowMs + 600_000);
  return graph;
}

describe('a late releaser', () => {
  it('does not make an archived task run again, and its object is removed', () => {
    const { checkers, world } = revive((call) => call);
    expect(checkers.revivals).toBeGreaterThan(0);
    expect(world.checkers.settled()).toBe(true);
  });
});

describe('a throttled array', () => {
  it('uses all of its turns, although its tasks fail and are retried', () => {
    const plan = { ...planOf([task('a', { count: 12, maxRunning: 3, fails: true, workMs: 20_000 })]), retryMs: 30_000 };
    const { checkers, world } = play(plan);
    expect(checkers.peaks.get('a')).toBe(3);
    expect(world.report().ended).toEqual({ failed: 12, done: 12 });
  });

  it('is not held up by a slow task', () => {
    const slowFirst: TaskWorldOptions['tamper'] = (_, effect) => {
      if (effect.type !== 'run-task' || effect.spec.id !== 'a-0' || effect.spec.work.kind !== 'process')
        return [effect];
      const command = effect.spec.work.command.map((word) => word.replace('2000', '500000'));
      return [{ ...effect, spec: { ...effect.spec, work: { kind: 'process', command } } }];
    };
    const { doneMs } = play(planOf([task('a', { count: 8, maxRunning: 2 })]), 1, slowFirst).checkers;
    expect([...doneMs.keys()].at(-1)).toBe('a-0');
  });
});

describe('the checks of pipelines notice', () => {
  it('a task that starts early', () => {
    const hasty = changing((call) => {
      if (call.op !== 'put' || !call.key.startsWith(BLOCKED)) return call;
      return { ...call, body: call.body.replace(/"awaited":\[.*?\],"blocked"/, '"awaited":[],"blocked"') };
    });
    const tasks = [task('a'), task('slow', { workMs: 900_000 }), task('b', { after: ['a', 'slow'] })];
    expect(() => play({ ...planOf(tasks), sweepMs: 300_000 }, 1, hasty)).toThrow('b starts before slow is done');
  });

  it('a task that is forgotten', () => {
    const mute = changing((call) =>
      call.op === 'list' && call.prefix === BLOCKED ? { ...call, prefix: 'none/' } : call,
    );
    expect(() => play(planOf(PAIR, { preset: 'local' }), 1, mute)).toThrow('forgotten: b');
  });

  it('too many tasks at once', () => {
    const generous = changing((call) =>
      call.op === 'put' ? { ...call, body: call.body.replace('"maxRunning":2', '"maxRunning":4') } : call,
    );
    const plan = planOf([task('a', { count: 9, maxRunning: 2, workMs: 20_000 })]);
    expect(() => play(plan, 1, generous)).toThrow('3 tasks of a run at once');
  });

  it('a task that runs again because its node reads an old version of the gate', () => {
    let old = '';
    const stale = (call: StoreCall, { world, checkers }: GraphWorld): StoreCall => {
      if (call.op === 'put' && call.key.startsWith(BLOCKED)) old ||= call.body;
      if (call.op !== 'get' || !call.key.startsWith(BLOCKED) || checkers.revivals === 0) return call;
      world.s3.put('saboteur', 'old', old);
      return { ...call, key: 'old' };
    };
    expect(() => revive(stale)).toThrow('b.1 runs after its end');
  });
});
