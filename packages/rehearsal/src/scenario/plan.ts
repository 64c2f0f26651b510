import { countText } from '@synkti/core/text/format';
import type { Shortage } from '@synkti/emulator';

/** The actions of a scenario with their times. An action names slots, and affects the nodes in these slots at that time. */
export type Action =
  /** EC2 interrupts the nodes. `announced`: with a notice, which has the usual length unless `noticeMs` is set. */
  | {
      readonly type: 'interrupt';
      readonly slots: readonly number[];
      readonly announced: boolean;
      readonly noticeMs?: number;
    }
  /** The nodes fail without notice. */
  | { readonly type: 'kill'; readonly slots: readonly number[] }
  | { readonly type: 'rebalance'; readonly slots: readonly number[] }
  /** EC2 interrupts every spot node of a zone, which then has no spot capacity until the end of the run. */
  | { readonly type: 'reclaim-zone'; readonly zone: string; readonly announced: boolean }
  | { readonly type: 'partition'; readonly groups: readonly (readonly number[])[] }
  | { readonly type: 'heal' }
  /** Suspends all processes of the nodes for `lastsMs`. */
  | { readonly type: 'pause'; readonly slots: readonly number[]; readonly lastsMs: number }
  /** Sets the spot capacity of a zone. EC2 interrupts nodes beyond it. Null: unlimited. */
  | { readonly type: 'capacity'; readonly zone: string; readonly nodes: number | null; readonly announced: boolean }
  /** Launches in these pools fail, but running nodes continue. `nodes` null: the shortage ends. */
  | { readonly type: 'shortage'; readonly pool: PoolFilter; readonly name: string; readonly nodes: number | null }
  /** Agents hang until the end, while their workloads serve. */
  | { readonly type: 'kill-agent'; readonly slots: readonly number[] | 'all' }
  /** EC2 interrupts nodes, and the queues of the functions have no delay. */
  | { readonly type: 'race'; readonly slots: readonly number[] }
  /** Deploys the stack with a new launch template version. */
  | { readonly type: 'update' }
  /** Deploys the current app over the one in production, or the other way round after the nodes have been replaced. */
  | { readonly type: 'deploy'; readonly app: DeployedApp }
  /** Deploys the stack with another number of nodes. */
  | { readonly type: 'scale'; readonly nodes: number }
  /** Stops the traffic and deletes the stack. */
  | { readonly type: 'delete' };

/** `former`: the version that runs in production. */
export type DeployedApp = 'current' | 'former';

/** Missing fields match all pools. */
export type PoolFilter = Pick<Shortage, 'instanceType' | 'size' | 'zone' | 'capacityType'>;

export interface PlannedAction {
  /** Milliseconds after the start of the scenario. */
  readonly atMs: number;
  readonly act: Action;
}

/** In chronological order. Actions with the same time keep their order. */
export const inOrder = (acts: readonly PlannedAction[]): PlannedAction[] => [...acts].sort((a, b) => a.atMs - b.atMs);

const list = (slots: readonly number[]): string =>
  `slot${slots.length === 1 ? '' : 's'} ${slots.length < 3 ? slots.join(' and ') : slots.join(', ')}`;

/** Describes an action in one line. */
export function describeAction(act: Action): string {
  switch (act.type) {
    case 'interrupt':
      return `interruption of ${list(act.slots)}${act.announced ? '' : ', without a notice'}`;
    case 'kill':
      return `failure of ${list(act.slots)} without notice`;
    case 'rebalance':
      return `rebalance recommendation for ${list(act.slots)}`;
    case 'reclaim-zone':
      return `interruption of all spot nodes in ${act.zone}${act.announced ? '' : ', without a notice'}`;
    case 'partition':
      return `network partition: ${act.groups.map((g) => g.join(',')).join(' | ')}`;
    case 'heal':
      return 'end of the network partition';
    case 'pause':
      return `suspension of ${list(act.slots)} for ${act.lastsMs / 1_000} s`;
    case 'capacity':
      return act.nodes === null ? `spot capacity returns in ${act.zone}` : `spot capacity in ${act.zone}: ${act.nodes}`;
    case 'shortage':
      return act.nodes === null ? `capacity returns: ${act.name}` : `no capacity: ${act.name}`;
    case 'kill-agent':
      return act.slots === 'all' ? 'all agents hang' : `the agent of slot ${act.slots.join(', ')} hangs`;
    case 'race':
      return `interruption of slot ${act.slots.join(', ')}: agent and functions react at the same time`;
    case 'update':
      return 'stack update: a new launch template version';
    case 'deploy':
      return act.app === 'current' ? 'deployment of the current app' : 'rollback: deployment of the former app';
    case 'scale':
      return `stack update: ${countText(act.nodes, 'node')}`;
    case 'delete':
      return 'the traffic stops, and the stack is deleted';
  }
}

export interface Scenario {
  readonly title: string;
  readonly acts: readonly PlannedAction[];
  /** Initial spot capacity by zone. Null: unlimited, as in other zones. */
  readonly atStart: readonly { readonly zone: string; readonly nodes: number | null }[];
  /** Minimum length of the scenario. */
  readonly lengthMs: number;
}
