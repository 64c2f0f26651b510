/** The data of the live page. Its texts are created outside the browser, where tests check them. */
import { timeText } from '@synkti/core/text/format';

/**
 * - booting: launched, but does not serve yet
 * - serving: its target is healthy
 * - unwell: it runs, but the load balancer reports it as unhealthy
 * - noticed: EC2 will interrupt it at `deadlineMs`
 * - draining: reported by the node. The reason and the deadline are not known yet
 * - dead: it failed without a notice
 * - ending, ended: EC2 terminates it, or has terminated it
 */
export type Condition = 'booting' | 'serving' | 'unwell' | 'noticed' | 'draining' | 'dead' | 'ending' | 'ended';

export interface NodeCard {
  readonly id: string;
  /** Null: the node has no slot. */
  readonly slot: number | null;
  /** `3.2`: slot and generation. */
  readonly slotLabel: string;
  readonly zone: string;
  readonly pool: string;
  readonly capacityType: 'spot' | 'on-demand';
  readonly condition: Condition;
  /** A sentence for tooltips and screen readers. */
  readonly label: string;
  /** Deadline of the current notice, in wall-clock ms. Null: no notice. */
  readonly deadlineMs: number | null;
  readonly atRisk: boolean;
  readonly cutOff: boolean;
  readonly hung: boolean;
  /** How many of the asked peers consider the node alive. Null: no peer was asked. */
  readonly seenBy: { readonly alive: number; readonly suspect: number; readonly asked: number } | null;
  /** Null: unknown. */
  readonly requests: number | null;
  readonly facts?: readonly (readonly [name: string, value: string, bad?: true])[];
}

export interface ZoneCard {
  readonly name: string;
  readonly pools: readonly string[];
  /** Its spot capacity was reclaimed. */
  readonly reclaimed: boolean;
}

export interface StepLine {
  readonly name: StepName;
  /** Milliseconds since the start of the incident. Null: not yet. */
  readonly afterMs: number | null;
  /** The time is only accurate to the polling interval. */
  readonly about?: boolean;
  /** Time limit of this step. Null: none or unknown. */
  readonly budgetMs: number | null;
  /** The step's own duration, if `budgetMs` does not count from the start of the incident. */
  readonly tookMs?: number;
  /** Replaces the usual explanation of the step. */
  readonly explanation?: string;
  /** It ended at its time limit, not by itself. */
  readonly timedOut?: boolean;
}

export interface IncidentCard {
  readonly id: string;
  /** Instance ID of the lost node. */
  readonly node: string;
  readonly slot: number;
  readonly title: string;
  readonly kind: 'announced' | 'silent';
  readonly atMs: number;
  /** When the replacement served. Null: the clock still runs. */
  readonly healedMs: number | null;
  /** Replaces the clock if the end time is unknown. */
  readonly overText?: string;
  readonly steps: readonly StepLine[];
}

export interface TrafficCard {
  /** Since the start, or in the displayed minutes. */
  readonly sent: number;
  readonly failed: number;
  /** Requests per second in the latest second or minute. */
  readonly rate: number;
  /** Latency in the same period. Null: no responses. */
  readonly p99Ms: number | null;
  /**
   * Set if the data is by minute, for the last hour, from CloudWatch. `at`: start of the latest minute, such as
   * `10:57 UTC`.
   */
  readonly byMinute?: { readonly at: string };
}

interface TaskNumbers {
  readonly submitted: number;
  readonly waiting: number;
  readonly running: number;
  readonly done: number;
  /** Failed or canceled. */
  readonly ended: number;
}

export interface TasksCard extends TaskNumbers {
  /** Counts that are a minimum, because the data is incomplete. */
  readonly atLeast?: readonly (keyof TaskNumbers)[];
}

export interface LogLine {
  readonly n: number;
  readonly stamp: string;
  readonly text: string;
  readonly act: boolean;
}

/** An additional number in the header. */
export interface FigureCard {
  readonly name: string;
  readonly value: string;
  readonly note: string;
  readonly bad: boolean;
}

interface IssueCard {
  readonly level: 'down' | 'risk' | 'waiting';
  readonly text: string;
}

/**
 * For a rehearsal: booting, playing, waiting, and over after its end was requested. For a cluster in AWS: live, or
 * trouble if the last poll failed.
 */
export type Stage = 'booting' | 'playing' | 'waiting' | 'over' | 'live' | 'trouble';

/** Everything except the nodes, in parts that change independently. */
export interface PictureParts {
  readonly head: {
    readonly title: string;
    readonly stage: Stage;
    readonly stageText: string;
    readonly desired: number;
    readonly serving: number;
    /** This is null for the local cluster, whose node is the user's machine. */
    readonly spot: number | null;
    readonly onDemand: number;
    readonly partitioned: boolean;
    /** The page can act on nodes. */
    readonly acts: boolean;
    /** Shell commands for a node, with `{id}` in place of its ID. */
    readonly commands: readonly { readonly name: string; readonly text: string }[];
    readonly figures: readonly FigureCard[];
  };
  /** The most severe issues first. Null: this page shows no issues. */
  readonly issues: readonly IssueCard[] | null;
  readonly zones: readonly ZoneCard[];
  readonly traffic: TrafficCard | null;
  /** Null: no data yet. */
  readonly axis: AxisCard | null;
  readonly tasks: TasksCard | null;
  /**
   * Null: there is no table of tasks. The page asks for its rows again when `polls` changes. `isMain` says that the
   * cluster runs nothing else.
   */
  readonly board: { readonly polls: number; readonly isMain: boolean } | null;
  readonly incidents: readonly IncidentCard[];
  readonly lines: readonly LogLine[];
}

export interface Picture {
  /** Wall clock of this machine, for the clocks of the page. */
  readonly nowMs: number;
  /** By slot, then generation. */
  readonly nodes: readonly NodeCard[];
  readonly parts: PictureParts;
}

export interface Change {
  readonly nowMs: number;
  readonly nodes: readonly NodeCard[];
  readonly gone: readonly string[];
  readonly parts: Partial<PictureParts>;
}

/** The server sends a beat this often, so that the page can tell an idle server from a stopped one. */
export const BEAT_MS = 5_000;
export const MAX_NODES = 400;
export const MAX_INCIDENTS = 24;
export const MAX_LINES = 60;

/** Returns null if nothing changed. */
export function changeOf(before: Picture, after: Picture): Change | null {
  const known = new Map(before.nodes.map((node) => [node.id, JSON.stringify(node)]));
  const nodes = after.nodes.filter((node) => known.get(node.id) !== JSON.stringify(node));
  const there = new Set(after.nodes.map((node) => node.id));
  const gone = before.nodes.filter((node) => !there.has(node.id)).map((node) => node.id);
  const names = Object.keys(after.parts) as (keyof PictureParts)[];
  const changed = names.filter((name) => JSON.stringify(before.parts[name]) !== JSON.stringify(after.parts[name]));
  if (nodes.length + gone.length + changed.length === 0) return null;
  const parts = Object.fromEntries(changed.map((name) => [name, after.parts[name]])) as Partial<PictureParts>;
  return { nowMs: after.nowMs, nodes, gone, parts };
}

export interface Samples {
  /** Wall-clock time of the first value. */
  readonly startMs: number;
  readonly everyMs: number;
  /** Requests per second, oldest first. Null: unknown. */
  readonly requests: readonly (number | null)[];
  readonly failed: readonly number[];
  /** Healthy nodes. Null: unknown. */
  readonly healthy: readonly (number | null)[];
}

export interface AxisCard extends Samples {
  readonly endMs: number;
  readonly ticks: readonly { readonly atMs: number; readonly text: string }[];
}

/** The axis is at least this long, so that the first values do not fill it. */
const MIN_VALUES = 30;
const MAX_TICKS = 7;
const TICK_SECONDS = [10, 20, 30, 60, 120, 300, 600];

/** @param zeroMs start of the displayed times. Null: show the time of day in UTC */
export function axisOf(samples: Samples, zeroMs: number | null): AxisCard {
  const { startMs, everyMs, healthy } = samples;
  const endMs = startMs + everyMs * Math.max(MIN_VALUES, healthy.length);
  const seconds = TICK_SECONDS.find((one) => endMs - startMs <= one * 1_000 * MAX_TICKS) ?? 3_600;
  const tickMs = seconds * 1_000;
  const from = zeroMs ?? 0;
  const ticks: { atMs: number; text: string }[] = [];
  // The text is to the right of its tick, so the last one needs room.
  const lastMs = endMs - (endMs - startMs) / 20;
  for (let atMs = from + Math.ceil((startMs - from) / tickMs) * tickMs; atMs < lastMs; atMs += tickMs) {
    ticks.push({ atMs, text: zeroMs === null ? timeText(atMs).slice(11, 16) : `${(atMs - zeroMs) / 1_000} s` });
  }
  return { ...samples, endMs, ticks };
}

/** The steps of an incident, with an explanation for readers who see Synkti for the first time. */
export const STEPS = {
  'notice received': 'EC2 announces that it will take the node back. The agent on the node reads this notice.',
  'peers notified': 'The other nodes know that this node will stop.',
  'replacement requested': 'An agent launches a new node immediately, because a start takes the most time.',
  'replacement already launched': 'A rollout or another planned replacement had already launched the next node.',
  'replacement launched': 'EC2 starts a new node for the same slot.',
  deregistered: 'The load balancer sends new requests to the other nodes.',
  'removed by the load balancer': 'Health checks fail, so the load balancer sends requests to the other nodes.',
  'no requests in progress': 'The node has answered all of its requests.',
  'wait for requests ended': 'The drain continues, although requests or connections are open.',
  stopped: 'The workload has received its stop signal, and has ended.',
  'drained and stopped': 'The node answers its open requests. Only then does the workload stop.',
  'tasks stopped': 'The tasks stop. Other nodes continue them from their last checkpoints.',
  'workloads stopped': 'The workloads have received their stop signal, and have ended.',
  'replacement is ready': 'The workloads of the new node are healthy.',
  terminated: 'EC2 has terminated the node.',
  'replacement serves': 'The new node is healthy and receives requests.',
  'replacement polls for tasks': 'The new node is ready and runs tasks.',
} as const;

export type StepName = keyof typeof STEPS;
