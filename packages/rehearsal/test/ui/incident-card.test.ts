import { incidentsOf } from '@synkti/client/checks';
import { view } from '@synkti/client/test/scene';
import { type ClusterView, healthySlots } from '@synkti/client/view';
import { nodeCards } from '@synkti/live-page';
import { changeOf } from '@synkti/live-page/test/internals';
import { madeUp, rehearsedNode } from '@synkti/live-page/test/made-up';
import { describe, expect, it } from 'vitest';
import { incidentCard } from '../../src/ui/incident-card.ts';
import { readMembers, tally } from '../../src/ui/peek.ts';
import { goodEvents, silentEvents } from '../story.ts';

describe('node cards of a rehearsal', () => {
  const cardOf = (...of: Parameters<typeof rehearsedNode>) =>
    nodeCards(view([rehearsedNode(...of)], {}, { desired: 9 }))[0];

  it.each([
    [{}, {}, 'serving'],
    [{}, { phase: null }, 'booting'],
    [{ deadlineMs: 5 }, {}, 'noticed'],
    [{ deadlineMs: 5 }, { phase: 'draining' }, 'noticed'],
    [{ deadlineMs: 5 }, { state: 'shutting-down' }, 'ending'],
    [{}, { state: 'shutting-down' }, 'dead'],
  ] as const)('%o %o is %s', (hidden, change, condition) => {
    expect(cardOf(0, hidden, change)?.condition).toBe(condition);
  });

  it('describe every state', () => {
    expect(cardOf(4, { atRisk: true, isDisconnected: true, agentHangs: true })).toMatchObject({
      label:
        'Slot 4: serving, at risk, disconnected from most of its peers, agent not responding; m7g.large spot in us-east-1b',
      atRisk: true,
      cutOff: true,
      hung: true,
    });
  });

  it('have a countdown until EC2 interrupts the node', () => {
    expect(cardOf(0, { deadlineMs: 5 })?.deadlineMs).toBe(5);
    expect(cardOf(0, { deadlineMs: 5 }, { state: 'shutting-down' })?.deadlineMs).toBeNull();
  });
});

describe('incident cards', () => {
  it('show an interruption from the notice to the replacement, with the length of the notice as the limit of the drain', () => {
    const [incident] = incidentsOf({ events: goodEvents() });
    if (incident === undefined) throw new Error('There is one.');
    const card = incidentCard(incident);
    expect(card).toMatchObject({ node: 'i-a', slot: 0, kind: 'announced', atMs: 10_000, healedMs: 15_000 });
    expect(card.steps).toEqual([
      { name: 'notice received', afterMs: 500, budgetMs: null },
      { name: 'replacement requested', afterMs: 610, budgetMs: null },
      { name: 'deregistered', afterMs: 700, budgetMs: null },
      { name: 'drained and stopped', afterMs: 7_000, budgetMs: 20_000 },
      { name: 'replacement serves', afterMs: 5_000, budgetMs: null },
    ]);
  });

  it('leave future steps open', () => {
    const [incident] = incidentsOf({ events: goodEvents().slice(0, 5) });
    if (incident === undefined) throw new Error('There is one.');
    const card = incidentCard(incident);
    expect(card.healedMs).toBeNull();
    expect(card.steps.every((step) => step.afterMs === null)).toBe(true);
  });

  it('omit the load balancer for nodes that run only tasks', () => {
    for (const events of [goodEvents(), silentEvents()]) {
      const names = incidentsOf({ events }).flatMap((one) => incidentCard(one, 'tasks').steps.map((step) => step.name));
      expect(names).toContain('replacement polls for tasks');
      expect(names.filter((name) => /load balancer|deregistered/.test(name))).toEqual([]);
    }
  });

  it('do not wait for the load balancer to remove a node that never served', () => {
    const events = silentEvents().filter((one) => one.type !== 'target' || one.instanceId !== 'i-a');
    const [card] = incidentsOf({ events }).map((one) => incidentCard(one));
    expect(card?.steps.map(({ name }) => name)).toEqual(['replacement requested', 'replacement serves']);
  });

  it('show a node failure from the events of others', () => {
    const [incident] = incidentsOf({ events: silentEvents() });
    if (incident === undefined) throw new Error('There is one.');
    expect(incidentCard(incident).steps.map((step) => step.afterMs)).toEqual([2_000, 6_000, 11_000]);
  });
});

describe('gossip view', () => {
  it('uses the reports of peers, not of the node itself', () => {
    const views = new Map([
      [
        'a',
        new Map([
          ['a', 'alive'],
          ['b', 'suspect'],
          ['c', 'alive'],
        ]),
      ],
      [
        'b',
        new Map([
          ['a', 'alive'],
          ['b', 'alive'],
        ]),
      ],
    ]);
    expect(Object.fromEntries(tally(views))).toEqual({
      a: { alive: 1, suspect: 0, asked: 1 },
      b: { alive: 0, suspect: 1, asked: 1 },
      c: { alive: 1, suspect: 0, asked: 2 },
    });
  });

  it.each([[null], ['x'], [{ starting: 'imds' }]])('rejects %o as a list of members', (answer) => {
    expect(readMembers(answer)).toBeNull();
  });

  it('ignores invalid members', () => {
    expect([...(readMembers([null, 3, { id: 'a' }, { id: 'b', status: 'alive' }]) ?? [])]).toEqual([['b', 'alive']]);
  });
});

describe('changes', () => {
  it('are null when nothing changed', () => {
    expect(changeOf(madeUp(200, 7), { ...madeUp(200, 7), nowMs: 8 })).toBeNull();
  });

  it('contain only changes', () => {
    const before = madeUp(200, 7);
    const [first, ...rest] = before.nodes;
    const other = rest.map((node, i) => (i === 5 ? { ...node, hung: true } : node));
    const after = { ...before, nodes: other, parts: { ...before.parts, tasks: null } };
    const change = changeOf(before, after);
    expect(change?.nodes.map((node) => node.id)).toEqual([rest[5]?.id]);
    expect(change?.gone).toEqual([first?.id]);
    expect(change?.parts).toEqual({ tasks: null });
  });

  it('are small, also for 200 nodes', () => {
    expect(JSON.stringify(madeUp(200, 7)).length).toBeLessThan(100_000);
  });
});

it('says first that a rollout had already launched the replacement', () => {
  const events = goodEvents().map((one) => (one.atMs === 10_610 ? { ...one, atMs: 5_000 } : one));
  const names = incidentsOf({ events }).flatMap((one) => incidentCard(one).steps.map(({ name }) => name));
  expect(names.slice(0, 3)).toEqual(['replacement already launched', 'notice received', 'deregistered']);
});

it.each([
  ['healthy', 1],
  ['initial', 0],
])('counts a node on trial whose target is %s as %i healthy', (state, count) => {
  const slots = [{ state: 'starting', nodes: [{ condition: 'booting', health: [{ state }] }] }];
  expect(healthySlots({ slots } as unknown as ClusterView)).toBe(count);
});
