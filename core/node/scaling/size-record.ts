/**
 * Keeps this node's copy of the size record up to date. The record is an object in S3 that holds the current size of a
 * cluster that scales with its load. Each node publishes the revision that it knows, and reads the record when a peer
 * publishes a newer one. scaling.ts decides when to change it.
 */

import type { Outcome } from '../../cloud/calls.ts';
import { liveMembers } from '../../gossip/gossip.ts';
import { randomInt } from '../../rng.ts';
import { createScaler } from '../../scaling/scaler.ts';
import { parseSize, type SizeRecord, sizedSpec, sizeText } from '../../scaling/size.ts';
import { slotsOf } from '../../spec/spec.ts';
import { after, earliest, NEVER } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { noteAwsTime } from '../aws-time.ts';
import { isCallPending, sendCall } from '../calls.ts';
import { isPoller } from '../peers/membership.ts';
import type { Step } from '../step.ts';

/** Spreads out the reads of nodes that learn of a newer size at the same time. */
const READ_JITTER_MS = 500;
/** How long the node waits before it reads the record after a write with an unclear result. */
const READ_AFTER_FAILURE_MS = 1_000;

/** The fields that a new size changes. */
type ResizeFields = 'scaling' | 'spec' | 'membersChanged' | 'replicas';

/** The revision of the record that this node has adopted, or 0 if it has none. */
const adoptedRevision = ({ scaling }: ReadonlyState): number => scaling.record?.revision ?? 0;

/** The revision for a record that this node writes. It is newer than all that the node has heard of. */
export const nextSizeRevision = (state: ReadonlyState): number =>
  Math.max(state.scaling.newest.revision, adoptedRevision(state)) + 1;

/** True if the cluster scales with its load, and this node has not read its size yet or has heard of a newer one. */
export const isSizeOutdated = (state: ReadonlyState): boolean =>
  state.spec.scaling !== undefined &&
  (state.scaling.syncedMs === null || state.scaling.newest.revision > adoptedRevision(state));

export const hasPeerWithNewerSize = (state: ReadonlyState): boolean =>
  liveMembers(state.gossip).some(({ meta }) => meta.sizeRevision > adoptedRevision(state));

/** Plans a read if a member has published a newer revision. */
export function handleSizeRevision(state: Writable<'scaling'>, revision: number, step: Step): void {
  const { scaling } = state;
  if (revision <= scaling.newest.revision) return;
  scaling.newest = { revision, sinceMs: step.nowMs };
  if (revision <= adoptedRevision(state)) return;
  scaling.readDueMs = earliest(scaling.readDueMs, after(step.nowMs, randomInt(step.rng, READ_JITTER_MS)));
}

/**
 * Prepares a cluster with a fixed size to scale from that size. A record from an earlier time of scaling is ignored.
 */
export function startScaling(state: Writable<'scaling'>, step: Step): void {
  const { scaling } = state;
  scaling.record = null;
  scaling.lastFixedSpecVersion = state.spec.version;
  scaling.scaler = createScaler();
  scaling.meanLoads = [];
  scaling.readDueMs = step.nowMs;
}

export function readSizeIfDue(state: Writable<'scaling' | 'calls'>, step: Step): void {
  planPeriodicRead(state, step);
  if (isCallPending(state, 'size') || step.scheduleIfFuture(state.scaling.readDueMs)) return;
  state.scaling.readDueMs = NEVER;
  sendCall(state, 'size', { op: 'readSize', bucket: state.spec.bucket }, handleRead, step);
}

/** One node reads the record from time to time, because someone can delete it, and the reconciler can write it. */
function planPeriodicRead(state: Writable<'scaling'>, step: Step): void {
  const { scaling } = state;
  if (step.scheduleIfFuture(scaling.pollDueMs)) return;
  const revision = adoptedRevision(state);
  scaling.pollDueMs = step.wakeIn(state.timings.specPollMs);
  if (isPoller(state, ({ sizeRevision }) => sizeRevision >= revision)) scaling.readDueMs = step.nowMs;
}

function handleRead(
  state: Writable<'calls' | 'awsClock' | ResizeFields>,
  outcome: Outcome<'readSize'>,
  step: Step,
): void {
  const { scaling } = state;
  if (!outcome.ok) {
    scaling.readDueMs = step.wakeIn(state.timings.recheckMs);
    return;
  }
  noteAwsTime(state, outcome.value, step);
  scaling.etag = outcome.value?.etag ?? null;
  scaling.syncedMs = step.nowMs;
  const parsed = outcome.value === null ? null : parseSize(outcome.value.text);
  if (parsed?.ok === false) step.log('error', 'size-unreadable', { problem: parsed.error });
  if (!parsed?.ok || parsed.value.revision < adoptedRevision(state)) {
    restoreSize(state, step);
    return;
  }
  const { revision, specVersion } = parsed.value;
  if (specVersion > scaling.lastFixedSpecVersion) adoptSize(state, parsed.value, step);
  else if (revision > scaling.newest.revision) scaling.newest = { revision, sinceMs: step.nowMs };
}

/** Writes the record again after someone has deleted or damaged it. Its new revision makes all nodes read it. */
function restoreSize(state: Writable<'calls'>, step: Step): void {
  const { record } = state.scaling;
  // A peer that knows a later record restores that one.
  if (record === null || hasPeerWithNewerSize(state)) return;
  step.log('warn', 'size-record-lost', { desired: record.desired });
  writeSize(state, { ...record, revision: nextSizeRevision(state) }, step);
}

/** Writes the record, on the condition that it has not changed since this node last saw it. */
export function writeSize(state: Writable<'calls'>, record: SizeRecord, step: Step): void {
  const call = {
    op: 'writeSize',
    bucket: state.spec.bucket,
    body: sizeText(record),
    etag: state.scaling.etag,
  } as const;
  sendCall(state, 'size', call, (node, outcome, later) => handleWrite(node, record, outcome, later), step);
}

function handleWrite(
  state: Writable<ResizeFields>,
  record: SizeRecord,
  outcome: Outcome<'writeSize'>,
  step: Step,
): void {
  const { scaling } = state;
  if (!outcome.ok) {
    // Another caller wrote first, or the response was lost. Either way, a read shows what is stored.
    scaling.readDueMs = step.wakeIn(outcome.error.kind === 'conflict' ? 0 : READ_AFTER_FAILURE_MS);
    return;
  }
  scaling.etag = outcome.value.etag;
  scaling.syncedMs = step.nowMs;
  adoptSize(state, record, step);
}

function adoptSize(state: Writable<ResizeFields>, record: SizeRecord, step: Step): void {
  const { scaling } = state;
  const { desired, change, revision } = record;
  // A periodic read usually finds the record that the node has already.
  if (revision <= adoptedRevision(state)) return;
  const previousSlots = slotsOf(state.spec);
  scaling.record = record;
  scaling.pollDueMs = after(step.nowMs, state.timings.specPollMs);
  if (revision > scaling.newest.revision) scaling.newest = { revision, sinceMs: step.nowMs };
  state.spec = sizedSpec(state.spec, record);
  scaling.addedSlots = new Set([...slotsOf(state.spec)].filter((slot) => !previousSlots.has(slot)));
  state.membersChanged = true;
  state.replicas.isLayoutStale = true;
  const { from, cause, load, headroom } = change;
  step.log('info', 'resized', { desired, from, cause, load, headroom, revision });
}
