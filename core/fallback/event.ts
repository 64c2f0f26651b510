/**
 * Parses the EventBridge events about instances that the functions receive through SQS. A message that cannot be used
 * is either `invalid`, which the caller logs as an error, or `irrelevant`, which it ignores. For the events that Synkti
 * itself publishes, see cluster-events.ts.
 */
import { instanceOf, SIGNAL_NAMES, SIGNALS, type Signal, type UnusableEvent } from '../interruption/signals.ts';
import { show } from '../text/format.ts';
import { isObject, type JsonObject, jsonIn } from '../text/json.ts';
import { type WallMs, wallMs } from '../time.ts';

export interface InstanceEvent {
  /** `ended` covers the states shutting-down, terminated, stopping, and stopped. */
  readonly kind: Signal | 'started' | 'ended';
  readonly instanceIds: readonly string[];
  readonly atMs: WallMs;
  /** Whether the instance has finished terminating or stopping, so that no further event about that will follow. */
  readonly isFinal: boolean;
}

/** SQS allows messages of 256 kB, but the longest of these events has only about 3 kB. */
const MAX_MESSAGE_LENGTH = 65_536;

const STATE_CHANGE_EVENT = 'aws.ec2/EC2 Instance State-change Notification';

const KIND_BY_STATE: ReadonlyMap<unknown, 'started' | 'ended'> = new Map([
  ['running', 'started'],
  ['shutting-down', 'ended'],
  ['terminated', 'ended'],
  ['stopping', 'ended'],
  ['stopped', 'ended'],
]);

export function readEvent(text: string): InstanceEvent | UnusableEvent {
  if (text.length > MAX_MESSAGE_LENGTH) return invalid(`It has ${text.length} characters.`);
  const json = jsonIn(text);
  if (json === undefined) return invalid('It is not valid JSON.');
  if (!isObject(json)) return invalid(`It is ${show(json)}.`);
  const { source, detail, time } = json;
  const detailType = json['detail-type'];
  if (typeof detailType !== 'string' || typeof source !== 'string') return invalid('It has no source or detail-type.');
  if (!isObject(detail)) return invalid('It has no detail.');
  const atMs = typeof time === 'string' && time.length <= 64 ? Date.parse(time) : Number.NaN;
  if (!Number.isFinite(atMs)) return invalid(`Its time is ${show(time)}.`);
  return readDetail(`${source}/${detailType}`, detail, wallMs(atMs));
}

function readDetail(eventType: string, detail: JsonObject, atMs: WallMs): InstanceEvent | UnusableEvent {
  const signal = SIGNAL_NAMES.find((name) => SIGNALS[name].event === eventType);
  if (signal === undefined && eventType !== STATE_CHANGE_EVENT) {
    return irrelevant(`The functions do not handle ${show(eventType)}.`);
  }
  const { state } = detail;
  const kind = signal ?? KIND_BY_STATE.get(state);
  if (kind === undefined) return irrelevant(`The instance is ${show(state)}.`);
  const instanceIds = signal === undefined ? instanceOf(detail) : SIGNALS[signal].readEvent(detail);
  if ('why' in instanceIds) return instanceIds;
  return { kind, instanceIds, atMs, isFinal: kind === 'ended' && (state === 'terminated' || state === 'stopped') };
}

const invalid = (reason: string): UnusableEvent => ({ kind: 'invalid', why: reason });
const irrelevant = (reason: string): UnusableEvent => ({ kind: 'irrelevant', why: reason });
