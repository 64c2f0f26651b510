/**
 * The nodes that one request of a client visits: first the router's choice, and then others for its copies and
 * continuations. The last resort is always the load balancer, so no request fails that would succeed without affinity.
 */
import type { MonoMs } from '../../time.ts';
import { refusedContext } from '../context.ts';
import type { Conversation } from './conversation.ts';
import type { Home } from './homes.ts';
import type { Router } from './router.ts';

/** One request to a node. */
export interface Visit {
  readonly node: string;
  /** What the relays remember if the node answers. */
  readonly home: Home;
  unread: number;
  isOpen: boolean;
  /** True if the node has refused the request, and so is not at fault. */
  isRefused: boolean;
}

/** After this many failed nodes, the relay's choice or its way to them may be the cause. */
const MAX_FAILURES = 2;
/** A request that fits no node must not visit all nodes of a large cluster. */
const MAX_VISITS = 16;

export class Route {
  readonly #router: Router;
  readonly #conversation: Conversation;
  /** The visit that has answered last, and those after it. */
  #visits: Visit[] = [];
  #failures = 0;
  #needsBalancer = false;
  #hasMetShortContext = false;

  constructor(router: Router, conversation: Conversation) {
    this.#router = router;
    this.#conversation = conversation;
  }

  /** Starts the next visit. Returns null if the request must go to the load balancer. */
  next(nodes: readonly string[], nowMs: MonoMs): Visit | null {
    const visits = this.#visits;
    // The node before has failed or is silent, unless it has refused the request.
    const last = visits.at(-1);
    if (last?.isRefused === false) this.#router.suspect(last.node, nowMs);
    if (this.#needsBalancer || this.#failures >= MAX_FAILURES || visits.length >= MAX_VISITS) return null;
    const visitsOf = (node: string): Visit[] => visits.filter((visit) => visit.node === node);
    const unvisited = nodes.filter((node) => visitsOf(node).length === 0);
    // A continuation learns a node's context length from its refusal, so the second request can fit.
    const hasRefusedOnce = (node: string): boolean => visitsOf(node).every(({ isRefused }, i) => isRefused && i === 0);
    const candidates = unvisited.length > 0 || !this.#hasMetShortContext ? unvisited : nodes.filter(hasRefusedOnce);
    const { homes, errors } = this.#router;
    const matches = homes.matches(this.#conversation, nowMs);
    const retested = last === undefined ? errors.takeRetest(candidates, nowMs) : null;
    const isNew = last === undefined && homes.of(this.#conversation) === undefined;
    const node =
      retested ??
      (isNew ? errors.takeIdle(candidates, nowMs) : null) ??
      this.#router.choose(this.#conversation, candidates, nowMs, matches);
    if (node === null) return null;
    const match = matches.get(node);
    const { prefixes: _, ...remembered } = this.#conversation;
    const home = { ...remembered, node, ...(match && { shared: { key: match.key, size: Math.round(match.size) } }) };
    const unread = Math.max(0, home.size - (home.shared?.size ?? 0));
    homes.expect(home, nowMs);
    this.#router.addLoad({ node, open: 1, unread });
    const visit = { node, home, unread, isOpen: true, isRefused: false };
    visits.push(visit);
    return visit;
  }

  /** The node has produced text, so it is the conversation's home from now on. */
  answered(visit: Visit, nowMs: MonoMs): Home {
    this.#visits = [visit];
    this.#release(visit, 0);
    this.#router.settle(visit.home, nowMs);
    return visit.home;
  }

  /**
   * The visited nodes have left the client with an error, or the load balancer has answered in their place. So the next
   * turn, or the client's retry, must go elsewhere. Returns the hints for the other relays.
   */
  blame(nowMs: MonoMs): Home[] {
    const failures = this.#visits.map(({ home }) => home);
    for (const failure of failures) this.#router.evict(failure, nowMs);
    return failures;
  }

  /** The node has responded. Returns true for an error, which uses none of the tries that the load balancer gets. */
  refused(visit: Visit, status: number, error: string): boolean {
    if (status >= 500) this.#failures++;
    if (status < 400 || status >= 500) return status >= 500;
    visit.isRefused = true;
    this.#hasMetShortContext ||= status === 400 && refusedContext(status, error) !== null;
    // Another node can have the adapter, the stored response, or the context. Other refusals rarely depend on the node.
    this.#needsBalancer ||= status !== 404 && status !== 429 && refusedContext(status, error) === null;
    return true;
  }

  /** The visit had no connection. If the node has only closed an idle one, it can be visited again. */
  unreached(visit: Visit, wasIdle: boolean): void {
    if (wasIdle) this.#visits = this.#visits.filter((one) => one !== visit);
    else this.#failures++;
  }

  close(visit: Visit): void {
    this.#release(visit, 1);
    this.#router.homes.withdraw(visit.home);
    visit.isOpen = false;
  }

  #release(visit: Visit, requests: number): void {
    if (visit.isOpen) this.#router.addLoad({ node: visit.node, open: -requests, unread: -visit.unread });
    visit.unread = 0;
  }
}
