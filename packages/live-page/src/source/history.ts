/** Collects the events of a cluster since the page was opened: lost nodes, changes, and removed nodes. */

import type { Report } from '@synkti/client/incidents';
import { type ClusterView, healthySlots, type NodeRow, type OpsNode } from '@synkti/client/view';
import { countText, timeText } from '@synkti/core/text/format';
import { MINUTE_MS } from '@synkti/core/units';
import { type LogLine, MAX_LINES } from '../picture.ts';
import { type PageState, type RemovedNode, WORDS } from './picture.ts';
import { isAnnounced, REPORT_TIMEOUT_MS, TerminationTracker } from './termination-tracker.ts';
import { MINUTES } from './traffic.ts';

/** How long a removed node stays visible. */
const REMOVED_NODE_MS = 30_000;

export class ClusterHistory {
  readonly losses = new TerminationTracker();
  readonly #lines: LogLine[] = [];
  readonly #removedNodes = new Map<string, RemovedNode & { readonly untilMs: number }>();
  /** The lowest number of serving slots in each minute, by its start. */
  readonly #healthy = new Map<number, number>();
  #view: ClusterView;
  #count = 0;

  constructor(first: ClusterView, reports: ReadonlyMap<string, Report>) {
    this.#view = first;
    this.losses.update(first, reports);
    this.line(
      `${this.#countHealthy(first)} of ${countText(first.spec.desired, 'slot')} serve, ${countText(first.nodes.length, 'node')} in total`,
      first.atMs,
    );
  }

  update(view: ClusterView, reports: ReadonlyMap<string, Report>): void {
    const before = this.#view;
    this.#view = view;
    this.#countHealthy(view);
    for (const text of describeChanges(before, view)) this.line(text, view.atMs);
    const there = new Set(view.nodes.map(({ node }) => node.instanceId));
    const ended = new Map(view.ended.map((node) => [node.instanceId, node]));
    for (const row of before.nodes) {
      const id = row.node.instanceId;
      if (there.has(id)) continue;
      const last = ended.get(id) ?? row.node;
      const announced = isAnnounced(last) || reports.has(id) || (last.phase ?? null) === null;
      this.#removedNodes.set(id, {
        row: { ...row, condition: 'ending' },
        announced,
        untilMs: view.atMs + REMOVED_NODE_MS,
      });
    }
    for (const [id, { untilMs }] of this.#removedNodes) {
      // Describe calls are eventually consistent, so a missing node can appear again.
      if (untilMs <= view.atMs || there.has(id)) this.#removedNodes.delete(id);
    }
    const reported = new Set(
      this.losses.all.filter(({ report }) => report !== null).map(({ instanceId }) => instanceId),
    );
    this.losses.update(view, reports);
    for (const { instanceId, slotLaunch, report, before } of this.losses.all) {
      if (report === null || reported.has(instanceId)) continue;
      // An old incident that a later poll finds behind scale-ins is no news.
      if (before && view.atMs - report.detectedMs > REPORT_TIMEOUT_MS) continue;
      this.line(`slot ${slotLaunch.slot} (${instanceId}) reported: ${report.cause}`, view.atMs);
    }
  }

  line(text: string, atMs: number): void {
    this.#count++;
    this.#lines.unshift({ n: this.#count, stamp: timeText(atMs).slice(11), text, act: false });
    if (this.#lines.length > MAX_LINES) this.#lines.pop();
  }

  #countHealthy(view: ClusterView): number {
    const serving = healthySlots(view);
    const minute = Math.floor(view.atMs / MINUTE_MS) * MINUTE_MS;
    this.#healthy.set(minute, Math.min(this.#healthy.get(minute) ?? serving, serving));
    this.#healthy.delete(minute - MINUTES * MINUTE_MS);
    return serving;
  }

  get state(): Pick<PageState, 'view' | 'removedNodes' | 'losses' | 'lines' | 'healthy'> {
    const removedNodes = [...this.#removedNodes.values()];
    return { view: this.#view, removedNodes, losses: this.losses.all, lines: [...this.#lines], healthy: this.#healthy };
  }
}

const TEXTS = { ...WORDS, booting: 'boots', serving: 'serves' };

/** Describes the differences between two views of a cluster, in the order of the nodes. */
export function describeChanges(before: ClusterView, after: ClusterView): string[] {
  const known = new Map(before.nodes.map((row) => [row.node.instanceId, row]));
  const there = new Set(after.nodes.map(({ node }) => node.instanceId));
  const spec = describeSpecChanges(before, after);
  return [
    ...(spec === null ? [] : [spec]),
    ...before.nodes.filter(({ node }) => !there.has(node.instanceId)).map(({ node }) => `${placeOf(node)} terminated`),
    ...after.nodes.flatMap((row) => describeNodeChanges(known.get(row.node.instanceId), row)),
  ];
}

function describeNodeChanges(before: NodeRow | undefined, { node, condition }: NodeRow): string[] {
  const launched =
    before === undefined
      ? [`${placeOf(node)} was launched, ${node.instanceType} ${node.lifecycle} in ${node.zone}`]
      : [];
  if (before?.condition === condition || (before === undefined && condition === 'booting')) return launched;
  return [...launched, `${placeOf(node)} ${TEXTS[condition]}`];
}

function describeSpecChanges({ spec: a }: ClusterView, { spec: b }: ClusterView): string | null {
  if (a.version === b.version) return null;
  const what = [
    ...(a.desired === b.desired ? [] : [`${b.desired} slots instead of ${a.desired}`]),
    ...(a.launch.templateVersion === b.launch.templateVersion ? [] : [`template ${b.launch.templateVersion}`]),
    ...(a.policy.paused === b.policy.paused ? [] : [b.policy.paused ? 'paused' : 'resumed']),
  ];
  return `new spec version ${b.version}${what.length === 0 ? '' : `: ${what.join(', ')}`}`;
}

const placeOf = ({ slotLaunch, instanceId }: OpsNode): string =>
  slotLaunch === null ? instanceId : `slot ${slotLaunch.slot} (${instanceId})`;
