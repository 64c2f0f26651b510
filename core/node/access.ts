/**
 * Types that say which fields of the node's state a function may change. core/access.ts explains how they are enforced.
 *
 *     function reconcileTaskWait(state: Writable<'taskWait'>)   changes `taskWait`, and only reads the other fields
 *     function isCordoned(state: ReadonlyState)                 changes nothing
 *
 * The response to a call arrives in a later step, so each response handler has a declaration of its own.
 */
import type { WithWritable } from '../access.ts';
import type { GossipState } from '../gossip/gossip.ts';
import type { NodeState } from './state.ts';

/**
 * The node's state, in which only the given fields and their contents can be changed. The gossip state is exempt, because
 * reading its member lists fills a cache. Only gossiping.ts passes events to it.
 */
export type Writable<Field extends keyof NodeState> = WithWritable<NodeState, Field, GossipState>;

export type ReadonlyState = Writable<never>;
