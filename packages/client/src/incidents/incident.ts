/** The loss of one node, from its incident report, the launch records, and EC2. Pure. */

import { isForgiven } from '@synkti/core/billing';
import { nextGeneration, type SlotLaunch, slotLabel } from '@synkti/core/cloud/slot-generation';
import { DRAIN_STEPS, type DrainStep, type DrainStepTiming } from '@synkti/core/drain/steps';
import { CAUSES, type DrainCause } from '@synkti/core/interruption/causes';
import type { LaunchedBy, LaunchRecord } from '@synkti/core/slots/launch';
import { generationOf } from '@synkti/core/slots/nodes';
import { REPLACEMENT_REASONS, type ReplacementReason } from '@synkti/core/slots/replacement-reasons';
import { sumOf } from '@synkti/core/sum';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import type { OpsNode } from '../view/answers.ts';
import { costOf, onDemandCost, type PriceBook, type Runs, wasInterrupted } from '../view/prices.ts';
import { isReplacement } from '../view/view.ts';
import type { Report } from './record.ts';

export interface Incident {
  readonly id: string;
  readonly instanceId: string;
  readonly slotLaunch: SlotLaunch;
  /** `silent`: a node failure without a notice or a report. */
  readonly cause: DrainCause | 'silent';
  /** Why a newer node took over the slot. Null: the cause is not `superseded`, or no launch record says why. */
  readonly reason: ReplacementReason | null;
  /** A path on a disk that was full when the drain began. Absent: none was, or the report does not say. */
  readonly fullDisk?: string;
  /** When the event was detected. For a node failure, the best estimate from EC2. */
  readonly atMs: number;
  readonly deadlineMs: number | null;
  /** `none`: there is no report, and the data comes from EC2. */
  readonly writtenBy: 'node' | 'fallback' | 'none';
  readonly node: Runs;
  readonly launchedMs: number | null;
  /** The drain steps that started, in order. */
  readonly steps: readonly Step[];
  /** When the workload had stopped. Null: unknown. */
  readonly drainedMs: number | null;
  /** Requests in progress when the workloads stopped, from the last count. Null: unknown. */
  readonly requestsLost: number | null;
  readonly replacement: Replacement | null;
  readonly money: Money;
}

export interface Step extends DrainStepTiming {
  readonly step: DrainStep;
  readonly tookMs: number | null;
}

export interface Replacement {
  readonly instanceId: string;
  /** Null: there is no launch record. */
  readonly by: LaunchedBy | null;
  /** Instance ID of the agent that launched it. */
  readonly launchedBy: string | null;
  /** Null: EC2 no longer shows the node. */
  readonly node: (Runs & { readonly endedMs?: number | null }) | null;
  readonly slotLaunch: SlotLaunch | null;
  readonly launchedMs: number | null;
}

/** In USD. Null: unknown price, or not applicable. */
interface Money {
  /** Time in which both nodes ran. */
  readonly overlapMs: number | null;
  readonly overlapUsd: number | null;
  /** What an on-demand replacement has cost so far beyond the spot price of its pool. */
  readonly onDemandUsd: number | null;
  /** Repeated work of tasks. */
  readonly redoneMs: number;
  readonly redoneUsd: number | null;
  /** Savings of the lost node over its lifetime, compared with on-demand. */
  readonly savedUsd: number | null;
}

export interface IncidentFacts {
  readonly nowMs: number;
  /** Nodes of the cluster that EC2 still shows. */
  readonly nodes: readonly OpsNode[];
  /** By {@link slotLabel}. */
  readonly launches: ReadonlyMap<string, LaunchRecord>;
  readonly prices: PriceBook;
  /** Task executions, whose work was repeated if a node was lost. */
  readonly attempts: readonly Pick<Attempt, 'instanceId' | 'redoneMs' | 'share'>[];
}

export function incidentOf(report: Report, facts: IncidentFacts): Incident {
  const { id, instanceId, slotLaunch, deadlineMs } = report;
  const node: Runs = { instanceType: report.instanceType, zone: report.zone, lifecycle: report.lifecycle };
  const steps = DRAIN_STEPS.flatMap((step): Step[] => {
    const entry = report.steps[step];
    if (entry.startedMs === null && entry.endedMs === null) return [];
    const tookMs = entry.startedMs === null || entry.endedMs === null ? null : entry.endedMs - entry.startedMs;
    return [{ step, ...entry, tookMs }];
  });
  const own = facts.nodes.find((one) => one.instanceId === instanceId);
  // If two nodes were launched for the slot, the record names only one, and its time may be that of the other node.
  const launch = facts.launches.get(slotLabel(slotLaunch));
  const launchedMs = (launch?.instanceId === instanceId ? launch.atMs : null) ?? own?.launchTimeMs ?? null;
  const drainedMs = report.steps.stop.endedMs;
  const takeover = report.cause === 'superseded' ? launchBeforeDrain(report, facts.launches) : undefined;
  const replacement = replacementOf(slotLaunch, report.replacement ?? takeover?.instanceId ?? null, facts);
  // Without an end time, assume that EC2 terminates the node at the deadline.
  const endMs = own?.endedMs ?? deadlineMs ?? report.steps['upload-log'].endedMs ?? drainedMs ?? report.detectedMs;
  return {
    id,
    instanceId,
    slotLaunch,
    cause: report.cause,
    reason: takeover?.reason ?? null,
    ...(report.fullDisk !== undefined && { fullDisk: report.fullDisk }),
    atMs: report.detectedMs,
    deadlineMs,
    writtenBy: report.writtenBy,
    node,
    launchedMs,
    steps,
    drainedMs,
    requestsLost: report.requestsLost,
    replacement,
    money: moneyOf(node, instanceId, launchedMs, endMs, wasInterrupted(own, report.cause), replacement, facts),
  };
}

/** Returns the last launch in the slot before the drain began. Earlier replacements may have failed. */
function launchBeforeDrain({ slotLaunch, detectedMs }: Report, launches: IncidentFacts['launches']) {
  return [...launches.values()]
    .filter((launch) => isReplacement(launch.slotLaunch, slotLaunch) && launch.atMs <= detectedMs)
    .sort((a, b) => b.slotLaunch.generation - a.slotLaunch.generation)[0];
}

/** Says why the node left: as a title, and as the end of the sentence "The node left the cluster: ...". */
export function causeOf({ cause, reason }: Incident): { readonly title: string; readonly text: string } {
  if (cause === 'silent') return { title: 'node failure', text: 'it failed without notice' };
  return reason === null ? CAUSES[cause] : REPLACEMENT_REASONS[reason];
}

export const nodeFailureId = ({ instanceId }: OpsNode): string => `${instanceId}-silent`;

/** Returns an incident for a node without a report. Null: the node had no slot or never served. */
export function nodeFailureIncident(node: OpsNode, facts: IncidentFacts): Incident | null {
  if (node.slotLaunch === null || (node.phase ?? null) === null) return null;
  const replacement = replacementOf(node.slotLaunch, null, facts);
  const launchedMs = node.launchTimeMs;
  // EC2 shows a terminated node for only about an hour, so the present is close enough if no other time is known.
  const endMs = node.endedMs ?? replacement?.launchedMs ?? facts.nowMs;
  return {
    id: nodeFailureId(node),
    instanceId: node.instanceId,
    slotLaunch: node.slotLaunch,
    cause: 'silent',
    reason: null,
    atMs: endMs,
    deadlineMs: null,
    writtenBy: 'none',
    node: { instanceType: node.instanceType, zone: node.zone, lifecycle: node.lifecycle },
    launchedMs,
    steps: [],
    drainedMs: null,
    requestsLost: null,
    replacement,
    money: moneyOf(node, node.instanceId, launchedMs, endMs, wasInterrupted(node), replacement, facts),
  };
}

function replacementOf(
  slotLaunch: SlotLaunch,
  reportedId: string | null,
  { nodes, launches }: IncidentFacts,
): Replacement | null {
  const next = launches.get(slotLabel(nextGeneration(slotLaunch)));
  const replacements = nodes
    .filter((node) => isReplacement(node.slotLaunch, slotLaunch))
    .sort((a, b) => generationOf(a) - generationOf(b));
  const instanceId = reportedId ?? next?.instanceId ?? replacements[0]?.instanceId ?? null;
  if (instanceId === null) return null;
  const node = nodes.find((one) => one.instanceId === instanceId) ?? null;
  const record = [...launches.values()].find((one) => one.instanceId === instanceId);
  return {
    instanceId,
    by: record?.by ?? null,
    launchedBy: record?.launchedBy ?? null,
    node,
    slotLaunch: node?.slotLaunch ?? record?.slotLaunch ?? null,
    launchedMs: record?.atMs ?? node?.launchTimeMs ?? null,
  };
}

function moneyOf(
  node: Runs,
  instanceId: string,
  launchedMs: number | null,
  endMs: number,
  interruptedByAws: boolean,
  replacement: Replacement | null,
  { nowMs, prices, nodes, attempts }: IncidentFacts,
): Money {
  const redone = attempts.filter((one) => one.instanceId === instanceId);
  const newNode = replacement?.node ?? null;
  const startMs = replacement?.launchedMs ?? null;
  const overlapMs = startMs === null ? null : Math.max(0, Math.min(endMs, nowMs) - startMs);
  const overlapUsd =
    newNode === null || startMs === null || overlapMs === null
      ? null
      : costOf(newNode, startMs, startMs + overlapMs, prices);
  const replacementEndMs = nodes.find((one) => one.instanceId === replacement?.instanceId)?.endedMs ?? nowMs;
  const redoneMs = sumOf(redone, (one) => one.redoneMs);
  const perMs = costOf(node, endMs - 3_600_000, endMs, prices);
  const shared = sumOf(redone, (one) => one.redoneMs * one.share);
  return {
    overlapMs,
    overlapUsd,
    onDemandUsd:
      newNode?.lifecycle === 'on-demand' && startMs !== null
        ? moreThanSpot(newNode, startMs, replacementEndMs, prices)
        : null,
    redoneMs,
    redoneUsd: perMs === null ? null : (perMs / 3_600_000) * shared,
    savedUsd:
      node.lifecycle === 'spot' && launchedMs !== null
        ? savedBy(node, launchedMs, endMs, interruptedByAws, prices)
        : null,
  };
}

/** Follows the same billing rules as `synkti savings`: an interrupted first hour is free. */
function savedBy(
  node: Runs,
  fromMs: number,
  toMs: number,
  interruptedByAws: boolean,
  prices: PriceBook,
): number | null {
  const isFree = isForgiven({ runningMs: toMs - fromMs, spot: true, interruptedByAws });
  return (isFree ? onDemandCost : moreThanSpot)(node, fromMs, toMs, prices);
}

/** On-demand cost minus spot cost, in the same pool and period. */
function moreThanSpot(node: Runs, fromMs: number, toMs: number, prices: PriceBook): number | null {
  const dear = onDemandCost(node, fromMs, toMs, prices);
  const cheap = costOf({ ...node, lifecycle: 'spot' }, fromMs, toMs, prices);
  return dear === null || cheap === null ? null : dear - cheap;
}

/** False if the slot already has a replacement, or if no new node is wanted. */
export const needsReplacement = (cause: Incident['cause']): boolean =>
  cause === 'silent' || CAUSES[cause].replacement === 'always';

export function launcherText(incident: Incident): string {
  const { replacement, instanceId } = incident;
  if (replacement === null) return 'no replacement yet';
  switch (replacement.by) {
    case null:
      return 'unknown';
    case 'agent':
      return replacement.launchedBy === instanceId || replacement.launchedBy === null
        ? 'its own agent'
        : `the agent of ${replacement.launchedBy}`;
    case 'peer':
      return replacement.launchedBy === null ? 'a peer' : `peer ${replacement.launchedBy}`;
    case 'interruption':
    case 'termination':
      return `the fallback function for ${replacement.by === 'termination' ? 'terminated nodes' : 'interruptions'}`;
    case 'reconciler':
      return 'the reconciler';
    case 'lifecycle':
      return 'a deployment';
    case 'operator':
      return 'a user, with synkti replace';
  }
}
