/** The texts and safety checks of plans. */

import { drillPlan, planJson, planText, unrest } from '@synkti/cli/test/internals';
import { DEFAULT_POLICY } from '@synkti/core/spec/policy';
import { TARGET_GROUP } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import pc from 'picocolors';
import { describe, expect, it } from 'vitest';
import { drainPlan, handedOver, leavingText, replacePlan } from '../../src/change/drain.ts';
import { pickNode, pickNodes } from '../../src/change/pick.ts';
import { pausePlan, scaled, scalePlan } from '../../src/change/scale.ts';
import { rolled } from '../../src/change/update.ts';
import type { Cluster } from '../../src/cluster/open.ts';
import type { OpsNode } from '../../src/view/answers.ts';
import { checkDrainSafety, checkSafetyInOrder } from '../../src/view/safety.ts';
import type { ClusterView } from '../../src/view/view.ts';
import { idOf, opsNode, target, UNREAD, view } from '../scene.ts';

const three = [opsNode(0), opsNode(1), opsNode(2)];
const row = (of: ClusterView, slot: number, generation = 1) => pickNode(idOf(slot, generation), of);

const drainingIf =
  (id: string) =>
  (node: OpsNode): OpsNode =>
    node.instanceId === id ? { ...node, phase: 'draining' } : node;

/** Plans only read the view until they are carried out. */
const opened = (of: ClusterView, session = {}): [Cluster, ClusterView] => [
  { name: of.spec.cluster, parameter: '/synkti/web/spec', parameterVersion: 7, session } as Cluster,
  of,
];

describe('pickNode', () => {
  const now = view(
    [...three, opsNode(2, 2, { phase: null }), opsNode(5, 1, { state: 'terminated' })],
    {},
    { desired: 3 },
  );

  it('finds a node by slot, ID, or the start of its ID', () => {
    expect(pickNode('1', now).node.instanceId).toBe(idOf(1));
    // The newest node of the slot.
    expect(pickNode('2', now).node.instanceId).toBe(idOf(2, 2));
    expect(pickNode(idOf(0), now).node.instanceId).toBe(idOf(0));
    expect(pickNodes(['0,1', '1'], now).map(({ node }) => node.instanceId)).toEqual([idOf(0), idOf(1)]);
    expect(pickNodes([], now)).toHaveLength(4);
  });

  it('explains why no node matches', () => {
    expect(() => pickNode('7', now)).toThrow('has no slot 7: its slots are 0 to 2.');
    const gaps = view([opsNode(0), opsNode(2), opsNode(5)], {}, { desired: 3, removedSlots: [1, 3, 4] });
    expect(() => pickNode('1', gaps)).toThrow('has no slot 1: its slots are 0, 2, 5.');
    expect(() => pickNode(`${idOf(0).slice(0, -1)}f`, now)).toThrow(`Did you mean "${idOf(0)}"`);
    expect(() => pickNode('i-00000', now)).toThrow('matches');
    const of = (desired: number) => view([], {}, { desired });
    expect(() => pickNode('7', of(1))).toThrow('has no slot 7: its only slot is 0.');
    expect(() => pickNode('0', of(0))).toThrow('has no slot 0: it has 0 slots.');
    expect(() => pickNode('web', now)).toThrow('web is not a node of cluster');
    expect(() => pickNode(idOf(5), now)).toThrow('no longer runs. Its EC2 state is terminated.');
    expect(() => pickNode('1', view([three[0] ?? opsNode(0)], {}, { desired: 2 }))).toThrow('Slot 1 of cluster');
  });
});

describe('the safety check of a drain', () => {
  const calm = view(three, {}, { desired: 3 });

  it('marks a drain as safe only when all other slots serve', () => {
    expect(checkDrainSafety(row(calm, 1), calm)).toEqual({
      safe: true,
      why: '2 of 3 slots serve until the replacement serves.',
    });
    const hurt = view([opsNode(0), opsNode(1), opsNode(2, 1, { phase: 'draining' })], {}, { desired: 3 });
    expect(checkDrainSafety(row(hurt, 1), hurt)).toMatchObject({
      safe: false,
      why: expect.stringContaining('Only 1 of 3'),
    });
    const single = view([opsNode(0)], {}, { desired: 1 });
    expect(checkDrainSafety(row(single, 0), single)).toMatchObject({
      safe: false,
      why: expect.stringContaining('No other node serves'),
    });
    // Its replacement already serves.
    const replacement = view([opsNode(0), opsNode(0, 2)], {}, { desired: 1 });
    expect(checkDrainSafety(row(replacement, 0), replacement).safe).toBe(true);
  });

  it('marks a replacement as safe, because it reduces no capacity', () => {
    const single = view([opsNode(0)], {}, { desired: 1 });
    expect(checkSafetyInOrder('replace', [row(single, 0)], single)).toEqual({
      safe: true,
      why: '1 of 1 slot serves throughout.',
    });
  });

  it('fails when the health of the nodes is unknown', () => {
    const dark = view(three, UNREAD, { desired: 3 });
    const unsafe = { safe: false, why: expect.stringContaining('target group web cannot be read. Denied.') };
    expect(checkDrainSafety(row(dark, 1), dark)).toEqual(unsafe);
    expect(checkSafetyInOrder('replace', [row(dark, 1)], dark)).toEqual(unsafe);
    expect(scalePlan(2, ...opened(dark)).safety).toEqual(unsafe);
    expect(scalePlan(0, ...opened(dark)).safety.safe).toBe(true);
    const flags = { role: 'arn:aws:iam::123456789012:role/fis', output: 'drill', node: ['0'] } as never;
    const session = { endpoint: null } as never;
    expect(drillPlan(flags, 1, ...opened(dark, session)).safety).toEqual(unsafe);
  });

  it('refuses a drill before its first call if its record cannot be written', async () => {
    const flags = { role: 'arn:aws:iam::123456789012:role/fis', output: '/dev/null/x', node: ['0'] } as never;
    const plan = drillPlan(flags, 1, ...opened(view(three, {}, { desired: 3 }), { endpoint: null }));
    const context = {} as Parameters<typeof plan.carryOut>[1];
    await expect(plan.carryOut(() => {}, context)).rejects.toThrow('Cannot create --output /dev/null/x');
  });

  it('blocks a scale-in that would leave a slot without a node', () => {
    const gap = view([opsNode(0), opsNode(2), opsNode(3)], {}, { desired: 4 });
    expect(checkSafetyInOrder('scale-in', [row(gap, 2), row(gap, 3)], gap, 2)).toMatchObject({ safe: false });
    expect(checkSafetyInOrder('scale-in', [row(gap, 3)], gap, 0).safe).toBe(true);
  });
});

describe('plans', () => {
  it('scale', () => {
    const now = opened(view(three, {}, { desired: 3 }));
    const fewer = scalePlan(1, ...now);
    expect(fewer.steps[1]).toContain(`${idOf(1)} in slot 1, ${idOf(2)} in slot 2`);
    expect(fewer).toMatchObject({ safety: { safe: true }, undo: expect.stringContaining('synkti scale 3 ') });
    expect(scalePlan(5, ...now).steps[1]).toBe('The agents launch nodes for 2 new slots: 3 to 4, spot first.');
    expect(scalePlan(4, ...now).steps[1]).toBe('The agents launch nodes for 1 new slot: 3, spot first.');
    expect(scalePlan(3, ...now).nothing).toContain('already has 3 slots');
    const empty = opened(view(three, {}, { desired: 5 }));
    expect(scalePlan(4, ...empty).steps[1]).toBe('This slot is empty, so no node drains.');
    expect(scalePlan(3, ...empty).steps[1]).toBe('These slots are empty, so no node drains.');
  });

  it('pauses and resumes voluntary disruptions', () => {
    const awake = opened(view(three, {}, { desired: 3 }));
    expect(pausePlan(false, ...awake).nothing).toContain('not paused');
    expect(pausePlan(true, ...awake)).toMatchObject({ nothing: null, undo: expect.stringContaining('synkti resume') });
    const paused = opened(view(three, {}, { desired: 3, policy: { ...DEFAULT_POLICY, paused: true } }));
    expect(pausePlan(true, ...paused).nothing).toContain('already paused');
    const hour = pausePlan(true, ...paused, 3_600_000);
    expect(hour.nothing).toBeNull();
    expect(hour.steps.join(' ')).toMatch(/policy\.paused true until 20\d\d-\d\d-\d\d [\d:]{8} UTC/);
    const over = { ...DEFAULT_POLICY, paused: true, pausedUntilMs: wallMs(1) };
    expect(pausePlan(false, ...opened(view(three, {}, { desired: 3, policy: over }))).nothing).toContain('not paused');
    expect(scalePlan(1, ...paused).notes.join(' ')).toContain('drain only after you run: synkti resume');
  });

  it('describes the drain according to the workloads', () => {
    const [api] = view(three).spec.workloads;
    if (api === undefined) throw new Error('a workload');
    const tasks = { kind: 'tasks', name: 'tasks', memoryMiB: 4_096, targetGroupArns: [] } as unknown as typeof api;
    const of = (...workloads: (typeof api)[]): string => leavingText(view(three, {}, { workloads }));
    expect(of(api)).toMatch(
      /^The agent deregisters the node from its target groups, then serves for at least \d+s more, then stops the workloads, then terminates the node\.$/,
    );
    expect(of(tasks)).toBe('The agent hands off tasks with their checkpoints, then terminates the node.');
    expect(of(api, tasks)).toContain(
      'more, then hands off tasks with their checkpoints, then stops the workloads, then',
    );
    expect(of({ ...api, targetGroupArns: [] })).toBe('The agent stops the workloads, then terminates the node.');
  });

  it('replaces a node with the next generation, unless a replacement exists', () => {
    const plan = replacePlan('1', ...opened(view(three, {}, { desired: 3 })));
    expect(plan.steps[0]).toContain('Launch node 1.2: spot');
    const replacement = opened(view([...three, opsNode(1, 2, { phase: null })], {}, { desired: 3 }));
    expect(replacePlan(idOf(1), ...replacement).nothing).toContain(`${idOf(1, 2)} is booting`);
    const outside = opened(view(three, {}, { desired: 2 }));
    expect(() => replacePlan(idOf(2), ...outside)).toThrow('no longer includes slot 2');
  });

  it('says that a replacement can wait for tasks, but only in a cluster that runs them', () => {
    const service = view(three, {}, { desired: 3 });
    const tasks = { ...service, spec: { ...service.spec, workloads: [{ kind: 'tasks' }] } } as unknown as ClusterView;
    expect(replacePlan('1', ...opened(tasks)).steps.join()).toContain('it can wait for running tasks');
    expect(replacePlan('1', ...opened(service)).steps.join()).not.toContain('tasks');
  });
});

describe('a repeated command with a slot', () => {
  it('does not drain the replacement', async () => {
    const session = { client: async () => ({ send: async () => ({}) }) } as never;
    const again = view([...three, opsNode(1, 2)].map(drainingIf(idOf(1))), {}, { desired: 3 });
    expect((await drainPlan('1', ...opened(again, session))).nothing).toBe(
      `${idOf(1)} in slot 1 is already draining. Slot 1 also has ${idOf(1, 2)} (serving). To select it, use its ID.`,
    );
    expect((await drainPlan(idOf(1, 2), ...opened(again, session))).nothing).toBeNull();
  });

  it('names the generation after that of a failed replacement', async () => {
    const session = { client: async () => ({ send: async () => ({}) }) } as never;
    const now = view([...three, opsNode(1, 2, { state: 'terminated' })], {}, { desired: 3 });
    expect((await drainPlan('1', ...opened(now, session))).steps[1]).toContain('as node 1.3.');
  });

  it('does not launch another replacement', () => {
    const during = opened(view([...three, opsNode(1, 2, { phase: null })], {}, { desired: 3 }));
    expect(replacePlan('1', ...during).nothing).toContain(`${idOf(1)} in slot 1 already has a replacement`);
  });
});

describe('planText', () => {
  const now = view(three, {}, { desired: 3 });

  it('prints each part on its own lines', () => {
    for (const safe of [true, false]) {
      const plan = { ...scalePlan(2, ...opened(now)), safety: { safe, why: 'Why '.repeat(30) } };
      const lines = planText(plan, pc.createColors(false), 60).split('\n').slice(1);
      expect(lines.filter((line) => !/^(Safe: {5}|Not safe: |Note: {5}|Undo: {5}| {2,})\S/.test(line))).toEqual([]);
      expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(60);
    }
  });

  it('prints no steps when there is nothing to do', () => {
    const idle = scalePlan(3, ...opened(now));
    expect(planText(idle, pc.createColors(false), 80)).toBe('Cluster "web" already has 3 slots.');
    expect(planJson(idle)).toMatchObject({ steps: [], notes: [], undo: null, nothing: expect.stringContaining('3') });
    const busy = scalePlan(4, ...opened(now));
    expect(planJson(busy)).toMatchObject({ steps: busy.steps, notes: busy.notes, undo: busy.undo, nothing: null });
    expect(Object.keys(planJson(idle))).toEqual(Object.keys(planJson(busy)));
  });

  it.each([
    [[], 1, /no running spot node to interrupt\. EC2 can take a minute[\s\S]*synkti status$/],
    [[opsNode(0)], 2, /has only 1 spot node to interrupt\. Use a smaller --nodes\.$/],
  ])('refuses a drill that lacks nodes, with advice that can be followed (%#)', (nodes, count, message) => {
    const flags = { role: 'arn:aws:iam::123456789012:role/fis', output: 'drill' } as never;
    const cluster = opened(view(nodes, {}, { desired: 1 }), { endpoint: null });
    expect(() => drillPlan(flags, count, ...cluster)).toThrow(message);
  });

  it('warns of other disruptions during a drill', () => {
    expect(unrest(now)).toEqual([]);
    const rolling = view([opsNode(0, 1, { templateVersion: 2 }), opsNode(1)], {}, { desired: 2 });
    expect(unrest(rolling).join('')).toContain('Rolling update in progress');
  });
});

describe('progress', () => {
  const old = row(view(three, {}, { desired: 3 }), 1);

  it('calls a deregistered node draining before its tags do', () => {
    const groups = [{ arn: TARGET_GROUP, targets: [target(opsNode(1), 'draining')] }];
    const { text } = handedOver(old, view([opsNode(1)], { groups }, { desired: 3 }), false);
    expect(text).toBe(`${idOf(1)} is draining, no replacement yet.`);
  });

  it('completes a replacement when the old node is gone and the new one serves', () => {
    const at = (...nodes: Parameters<typeof view>[0]) => handedOver(old, view(nodes, {}, { desired: 3 }), false);
    expect(at(opsNode(1, 1, { phase: 'draining' })).text).toBe(`${idOf(1)} is draining, no replacement yet.`);
    expect(at(opsNode(1), opsNode(1, 2))).toMatchObject({ done: false });
    expect(at(opsNode(1, 1, { state: 'terminated' }), opsNode(1, 2, { phase: null }))).toMatchObject({ done: false });
    expect(at(opsNode(1, 1, { state: 'shutting-down' }), opsNode(1, 2))).toMatchObject({ done: true });
    expect(handedOver(old, view([opsNode(0)], {}, { desired: 1 }), true)).toMatchObject({ done: true });
  });

  it('completes a scale-in when no surplus node is left', () => {
    expect(scaled(view(three, {}, { desired: 2 }))).toEqual({
      done: false,
      text: '2 of 2 slots serving; 1 node outside of the spec: 2.1 serving.',
    });
    expect(scaled(view(three, {}, { desired: 3 })).done).toBe(true);
    expect(scaled(view(three, {}, { desired: 4 })).done).toBe(false);
  });

  it('is not complete while the health of the nodes is unknown', () => {
    const dark = view([opsNode(0), opsNode(1, 2), opsNode(2)], UNREAD, { desired: 3 });
    for (const now of [handedOver(old, dark, false), scaled(dark), rolled(dark)]) {
      expect(now).toEqual({ done: false, text: expect.stringContaining('It is unknown which nodes serve') });
    }
    // No node is left that could fail.
    expect(scaled(view([], UNREAD, { desired: 0 })).done).toBe(true);
  });

  it('completes an update when every node has the new version', () => {
    expect(rolled(view([opsNode(0, 1, { templateVersion: 2 }), opsNode(1)], {}, { desired: 2 }))).toEqual({
      done: false,
      text: '1 of 2 nodes at version 3, 2 of 2 slots serving; remaining: slot 0.',
    });
    expect(rolled(view([opsNode(0), opsNode(1)], {}, { desired: 2 })).done).toBe(true);
    expect(rolled(view([opsNode(0), opsNode(0, 2), opsNode(1)], {}, { desired: 2 })).done).toBe(false);
  });
});
