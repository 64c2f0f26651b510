/**
 * Computes the cost and the savings of a cluster by day (UTC) and by pool.
 *
 *     on-demand  cost of all node hours with on-demand prices
 *     overlap    part of it for hours in which a slot had two nodes, which on-demand nodes do not need
 *     redone     part of it for task work that was repeated after the loss of a spot node
 *     saved      on-demand - overlap - redone - paid
 */

import { chargedMs } from '@synkti/core/billing';
import { type SlotGeneration, slotLabel } from '@synkti/core/cloud/slot-generation';
import type { LaunchRecord } from '@synkti/core/slots/launch';
import { sum, sumOf } from '@synkti/core/sum';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import { DAY_MS, HOUR_MS } from '@synkti/core/units';
import type { Report } from '../incidents/record.ts';
import { type OpsNode, poolName } from '../view/answers.ts';
import { costOf, onDemandCost, type PriceBook, type Runs, wasInterrupted } from '../view/prices.ts';

/** In USD. Null: no price is known. */
export interface Sums {
  /** Hours of spot and on-demand nodes. */
  readonly hours: number;
  readonly onDemandHours: number;
  readonly overlapHours: number;
  readonly redoneHours: number;
  /** Hours that EC2 did not charge, because it interrupted the node in its first hour. */
  readonly freeHours: number;
  readonly paidUsd: number | null;
  /** Cost of the nodes that also have a known on-demand price. Only these are compared. */
  readonly comparedPaidUsd: number | null;
  readonly onDemandUsd: number | null;
  readonly overlapUsd: number | null;
  readonly redoneUsd: number | null;
  readonly savedUsd: number | null;
  /** Percentage of the on-demand cost, after overlap and repeated work. */
  readonly savedPercent: number | null;
}

export interface DaySums extends Sums {
  /** `2026-01-17`, in UTC. */
  readonly day: string;
}

export interface PoolSums extends Sums {
  readonly instanceType: string;
  readonly zone: string;
}

/** Repeated work of a task after the loss of a node. */
export interface Redone {
  readonly node: Runs;
  /** When the node was lost. */
  readonly atMs: number;
  readonly ms: number;
  /** Share of the node that the task used. */
  readonly share: number;
}

export interface Savings {
  readonly total: Sums;
  /** Oldest first. */
  readonly days: readonly DaySums[];
  /** Most expensive first. */
  readonly pools: readonly PoolSums[];
  /** Hours for which EC2 has no spot price, by pool. */
  readonly withoutSpotPrice: readonly { readonly pool: string; readonly hours: number }[];
  /** Instance types without a known on-demand price. */
  readonly withoutOnDemandPrice: readonly string[];
  /** Cost of the same slots with the cheapest instance type of the spec, on-demand. Null: unknown prices. */
  readonly cheapest: { readonly instanceType: string; readonly usd: number } | null;
}

export interface Facts {
  readonly fromMs: number;
  readonly nowMs: number;
  readonly lives: readonly Life[];
  readonly redone: readonly Redone[];
  readonly prices: PriceBook;
  /** Instance types that the spec can launch. */
  readonly types: readonly string[];
}

/** The time of one node on one day. */
interface Piece {
  readonly day: string;
  readonly node: Runs;
  readonly ms: number;
  readonly overlapMs: number;
  readonly redoneMs: number;
  readonly freeMs: number;
  readonly paidUsd: number | null;
  readonly onDemandUsd: number | null;
  readonly overlapUsd: number | null;
  readonly redoneUsd: number | null;
}

export function savingsOf(facts: Facts): Savings {
  const pieces = [...livePieces(facts), ...facts.redone.flatMap((one) => redonePiece(one, facts))];
  const days = grouped(pieces, ({ day }) => day);
  const pools = grouped(pieces, ({ node }) => poolName(node.instanceType, node.zone));
  const unpriced = pieces.filter(({ paidUsd, node, ms }) => ms > 0 && paidUsd === null && node.lifecycle === 'spot');
  const noSpot = grouped(unpriced, ({ node }) => poolName(node.instanceType, node.zone));
  const used = new Set(pieces.map(({ node }) => node.instanceType));
  return {
    total: sumsOf(pieces),
    days: [...days].map(([day, of]) => ({ day, ...sumsOf(of) })).sort((a, b) => (a.day < b.day ? -1 : 1)),
    pools: [...pools.values()]
      .map((of) => ({ ...poolOf(of), ...sumsOf(of) }))
      .sort((a, b) => (b.paidUsd ?? 0) - (a.paidUsd ?? 0) || (poolKey(a) < poolKey(b) ? -1 : 1)),
    withoutSpotPrice: [...noSpot].map(([pool, of]) => ({ pool, hours: sumsOf(of).hours })),
    withoutOnDemandPrice: [...used].filter((type) => !facts.prices.onDemand.has(type)).sort(),
    cheapest: cheapestOf(pieces, facts),
  };
}

function livePieces({ lives, fromMs, nowMs, prices }: Facts): Piece[] {
  return withOverlap(lives, nowMs).flatMap(({ life, overlapEndMs }) => {
    const { node, startMs } = life;
    const endMs = life.endMs ?? nowMs;
    const billed = chargedMs({
      runningMs: endMs - startMs,
      spot: node.lifecycle === 'spot',
      interruptedByAws: life.interrupted,
    });
    const free = billed === 0 && endMs > startMs;
    // The minimum charge of 60 s can exceed the node's lifetime.
    return daysOf(Math.max(startMs, fromMs), Math.max(endMs, startMs + billed)).map(({ day, from, to }) => {
      const end = Math.max(from, Math.min(to, endMs));
      const doubleMs = Math.max(0, Math.min(end, overlapEndMs) - from);
      return {
        day,
        node,
        ms: end - from,
        overlapMs: doubleMs,
        redoneMs: 0,
        freeMs: free ? end - from : 0,
        paidUsd: free ? 0 : costOf(node, from, Math.min(to, startMs + billed), prices),
        onDemandUsd: onDemandCost(node, from, end, prices),
        overlapUsd: onDemandCost(node, from, from + doubleMs, prices),
        redoneUsd: 0,
      };
    });
  });
}

/** The cost of repeated work only. The paid amount is 0, because the hours of the node already include it. */
function redonePiece({ node, atMs, ms, share }: Redone, { fromMs, prices }: Facts): Piece[] {
  if (atMs < fromMs || ms <= 0) return [];
  const lostMs = ms * share;
  const redoneUsd = onDemandCost(node, 0, lostMs, prices);
  // Null if the price of the node is unknown, so that all sums exclude the same nodes.
  const paidUsd = costOf(node, atMs - 1, atMs, prices) === null ? null : 0;
  const none = { ms: 0, overlapMs: 0, freeMs: 0, paidUsd, overlapUsd: 0 };
  return [{ ...none, day: dayOf(atMs), node, redoneMs: lostMs, redoneUsd, onDemandUsd: redoneUsd === null ? null : 0 }];
}

/** Finds until when another, earlier node was in the same slot, so that each moment of a slot counts once. */
function withOverlap(lives: readonly Life[], nowMs: number): { life: Life; overlapEndMs: number }[] {
  const coveredMs = new Map<number, number>();
  const inOrder = [...lives].sort(
    (a, b) => a.startMs - b.startMs || generation(a) - generation(b) || (a.instanceId < b.instanceId ? -1 : 1),
  );
  return inOrder.map((life) => {
    // A node without a slot has no on-demand equivalent.
    if (life.slotGeneration === null) return { life, overlapEndMs: Number.POSITIVE_INFINITY };
    const before = coveredMs.get(life.slotGeneration.slot) ?? 0;
    coveredMs.set(life.slotGeneration.slot, Math.max(before, life.endMs ?? nowMs));
    return { life, overlapEndMs: before };
  });
}

const generation = ({ slotGeneration }: Life): number => slotGeneration?.generation ?? 0;

function cheapestOf(pieces: readonly Piece[], { prices, types }: Facts): Savings['cheapest'] {
  const priced = types.flatMap((type) => {
    const price = prices.onDemand.get(type);
    return price === undefined ? [] : [{ type, price }];
  });
  const [first] = priced.sort((a, b) => a.price - b.price || (a.type < b.type ? -1 : 1));
  if (first === undefined || priced.length < types.length) return null;
  const usefulMs = pieces.reduce((sum, { ms, overlapMs, redoneMs }) => sum + ms - overlapMs - redoneMs, 0);
  return { instanceType: first.type, usd: (Math.max(0, usefulMs) / HOUR_MS) * first.price };
}

function grouped(pieces: readonly Piece[], key: (piece: Piece) => string): Map<string, Piece[]> {
  const groups = new Map<string, Piece[]>();
  for (const piece of pieces) {
    const name = key(piece);
    const group = groups.get(name);
    if (group === undefined) groups.set(name, [piece]);
    else group.push(piece);
  }
  return groups;
}

function poolOf([first]: readonly Piece[]): { instanceType: string; zone: string } {
  return { instanceType: first?.node.instanceType ?? '', zone: first?.node.zone ?? '' };
}

const poolKey = ({ instanceType, zone }: PoolSums): string => poolName(instanceType, zone);

function sumsOf(pieces: readonly Piece[]): Sums {
  const hours = (of: (piece: Piece) => number): number => sumOf(pieces, (one) => of(one)) / HOUR_MS;
  // Compare only nodes with both prices. Others count only in the hours and are listed by name.
  const both = pieces.filter((one) => one.paidUsd !== null && one.onDemandUsd !== null);
  const total = (from: readonly Piece[], of: (piece: Piece) => number | null): number | null => {
    const known = from.flatMap((one) => of(one) ?? []);
    return known.length === 0 ? null : sum(known);
  };
  const onDemandUsd = total(both, (one) => one.onDemandUsd);
  const overlapUsd = total(both, (one) => one.overlapUsd);
  const redoneUsd = total(both, (one) => one.redoneUsd);
  const fairUsd = onDemandUsd === null ? null : onDemandUsd - (overlapUsd ?? 0) - (redoneUsd ?? 0);
  const comparedPaidUsd = total(both, (one) => one.paidUsd);
  const savedUsd = fairUsd === null ? null : fairUsd - (comparedPaidUsd ?? 0);
  return {
    hours: hours(({ ms }) => ms),
    onDemandHours: hours(({ ms, node }) => (node.lifecycle === 'on-demand' ? ms : 0)),
    overlapHours: hours(({ overlapMs }) => overlapMs),
    redoneHours: hours(({ redoneMs }) => redoneMs),
    freeHours: hours(({ freeMs }) => freeMs),
    paidUsd: total(pieces, (one) => one.paidUsd),
    comparedPaidUsd,
    onDemandUsd,
    overlapUsd,
    redoneUsd,
    savedUsd,
    savedPercent: savedUsd === null || fairUsd === null || fairUsd <= 0 ? null : (100 * savedUsd) / fairUsd,
  };
}

const dayOf = (ms: number): string => new Date(ms).toISOString().slice(0, 10);

function daysOf(fromMs: number, toMs: number): { day: string; from: number; to: number }[] {
  const days: { day: string; from: number; to: number }[] = [];
  for (let from = fromMs; from < toMs;) {
    const to = Math.min(toMs, (Math.floor(from / DAY_MS) + 1) * DAY_MS);
    days.push({ day: dayOf(from), from, to });
    from = to;
  }
  return days;
}

interface LostWork {
  readonly redone: readonly Redone[];
  /**
   * End times of executions on nodes that failed without notice. Their work is only known up to the last lease
   * renewal.
   */
  readonly silent: readonly number[];
}

/** Executions that ended because of spot capacity. Other failures would also happen on-demand. */
const LOST: ReadonlySet<Attempt['end']> = new Set(['interrupted', 'handed-off', 'lost']);

/** Finds the work of tasks that was lost with spot nodes, from the attempts in leases and journals. */
export function lostWorkOf(attempts: readonly Attempt[]): LostWork {
  const lost = attempts.filter(({ lifecycle, end }) => lifecycle === 'spot' && LOST.has(end));
  const at = ({ endedMs, startedMs }: Attempt): number => endedMs ?? startedMs;
  return {
    redone: lost
      .filter(({ redoneMs }) => redoneMs > 0)
      .map((one) => {
        const { instanceType, zone, lifecycle, redoneMs: ms, share } = one;
        return { node: { instanceType, zone, lifecycle }, atMs: at(one), ms, share };
      }),
    silent: lost.filter(({ end }) => end === 'lost').map(at),
  };
}

export interface Life {
  readonly instanceId: string;
  /** Null: the node had no slot, so it did not serve. */
  readonly slotGeneration: SlotGeneration | null;
  readonly node: Runs;
  readonly startMs: number;
  /** Null: the node runs. */
  readonly endMs: number | null;
  /** EC2 interrupted the spot node. If this happens in the first hour, that hour is free. */
  readonly interrupted: boolean;
}

interface History {
  readonly lives: readonly Life[];
  /** Instance IDs of nodes with a report but without a launch record. */
  readonly withoutStart: readonly string[];
  /** Instance IDs of nodes with a launch record but without a report. EC2 no longer shows them. */
  readonly withoutEnd: readonly string[];
}

export interface Records {
  readonly nowMs: number;
  /** Nodes that EC2 still shows. */
  readonly nodes: readonly OpsNode[];
  /** At most one for each node. */
  readonly reports: readonly Report[];
  /** By {@link slotLabel}. For duplicate nodes, only the last record remains. */
  readonly launches: ReadonlyMap<string, LaunchRecord>;
}

export function livesOf({ nowMs, nodes, reports, launches }: Records): History {
  const lives: Life[] = [];
  const withoutStart: string[] = [];
  const reported = new Map(reports.map((report) => [report.instanceId, report]));
  const shown = new Set(nodes.map(({ instanceId }) => instanceId));
  for (const node of nodes) lives.push(lifeOfShown(node, reported.get(node.instanceId) ?? null, nowMs));
  for (const report of reports) {
    const { instanceId, slotLaunch } = report;
    if (shown.has(instanceId)) continue;
    const record = launches.get(slotLabel(slotLaunch));
    if (record === undefined || record.instanceId !== instanceId) {
      withoutStart.push(instanceId);
      continue;
    }
    const endMs = Math.max(record.atMs, Math.min(nowMs, endOf(report)));
    const interrupted = report.lifecycle === 'spot' && report.cause === 'interruption';
    lives.push({
      instanceId,
      slotGeneration: slotLaunch,
      node: runsOf(report),
      startMs: record.atMs,
      endMs,
      interrupted,
    });
  }
  const known = new Set([...shown, ...reported.keys()]);
  const withoutEnd = [...launches.values()].map(({ instanceId }) => instanceId).filter((id) => !known.has(id));
  return { lives, withoutStart: withoutStart.sort(), withoutEnd: withoutEnd.sort() };
}

function lifeOfShown(node: OpsNode, report: Report | null, nowMs: number): Life {
  const { instanceId, slotLaunch, launchTimeMs: startMs } = node;
  const gone = node.state === 'terminated' || node.state === 'stopped' || node.state === 'shutting-down';
  const knownEndMs = node.endedMs ?? (report === null ? null : endOf(report));
  // EC2 charges until the shutdown starts. If the end is unknown, use the current time as the latest possible one.
  const endMs = gone ? Math.max(startMs, Math.min(nowMs, knownEndMs ?? nowMs)) : null;
  const interrupted = gone && node.lifecycle === 'spot' && wasInterrupted(node, report?.cause);
  return { instanceId, slotGeneration: slotLaunch, node: runsOf(node), startMs, endMs, interrupted };
}

const runsOf = ({ instanceType, zone, lifecycle }: Runs): Runs => ({ instanceType, zone, lifecycle });

/**
 * After a notice, a node runs until EC2 terminates it. Otherwise, it terminates itself after it uploads its final
 * log.
 */
function endOf({ cause, deadlineMs, steps, detectedMs }: Report): number {
  if (cause === 'interruption' && deadlineMs !== null) return deadlineMs;
  const words = steps['upload-log'];
  return words.endedMs ?? words.startedMs ?? steps.stop.endedMs ?? detectedMs;
}
