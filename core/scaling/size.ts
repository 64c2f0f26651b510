/**
 * The size record is an S3 object with the current number of slots. The spec sets the limits, and only users change the
 * spec. One node at a time writes the record, on condition that it has not changed since the node read it. So two
 * writers cannot overwrite each other, and no node can exceed the limits of the spec.
 */

import { FORMAT } from '../formats.ts';
import type { InstanceSize } from '../hardware/instance-sizes.ts';
import type { Result } from '../result.ts';
import { type Field, optional, read } from '../spec/field.ts';
import type { CriuFailure, RefusalCause, RefusedSize } from '../spec/obstacles.ts';
import {
  type KeptNode,
  SCALING_METRICS,
  type ScalingMetric,
  type SizeCause,
  type SizeChange,
  type Spec,
  slotsOf,
} from '../spec/spec.ts';
import { type WallMs, wallMs } from '../time.ts';

/** The key is in the folder of the slot records, which have the same writers. */
export const SIZE_KEY = 'slots/size.json';

export type SlotSizes = Readonly<Record<number, InstanceSize>>;
export type SizeLimit = 'max' | 'totalVCpuMax';

export interface SizeRecord {
  /** Increases with each write. The highest revision is valid. */
  readonly revision: number;
  readonly desired: number;
  readonly removedSlots: readonly number[];
  /** The size of each slot's next node, unless it is the cheapest size: see sizes/node-sizes.ts. */
  readonly sizes?: SlotSizes;
  /** The slots whose nodes take no new tasks, because they are removed once their immovable tasks end. */
  readonly closedSlots?: readonly number[];
  /** The slots whose replacement would be idle until their immovable tasks end. */
  readonly postponedSlots?: readonly number[];
  /** The slots whose nodes take all tasks, even if they are oversized for them: see oversized.ts. */
  readonly waivedSlots?: readonly number[];
  /** The empty slots whose launch asks for On-Demand first, because a task's deadline calls for that. */
  readonly urgentSlots?: readonly number[];
  /** The nodes that stay only for a task, so that `synkti status` can name it. */
  readonly keptNodes?: readonly KeptNode[];
  /** The limit that keeps the cluster from adding a node for a waiting task or for its minimum, if there is one. */
  readonly limitedBy?: SizeLimit;
  /** True if the slots may be fewer than the minimum while `totalVCpuMax` is that limit. */
  readonly waivesMinimum?: boolean;
  /** The sizes that EC2 has refused lately. */
  readonly refused?: readonly RefusedSize[];
  /** This is present if tasks with `suspend` wait, because CRIU works on no node. They then get no nodes. */
  readonly criuFailure?: CriuFailure;
  /** Until this time, a deployment keeps one node for its version: see fallback/proof-wait.ts. */
  readonly heldUntilMs?: WallMs | undefined;
  /** The version of the spec that the writer knew. */
  readonly specVersion: number;
  /** The last change of `desired`. */
  readonly change: SizeChange;
}

export const isMetric = (cause: SizeCause): cause is ScalingMetric =>
  (SCALING_METRICS as readonly SizeCause[]).includes(cause);

export const sizeText = ({ sizes, ...record }: SizeRecord): string =>
  JSON.stringify({ format: FORMAT.sizeRecord, ...record, sizes: sizes === undefined ? undefined : groupBySize(sizes) });

/** The stored record names each size once, so that it stays small with many slots too. */
function groupBySize(sizes: SlotSizes): (InstanceSize & { slots: number[] })[] {
  const groups = new Map<string, InstanceSize & { slots: number[] }>();
  for (const [slot, size] of Object.entries(sizes)) {
    const key = JSON.stringify(size);
    const group = groups.get(key) ?? { ...size, slots: [] };
    group.slots.push(Number(slot));
    groups.set(key, group);
  }
  return [...groups.values()];
}

const MAX_REVISION = 2 ** 40;
const MAX_SLOTS = 10_000;

export const parseSize = (text: string): Result<SizeRecord> => read('size record', text, sizeOf);

function sizeOf(field: Field): SizeRecord {
  field.format(FORMAT.sizeRecord);
  const change = field.at('change');
  const load = change.at('load');
  const sizes = field.at('sizes');
  const closedSlots = field.at('closedSlots');
  const postponedSlots = field.at('postponedSlots');
  const waivedSlots = field.at('waivedSlots');
  const urgentSlots = field.at('urgentSlots');
  const keptNodes = field.at('keptNodes');
  const limitedBy = field.at('limitedBy');
  const refused = field.at('refused');
  const criuFailure = field.at('criuFailure');
  return {
    ...field.rest('format', 'heldUntilMs'),
    revision: field.at('revision').integer(1, MAX_REVISION),
    desired: field.at('desired').integer(0, MAX_SLOTS),
    removedSlots: slotNumbers(field.at('removedSlots')),
    ...(!sizes.absent && { sizes: slotSizes(sizes) }),
    ...(!closedSlots.absent && { closedSlots: slotNumbers(closedSlots) }),
    ...(!postponedSlots.absent && { postponedSlots: slotNumbers(postponedSlots) }),
    ...(!waivedSlots.absent && { waivedSlots: slotNumbers(waivedSlots) }),
    ...(!urgentSlots.absent && { urgentSlots: slotNumbers(urgentSlots) }),
    ...(!keptNodes.absent && { keptNodes: keptNodes.list(0, MAX_SLOTS).map((one) => one.fields(KEPT_NODE)) }),
    ...(!limitedBy.absent && { limitedBy: limitedBy.text(/^\w{1,64}$/, 'the name of a limit') as SizeLimit }),
    ...(field.at('waivesMinimum').boolean(false) && { waivesMinimum: true }),
    ...(!refused.absent && { refused: refused.list(0, MAX_SLOTS).map((one) => one.fields(REFUSED_SIZE)) }),
    ...(!criuFailure.absent && { criuFailure: criuFailure.fields(CRIU_FAILURE) }),
    ...field.fields({ heldUntilMs: optional(time) }),
    specVersion: field.at('specVersion').integer(0, Number.MAX_SAFE_INTEGER),
    change: {
      ...change.rest(),
      cause: change.at('cause').word(),
      load: load.absent ? null : load.number(0, 1e15),
      headroom: change.at('headroom').integer(0, MAX_SLOTS),
      from: change.at('from').integer(0, MAX_SLOTS),
      atMs: time(change.at('atMs')),
      by: change.at('by').text(/^[\w.-]{1,64}$/, 'the ID of a node or a function'),
    },
  };
}

const slotNumbers = (field: Field): number[] => field.list(0, MAX_SLOTS).map((slot) => slot.integer(0, 2 * MAX_SLOTS));

const amount = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);
const time = (field: Field): WallMs => wallMs(field.integer(0, 8_640_000_000_000_000));
const word = (field: Field): string => field.text(/^.{0,200}$/s, 'a short text');
export const INSTANCE_SIZE = {
  vCpus: amount,
  memoryMiB: amount,
  gpus: amount,
  gpuMemoryMiB: amount,
  diskGiB: optional(amount),
  gpuModels: optional((field) => field.list(1, 100).map(word)),
  onDemand: optional((field) => field.boolean(false) || undefined),
};
export const REFUSAL_CAUSE = {
  kind: (field: Field) => field.word<RefusalCause['kind']>(),
  code: word,
  message: optional((field) => field.text(/^/, 'text')),
  mixed: optional((field) => field.fields({ capacity: word, quota: word })),
};
const REFUSED_SIZE = {
  ...REFUSAL_CAUSE,
  size: (field: Field) => field.fields(INSTANCE_SIZE),
  sinceMs: time,
  atMs: time,
};
const KEPT_NODE = { node: word, task: word };
const CRIU_FAILURE = { revision: word, atMs: time };

function slotSizes(field: Field): SlotSizes {
  const groups = field
    .list(0, MAX_SLOTS)
    .map((group) => ({ size: group.fields(INSTANCE_SIZE), slots: slotNumbers(group.at('slots')) }));
  return Object.fromEntries(groups.flatMap(({ size, slots }) => slots.map((slot) => [slot, size])));
}

/** The spec with the current number of slots, within the limits of the spec. Null: there is no valid record. */
export function sizedSpec(
  spec: Spec,
  record: (Pick<SizeRecord, 'desired' | 'removedSlots'> & Partial<SizeRecord>) | null,
): Spec {
  const { scaling } = spec;
  if (scaling === undefined) return spec;
  // A higher minimum gets its slots only when large nodes have made way for them. Otherwise nodes would keep launching
  // what the sizer removes for the limit.
  const isLimited = record?.limitedBy === 'totalVCpuMax' && scaling.totalVCpuMax !== undefined;
  const min = isLimited && record.waivesMinimum === true ? 0 : scaling.min;
  const desired = Math.min(scaling.max, Math.max(min, record?.desired ?? spec.desired));
  const removedSlots = record?.removedSlots ?? spec.removedSlots ?? [];
  const {
    slotSizes,
    sizeLimit,
    closedSlots,
    postponedSlots,
    waivedSlots,
    urgentSlots,
    keptNodes,
    refusedSizes,
    criuFailure,
    ...deployed
  } = spec;
  return {
    ...deployed,
    ...(record?.heldUntilMs !== scaling.heldUntilMs && { scaling: { ...scaling, heldUntilMs: record?.heldUntilMs } }),
    desired,
    removedSlots,
    ...(record?.change !== undefined && { sizeChange: record.change }),
    ...(record?.sizes !== undefined && { slotSizes: record.sizes }),
    ...(record?.closedSlots !== undefined && { closedSlots: record.closedSlots }),
    ...(record?.postponedSlots !== undefined && { postponedSlots: record.postponedSlots }),
    ...(record?.waivedSlots !== undefined && { waivedSlots: record.waivedSlots }),
    ...(record?.urgentSlots !== undefined && { urgentSlots: record.urgentSlots }),
    ...(record?.keptNodes !== undefined && { keptNodes: record.keptNodes }),
    ...(record?.limitedBy !== undefined && { sizeLimit: record.limitedBy }),
    ...(record?.refused !== undefined && { refusedSizes: record.refused }),
    ...(record?.criuFailure !== undefined && { criuFailure: record.criuFailure }),
  };
}

/**
 * The slots of another size. A larger cluster uses the lowest free numbers. A smaller one removes the slots that
 * `removable` lists first.
 */
export function resized(
  spec: Pick<Spec, 'desired' | 'removedSlots'>,
  desired: number,
  removable: readonly number[],
): Pick<SizeRecord, 'desired' | 'removedSlots'> {
  const slots = new Set(slotsOf(spec));
  for (const slot of removable) if (slots.size > desired) slots.delete(slot);
  for (let slot = 0; slots.size < desired; slot++) slots.add(slot);
  return withSlots(slots);
}

/** Describes a set of slots as the size record does. */
export function withSlots(slots: ReadonlySet<number>): Pick<SizeRecord, 'desired' | 'removedSlots'> {
  const last = Math.max(-1, ...slots);
  const removedSlots: number[] = [];
  for (let slot = 0; slot < last; slot++) if (!slots.has(slot)) removedSlots.push(slot);
  return { desired: slots.size, removedSlots };
}
