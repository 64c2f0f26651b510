import { randomInt, shuffled } from '../rng.ts';
import { compareText } from '../text/format.ts';
import { after, type Context, type MonoMs, NEVER } from '../time.ts';
import type { Member } from './member.ts';
import { isLive } from './member.ts';

/**
 * All members that this node knows, including itself: their records, the probe order, and the departed members. Records
 * are shared and never changed, so a change replaces the record. Sorted lists are created on the first read and then
 * updated.
 */
export class Roster {
  readonly selfId: string;
  readonly byId: Map<string, Member>;
  /** Dead and departed members, and since when, oldest first. */
  readonly tombstones = new Map<string, MonoMs>();
  /**
   * Members with a suspicion or failure in a newer incarnation than their record, and the incarnation of the record.
   * Full exchanges omit them until the member publishes a new record.
   */
  readonly behind = new Map<string, number>();
  /** The other live members, in the probe order of this round. */
  readonly order: string[] = [];
  cursor = 0;
  /** The results of {@link allMembers} and {@link liveOnes}; null: create them on the next read. */
  all: Member[] | null = null;
  live: Member[] | null = null;

  constructor(self: Member) {
    this.selfId = self.id;
    this.byId = new Map([[self.id, self]]);
  }
}

/** Number of live members, including this node. */
export const liveCount = (roster: Roster): number => roster.order.length + 1;

/** All known members by ID, including remembered departed ones. */
export function allMembers(roster: Roster): readonly Member[] {
  roster.all ??= [...roster.byId.values()].sort(byMemberId);
  return roster.all;
}

/** The live members and this node, by ID. */
export function liveOnes(roster: Roster): readonly Member[] {
  roster.live ??= [...roster.byId.values()].filter((m) => isLive(m) || m.id === roster.selfId).sort(byMemberId);
  return roster.live;
}

/** Call this before many changes. The sorted lists are then created again on the next read. */
export function expectMany(roster: Roster): void {
  roster.all = null;
  roster.live = null;
}

/** Stores a record without comparing it to the current one. */
export function put(roster: Roster, member: Member, tombstoneMax: number, ctx: Context): void {
  const { id } = member;
  const before = roster.byId.get(id);
  const isSelf = id === roster.selfId;
  roster.byId.set(id, member);
  if (roster.all !== null) putSorted(roster.all, member);
  if (isSelf || isLive(member)) {
    if (roster.live !== null) putSorted(roster.live, member);
    if (!isSelf && (before === undefined || !isLive(before))) addToOrder(roster, id, ctx);
    roster.tombstones.delete(id);
    return;
  }
  if (before !== undefined && isLive(before)) removeLive(roster, id);
  // Insert it again, so that the entries stay ordered by time.
  roster.tombstones.delete(id);
  roster.tombstones.set(id, ctx.nowMs);
  if (roster.tombstones.size > tombstoneMax) forgetOldest(roster);
}

/** Forgets members that departed more than `tombstoneMs` ago. */
export function forgetDead(roster: Roster, tombstoneMs: number, nowMs: MonoMs): void {
  while (nextForgetMs(roster, tombstoneMs) <= nowMs) forgetOldest(roster);
}

export function nextForgetMs(roster: Roster, tombstoneMs: number): MonoMs {
  const first = roster.tombstones.values().next();
  return first.done ? NEVER : after(first.value, tombstoneMs);
}

/** The next member of this round. Each round has a new random order. */
export function nextInRound(roster: Roster, ctx: Context): Member | null {
  if (roster.cursor >= roster.order.length) {
    roster.cursor = 0;
    const { order } = roster;
    for (let i = order.length - 1; i > 0; i--) swap(order, i, randomInt(ctx.rng, i + 1));
  }
  const id = roster.order[roster.cursor++];
  return id === undefined ? null : (roster.byId.get(id) ?? null);
}

/** Up to `count` random live members that `accept` allows, without this node. */
export function sample(
  roster: Roster,
  count: number,
  ctx: Context,
  accept: (member: Member) => boolean,
): readonly Member[] {
  const { order } = roster;
  const found: Member[] = [];
  // With few members, check all of them. With many, draw a limited number at random, because nearly all are acceptable.
  const draws = count * 4;
  const all = order.length <= draws ? shuffled(ctx.rng, order) : null;
  for (let i = 0; i < draws && found.length < count; i++) {
    const id = all === null ? order[randomInt(ctx.rng, order.length)] : all[i];
    const member = id === undefined ? undefined : roster.byId.get(id);
    if (member !== undefined && !found.includes(member) && accept(member)) found.push(member);
  }
  return found;
}

function addToOrder({ order }: Roster, id: string, ctx: Context): void {
  order.push(id);
  // A random position, so that new members are not always probed last.
  swap(order, order.length - 1, randomInt(ctx.rng, order.length));
}

function removeLive(roster: Roster, id: string): void {
  const at = roster.order.indexOf(id);
  roster.order.splice(at, 1);
  if (at < roster.cursor) roster.cursor--;
  if (roster.live !== null) removeSorted(roster.live, id);
}

function forgetOldest(roster: Roster): void {
  const first = roster.tombstones.keys().next();
  if (first.done) return;
  roster.tombstones.delete(first.value);
  roster.byId.delete(first.value);
  roster.behind.delete(first.value);
  if (roster.all !== null) removeSorted(roster.all, first.value);
}

function swap(list: string[], i: number, j: number): void {
  [list[i], list[j]] = [list[j] as string, list[i] as string];
}

/** Member lists sorted by ID, changed in place because thousands of changes can arrive together. */

/** Inserts a member, or replaces its record. */
function putSorted(list: Member[], member: Member): void {
  const at = placeOf(list, member.id);
  list.splice(at, list[at]?.id === member.id ? 1 : 0, member);
}

function removeSorted(list: Member[], id: string): void {
  const at = placeOf(list, id);
  if (list[at]?.id === id) list.splice(at, 1);
}

const byMemberId = (a: Member, b: Member): number => compareText(a.id, b.id);

/** The position of `id`, or where to insert it. */
function placeOf(list: readonly Member[], id: string): number {
  let low = 0;
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((list[middle] as Member).id < id) low = middle + 1;
    else high = middle;
  }
  return low;
}
