/**
 * Nodes agree without a leader, because each applies the same rules to the same members. Release 0.5.0 changed some of
 * these rules, and its nodes say so in their gossip records. While a node of an earlier release lives, all nodes follow
 * the earlier rules. Otherwise two nodes could each leave a duty to the other.
 */
import type { Member } from './member.js';

/** An entry in the list of cached data, which is the place for new fields: see codec.ts. */
export const RULES_ENTRY = 'rules=0.5';

export const hasEarlierRules = (live: readonly Member[]): boolean =>
  live.some(({ meta }) => !meta.cachedData.includes(RULES_ENTRY));
