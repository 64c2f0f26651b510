/** What the stories cannot say about nodes, and proofs that the checks of nodes can fail. */

import type { NodeEffect } from '@synkti/core/node/port';
import { LONG, runs } from '@synkti/testing/campaign';
import { describe, expect, it } from 'vitest';
import { play } from './story/play.ts';
import type { WorldOptions } from './world/world.ts';

type Tamper = NonNullable<WorldOptions['tamper']>;

const isCall = (effect: NodeEffect, op: string): boolean => effect.type === 'call' && effect.call.op === op;
const isLog = (effect: NodeEffect, code: string): boolean => effect.type === 'log' && effect.code === code;
const without =
  (isDropped: (effect: NodeEffect) => boolean): Tamper =>
  (effect) =>
    isDropped(effect) ? [] : [effect];
const stopsEarly =
  (name: string, timeoutMs: number): Tamper =>
  (effect) =>
    isLog(effect, 'leaving') ? [effect, { type: 'stop-workload', name, timeoutMs }] : [effect];
/** The call succeeds, but does nothing. */
const harmless = (effect: NodeEffect, instanceId: string): NodeEffect[] =>
  effect.type === 'call' ? [{ ...effect, call: { op: 'tagNode', instanceId, tags: {} } }] : [];

const ALONE = 'cluster defaults=off nodes=3 timeouts=short spot-only\naws functions=requests\n';
const NOTICE = `${ALONE}30s interrupt notice=1m`;
/** After an outage, only the general bounds apply, and not those of checks/healing.ts. */
const AFTER_OUTAGE = `${ALONE}25s outage of=elb for=1s\n`;
const REPLICAS = `${ALONE}cluster replicas=2,2\n`;

it('publishes each event once, although agents and functions act and messages are repeated', async () => {
  for (let seed = 1; seed <= runs(2, 10); seed++) {
    const story = 'aws event-delay=20s doubled-events=0.5\n40s interrupt slot=0 notice=20s\n40s crash slot=1 seen=2s';
    const { nodes, functions } = await play(story, { seed });
    const [first, second] = nodes.keys();
    const expected = [`NodeInterrupted-${first}`, `NodeReplaced-${first}`, `NodeReplaced-${second}`];
    const published = functions.published.map((id) => id.replace(/^(Deployment\w+)-.*/, '$1'));
    expect(published.sort()).toEqual(['DeploymentStarted', 'DeploymentCompleted', ...expected].sort());
  }
});

describe('the checks report', () => {
  const terminates =
    (instanceOf: (ownId: string) => string): Tamper =>
    (effect, { id }) =>
      isLog(effect, 'drained')
        ? [{ type: 'call', id: 9e6, call: { op: 'terminate', instanceId: instanceOf(id) }, timeoutMs: 1 }]
        : [effect];

  const cases: readonly (readonly [what: string, story: string, tamper: Tamper, problem: RegExp])[] = [
    [
      'a slot that stays empty',
      `${ALONE}30s crash`,
      without((e) => isCall(e, 'launch')),
      /Progress: slot \d does not serve/,
    ],
    ['a service that stops before its deregistration', NOTICE, stopsEarly('web', 0), /while its target is registered/],
    ['a node that terminates itself after a notice', NOTICE, terminates((id) => id), /after an interruption notice/],
    ['a node that terminates another one', NOTICE, terminates(() => 'i-00000000000000000'), /terminates another node/],
    [
      'a node that drains as surplus although it is alone',
      NOTICE,
      (e) => (e.type === 'log' && e.code === 'leaving' ? [{ ...e, fields: { cause: 'surplus' } }] : [e]),
      /as surplus, but no other node holds it/,
    ],
    [
      'a healthy node that makes way for a sick one',
      'cluster defaults=off nodes=1\n2m break how=stalls\n2m replace\n5m warn slot=0 serving',
      (e) =>
        e.type === 'log' && e.code === 'at-risk' ? [{ ...e, code: 'leaving', fields: { cause: 'superseded' } }] : [e],
      /No harm: the cause superseded drains the healthy 0\.1/,
    ],
    [
      'a cluster that is slow to become whole',
      `${ALONE}30s scale nodes=2`,
      (e, { id }) => (isCall(e, 'terminate') ? harmless(e, id) : [e]),
      /At 3m.*does not become whole.*2\.1. has no slot/,
    ],
    ['a slow update', `${ALONE}30s deploy web=good`, without((e) => isCall(e, 'readSpec')), /the update does not end/],
    [
      'a node that stays after its drain',
      `${AFTER_OUTAGE}30s scale nodes=2`,
      (e, { id }) => (isCall(e, 'terminate') ? harmless(e, id) : [e]),
      /No waste: 2\.1. has no slot/,
    ],
    [
      'a flood of calls',
      `${ALONE}11m wait`,
      (e) =>
        e.type === 'datagram'
          ? [e, ...Array(10).fill({ type: 'call', id: 9e6, call: { op: 'readSpec', parameter: '' }, timeoutMs: 1 })]
          : [e],
      /No waste: \d+ calls within ten minutes/,
    ],
    [
      'a loop of launches',
      'cluster defaults=off nodes=2',
      (e, machine) => {
        if (isLog(e, 'serving') && machine.node.slot === 0) machine.after(20_000, () => machine.stop());
        return [e];
      },
      /No waste: slot 0 has launched \d+ nodes within an hour/,
    ],
    [
      'an update that neither completes nor is reported',
      `${AFTER_OUTAGE}30s deploy web=good`,
      // The node that updates believes in a replacement that the status does not see.
      without((e) => isCall(e, 'readSpec')),
      /Progress: the update does not replace/,
    ],
    [
      'a slot that the status calls empty without a cause',
      `${ALONE}30s shortage\n30s crash`,
      without((e) => isCall(e, 'writeSlotRecord')),
      /No silence: slot \d does not serve/,
    ],
    [
      'a slot that stays empty during a fault that hits no node',
      `${ALONE}25s cut-off slot=99 for=4h\n25s shortage zone=c for=4h\n30s crash`,
      without((e) => isCall(e, 'launch')),
      /At 1\dm.*Progress: slot \d does not serve/,
    ],
    [
      'a node that leaves a slot that the cluster has got back long ago',
      'cluster defaults=off nodes=2\n1m scale nodes=1\n3m scale nodes=2\n10m drain slot=1',
      (e) => (e.type === 'log' && e.code === 'leaving' ? [{ ...e, fields: { cause: 'scale-in' } }] : [e]),
      /At 10m.*leaves a slot that the cluster requires/,
    ],
    [
      'a replica that never starts',
      `${REPLICAS}3m deploy replicas=2,3`,
      (e, _, { queue }) => (e.type === 'start-workload' && queue.nowMs > 180_000 ? [] : [e]),
      /replicas serve instead of/,
    ],
    [
      'a replica that is not a target',
      REPLICAS,
      (e, { id }) =>
        e.type === 'call' && e.call.op === 'registerTarget' && e.call.targetGroupArn.includes('/beta/')
          ? harmless(e, id)
          : [e],
      /serves beta, but is not a target/,
    ],
    [
      'a replica that stops before its deregistration',
      `${REPLICAS}1m deploy replicas=1,1`,
      (e, { id }) => (isCall(e, 'deregisterTarget') ? harmless(e, id) : [e]),
      /while its target is registered/,
    ],
    [
      'a singleton whose nodes do not share a lock',
      'cluster defaults=off nodes=2 singleton\n2m partition singleton for=3m',
      (e, { id }) => (e.type === 'call' && 'workload' in e.call ? [{ ...e, call: { ...e.call, workload: id } }] : [e]),
      /starts the singleton while/,
    ],
    [
      'a worker that stops at the start of the drain',
      'cluster defaults=off worker\n1m interrupt',
      stopsEarly('worker', 20_000),
      /before its replacement is ready/,
    ],
    [
      'agents that record no proof, so that lost nodes get the bad version',
      'cluster defaults=off nodes=2\n4m deploy web=exits\n5m crash sound slot=1\n14m expect serving = 2',
      without((e) => isCall(e, 'writeRelease')),
      /Expectation: serving = 2 \(but it is 1\)/,
    ],
    [
      'a service that hangs and is not restarted',
      'cluster defaults=off nodes=2\n4m sicken hung\n9m expect restarts = 1',
      without((e) => e.type === 'restart-workload'),
      /restarts = 1 \(but it is 0\)/,
    ],
    [
      'a replacement that asks for all pools, as earlier releases do',
      'aws functions=requests\n90s interrupt zone=a',
      (e, _, { spec }) =>
        e.type === 'call' && e.call.op === 'launch'
          ? [{ ...e, call: { op: 'launch', request: { ...e.call.request, overrides: spec.launch.pools } } }]
          : [e],
      /starts in the pool that EC2 is reclaiming/,
    ],
  ];
  it.each(LONG ? cases : cases.slice(0, 5))('%s', (_, story, tamper, problem) =>
    expect(play(story, { tamper })).rejects.toMatchObject({ problem: expect.stringMatching(problem) }),
  );

  it('a duplicate node that does not terminate itself', async () => {
    let forged: string | null = null;
    const tamper: Tamper = (effect, machine, { cloud }) => {
      // The duplicate neither sends gossip nor reads the list of nodes.
      const duplicates = cloud.ec2.tokens.get(`fleet:${forged}`)?.instanceIds ?? [];
      if (duplicates.includes(machine.id)) return effect.type === 'start-workload' ? [effect] : [];
      if (forged !== null || effect.type !== 'call' || effect.call.op !== 'launch') return [effect];
      const { request } = effect.call;
      forged = `${request.token}.x`;
      return [effect, { ...effect, id: 9e6, call: { op: 'launch', request: { ...request, token: forged } } }];
    };
    await expect(play(NOTICE, { tamper })).rejects.toThrow(/is held by .* and |share a slot/);
  });
});
