/**
 * Counts the waiting and running tasks for the dashboard. It needs no node, because a queue without nodes is the one
 * that an operator most wants to see. Listings tell almost everything, and their limits bound the cost.
 */
import type { ListedObject } from '../cloud/fallback-calls.ts';
import { call, type Script } from '../cloud/script.ts';
import { expandOpenKey, parseArrayPart } from '../tasks/queue/arrays/arrays.ts';
import { classifyTask, isFinal, type QueueState } from '../tasks/queue/classify.ts';
import { LEASES, leaseKey, OPEN, parseArrayKey } from '../tasks/queue/keys.ts';
import { parseLease } from '../tasks/queue/parse.ts';
import type { WallMs } from '../time.ts';
import { MIB } from '../units.ts';
import { readWithin } from './read-budget.ts';

const PAGE_SIZE = 1_000;
/** These two limits are part of the dashboard's price in docs/cost.md. The second applies to parts and to leases. */
const MAX_PAGES = 2;
const MAX_READS = 10;

export interface QueueFigures {
  readonly waiting: number;
  readonly running: number;
  /** It is 0 if no task waits. */
  readonly oldestWaitMs: number;
}

/** Returns null if the queue cannot be listed. */
export function* readQueueFigures(bucket: string, leaseMs: number, wallMs: WallMs): Script<QueueFigures | null> {
  const open = yield* list(bucket, OPEN);
  const leases = open?.length ? yield* list(bucket, LEASES) : [];
  if (open === null || leases === null) return null;
  const stateOf = (listed: ListedObject | undefined, text = ''): QueueState => {
    const read = text === '' ? null : parseLease(text);
    const lease = read?.ok ? read.value : null;
    return classifyTask(listed && { bytes: listed.bytes, ageMs: wallMs - listed.modifiedMs, lease }, leaseMs);
  };
  // A key does not tell which members of a part have ended, or whether a silent lease has ended or lost its node.
  const parts = open.filter(({ key }) => parseArrayKey(key) !== null).slice(0, MAX_READS);
  const silent = leases.filter((lease) => stateOf(lease) === 'silent').slice(0, MAX_READS);
  const texts = yield* readWithin({ bytesLeft: 4 * MIB }, bucket, [...parts, ...silent], MIB);
  const leaseByKey = new Map(leases.map((lease) => [lease.key, lease]));
  const figures = { waiting: 0, running: 0, oldestWaitMs: 0 };
  for (const { key, modifiedMs } of open) {
    const part = parseArrayPart(texts.get(key) ?? '');
    // A single task enters the queue when its dependencies are done. Parts are rewritten as their members end.
    const queuedMs = parseArrayKey(key)?.submittedMs ?? modifiedMs;
    for (const task of expandOpenKey(key, part.ok ? part.value.open : undefined)) {
      const lease = leaseByKey.get(leaseKey(task));
      const state = stateOf(lease, texts.get(leaseKey(task)));
      if (state === 'running') figures.running++;
      else if (!isFinal(state)) {
        figures.waiting++;
        figures.oldestWaitMs = Math.max(figures.oldestWaitMs, wallMs - (lease?.modifiedMs ?? queuedMs));
      }
    }
  }
  return figures;
}

function* list(bucket: string, prefix: string): Script<readonly ListedObject[] | null> {
  const found: ListedObject[] = [];
  for (let pages = 0; pages < MAX_PAGES; pages++) {
    const page = yield* call({
      op: 'findObjects',
      bucket,
      prefix,
      after: found.at(-1)?.key ?? prefix,
      limit: PAGE_SIZE,
    });
    if (!page.ok) return null;
    found.push(...page.value.objects);
    if (!page.value.more) break;
  }
  return found;
}
