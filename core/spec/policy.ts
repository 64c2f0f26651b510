/**
 * The fields of a cluster's policy. Each entry defines the type, the default, and the reader of a field. To add a field,
 * add an entry and the code that obeys it. `lib/failover.ts` and `lib/spec-json.ts` contain the fields that users set.
 */
import { type WallMs, wallMs } from '../time.ts';
import type { Field } from './field.ts';

interface PolicyField<T> {
  /** Value of an absent field. */
  readonly default: T;
  readonly read: (field: Field) => T;
  /** True for times that a rehearsal shortens. */
  readonly shortenInRehearsal?: boolean;
}

/** A duration in ms, of at most one day. */
const duration = (value: number): PolicyField<number> => ({
  default: value,
  read: (field) => field.integer(0, 86_400_000),
  shortenInRehearsal: true,
});

const optionalDuration: PolicyField<number | null> = { ...duration(0), default: null };

/** A choice that this release does not know counts as absent. */
const oneOf = <T extends string>(value: NoInfer<T>, choices: readonly T[]): PolicyField<T> => ({
  default: value,
  read(field) {
    const word: string = field.word();
    return choices.find((choice) => choice === word) ?? value;
  },
});

/** The last time that a Date can hold, in milliseconds since 1970. */
const MAX_DATE_MS = 8_640_000_000_000_000;

export const POLICY = {
  /** The reaction to a rebalance recommendation. */
  rebalance: oneOf('standby', ['ignore', 'standby', 'replace']),
  /** How long a node stays at risk after a recommendation. */
  atRiskMs: duration(600_000),
  /**
   * Minimum time that a workload serves after its deregistration. An ALB may still send requests for 10 to 25 s.
   */
  keepServingMs: duration(25_000),
  /**
   * The time after a deregistration at which the load balancers cut their connections to a node, as in the target group
   * with the longest delay. Null: it is unknown.
   */
  deregistrationDelayMs: optionalDuration,
  /**
   * How long requests need from a deregistration until the stop signal. An interrupted node may use the rest of its notice to wait
   * for its replacement. Null: they may need the whole notice.
   */
  requestMs: optionalDuration,
  /** Total time of a drain without a deadline. */
  drainMs: duration(120_000),
  /** Replaces `drainMs` for a node whose requests are not worth that wait, and for a deletion. Null: `drainMs` applies. */
  hurriedDrainMs: optionalDuration,
  /** How long a scale-in or an update waits for tasks without checkpoints before the node drains. */
  taskWaitMs: { ...duration(43_200_000), shortenInRehearsal: false },
  /** An unresponsive node is replaced after this time. */
  unresponsiveTimeoutMs: duration(600_000),
  /** A launched node that does not join is replaced after this time. */
  bootTimeoutMs: duration(600_000),
  /**
   * How long a new version must stay healthy on its first node, which gets this time beyond its boot timeout. Null: the
   * node's `provingMs` applies.
   */
  trialMs: optionalDuration,
  /** The interval of the reconciler, and the least time between two voluntary replacements: see launches/turn.ts. */
  reconcileMs: { ...duration(300_000), read: (field: Field): number => field.integer(1, 86_400_000) },
  /** Restarts workloads that stay unhealthy, and replaces their nodes if that does not help. */
  repair: { default: true, read: (field: Field): boolean => field.boolean(true) },
  /**
   * Pauses voluntary disruptions: updates, scale-in, early replacement, and return to spot. Failed nodes are still
   * replaced.
   */
  paused: { default: false, read: (field: Field): boolean => field.boolean(false) },
  /** The pause ends at this time; null: it lasts until a user resumes the cluster. */
  pausedUntilMs: { default: null, read: (field: Field): WallMs | null => wallMs(field.integer(0, MAX_DATE_MS)) },
  /**
   * Which tasks may start. `finish`: all that fit. `evacuate`: only as many as the other nodes could take over
   * immediately if the largest pool were lost. This keeps an equal amount of memory free.
   */
  admission: oneOf('finish', ['finish', 'evacuate']),
};

export type PolicySpec = { readonly [K in keyof typeof POLICY]: ReturnType<(typeof POLICY)[K]['read']> };

/** The boot timeout of a node that may be on trial. Such a node does not report that it serves until it has passed. */
export const trialTimeoutMs = ({ bootTimeoutMs, trialMs }: BootPolicy): number => bootTimeoutMs + (trialMs ?? 0);

export type BootPolicy = Pick<PolicySpec, 'bootTimeoutMs'> & Partial<Pick<PolicySpec, 'trialMs'>>;

const withValues = (valueFor: (entry: PolicyField<unknown>, name: string) => unknown): PolicySpec =>
  Object.fromEntries(Object.entries(POLICY).map(([name, entry]) => [name, valueFor(entry, name)])) as PolicySpec;

export const DEFAULT_POLICY = withValues((entry) => entry.default);

export function readPolicy(field: Field): PolicySpec {
  if (field.absent) return DEFAULT_POLICY;
  return withValues((entry, name) => (field.at(name).absent ? entry.default : entry.read(field.at(name))));
}
