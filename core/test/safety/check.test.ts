import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { SafeNode, SafeTask, SafetyView } from '../../safety/check.ts';
import {
  admit,
  checkSafety,
  neededAfterLoss,
  possibleLossesOf,
  type SafetyResult,
  type VoluntaryDisruption,
} from '../../safety/check.ts';

const P = 'm7g.large in us-east-1a';
const Q = 'm7g.large in us-east-1b';
const nodeOf = (id: string, slot: number, change: Partial<SafeNode> = {}): SafeNode => ({
  id,
  slot,
  pool: P,
  lifecycle: 'spot',
  serves: true,
  leaving: false,
  freeMemoryMiB: 4_000,
  freeGpuMemoryMiB: 0,
  memoryMiB: 4_000,
  gpuMemoryMiB: 0,
  ...change,
});
const taskOf = (task: string, node: string | null, memoryMiB = 1_000, change: Partial<SafeTask> = {}): SafeTask => ({
  task,
  node,
  memoryMiB,
  gpuMemoryMiB: 0,
  ...change,
});
const viewOf = (nodes: readonly SafeNode[], change: Partial<SafetyView> = {}): SafetyView => ({
  nodes,
  desired: nodes.length,
  onDemandBase: 0,
  pools: [P, Q],
  admission: 'finish',
  tasks: [],
  ...change,
});
const wary = (view: SafetyView): SafetyView => ({ ...view, admission: 'evacuate' });
const reasonOf = (safetyResult: SafetyResult): string => (safetyResult.safe ? 'safe' : safetyResult.reason);

describe('checkSafety', () => {
  it('allows a rolling update and an early replacement', () => {
    const view = viewOf([nodeOf('a', 0), nodeOf('b', 1, { pool: Q })]);
    expect(checkSafety({ type: 'replace', node: 'a' }, view)).toEqual({ safe: true });
  });

  it('keeps a healthy node when another slot has none', () => {
    const nodes = [nodeOf('a', 0), nodeOf('b', 1, { serves: false }), nodeOf('c', 2)];
    expect(reasonOf(checkSafety({ type: 'scale-in', node: 'c' }, viewOf(nodes, { desired: 2 })))).toBe(
      'Without c, only 1 of 2 slots would have a healthy node.',
    );
    const healthy = nodes.map((node) => ({ ...node, serves: true }));
    expect(checkSafety({ type: 'scale-in', node: 'c' }, viewOf(healthy, { desired: 2 })).safe).toBe(true);
  });

  it('keeps the only node with room for a task until the task is done', () => {
    const big = nodeOf('c', 2, { memoryMiB: 16_000, freeMemoryMiB: 6_000 });
    const view = viewOf([nodeOf('a', 0), nodeOf('b', 1), big], { desired: 2, tasks: [taskOf('t.1', 'c', 10_000)] });
    expect(reasonOf(checkSafety({ type: 'scale-in', node: 'c' }, view))).toBe(
      'Without c, no other node would have room for task t.1 (10000 MiB).',
    );
    expect(checkSafety({ type: 'scale-in', node: 'c' }, { ...view, tasks: [] }).safe).toBe(true);
    expect(checkSafety({ type: 'replace', node: 'c' }, view).safe).toBe(true);
  });

  it('keeps on-demand nodes that the cluster needs after the loss of a pool', () => {
    const nodes = [nodeOf('a', 0), nodeOf('b', 1, { pool: Q }), nodeOf('c', 2, { lifecycle: 'on-demand' })];
    const narrow = nodes.map((node) => ({ ...node, pool: P }));
    const alone = viewOf([...narrow, nodeOf('d', 3, { lifecycle: 'on-demand' })], { onDemandBase: 2, pools: [P] });
    expect(reasonOf(checkSafety({ type: 'return', node: 'd' }, alone))).toBe(
      `If a spot node replaced d, the loss of all spot nodes of ${P} would leave only 1 of 2 required slots with a healthy node.`,
    );
    // With several pools, the replacement may be in another one. With one pool and no on-demand base, the spec allows
    // nothing better.
    expect(checkSafety({ type: 'return', node: 'c' }, viewOf(nodes)).safe).toBe(true);
    expect(checkSafety({ type: 'return', node: 'c' }, viewOf(narrow, { pools: [P] })).safe).toBe(true);
  });

  it('allows disruptions in clusters that are too small to survive a loss', () => {
    for (const type of ['replace', 'return'] as const) {
      expect(checkSafety({ type, node: 'a' }, viewOf([nodeOf('a', 0)], { pools: [P] })).safe).toBe(true);
    }
    expect(checkSafety({ type: 'scale-in', node: 'a' }, viewOf([nodeOf('a', 0)], { desired: 0 })).safe).toBe(true);
    expect(reasonOf(checkSafety({ type: 'replace', node: 'x' }, viewOf([])))).toContain('no node x');
  });
});

describe('admit', () => {
  it('requires free memory on the node', () => {
    const view = viewOf([nodeOf('a', 0, { freeMemoryMiB: 900 })]);
    expect(reasonOf(admit({ task: taskOf('t.1', null), node: 'a' }, view))).toBe(
      'Task t.1 needs 1000 and 0 MiB, but node a has only 900 MiB of memory and 0 MiB of GPU memory free.',
    );
    expect(admit({ task: taskOf('t.1', null, 900), node: 'a' }, view)).toMatchObject({ safe: true });
    const going = viewOf([nodeOf('a', 0, { leaving: true })]);
    expect(admit({ task: taskOf('t.1', null), node: 'a' }, going).safe).toBe(false);
  });

  it('reserves memory for the loss of a pool if the policy requires it and it is possible', () => {
    const held = nodeOf('a', 0, { freeMemoryMiB: 1_000 });
    const peer = nodeOf('b', 1, { pool: Q });
    const view = viewOf([held, peer], { tasks: [taskOf('s.1', 'a', 3_000)] });
    const task = taskOf('t.1', null, 2_000);
    expect(admit({ task, node: 'b' }, view).safe).toBe(true);
    expect(reasonOf(admit({ task, node: 'b' }, wary(view)))).toContain('would not have enough memory');
    expect(admit({ task: { ...task, memoryMiB: 1_000 }, node: 'b' }, wary(view)).safe).toBe(true);
    expect(admit({ task, node: 'a' }, wary(viewOf([nodeOf('a', 0)]))).safe).toBe(true);
    const base = nodeOf('b', 1, { lifecycle: 'on-demand' });
    expect(admit({ task, node: 'b' }, wary(viewOf([nodeOf('a', 0), base]))).safe).toBe(true);
  });
});

/** Small clusters in which all tasks are known, so the free memory is the memory without tasks. */
const anyView = fc
  .record({
    desired: fc.integer({ min: 0, max: 4 }),
    onDemandBase: fc.integer({ min: 0, max: 2 }),
    pools: fc.subarray([P, Q, 'R']),
    admission: fc.constantFrom('finish' as const, 'evacuate' as const),
    nodes: fc.array(
      fc.record({
        slot: fc.integer({ min: 0, max: 3 }),
        pool: fc.constantFrom(P, Q, 'R'),
        lifecycle: fc.constantFrom('spot' as const, 'spot' as const, 'on-demand' as const),
        serves: fc.boolean(),
        leaving: fc.nat(5).map((n) => n === 0),
        memory: fc.integer({ min: 0, max: 5 }),
      }),
      { minLength: 1, maxLength: 4 },
    ),
    tasks: fc.array(fc.tuple(fc.integer({ min: -1, max: 3 }), fc.integer({ min: 1, max: 5 })), { maxLength: 5 }),
  })
  .map(({ nodes, tasks, ...rest }): SafetyView => {
    const room = nodes.map(({ memory }) => memory);
    const placed = tasks.flatMap(([at, size], n): SafeTask[] => {
      if (at >= nodes.length) return [];
      if (at >= 0 && (room[at] ?? 0) < size) return [];
      if (at >= 0) room[at] = (room[at] ?? 0) - size;
      return [taskOf(`t${n}.1`, at < 0 ? null : `n${at}`, size)];
    });
    return {
      ...rest,
      tasks: placed,
      nodes: nodes.map(({ memory, ...node }, n) =>
        nodeOf(`n${n}`, node.slot, { ...node, memoryMiB: memory, freeMemoryMiB: room[n] ?? 0 }),
      ),
    };
  });

/** Tries every placement and every order of completions until all pending tasks have a node or nothing new is found. */
function canAllFinish(pending: readonly SafeTask[], running: readonly SafeTask[], nodes: readonly SafeNode[]): boolean {
  const seen = new Set<string>();
  const go = (open: readonly SafeTask[], on: readonly SafeTask[]): boolean => {
    if (open.length === 0) return true;
    const key = JSON.stringify([open.map((t) => t.task), on.map((t) => `${t.task}@${t.node}`).sort()]);
    if (seen.has(key)) return false;
    seen.add(key);
    for (const task of open) {
      for (const node of nodes) {
        const held = on.filter((t) => t.node === node.id).reduce((sum, t) => sum + t.memoryMiB, 0);
        if (held + task.memoryMiB > node.memoryMiB) continue;
        const rest = open.filter((t) => t !== task);
        if (go(rest, [...on, { ...task, node: node.id }])) return true;
      }
    }
    return on.some((task) =>
      go(
        open,
        on.filter((t) => t !== task),
      ),
    );
  };
  return go(pending, running);
}

describe('the safety check compared with an exhaustive search', () => {
  it('allows a scale-in exactly when it makes nothing worse', () => {
    let safe = 0;
    let unsafe = 0;
    fc.assert(
      fc.property(anyView, (view) => {
        const removed = view.nodes[0] as SafeNode;
        const safetyResult = checkSafety({ type: 'scale-in', node: removed.id }, view);
        const stay = view.nodes.filter(({ leaving }) => !leaving);
        const rest = stay.filter(({ id }) => id !== removed.id);
        const served = (nodes: readonly SafeNode[]): number =>
          new Set(nodes.filter(({ serves }) => serves).map(({ slot }) => slot)).size;
        const serveEnough = served(rest) >= Math.min(view.desired, served(stay));
        const pending = view.tasks.filter(({ node }) => node === removed.id);
        const running = view.tasks.filter(({ node }) => rest.some(({ id }) => id === node));
        const orphansOf = (nodes: readonly SafeNode[]): Set<string> => {
          const orphans = new Set<string>();
          for (const pool of new Set(nodes.filter((n) => n.lifecycle === 'spot').map((n) => n.pool))) {
            const left = nodes.filter((n) => n.lifecycle !== 'spot' || n.pool !== pool);
            for (const t of view.tasks) if (!left.some((n) => n.memoryMiB >= t.memoryMiB)) orphans.add(t.task);
          }
          return orphans;
        };
        const before = orphansOf(stay);
        const noNewOrphan = view.admission === 'finish' || [...orphansOf(rest)].every((task) => before.has(task));
        const expected = serveEnough && canAllFinish(pending, running, rest) && noNewOrphan;
        expect(safetyResult.safe).toBe(expected);
        if (safetyResult.safe) safe++;
        else {
          unsafe++;
          expect(safetyResult.reason).toMatch(/^(If|Without) [^\n]+\.$/);
        }
      }),
      { numRuns: 600 },
    );
    expect(Math.min(safe, unsafe)).toBeGreaterThan(50);
  });

  it('never allows a disruption that increases the loss of a pool beyond the spec', () => {
    const anyAct = fc.constantFrom<VoluntaryDisruption['type']>('replace', 'return');
    fc.assert(
      fc.property(anyView, anyAct, (view, type) => {
        const removed = view.nodes[0] as SafeNode;
        const missed = (v: SafetyView): number => Math.max(0, ...possibleLossesOf(v).map((loss) => loss.missing));
        const results = [...new Set([removed.pool, ...view.pools])].map((pool) => {
          const lifecycle = type === 'return' ? ('spot' as const) : removed.lifecycle;
          const replacement = { ...removed, pool, lifecycle, serves: true, leaving: false, id: 'new' };
          return missed({ ...view, nodes: [...view.nodes.slice(1), replacement] });
        });
        const spot = Math.max(0, view.desired - view.onDemandBase);
        const wanted = view.desired - Math.ceil(spot / Math.max(1, view.pools.length));
        const allowed = Math.max(missed(view), neededAfterLoss(view.desired) - wanted);
        if (checkSafety({ type, node: removed.id }, view).safe)
          expect(Math.min(...results)).toBeLessThanOrEqual(allowed);
      }),
      { numRuns: 600 },
    );
  });
});
