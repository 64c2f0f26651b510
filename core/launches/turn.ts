/**
 * Settles which node may start a voluntary replacement. The whole cluster makes at most one attempt, or one batch, in each
 * `reconcileMs`. Only a node that is due takes part, so a cluster in which none is makes no calls for this.
 *
 * The turn record in S3 has one rule: **for one interval after each write, only the slot that it names may act.** A node that
 * may act lists the cluster and plans (voluntary.ts). It then writes the record, on the condition that nobody else has:
 *
 * - If the plan is for its own slot, it counts an attempt, names no slot, and launches.
 * - Otherwise it names the slot of the plan, if there is one. That saves the other nodes their listings.
 *
 * A node that hangs or is lost thus holds nobody up. The age of the record is measured by S3's clock alone.
 */
import { type CloudError, isDenied, type NodeView, type StoredText } from '../cloud/calls.ts';
import { type CloudScript, call, conditionalUpdate, now } from '../cloud/script.ts';
import { FORMAT } from '../formats.ts';
import { findNodes, isHolder } from '../slots/nodes.ts';
import { type Field, orNull, read } from '../spec/field.ts';
import type { Spec } from '../spec/spec.ts';
import { after, type WallMs } from '../time.ts';
import { SECOND_MS } from '../units.ts';
import { slotOf, type ZoneFacts } from './candidates.ts';
import { type FillAction, type FillResult, fillInBatches } from './fill.ts';
import { readReleaseRecord } from './versions.ts';
import { occupancyOf, planIfComplete } from './voluntary.ts';

export interface TurnRecord {
  /** The slot whose turn it is, or null if all have to wait. */
  readonly slot: number | null;
  /** Counts the attempts, so that the reconciler can tell whether the agents make any. */
  readonly attempts: number;
  /** Why the last attempt of an agent got no node, or null if it got one. The reconciler turns this into alarms. */
  readonly failure: (CloudError & { readonly atMs: number }) | null;
}

const NO_TURN: TurnRecord = { slot: null, attempts: 0, failure: null };
/** Keeps the record small. */
const MAX_MESSAGE_LENGTH = 500;
/** As long as the reconciler has for its launches. */
const TURN_MS = 90 * SECOND_MS;

const count = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);
const anyText = (field: Field): string => field.text(/^/, 'a text');

/** A record that is missing or invalid has no attempts. */
export function turnIn(stored: StoredText | null): TurnRecord {
  const failure = (field: Field) =>
    field.fields({ kind: (kind) => kind.word<CloudError['kind']>(), code: anyText, message: anyText, atMs: count });
  const record = read('turn record', stored?.text ?? '', (field) =>
    field.kept({ slot: orNull(count), attempts: count, failure: orNull(failure) }),
  );
  return record.ok ? record.value : NO_TURN;
}

export const writeTurn = ({ bucket }: Spec, record: TurnRecord, etag: string | null) =>
  ({ op: 'writeTurn', bucket, body: JSON.stringify({ ...record, format: FORMAT.turnRecord }), etag }) as const;

export const withAttempt = (record: TurnRecord): TurnRecord => ({
  ...record,
  slot: null,
  attempts: record.attempts + 1,
});

type Agent = Pick<NodeView, 'instanceId' | 'slotLaunch'>;
type Cluster = Pick<ZoneFacts, 'spec' | 'specChangedMs'>;

export interface TurnResult {
  /** How long the node should wait before it tries again. */
  readonly waitMs: number;
  /** The first launch of the attempt, if the node has made one. */
  readonly action?: FillAction | undefined;
  readonly filled?: readonly FillResult[];
}

interface Look {
  readonly waitMs: number;
  readonly turn?: { readonly actions: readonly FillAction[]; readonly nodes: readonly NodeView[] };
}

/** Starts the replacement of this node if it is allowed, and if no other node comes first. */
export function* takeTurn(agent: Agent, cluster: Cluster): CloudScript<TurnResult> {
  const { spec } = cluster;
  const waitMs = spec.policy.reconcileMs;
  // This counts from before the plan, so that a node which has hung does not act on an old one.
  const untilMs = after((yield* now()).nowMs, TURN_MS);
  const look = yield* conditionalUpdate(() => lookAround(agent, cluster));
  if (look?.turn === undefined) return look ?? { waitMs };
  const { actions, nodes } = look.turn;
  const filled = yield* fillInBatches(actions, spec, { untilMs, configRetryMs: 0, launchedBy: 'agent', agent, nodes });
  const { wallMs } = yield* now();
  yield* conditionalUpdate(() => recordOutcome(spec, filled, wallMs));
  return { waitMs, action: actions[0], filled };
}

function* lookAround(agent: Agent, cluster: Cluster) {
  const { spec } = cluster;
  const { reconcileMs } = spec.policy;
  const stored = yield* call({ op: 'readTurn', bucket: spec.bucket });
  if (!stored.ok) return null;
  const record = turnIn(stored.value);
  const wallMs = stored.value?.awsNowMs ?? (yield* now()).wallMs;
  const leftMs = stored.value === null ? 0 : stored.value.changedMs + reconcileMs - wallMs;
  if (leftMs > 0 && record.slot !== slotOf(agent)) return { result: { waitMs: leftMs } as Look };

  const listing = yield* call(findNodes(spec));
  if (!listing.ok) return null;
  const nodes = listing.value;
  const facts = { ...cluster, nodes, wallMs, release: yield* readReleaseRecord(spec) };
  const actions = planIfComplete(facts, occupancyOf(spec, nodes.filter(isHolder)))?.actions ?? [];
  const slot = actions[0]?.slotLaunch.slot ?? null;
  const isOwn = slot === slotOf(agent);
  const write = writeTurn(spec, isOwn ? withAttempt(record) : { ...record, slot }, stored.value?.etag ?? null);
  return { write, result: { waitMs: reconcileMs, ...(isOwn && { turn: { actions, nodes } }) } as Look };
}

/** A launch that EC2 has denied is no attempt, so the reconciler stands in. Its role has fewer conditions. */
function* recordOutcome(spec: Spec, filled: readonly FillResult[], atMs: WallMs) {
  const error = lastError(filled);
  const stored = yield* call({ op: 'readTurn', bucket: spec.bucket });
  if (!stored.ok || stored.value === null) return null;
  const record = turnIn(stored.value);
  if (error === null && record.failure === null) return null;
  const next =
    error !== null && isDenied(error)
      ? { ...record, attempts: Math.max(0, record.attempts - 1), failure: null }
      : { ...record, failure: error && { ...error, message: error.message.slice(0, MAX_MESSAGE_LENGTH), atMs } };
  return { write: writeTurn(spec, next, stored.value.etag), result: null };
}

export const lastError = (filled: readonly FillResult[]): CloudError | null =>
  filled.findLast(({ error }) => error !== null)?.error ?? null;
