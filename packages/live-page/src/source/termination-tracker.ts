/**
 * Follows the terminations of nodes by polling AWS, until their slots serve again. These times are only accurate to
 * the polling interval and marked as "about". The report of a node has exact times.
 */

import { needsReplacement, type Report, requestsText } from '@synkti/client/incidents';
import { type ClusterView, isLeaving, isReplacement, type NodeRow, type OpsNode } from '@synkti/client/view';
import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import type { DrainStep } from '@synkti/core/drain/steps';
import { CAUSES } from '@synkti/core/interruption/causes';
import { generationOf } from '@synkti/core/slots/nodes';
import { shortZone, timeText } from '@synkti/core/text/format';
import { type IncidentCard, MAX_INCIDENTS, type StepLine, type StepName } from '../picture.ts';

export interface Loss {
  readonly instanceId: string;
  readonly slotLaunch: SlotLaunch;
  readonly zone: string;
  /** When the poller first detected the termination. */
  readonly seenMs: number;
  /** The termination started before the first poll, so the times of its steps are unknown. */
  readonly before: boolean;
  /** The node reported that it drains. */
  readonly announced: boolean;
  readonly report: Report | null;
  /** No target group sends requests to the node. */
  readonly outMs: number | null;
  readonly drainedMs: number | null;
  /** EC2 terminated the instance. */
  readonly goneMs: number | null;
  readonly replacement: { readonly instanceId: string; readonly launchedMs: number } | null;
  readonly servedMs: number | null;
}

type Draft = { -readonly [K in keyof Loss]: Loss[K] };

/** Reports appear within seconds of the termination. After this time, no report is expected. */
export const REPORT_TIMEOUT_MS = 300_000;

export class TerminationTracker {
  readonly #drafts = new Map<string, Draft>();
  readonly #live = new Set<string>();
  #first = true;

  /** Newest first. */
  get all(): readonly Loss[] {
    return [...this.#drafts.values()].sort((a, b) => beganMs(b) - beganMs(a) || (a.instanceId < b.instanceId ? -1 : 1));
  }

  /** True if a new report may be in the bucket. */
  awaitsReport(nowMs: number): boolean {
    return [...this.#drafts.values()].some(
      (one) => one.report === null && !one.before && nowMs - one.seenMs < REPORT_TIMEOUT_MS,
    );
  }

  /** @param reports of recently terminated nodes, by instance ID */
  update(view: ClusterView, reports: ReadonlyMap<string, Report>): void {
    const { atMs } = view;
    for (const row of view.nodes) {
      if (isLeaving(row)) this.#open(row.node, atMs, row.condition !== 'ending' || isAnnounced(row.node));
    }
    for (const node of view.ended) {
      // Nodes that terminated before the first poll are only added here if they have no report. The others are added
      // below.
      if (this.#live.has(node.instanceId) || (this.#first && !reports.has(node.instanceId))) {
        this.#open(node, node.endedMs ?? atMs, isAnnounced(node));
      }
    }
    for (const report of reports.values()) this.#report(report);
    for (const draft of this.#drafts.values()) this.#follow(draft, view);
    this.#live.clear();
    for (const { node } of view.nodes) this.#live.add(node.instanceId);
    this.#first = false;
    // A cluster for tasks scales in all day, which must not push out its incidents.
    const rank = ({ report }: Loss): number => Number(report?.cause === 'scale-in');
    const byImportance = this.all.toSorted((a, b) => rank(a) - rank(b));
    for (const { instanceId } of byImportance.slice(MAX_INCIDENTS)) this.#drafts.delete(instanceId);
  }

  #open(node: OpsNode, seenMs: number, announced: boolean): void {
    // A node that never served is a failed launch, not a loss.
    if (node.slotLaunch === null || (node.phase ?? null) === null || this.#drafts.has(node.instanceId)) return;
    const { instanceId, slotLaunch, zone } = node;
    this.#drafts.set(instanceId, { ...NOTHING, instanceId, slotLaunch, zone, seenMs, announced, before: this.#first });
  }

  #report(report: Report): void {
    const { instanceId, slotLaunch, zone, detectedMs } = report;
    const known = this.#drafts.get(instanceId);
    if (known !== undefined) known.report = report;
    else {
      const rest = { instanceId, slotLaunch, zone, seenMs: detectedMs, announced: true, before: true, report };
      this.#drafts.set(instanceId, { ...NOTHING, ...rest });
    }
  }

  #follow(draft: Draft, { nodes, ended, atMs }: ClusterView): void {
    const row = nodes.find(({ node }) => node.instanceId === draft.instanceId);
    if (row === undefined) {
      draft.goneMs ??= ended.find(({ instanceId }) => instanceId === draft.instanceId)?.endedMs ?? atMs;
    } else {
      draft.goneMs = null;
      if (row.condition === 'drained') draft.drainedMs ??= atMs;
    }
    if (row === undefined || isOut(row)) draft.outMs ??= atMs;
    const replacements = nodes
      .filter(({ node }) => isReplacement(node.slotLaunch, draft.slotLaunch))
      .sort((a, b) => generationOf(a.node) - generationOf(b.node));
    const replacement = replacements[0]?.node;
    if (replacement !== undefined && draft.servedMs === null) {
      draft.replacement = { instanceId: replacement.instanceId, launchedMs: replacement.launchTimeMs };
    }
    if (replacements.some(({ condition }) => condition === 'serving')) draft.servedMs ??= atMs;
  }
}

const NOTHING = { report: null, outMs: null, drainedMs: null, goneMs: null, replacement: null, servedMs: null };

export const beganMs = ({ report, seenMs }: Pick<Loss, 'report' | 'seenMs'>): number => report?.detectedMs ?? seenMs;

/** The node reported its drain. Its tags keep this state after the termination. */
export const isAnnounced = ({ phase }: OpsNode): boolean => phase === 'draining' || phase === 'drained';

/** A scale-in is no incident. Until its report arrives, it shows as the drain of a slot that the cluster no longer has. */
export const isScaleIn = ({ report, announced, slotLaunch }: Loss, slots: ReadonlySet<number>): boolean =>
  report === null ? announced && !slots.has(slotLaunch.slot) : report.cause === 'scale-in';

const isOut = ({ health }: NodeRow): boolean =>
  health.length > 0 && health.every(({ state }) => state === null || state === 'draining');

/** @param slots other slots are not filled again */
export function incidentCard(loss: Loss, slots: ReadonlySet<number>, region: string): IncidentCard {
  const { slotLaunch, zone, instanceId, report, announced } = loss;
  const atMs = beganMs(loss);
  const what = report === null ? (announced ? 'draining' : 'node failure') : CAUSES[report.cause].title;
  const over = overText(loss, slots);
  return {
    id: `${instanceId}-${slotLaunch.generation}`,
    node: instanceId,
    slot: slotLaunch.slot,
    title: `Slot ${slotLaunch.slot}: ${what}, ${shortZone(zone, region)}`,
    kind: announced ? 'announced' : 'silent',
    atMs,
    healedMs: null,
    ...(over === null ? {} : { overText: over }),
    steps: [
      ...(report === null ? seenSteps(loss, atMs) : reportedSteps(report)),
      ...replacementSteps(loss, atMs, slots),
    ],
  };
}

/** The steps that have another name in a cluster without a service. Null: the step does nothing there. */
const TASK_STEPS: Readonly<Partial<Record<StepName, StepName | null>>> = {
  deregistered: null,
  'removed by the load balancer': null,
  'no requests in progress': null,
  'wait for requests ended': null,
  stopped: 'tasks stopped',
  'drained and stopped': 'tasks stopped',
  'replacement serves': 'replacement polls for tasks',
};

/** Describes an incident of a cluster that runs only tasks. */
export const withoutRequests = (card: IncidentCard): IncidentCard => ({
  ...card,
  steps: card.steps.flatMap(({ explanation: _requests, ...step }) => {
    const name = TASK_STEPS[step.name];
    return name === null ? [] : { ...step, name: name ?? step.name };
  }),
});

/** True if the slot gets no new node because of this loss. */
const isUnreplaced = ({ report, slotLaunch }: Loss, slots: ReadonlySet<number>): boolean =>
  !slots.has(slotLaunch.slot) || (report !== null && !needsReplacement(report.cause));

function overText(loss: Loss, slots: ReadonlySet<number>): string | null {
  const { before, servedMs, goneMs } = loss;
  const when = before ? `${timeText(beganMs(loss)).slice(11, 16)}, ` : '';
  if (servedMs !== null)
    return before ? `${when}replaced` : `replaced after about ${roundText(servedMs - beganMs(loss))}`;
  return isUnreplaced(loss, slots) && goneMs !== null ? `${when}terminated` : null;
}

const roundText = (ms: number): string => `${Math.max(0, Math.round(ms / 1_000))} s`;

function seenSteps({ before, announced, outMs, drainedMs, goneMs }: Loss, atMs: number): StepLine[] {
  if (before) return [];
  if (!announced) return [about('removed by the load balancer', outMs, atMs)];
  return [
    about('deregistered', outMs, atMs),
    about('drained and stopped', drainedMs, atMs),
    ...(goneMs === null ? [] : [about('terminated', goneMs, atMs)]),
  ];
}

const NAMES: readonly (readonly [DrainStep, StepName])[] = [
  ['notify-peers', 'peers notified'],
  ['request-replacement', 'replacement requested'],
  ['deregister', 'deregistered'],
  ['wait-in-flight', 'no requests in progress'],
  ['stop', 'stopped'],
];

/** Returns the completed steps. */
function reportedSteps({ steps, detectedMs, requestsLost }: Report): StepLine[] {
  const requests = requestsText(requestsLost, (step) => steps[step].outcome);
  return NAMES.flatMap(([step, name]): StepLine[] => {
    const { startedMs, endedMs, budgetMs, outcome } = steps[step];
    if (endedMs === null || outcome === 'skipped') return [];
    const timedOut = outcome === 'out-of-time';
    return [
      {
        name: timedOut && step === 'wait-in-flight' ? 'wait for requests ended' : name,
        afterMs: Math.max(0, endedMs - detectedMs),
        budgetMs,
        ...(budgetMs === null ? {} : { tookMs: endedMs - (startedMs ?? endedMs) }),
        ...(timedOut ? { timedOut } : {}),
        ...(step === 'stop' && requests !== null ? { explanation: `Requests: ${requests}` } : {}),
      },
    ];
  });
}

function replacementSteps(loss: Loss, atMs: number, slots: ReadonlySet<number>): StepLine[] {
  const { before, replacement, servedMs, report } = loss;
  if (isUnreplaced(loss, slots)) return [];
  if (before) return servedMs === null ? [about('replacement serves', null, atMs)] : [];
  return [
    ...(report === null ? [about('replacement launched', replacement?.launchedMs ?? null, atMs)] : []),
    about('replacement serves', servedMs, atMs),
  ];
}

const about = (name: StepName, ms: number | null, atMs: number): StepLine => ({
  name,
  afterMs: ms === null ? null : Math.max(0, ms - atMs),
  budgetMs: null,
  ...(ms === null ? {} : { about: true }),
});
