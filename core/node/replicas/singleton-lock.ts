/**
 * The lock that keeps a singleton from running twice. Gossip cannot guarantee that, because nodes that start together,
 * or that a partition separates, do not know of each other. The lock is an object in S3 that names its holder, and only
 * conditional writes change it.
 *
 * - A node starts the workload only after its own write has succeeded, so a delayed earlier write cannot take effect.
 * - The holder releases the lock when no process of the workload is left.
 * - Another node takes the lock away only if EC2 reports that the holder has ended. The lock does not expire, so an S3
 *   outage stops no workload, and a holder makes no calls to keep it.
 */
import type { Outcome } from '../../cloud/calls.ts';
import { FORMAT } from '../../formats.ts';
import { member } from '../../gossip/gossip.ts';
import { invariant } from '../../invariant.ts';
import { isObject, jsonIn } from '../../text/json.ts';
import { after } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import type { Writable } from '../access.ts';
import { isCallPending, sendCall } from '../calls.ts';
import type { Step } from '../step.ts';
import type { Singleton, StoredLock } from './singleton-state.ts';
import { runsOnPeer } from './singletons.ts';

/**
 * EC2 lists a new instance late, and forgets an ended one. If EC2 does not know the holder of a lock that is this old,
 * the holder has ended.
 */
const FORGOTTEN_AFTER_MS = 10 * MINUTE_MS;

/** The fields that working with a lock changes. The singletons are part of `replicas`. */
type LockFields = 'replicas' | 'calls';

/** Acquires the locks of the singletons that this node runs or wants to start, and releases the others. */
export function reconcileLocks(state: Writable<'replicas' | 'calls'>, step: Step): void {
  if (state.phase === 'checking') return;
  for (const singleton of state.replicas.singletons.values()) {
    if (isCallPending(state, callPurpose(singleton)) || step.scheduleIfFuture(singleton.retryMs)) continue;
    const workload = state.workloads.get(singleton.name);
    // A replica can be running without the lock if it started before the spec made it a singleton.
    const hasProcess = workload?.started === true && workload.status.health !== 'stopped';
    const isWanted = singleton.lockRequestStep === state.stepNumber || hasProcess;
    if (singleton.holdsLock || singleton.stored?.holder === state.identity.id) {
      confirmOrRelease(state, singleton, isWanted, step);
    } else if (runsOnPeer(state, singleton.name)) {
      // There is no point in polling the lock now, and it will have changed by the time the peer is done.
      singleton.stored = null;
    } else if (isWanted || singleton.mayBeHolder) {
      watchOrAcquire(state, singleton, isWanted, step);
    }
  }
}

const callPurpose = ({ name }: Singleton): string => `lock ${name}`;

/**
 * Handles a lock that names this node. Only a write of its own lets the node start the workload, so it writes again.
 */
function confirmOrRelease(state: Writable<LockFields>, singleton: Singleton, isWanted: boolean, step: Step): void {
  if (isWanted && !singleton.holdsLock) writeLock(state, singleton, state.identity.id, step);
  else if (!isWanted && !singleton.isInherited) writeLock(state, singleton, null, step);
}

/** Polls a lock that is not known to name this node, and takes it if it is wanted and free. */
function watchOrAcquire(state: Writable<LockFields>, singleton: Singleton, isWanted: boolean, step: Step): void {
  const { proofPollMs, recheckMs } = state.timings;
  if (isWanted && singleton.stored !== null) {
    const { holder, etag } = singleton.stored;
    if (holder === null || etag === singleton.abandonedEtag) {
      writeLock(state, singleton, state.identity.id, step);
      return;
    }
    const isUnreachable = member(state.gossip, holder)?.status !== 'alive';
    if (isUnreachable && !step.scheduleIfFuture(after(singleton.lastHolderCheckMs, proofPollMs))) {
      checkHolder(state, singleton, holder, singleton.stored, step);
      return;
    }
  }
  if (!step.scheduleIfFuture(after(singleton.lastReadMs, isWanted ? proofPollMs : recheckMs))) {
    readLock(state, singleton, step);
  }
}

function readLock(state: Writable<LockFields>, singleton: Singleton, step: Step): void {
  singleton.lastReadMs = step.nowMs;
  const onResponse = ({ identity }: Writable<'replicas'>, outcome: Outcome<'readLock'>): void => {
    if (!outcome.ok) return;
    // A missing or unreadable lock is free.
    const { text = '', etag = null, changedMs = null } = outcome.value ?? {};
    const record = jsonIn(text);
    const holder = isObject(record) && typeof record.holder === 'string' ? record.holder : null;
    singleton.stored = { holder, etag, changedMs };
    if (singleton.hasWritten) return;
    singleton.isInherited = holder === identity.id;
    singleton.mayBeHolder = singleton.isInherited;
  };
  const call = { op: 'readLock', bucket: state.spec.bucket, workload: singleton.name } as const;
  sendCall(state, callPurpose(singleton), call, onResponse, step);
}

/** Asks EC2 whether a holder that gossip does not reach has ended. */
function checkHolder(
  state: Writable<LockFields>,
  singleton: Singleton,
  holder: string,
  { etag, changedMs }: StoredLock,
  step: Step,
): void {
  singleton.lastHolderCheckMs = step.nowMs;
  const onResponse = ({ timings }: Writable<'replicas'>, outcome: Outcome<'describeNode'>, later: Step): void => {
    if (!outcome.ok) return;
    const instanceState = outcome.value?.state ?? null;
    const lockAgeMs = later.wallMs - (changedMs ?? later.wallMs);
    const isForgotten = instanceState === null && lockAgeMs > FORGOTTEN_AFTER_MS;
    // EC2's answers lag, so the holder of a fresh lock may have started again.
    const isStopped = instanceState === 'stopped' && lockAgeMs > timings.visibleMs;
    // `shutting-down` is not enough, because such an instance can still run programs.
    if (isForgotten || isStopped || instanceState === 'terminated') {
      singleton.abandonedEtag = etag;
    } else if (singleton.loggedHolder !== holder) {
      singleton.loggedHolder = holder;
      later.log('warn', 'singleton-waiting', { workload: singleton.name, holder, state: instanceState });
    }
  };
  sendCall(state, callPurpose(singleton), { op: 'describeNode', instanceId: holder }, onResponse, step);
}

/** @param holder this node's ID to acquire the lock, or null to release it */
function writeLock(state: Writable<LockFields>, singleton: Singleton, holder: string | null, step: Step): void {
  const { name: workload, stored } = singleton;
  invariant(stored !== null, 'A lock is written only on the basis of a known version.');
  singleton.holdsLock = false;
  singleton.hasWritten = true;
  singleton.stored = null;
  // The time makes each body unique. S3 gives equal bodies the same ETag, which would defeat the condition.
  const body = JSON.stringify({ format: FORMAT.lockRecord, holder, by: state.identity.id, atMs: step.wallMs });
  const onResponse = ({ timings }: Writable<'replicas'>, outcome: Outcome<'writeLock'>, later: Step): void => {
    if (outcome.ok) {
      singleton.stored = { holder, etag: outcome.value.etag, changedMs: later.wallMs };
      singleton.holdsLock = holder !== null;
      singleton.mayBeHolder = false;
      later.log('info', holder === null ? 'singleton-released' : 'singleton-acquired', { workload });
      return;
    }
    // Even a conflict can hide a success, because the SDK retries a request whose response was lost. Backdating the
    // last read makes the next one due right after the pause.
    singleton.mayBeHolder = true;
    singleton.lastReadMs = after(later.nowMs, -timings.recheckMs);
    singleton.retryMs = later.wakeIn(timings.vacancySettleMs);
  };
  const call = { op: 'writeLock', bucket: state.spec.bucket, workload, body, etag: stored?.etag ?? null } as const;
  sendCall(state, callPurpose(singleton), call, onResponse, step);
}
