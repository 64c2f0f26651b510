import { incidentsOf } from '@synkti/client/checks';
import { idOf, opsNode, target, view } from '@synkti/client/test/scene';
import type { HiddenState, OpsNode } from '@synkti/client/view';
import { TARGET_GROUP } from '@synkti/core/test/fixtures';
import { incidentCard } from '@synkti/rehearsal/test/internals';
import { goodEvents, silentEvents } from '@synkti/rehearsal/test/story';
import { axisOf, type Picture } from '../src/picture.ts';
import { nodeCards, zonesOf } from '../src/source/picture.ts';

const SAMPLES = 90;
const ZONES = ['us-east-1a', 'us-east-1b', 'us-east-1c'];
const TYPES = ['m7g.large', 'm6g.large'];

/** A serving node of a rehearsal. */
export const rehearsedNode = (
  slot: number,
  hidden: Partial<HiddenState> = {},
  change: Partial<OpsNode> = {},
): OpsNode =>
  opsNode(slot, 1, {
    zone: ZONES[slot % 3] ?? '',
    instanceType: TYPES[slot % 2] ?? '',
    lifecycle: slot % 11 === 5 ? 'on-demand' : 'spot',
    hidden: { deadlineMs: null, atRisk: false, isDisconnected: false, agentHangs: false, ...hidden },
    ...change,
  });

/** A rehearsal with several problems. */
export function madeUp(size: number, nowMs: number): Picture {
  const special = new Map([
    [1, rehearsedNode(1, {}, { phase: null })],
    [2, rehearsedNode(2, { isDisconnected: true })],
    [3, rehearsedNode(3, { deadlineMs: nowMs + 14_000 })],
    [5, rehearsedNode(5, { atRisk: true })],
    [40, rehearsedNode(40, {}, { state: 'shutting-down' })],
    [90, rehearsedNode(90, {}, { state: 'shutting-down', phase: 'drained' })],
  ]);
  const nodes = Array.from({ length: size }, (_, slot) => special.get(slot) ?? rehearsedNode(slot));
  const targets = nodes.map((node) => target(node, node.instanceId === idOf(77) ? 'unhealthy' : 'healthy'));
  const cluster = view(nodes, { groups: [{ arn: TARGET_GROUP, targets }] }, { desired: size });
  const cards = nodeCards(cluster);
  const shifted = (by: number) => (e: ReturnType<typeof goodEvents>[number]) =>
    e.type === 'notice' ? { ...e, atMs: e.atMs + by, deadlineMs: e.deadlineMs + by } : { ...e, atMs: e.atMs + by };
  const announced = incidentsOf({
    events: goodEvents()
      .slice(0, 8)
      .map(shifted(nowMs - 16_000)),
  });
  const silent = incidentsOf({ events: silentEvents().map(shifted(nowMs - 60_000)) });
  return {
    nowMs,
    nodes: cards.map((card, i) => ({
      ...card,
      seenBy: i === 2 ? { alive: 3, suspect: 2, asked: 5 } : null,
      requests: 100 + i,
    })),
    parts: {
      head: {
        title: 'spot market on a bad day, seed 42',
        stage: 'waiting',
        stageText: 'You control the cluster.',
        desired: size,
        serving: cluster.slots.filter(({ state }) => state === 'serving').length,
        spot: cluster.spot,
        onDemand: cluster.onDemand,
        partitioned: true,
        acts: true,
        commands: [],
        figures: [],
      },
      zones: zonesOf(cluster, cards).map((zone) => ({ ...zone, reclaimed: zone.name === 'us-east-1c' })),
      traffic: {
        sent: 48_211,
        failed: 3,
        rate: 500,
        p99Ms: 12.4,
      },
      axis: axisOf(
        {
          startMs: nowMs - SAMPLES * 1_000,
          everyMs: 1_000,
          requests: Array.from({ length: SAMPLES }, (_, i) => Math.round(500 + 20 * Math.sin(i / 5))),
          failed: Array.from({ length: SAMPLES }, (_, i) => (i === 62 ? 3 : 0)),
          healthy: Array.from({ length: SAMPLES }, (_, i) => size - (i > 30 && i < 45 ? 1 : 0)),
        },
        nowMs - SAMPLES * 1_000,
      ),
      tasks: { submitted: 200, waiting: 50, running: 24, done: 125, ended: 1 },
      board: null,
      issues: null,
      incidents: [...announced, ...silent].map((incident) => incidentCard(incident)),
      lines: Array.from({ length: 30 }, (_, i) => ({
        n: 30 - i,
        stamp: `${(41.3 - i).toFixed(1)} s`,
        text:
          i === 4 ? 'interruption of slot 3' : 'slot 3 (i-00000000000000003) got its interruption notice, 20.0 s left',
        act: i === 4,
      })),
    },
  };
}
