/**
 * The I/O of affinity (core/relay/affinity). It keeps the list of the engines' nodes fresh, probes them by reading their
 * metrics, exchanges hints with the other relays, and sends the requests of a conversation to the chosen nodes.
 */
import type { ClientRequest } from 'node:http';
import { type CacheUse, cacheUseBetween, readCacheUse } from '@synkti/core/engine/cache';
import type { ErrorReport } from '@synkti/core/relay/affinity/engine-errors';
import type { Hints } from '@synkti/core/relay/affinity/hints';
import type { Home } from '@synkti/core/relay/affinity/homes';
import { EngineNodes, type NodeList, pollPauseMs } from '@synkti/core/relay/affinity/nodes';
import { Route, type Visit } from '@synkti/core/relay/affinity/route';
import { Router } from '@synkti/core/relay/affinity/router';
import type { Detour } from '@synkti/core/relay/recent';
import type { AnswerRequest } from '@synkti/core/relay/request';
import { messageOf } from '@synkti/core/text/error-message';
import { after } from '@synkti/core/time';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { sendHttpRequest } from '../base/http-client.ts';
import type { Log } from '../base/log.ts';
import { checksum } from './checksum.ts';
import type { RelayCounters } from './counters.ts';
import type { Engines, Sender } from './engine.ts';
import { now } from './forward.ts';
import { type PeerOptions, Peers } from './peers.ts';

export interface AffinityOptions {
  readonly readNodes: () => Promise<NodeList>;
  /** It is absent if no alarm watches the errors of the engines. */
  readonly publishErrors?: ((report: ErrorReport) => Promise<void>) | undefined;
  /** It is absent for a relay that runs alone. */
  readonly peers?: PeerOptions | undefined;
}

/** This leaves time for one lost packet. */
const CONNECT_TIMEOUT_MS = 2 * SECOND_MS;
const PROBE = { path: '/metrics', timeoutMs: 5 * SECOND_MS, maxBytes: 4 * MIB, agent: false } as const;
/** A new relay gets at most this many homes, in datagrams that fit a VPC's packets. One per tick spares its socket's buffer. */
const HOMES_FOR_NEW_RELAY = 1_000;
const HOMES_PER_DATAGRAM = 12;
/** Each minute of an alarm gets several reports, so a lost one does no harm. */
const REPORT_MS = 10 * SECOND_MS;

export class Affinity {
  readonly #engines: Engines;
  readonly #counters: RelayCounters;
  readonly #log: Log;
  readonly #router = new Router(checksum);
  readonly #nodes = new EngineNodes(now());
  readonly #peers: Peers | undefined;
  /** The node of each open request. */
  readonly #open = new Map<ClientRequest, string>();
  readonly #probing = new Set<string>();
  readonly #cacheUse = new Map<string, CacheUse>();
  readonly #timer = setInterval(() => this.#look(), SECOND_MS);
  readonly #reportTimer: NodeJS.Timeout | undefined;
  /** The homes that each new relay has yet to get. */
  readonly #owed = new Map<string, Home[]>();
  #hasNewLoads = false;
  #isNew = true;
  #isClosed = false;
  #loggedDetour: Detour | null = null;

  constructor(
    { readNodes, publishErrors, peers }: AffinityOptions,
    engines: Engines,
    counters: RelayCounters,
    log: Log,
  ) {
    this.#engines = engines;
    this.#counters = counters;
    this.#log = log;
    this.#peers = peers && new Peers(peers, log, (peer, hints) => this.#hear(peer, hints));
    void this.#peers?.refresh();
    this.#reportTimer = publishErrors && setInterval(() => this.#report(publishErrors), REPORT_MS);
    void this.#poll(readNodes, 0);
  }

  get detour(): Detour | null {
    return this.#nodes.detour(now());
  }

  get usableNodes(): number {
    return this.#nodes.usable(now()).length;
  }

  /** Returns the sender for all requests that this request of a client needs. */
  senderFor(request: AnswerRequest): Sender {
    const route = new Route(this.#router, this.#router.homes.conversationOf(request));
    const blame = (): void => {
      const failures = route.blame(now());
      if (failures.length > 0) this.#peers?.send({ failures });
    };
    return (...message) => {
      const visit = route.next(this.#nodes.usable(now()), now());
      if (visit === null) return { ...this.#engines.byTurns(...message), answered: blame };
      const outgoing = this.#engines.send(...message, visit.node);
      this.#follow(outgoing, route, visit);
      // A datagram costs as much as the choice, and the other relays already know where most of a later turn is.
      if (2 * visit.unread > visit.home.size) this.#peers?.send({ sent: [visit.home] });
      return {
        outgoing,
        answered: () => {
          const home = route.answered(visit, now());
          // The next turn can reach another relay at once, so this hint does not wait for a tick.
          this.#peers?.send({ homes: [home] });
          this.#hasNewLoads = true;
        },
        isDirect: true,
        failed: blame,
        asksAgain: (status, error) => route.refused(visit, status, error),
      };
    };
  }

  tick(): void {
    if (this.#hasNewLoads) this.#peers?.send({ loads: this.#router.loads });
    this.#hasNewLoads = false;
    for (const [peer, owed] of this.#owed) {
      const homes = owed
        .splice(0, HOMES_PER_DATAGRAM)
        .filter((home) => this.#router.homes.of(home)?.node === home.node);
      this.#peers?.send({ homes, isNew: false }, [peer]);
      if (owed.length === 0) this.#owed.delete(peer);
    }
  }

  close(): void {
    if (!this.#isClosed) this.#peers?.close();
    this.#isClosed = true;
    clearInterval(this.#timer);
    clearInterval(this.#reportTimer);
  }

  #report(publish: (report: ErrorReport) => Promise<void>): void {
    const report = this.#router.errors.report(this.#nodes.usable(now()));
    if (report.requests === 0) return;
    publish(report).catch((error) => this.#log.write('warn', 'errors-not-published', { reason: messageOf(error) }));
  }

  #follow(outgoing: ClientRequest, route: Route, visit: Visit): void {
    this.#open.set(outgoing, visit.node);
    this.#hasNewLoads = true;
    let hasResponse = false;
    const giveUp = (): void => {
      if (outgoing.socket?.connecting) outgoing.destroy(new Error('a node accepts no connection'));
    };
    // After this process has stalled, timers run before the events of sockets.
    const timer = outgoing.reusedSocket ? undefined : setTimeout(() => setImmediate(giveUp), CONNECT_TIMEOUT_MS);
    outgoing.once('response', ({ statusCode = 0 }) => {
      hasResponse = true;
      if (this.#reportTimer !== undefined) this.#router.errors.record(visit.node, statusCode, now());
    });
    outgoing.once('error', ({ code }: NodeJS.ErrnoException) => {
      // The relay's own end of a request looks like a reset too, so a probe decides.
      const isReset = code === 'ECONNRESET' || code === 'EPIPE';
      if (isReset) void this.#probe(visit.node);
      else this.#nodes.setReached(visit.node, false, now());
      if (!hasResponse && !(isReset && outgoing.destroyed)) route.unreached(visit, isReset && outgoing.reusedSocket);
    });
    outgoing.once('close', () => {
      clearTimeout(timer);
      this.#open.delete(outgoing);
      this.#hasNewLoads = true;
      route.close(visit);
    });
  }

  #hear(peer: string, { homes, sent, failures, loads, list, isNew }: Hints): void {
    for (const home of sent ?? []) this.#router.homes.expect(home, now());
    for (const home of homes ?? []) this.#router.settle(home, now());
    for (const failure of failures ?? []) this.#router.evict(failure, now());
    if (loads !== undefined) this.#router.setPeerLoads(peer, loads, now());
    if (list !== undefined) this.#nodes.setList(list, after(now(), -list.ageMs));
    if (isNew === false) this.#isNew = false;
    if (isNew === true) this.#owed.set(peer, this.#router.homes.active().slice(-HOMES_FOR_NEW_RELAY));
  }

  #look(): void {
    void this.#peers?.refresh();
    this.#peers?.send({ loads: this.#router.loads, ...(this.#isNew && { isNew: true }) });
    this.#probeNodes();
    const { detour } = this;
    if (detour === this.#loggedDetour) return;
    this.#loggedDetour = detour;
    if (detour === null) this.#log.write('info', 'affinity-resumed', {});
    else this.#log.write('warn', 'affinity-paused', { reason: detour });
  }

  async #poll(readNodes: AffinityOptions['readNodes'], earlierFailures: number): Promise<void> {
    if (this.#isClosed) return;
    const askedMs = now();
    let failures = 0;
    try {
      const list = await readNodes();
      this.#nodes.setList(list, askedMs);
      this.#peers?.send({ list: { ...list, ageMs: Math.ceil(now() - askedMs) } });
      this.#probeNodes();
    } catch (error) {
      failures = earlierFailures + 1;
      this.#log.write('warn', 'nodes-not-listed', { reason: messageOf(error) });
    }
    const pauseMs = pollPauseMs(1 + (this.#peers?.addresses.length ?? 0), failures);
    setTimeout(() => this.#poll(readNodes, failures), pauseMs * (0.75 + Math.random() / 2)).unref();
  }

  #probeNodes(): void {
    const isGone = (node: string): boolean => !this.#nodes.isListed(node);
    for (const node of [...this.#cacheUse.keys()].filter(isGone)) this.#cacheUse.delete(node);
    const gone = [...this.#open.values()].filter(isGone);
    for (const node of [...this.#nodes.dueProbes(now()), ...gone]) void this.#probe(node);
  }

  async #probe(node: string): Promise<void> {
    if (this.#isClosed || this.#probing.has(node)) return;
    this.#probing.add(node);
    const [host = '', port] = node.split(':');
    const { status, body } = await sendHttpRequest({ host, port: Number(port), ...PROBE });
    this.#probing.delete(node);
    this.#nodes.setReached(node, status > 0, now());
    // A terminated instance closes no connection. Without affinity, the load balancer ends its requests.
    if (status === 0 && !this.#nodes.isListed(node)) {
      for (const [outgoing, its] of this.#open) if (its === node) outgoing.destroy(new Error('the node is gone'));
    }
    const [before, use] = [this.#cacheUse.get(node), readCacheUse(body)];
    if (use !== null) this.#cacheUse.set(node, use);
    const added = before && use && cacheUseBetween(before, use);
    if (added) this.#counters.recordCacheUse(added, now());
  }
}
