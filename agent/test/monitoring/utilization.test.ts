import { GOSSIP_PRESETS } from '@synkti/core/gossip/config';
import { createGossip, stepGossip } from '@synkti/core/gossip/gossip';
import type { Member } from '@synkti/core/gossip/member';
import type { GossipState } from '@synkti/core/gossip/state';
import type { ReadonlyState } from '@synkti/core/node/access';
import { isPoller } from '@synkti/core/node/peers/membership';
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import { success } from '@synkti/core/result';
import { at, memberOf, specOf } from '@synkti/core/test/fixtures';
import { reportIn, reportText, UTILIZATION_REQUEST } from '@synkti/core/utilization';
import { describe, expect, it } from 'vitest';
import { usedMemoryPercent } from '../../machine/usage.ts';
import { UtilizationReporter } from '../../monitoring/utilization.ts';

const IDS = ['i-a', 'i-b', 'i-c'];
const MINUTE = 60_000;

function gossipOf(id: string, members: readonly Member[]): GossipState {
  const self = members.find((member) => member.id === id) as Member;
  const state = createGossip(self, GOSSIP_PRESETS.lan, at(0));
  stepGossip(state, { type: 'exchange', connection: 0, exchange: { sender: 'i-a', members } }, at(0));
  return state;
}

/** Three nodes that reach each other, with a bucket. Each has a fixed load of its CPUs, and memory that the test sets. */
function cluster(hasDashboard: boolean) {
  const world = { nowMs: 0, memory: 10, measurements: 0, reports: [] as string[] };
  const members = IDS.map((id, i) => memberOf(id, {}, { address: { host: id, port: i + 1 } }));
  const replies = new Map<number, (reply: string) => void>();
  const stateOf = (id: string): ReadonlyState =>
    ({
      identity: { id },
      spec: specOf(),
      timings: NODE_TIMINGS.lan,
      gossip: gossipOf(id, members),
    }) as unknown as ReadonlyState;
  const nodes: UtilizationReporter[] = IDS.map((id, i) => {
    const state = stateOf(id);
    const marker = () => ({ text: JSON.stringify({ format: 1, atMs: at(world.nowMs).wallMs }) });
    const cloud = {
      readObject: async () => success(hasDashboard ? marker() : null),
      call: async ({ body }: { body: string }) => success(world.reports.push(body)),
    };
    return new UtilizationReporter({
      state: () => state,
      clock: () => at(world.nowMs),
      cloud: cloud as never,
      socket: {
        respond: (connection, reply) => replies.get(connection)?.(String(reply)),
        sendPeerMessage: ({ port }, message) =>
          new Promise((resolve) => {
            replies.set(port, resolve);
            nodes[port - 1]?.handlePeerMessage(port, message);
          }),
      },
      measure: async () => {
        world.measurements++;
        return { cpu: 20 * (i + 1), memory: world.memory, gpu: null };
      },
    });
  });
  expect(IDS.filter((id) => isPoller(stateOf(id)))).toHaveLength(1);
  const runUntil = async (untilMs: number): Promise<void> => {
    for (; world.nowMs < untilMs; world.nowMs += MINUTE / 2) for (const node of nodes) await node.tick();
  };
  return { world, nodes, runUntil, last: () => reportIn(world.reports.at(-1) ?? null, at(world.nowMs).wallMs) };
}

describe('the utilization of the nodes', () => {
  it('is stored by one node every two minutes, and keeps a peak of memory for five', async () => {
    const { world, runUntil, last } = cluster(true);
    await runUntil(MINUTE);
    world.memory = 95;
    await runUntil(1.5 * MINUTE);
    world.memory = 10;
    await runUntil(5 * MINUTE);
    expect(world.reports).toHaveLength(3);
    expect(last()).toEqual({ cpu: [20, 40, 60], memory: [95, 95, 95], gpu: [] });
    await runUntil(9 * MINUTE);
    expect(last().memory).toEqual([10, 10, 10]);
  });

  it('is neither measured nor stored without a dashboard', async () => {
    const { world, nodes, runUntil } = cluster(false);
    await runUntil(5 * MINUTE);
    expect(world).toMatchObject({ measurements: 0, reports: [] });
    expect(nodes[0]?.handlePeerMessage(0, `${UTILIZATION_REQUEST} of a task worker`)).toBe(false);
  });

  it('keeps the busiest of many nodes, and counts only while it is fresh and valid', () => {
    const many = Array.from({ length: 1_000 }, (_, i) => ({ cpu: i === 7 ? 100 : 1, memory: null, gpu: null }));
    const { cpu } = reportIn(reportText(many, 0), MINUTE);
    expect([cpu.length, Math.max(...cpu)]).toEqual([50, 100]);
    expect(reportIn(reportText(many, 0), 6 * MINUTE).cpu).toEqual([]);
    expect(reportIn('{"format":1,"atMs":0,"cpu":[5,"x",-1,1e9],"gpu":{}}', 0)).toEqual({
      cpu: [5],
      memory: [],
      gpu: [],
    });
  });

  it('counts caches as free memory', () => {
    expect(usedMemoryPercent('MemTotal:  1000 kB\nMemFree:  10 kB\nMemAvailable:  250 kB\n')).toBe(75);
    expect(usedMemoryPercent('')).toBeNull();
  });
});
