/**
 * Finds the slots that have no live member in this node's gossip, and selects the nodes that respond to each of them.
 * A draining member still holds its slot until it is gone, because it requests its own replacement.
 */

import { isLive, type Leaving, type Member } from '../gossip/member.ts';
import { rendezvousRank } from '../rng.ts';

export interface Vacancy {
  readonly slot: number;
  /** The slot's highest generation that gossip remembers, or 0 if it remembers none. */
  readonly lastGeneration: number;
  /** The member with that generation, or null if there is none. */
  readonly lastHolder: Member | null;
}

export function vacancies(slots: ReadonlySet<number>, members: Iterable<Member>): Vacancy[] {
  const newestBySlot = new Map<number, Member>();
  const occupied = new Set<number>();
  for (const member of members) {
    const { slot, generation } = member.meta.slotLaunch;
    if (!slots.has(slot)) continue;
    if (isLive(member)) occupied.add(slot);
    const newest = newestBySlot.get(slot);
    if (newest === undefined || generation > newest.meta.slotLaunch.generation) newestBySlot.set(slot, member);
  }
  const vacant: Vacancy[] = [];
  for (const slot of slots) {
    if (occupied.has(slot)) continue;
    const lastHolder = newestBySlot.get(slot) ?? null;
    vacant.push({ slot, lastGeneration: lastHolder?.meta.slotLaunch.generation ?? 0, lastHolder });
  }
  return vacant;
}

/** How many nodes respond to an empty slot: one first responder and two backups. */
export const MAX_RESPONDERS = 3;

/**
 * Returns this node's rank among the responders to an empty slot, starting at 0, or null if it is not one of them.
 * Rendezvous hashing lets all nodes agree on the ranks. The hash includes the generation, which spreads repeated
 * failures in one slot over different responders.
 */
export function responderRank(vacancy: Vacancy, selfId: string, candidates: readonly string[]): number | null {
  const rank = rendezvousRank(`${vacancy.slot}.${vacancy.lastGeneration}`, candidates, selfId, MAX_RESPONDERS);
  return rank >= 0 && rank < MAX_RESPONDERS ? rank : null;
}

/**
 * Returns the IDs of the members that may respond to an empty slot. These are the alive members that are not draining.
 * If all are draining, those that can postpone their end step in.
 */
export function respondersAmong(liveMembers: readonly Member[]): string[] {
  const alive = liveMembers.filter(({ status }) => status === 'alive');
  const staying = alive.filter(({ meta }) => meta.leaving === null);
  const candidates =
    staying.length > 0 ? staying : alive.filter(({ meta }) => meta.leaving !== null && canPostponeEnd(meta.leaving));
  return candidates.map(({ id }) => id);
}

/** True if a draining node can postpone its end. That holds for a scale-in, which has no deadline. */
export const canPostponeEnd = (leaving: Leaving): boolean => leaving.cause === 'scale-in';
