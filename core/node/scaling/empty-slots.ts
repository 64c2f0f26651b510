/**
 * Reads the slot records of the empty slots, on the deciding node of a cluster that scales with its tasks. Other nodes
 * and the fallback functions launch most nodes, so only these records tell the sizer that EC2 refuses a size. A slot whose
 * node launches its own replacement counts as empty here.
 */
import { isDenied, type SlotRecord } from '../../cloud/calls.ts';
import type { Member } from '../../gossip/member.ts';
import { type EmptySlots, hasRecentLaunch } from '../../scaling/empty-slots.ts';
import { refusalFor } from '../../slots/refusal.ts';
import { slotsOf } from '../../spec/spec.ts';
import { after } from '../../time.ts';
import { SECOND_MS } from '../../units.ts';
import type { Writable } from '../access.ts';
import { sendCall } from '../calls.ts';
import type { Step } from '../step.ts';

/** A higher value leaves tasks waiting for longer in a slot that gets no node. */
const READ_INTERVAL_MS = 4 * SECOND_MS;
/** The record of a slot whose node boots changes only if that node is lost. */
const BOOTING_INTERVAL_MS = 30 * SECOND_MS;
const MAX_READS_PER_STEP = 20;
/** If EC2 denies a node's launch, a fallback function with other permissions tries it within this time. */
const FALLBACK_MS = 30 * SECOND_MS;

/** Starts the reads that are due, and returns what the earlier ones have shown. */
export function watchEmptySlots(state: Writable<'scaling' | 'calls'>, live: readonly Member[], step: Step): EmptySlots {
  const { spec, scaling } = state;
  const empty = new Set(slotsOf(spec));
  const sick = new Set<number>();
  for (const { meta } of live) {
    const { slot } = meta.slotLaunch;
    if (meta.leaving !== null) continue;
    if (!meta.provisioning.some((launch) => launch.slot === slot)) empty.delete(slot);
    if (meta.workload === 'unhealthy') sick.add(slot);
  }
  const watched = scaling.emptySlots;
  for (const slot of watched.keys()) if (!empty.has(slot)) watched.delete(slot);
  for (const slot of empty) {
    if (!watched.has(slot)) watched.set(slot, { record: null, dueMs: after(step.nowMs, READ_INTERVAL_MS) });
  }
  const due = [...watched].filter(([, { dueMs }]) => dueMs <= step.nowMs).sort(([, a], [, b]) => a.dueMs - b.dueMs);
  for (const [slot, { record }] of due.slice(0, MAX_READS_PER_STEP)) {
    const isBooting = hasRecentLaunch(record, spec, step.wallMs);
    const dueMs = after(step.nowMs, isBooting ? BOOTING_INTERVAL_MS : READ_INTERVAL_MS);
    watched.set(slot, { record, dueMs });
    const call = { op: 'readSlotRecord', bucket: spec.bucket, slot } as const;
    sendCall(
      state,
      'empty-slot-record',
      call,
      (node, outcome) => noteRecord(node, slot, dueMs, outcome.ok ? outcome.value : record),
      step,
    );
  }
  const isPassedOn = ({ refusal }: SlotRecord): boolean =>
    refusal?.sized !== undefined && isDenied(refusal) && step.wallMs - refusal.sized.atMs < FALLBACK_MS;
  const known = [...watched].flatMap(([slot, { record }]) => (record === null ? [] : [[slot, record] as const]));
  const records = new Map(known.filter(([, record]) => record.launched !== undefined || !isPassedOn(record)));
  const isVacant = ({ launched, claim, refusal, slotLaunch }: SlotRecord): boolean =>
    launched === undefined && claim === undefined && refusalFor(refusal, slotLaunch) !== null;
  const vacant = new Set([...records].flatMap(([slot, record]) => (isVacant(record) ? slot : [])));
  return { wallMs: step.wallMs, records, vacant, sick };
}

/** A response counts only if the slot has stayed empty, and no later read has been sent. */
function noteRecord({ scaling }: Writable<'scaling'>, slot: number, dueMs: number, record: SlotRecord | null): void {
  const watched = scaling.emptySlots.get(slot);
  if (watched?.dueMs === dueMs) scaling.emptySlots.set(slot, { ...watched, record });
}
