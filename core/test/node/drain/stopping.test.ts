/** When the workloads of a draining node get their stop signal, and how long they have. */
import { describe, expect, it } from 'vitest';
import type { Meta } from '../../../gossip/member.ts';
import { listNodes } from '../../../node/peers/node-list.ts';
import type { ProcessWorkload } from '../../../spec/spec.ts';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, memberOf, policyOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { type Host, SELF, servingHost } from '../host.ts';

const [api] = specOf().workloads as [ProcessWorkload];

function hostWith(change: Partial<ProcessWorkload>, others: readonly ProcessWorkload[] = []): Host {
  const worker = { ...api, name: 'worker', port: null, health: null, targetGroupArns: [], ...change };
  const host = servingHost({ spec: specOf({ workloads: [...others, worker], policy: policyOf() }) });
  host.step({ type: 'workload', name: 'worker', status: { health: 'healthy', inFlight: 0 } });
  return host;
}

/** Advances the time. The calls for targets succeed. */
const pass = (host: Host, ms: number): void =>
  host.pass(ms, ({ call }) => (call.op.endsWith('registerTarget') ? { ok: true, value: null } : null));

const stops = (host: Host) =>
  host.effects.flatMap((effect) => (effect.type === 'stop-workload' ? [[effect.name, effect.timeoutMs]] : []));

function replacement(host: Host, meta: Partial<Meta>): void {
  const address = { host: '10.0.0.9', port: 7946 };
  const incarnation = EPOCH_MS + host.state.stepNumber;
  host.receive(memberOf('i-9', { slotLaunch: slotLaunchOf(1, 5), ...meta }, { address, incarnation }));
}

describe('a worker', () => {
  it('has the whole notice, except for the time of the final log', () => {
    const host = hostWith({ stopTimeoutMs: 120_000 });
    host.interrupt(120_000);
    expect(stops(host)).toEqual([['worker', 113_000]]);
  });

  it('has its whole stop timeout without a notice, and the agent waits for it', () => {
    const host = hostWith({ stopTimeoutMs: 600_000 });
    host.step({ type: 'stop', reason: 'signal' });
    pass(host, 599_000);
    expect(stops(host)).toEqual([['worker', 600_000]]);
    expect(host.state.phase).toBe('leaving');
    expect(host.state.drain?.drainSteps.steps.stop.budgetMs).toBeGreaterThanOrEqual(600_000);
  });

  it('keeps its stop timeout if the newest spec has removed it', () => {
    const host = hostWith({ stopTimeoutMs: 600_000 });
    host.state.spec = { ...host.state.spec, workloads: [] };
    host.step({ type: 'stop', reason: 'signal' });
    expect(stops(host)).toEqual([['worker', 600_000]]);
  });

  it('stops after the requests of a web server, or at the start of the drain if it asks for that', () => {
    const late = hostWith({ stopTimeoutMs: 120_000 }, [api]);
    const early = hostWith({ stopTimeoutMs: 120_000, stopWhen: 'drain-starts' }, [api]);
    for (const host of [late, early]) {
      host.interrupt(120_000);
      pass(host, 20_000);
    }
    expect(stops(late)).toEqual([]);
    expect(stops(early)).toEqual([['worker', 113_000]]);
  });

  it.each([
    [undefined, true],
    ['drain-starts', false],
  ] as const)("with stopWhen %s, ends the web server's wait for its replacement early: %s", (stopWhen, isEarly) => {
    const host = hostWith({ stopTimeoutMs: 90_000, ...(stopWhen && { stopWhen }) }, [api]);
    host.state.spec = { ...host.state.spec, policy: policyOf({ requestMs: 30_000 }) };
    host.interrupt(120_000);
    pass(host, 2_000);
    expect(host.calls('deregisterTarget').length > 0).toBe(isEarly);
  });

  it('does not delay the web server if it has a port of its own', () => {
    const host = hostWith({ port: 9_000, stopWhen: 'drain-starts' }, [api]);
    host.step({ type: 'stop', reason: 'signal' });
    host.step({ type: 'workload', name: 'worker', status: { health: 'stopped', inFlight: 0 } });
    pass(host, 27_000);
    host.health('healthy', 0);
    expect(stops(host).map(([name]) => name)).toEqual(['worker', 'api']);
  });

  it('does not stop while it is a target, whatever it asks for', () => {
    const host = hostWith({ port: 9_000, targetGroupArns: api.targetGroupArns, stopWhen: 'drain-starts' });
    pass(host, 10);
    host.interrupt(120_000);
    pass(host, 20_000);
    host.interrupt(0);
    expect(stops(host)).toEqual([]);
  });
});

describe('a worker that stops when its replacement is ready', () => {
  const WAITING = { stopWhen: 'replacement-is-ready', stopTimeoutMs: 30_000 } as const;

  it('works on while the replacement starts or drains itself', () => {
    const host = hostWith(WAITING);
    host.interrupt(120_000);
    pass(host, 40_000);
    replacement(host, { workload: 'starting' });
    expect(stops(host)).toEqual([]);
    replacement(host, { workload: 'healthy', leaving: { cause: 'interruption', deadlineMs: wallMs(EPOCH_MS) } });
    expect(stops(host)).toEqual([]);
    replacement(host, { workload: 'healthy' });
    expect(stops(host)).toEqual([['worker', 30_000]]);
  });

  it('gets its whole stop timeout if no replacement comes', () => {
    const host = hostWith(WAITING);
    host.interrupt(120_000);
    pass(host, 82_999);
    expect(stops(host)).toEqual([]);
    pass(host, 1);
    expect(stops(host)).toEqual([['worker', 30_000]]);
    expect(host.effects).toContainEqual(expect.objectContaining({ code: 'replacement-not-ready' }));
  });

  it('waits for the drain time without a notice, and less if a notice follows', () => {
    const [calm, interrupted] = [hostWith(WAITING), hostWith(WAITING)];
    for (const host of [calm, interrupted]) host.step({ type: 'stop', reason: 'signal' });
    pass(calm, 119_999);
    expect(stops(calm)).toEqual([]);
    pass(calm, 1);
    expect(stops(calm)).toEqual([['worker', 30_000]]);
    interrupted.interrupt(20_000);
    expect(stops(interrupted)).toEqual([['worker', 17_000]]);
  });

  it('does not wait in a scale-in', () => {
    const host = hostWith(WAITING);
    host.state.spec = { ...host.state.spec, version: 2, desired: 0 };
    pass(host, 100);
    expect(stops(host)).toEqual([['worker', 30_000]]);
  });
});

it('lists the nodes with their addresses, readiness, and deadlines', () => {
  const host = hostWith({ stopWhen: 'replacement-is-ready' });
  host.interrupt(120_000);
  replacement(host, { workload: 'starting' });
  const { nodes } = listNodes(host.state, (privateIp) => privateIp.replace('10.', '11.'));
  expect(
    nodes.map(({ instanceId, address, slot, ready, leaving }) => [instanceId, address, slot, ready, leaving]),
  ).toEqual([
    ['i-1', '11.0.0.1', 0, true, false],
    [SELF, '11.0.0.5', 1, false, true],
    ['i-9', '11.0.0.9', 1, false, false],
    ['i-2', '11.0.0.2', 2, true, false],
  ]);
  expect(nodes.map(({ deadline }) => deadline)).toEqual([null, new Date(EPOCH_MS + 120_000).toISOString(), null, null]);
});
