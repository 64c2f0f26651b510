/**
 * The signals that EC2 will or may interrupt a node, and how to read them. The agent polls them in IMDS. EventBridge
 * sends the same signals to the fallback functions.
 *
 * To add a signal, add an entry here, its cause in `causes.ts`, and its event pattern in `lib/fallback/fallback.ts`.
 */
import { show } from '../text/format.ts';
import { isObject, type JsonObject, jsonIn } from '../text/json.ts';
import { type WallMs, wallMs } from '../time.ts';

interface SignalSource {
  /** `drain`: the node drains immediately. `at-risk`: it continues to serve, and may get a replacement. */
  readonly result: 'drain' | 'at-risk';
  /** Path under /latest/meta-data/. */
  readonly imdsPath: string;
  /** Time between polls of the path in the instance metadata service. */
  readonly pollMs: number;
  /** Returns the notices in the body, or why it is invalid. */
  readonly readImds: (body: object) => Reading;
  /** Source and detail type of the event. */
  readonly event: string;
  readonly readEvent: (detail: JsonObject) => EventInstances;
}

export const SIGNALS = {
  interruption: {
    result: 'drain',
    imdsPath: 'spot/instance-action',
    // The notice comes only two minutes before the interruption. Others come minutes to weeks before.
    pollMs: 1_000,
    readImds: readSpotAction,
    event: 'aws.ec2/EC2 Spot Instance Interruption Warning',
    readEvent: instanceOf,
  },
  rebalance: {
    result: 'at-risk',
    imdsPath: 'events/recommendations/rebalance',
    pollMs: 2_000,
    readImds: readRebalance,
    event: 'aws.ec2/EC2 Instance Rebalance Recommendation',
    readEvent: instanceOf,
  },
  /** A scheduled event of the host: retirement, reboot, stop, or maintenance. */
  maintenance: {
    result: 'at-risk',
    imdsPath: 'events/maintenance/scheduled',
    pollMs: 5_000,
    readImds: readMaintenance,
    event: 'aws.health/AWS Health Event',
    readEvent: instancesOfChange,
  },
} satisfies Readonly<Record<string, SignalSource>>;

export type Signal = keyof typeof SIGNALS;
export const SIGNAL_NAMES = Object.keys(SIGNALS) as readonly Signal[];
type SignalWith<R extends SignalSource['result']> = {
  [S in Signal]: (typeof SIGNALS)[S]['result'] extends R ? S : never;
}[Signal];

/** EC2 reclaims the instance. */
export interface InterruptionNotice {
  readonly kind: SignalWith<'drain'>;
  readonly action: 'terminate' | 'stop' | 'hibernate';
  /** When EC2 reclaims the instance. Hibernation starts immediately, regardless of the time in the body. */
  readonly deadlineMs: WallMs;
}

/** An interruption is more likely than usual, or planned. */
export interface RiskNotice {
  readonly kind: SignalWith<'at-risk'>;
  /** Identifies a repeated notice. */
  readonly id: string;
  /** When AWS gave the notice; absent: unknown. */
  readonly atMs?: WallMs;
}

export type Notice = InterruptionNotice | RiskNotice;

export const isInterruption = (notice: Notice): notice is InterruptionNotice => SIGNALS[notice.kind].result === 'drain';

/** The notices, or why the answer of IMDS is unclear: then it is unknown whether there is a notice. */
export type Reading = readonly Notice[] | string;

/** An event that the functions cannot use. `irrelevant`: it is valid but needs no action. */
export interface UnusableEvent {
  readonly kind: 'invalid' | 'irrelevant';
  readonly why: string;
}

type EventInstances = readonly string[] | UnusableEvent;

/** Maximum body length. The longest real one, a list of scheduled events, has a few kB. */
const MAX_BODY = 65_536;
const MAX_EVENTS = 50;

/**
 * Reads an answer of IMDS. It answers 404 if there is no notice. The body of any other error is ignored, because error
 * pages have bodies too.
 */
export function readImds(signal: Signal, status: number, body: string): Reading {
  if (status === 404) return [];
  if (status !== 200) return status === 0 ? 'no answer' : `status ${status}`;
  if (body.length > MAX_BODY) return `the body is too long (${body.length} characters)`;
  const json = jsonIn(body);
  if (json === undefined) return 'not valid JSON';
  if (typeof json !== 'object' || json === null) return 'not an object';
  return SIGNALS[signal].readImds(json);
}

function readSpotAction(body: object): Reading {
  const { action, time } = body as { action?: unknown; time?: unknown };
  const deadlineMs = parseTime(time);
  if (action !== 'terminate' && action !== 'stop' && action !== 'hibernate') return `unknown action ${show(action)}`;
  if (deadlineMs === null) return `invalid time ${show(time)}`;
  return [{ kind: 'interruption', action, deadlineMs }];
}

function readRebalance(body: object): Reading {
  const noticeTimeMs = parseTime((body as { noticeTime?: unknown }).noticeTime);
  return noticeTimeMs === null
    ? 'invalid noticeTime'
    : [{ kind: 'rebalance', id: `${noticeTimeMs}`, atMs: noticeTimeMs }];
}

/**
 * Completed and canceled events stay in the list for a while, and are ignored. An active event has any code, because
 * AWS adds new ones.
 */
function readMaintenance(body: object): Reading {
  if (!Array.isArray(body)) return 'not a list of events';
  const active = body.slice(0, MAX_EVENTS).filter((event) => isObject(event) && event.State === 'active');
  if (active.some(({ EventId }) => typeof EventId !== 'string')) return 'an event without an ID';
  return active.map(({ EventId }) => ({ kind: 'maintenance', id: EventId }));
}

function parseTime(value: unknown): WallMs | null {
  if (typeof value !== 'string' || value.length > 64) return null;
  const ms = Date.parse(value);
  return Number.isFinite(ms) ? wallMs(ms) : null;
}

/** A Health event names the instances of one account and host. */
const MAX_INSTANCES = 100;
const INSTANCE_ID = /^i-[0-9a-f]{8,17}$/;

/** Uses the ID in the detail, because the `resources` of interruption notices are malformed. */
export function instanceOf(detail: JsonObject): EventInstances {
  const id = detail['instance-id'];
  if (typeof id === 'string' && INSTANCE_ID.test(id)) return [id];
  return { kind: 'invalid', why: `Its instance-id is ${show(id)}.` };
}

/** Each scheduled change of a host can disrupt its instances. */
function instancesOfChange({ service, eventTypeCategory, statusCode, affectedEntities }: JsonObject): EventInstances {
  if (service !== 'EC2' || eventTypeCategory !== 'scheduledChange')
    return { kind: 'irrelevant', why: 'It is not a scheduled change of EC2.' };
  if (statusCode === 'closed') return { kind: 'irrelevant', why: 'The change is complete.' };
  if (!Array.isArray(affectedEntities)) return { kind: 'invalid', why: 'Its affectedEntities is not a list.' };
  const ids = new Set<string>();
  for (const entity of affectedEntities.slice(0, MAX_INSTANCES)) {
    const id = isObject(entity) ? entity.entityValue : undefined;
    // The list can include other resources, such as dedicated hosts.
    if (typeof id === 'string' && INSTANCE_ID.test(id)) ids.add(id);
  }
  return ids.size === 0 ? { kind: 'irrelevant', why: 'It names no instance.' } : [...ids].sort();
}

/** EC2 sends an interruption notice two minutes before its deadline. */
export const NOTICE_MS = 120_000;
