/** Converts the reads of a drill into timeline events, for the same checks as in a rehearsal. Pure. */

import {
  endOf,
  incidentsOf,
  stories,
  type TargetState,
  type Timeline,
  type TimelineEvent,
} from '@synkti/client/checks';
import { type ClusterView, isLeaving, type NodeCondition, type NodeRow } from '@synkti/client/view';
import type { DrainSteps } from '@synkti/core/drain/steps';

/** PT2M is the shortest notice that FIS accepts. */
const NOTICE_MS = 120_000;
/** The time between two reads. The times of most events are only as accurate. */
export const DRILL_POLL_MS = 2_000;
/** Time until one of two nodes in a slot terminates, as in a rehearsal, and until a read shows it. */
const SURPLUS_MS = 10_000 + DRILL_POLL_MS;

const TARGETS: Readonly<Record<Exclude<NodeCondition, 'ending'>, TargetState>> = {
  booting: 'initial',
  serving: 'healthy',
  unhealthy: 'unhealthy',
  draining: 'draining',
  drained: 'draining',
};

export interface HitProgress {
  readonly slot: number;
  readonly isDraining: boolean;
  readonly isGone: boolean;
  /** A replacement serves in its slot. */
  readonly isServing: boolean;
  readonly isReported: boolean;
}

interface DrillStart {
  /** The last read before the drill. */
  readonly view: ClusterView;
  /** IDs of the interrupted nodes. */
  readonly hits: readonly string[];
  readonly startedMs: number;
}

export class DrillObserver {
  readonly #start: DrillStart;
  readonly #events: TimelineEvent[] = [];
  /** The last state of each known node. `absent`: it terminates. */
  readonly #states = new Map<string, TargetState>();
  readonly #reports = new Map<string, DrainSteps>();

  constructor(start: DrillStart) {
    this.#start = start;
    // Nodes that left earlier are not part of the drill.
    for (const { instanceId } of start.view.ended) this.#states.set(instanceId, 'absent');
    for (const row of start.view.nodes) {
      if (isLeaving(row)) this.#states.set(row.node.instanceId, 'absent');
      else this.#observeNode(row, start.view, row.node.launchTimeMs);
    }
  }

  observe(view: ClusterView): void {
    const { atMs, nodes, ended } = view;
    // EC2 reports launch times in whole seconds.
    const launchedMs = ({ node }: NodeRow): number => Math.max(node.launchTimeMs, this.#start.startedMs);
    for (const row of nodes) this.#observeNode(row, view, launchedMs(row));
    // A node that is missing in a read may appear again, so only its state in EC2 counts.
    for (const { instanceId } of ended) this.#end(instanceId, atMs);
  }

  report(steps: DrainSteps, atMs: number): void {
    this.#reports.set(steps.instanceId, steps);
    this.#events.push({ atMs, type: 'drain-report', drainSteps: steps });
  }

  get progress(): readonly HitProgress[] {
    const events = this.#allEvents();
    const all = stories({ events });
    return incidentsOf({ events }).map(({ instanceId, slotLaunch, deregisteredMs, replacementServingMs }) => {
      const story = all.get(instanceId);
      return {
        slot: slotLaunch.slot,
        isDraining: deregisteredMs !== null,
        isGone: story !== undefined && endOf(story) !== null,
        isServing: replacementServingMs !== null,
        isReported: this.#reports.has(instanceId),
      };
    });
  }

  timeline(endedMs: number): Timeline {
    const { view, startedMs } = this.#start;
    const never = Number.POSITIVE_INFINITY;
    return {
      desired: view.spec.desired,
      removedSlots: view.spec.removedSlots ?? [],
      startedMs,
      endedMs,
      events: this.#allEvents(),
      traffic: null,
      limits: { firstActMs: never, failureMs: never, outageMs: never, surplusMs: SURPLUS_MS },
      leftovers: null,
      fromReads: true,
    };
  }

  /** FIS sends the notices immediately. The exact deadline is in the report of the node. */
  #allEvents(): TimelineEvent[] {
    const { hits, startedMs } = this.#start;
    const notices = hits.map((instanceId): TimelineEvent => {
      const deadlineMs = this.#reports.get(instanceId)?.deadlineMs ?? startedMs + NOTICE_MS;
      return { atMs: startedMs, type: 'notice', instanceId, deadlineMs };
    });
    return [...notices, ...this.#events].sort((a, b) => a.atMs - b.atMs);
  }

  #observeNode({ node, condition }: NodeRow, { atMs, unknownHealth }: ClusterView, launchedMs: number): void {
    const { instanceId, slotLaunch, zone, instanceType, lifecycle, templateVersion } = node;
    const before = this.#states.get(instanceId);
    if (before === undefined) {
      const info = { instanceId, slotLaunch, zone, instanceType, capacityType: lifecycle };
      const version = templateVersion === null ? {} : { templateVersion };
      this.#events.push({ atMs: launchedMs, type: 'launched', node: { ...info, ...version } });
    }
    if (condition === 'ending') {
      this.#end(instanceId, atMs);
      return;
    }
    const state = condition === 'serving' && unknownHealth !== null ? (before ?? 'initial') : TARGETS[condition];
    if (before === state || before === 'absent') return;
    this.#states.set(instanceId, state);
    this.#events.push({ atMs, type: 'target', instanceId, state });
  }

  #end(instanceId: string, atMs: number): void {
    if (this.#states.get(instanceId) === 'absent') return;
    this.#states.set(instanceId, 'absent');
    this.#events.push({ atMs, type: 'ending', instanceId });
  }
}
