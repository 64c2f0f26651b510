/** Measures the node for the cluster's dashboard, and collects the figures of all nodes if it is its turn: see core/utilization.ts. */
import type { Cloud } from '@synkti/aws/cloud';
import { liveMembers } from '@synkti/core/gossip/gossip';
import type { ReadonlyState } from '@synkti/core/node/access';
import { isPoller } from '@synkti/core/node/peers/membership';
import type { Context } from '@synkti/core/time';
import {
  DASHBOARD_KEY,
  hasDashboard,
  reportText,
  summarize,
  UTILIZATION_KEY,
  UTILIZATION_REQUEST,
  type Utilization,
  utilizationIn,
} from '@synkti/core/utilization';
import type { GossipSocket } from '../gossip/gossip-socket.ts';

/** The time between two reports, and the time that one covers, in polls of the spec. On AWS, a poll is a minute. */
const REPORT_POLLS = 2;
const WINDOW_POLLS = 5;
const TIMEOUT_MS = 5_000;
const PEERS_AT_ONCE = 50;

interface ReporterParts {
  readonly state: () => ReadonlyState;
  readonly cloud: Pick<Cloud, 'call' | 'readObject'>;
  readonly socket: Pick<GossipSocket, 'sendPeerMessage' | 'respond'>;
  readonly clock: () => Context;
  /** The first call starts the measurements, so a cluster without a dashboard has none. */
  readonly measure: () => Promise<Utilization>;
}

export class UtilizationReporter {
  readonly #parts: ReporterParts;
  #samples: { readonly atMs: number; readonly values: Utilization }[] = [];
  #collectedMs = Number.NEGATIVE_INFINITY;
  /** When this node's figures were last asked for. It keeps measuring for one window. */
  #askedMs = Number.NEGATIVE_INFINITY;

  constructor(parts: ReporterParts) {
    this.#parts = parts;
  }

  start(shutdown: AbortSignal): void {
    const timer = setInterval(() => void this.tick(), this.#parts.state().timings.proofPollMs).unref();
    shutdown.addEventListener('abort', () => clearInterval(timer), { once: true });
  }

  /** Takes a sample, and collects if that is due. A failed call is repeated at the next report. */
  async tick(): Promise<void> {
    const state = this.#parts.state();
    const { nowMs } = this.#parts.clock();
    if (this.#isRecent(this.#askedMs)) await this.#sample();
    if (nowMs - this.#collectedMs < REPORT_POLLS * state.timings.specPollMs || !isPoller(state)) return;
    this.#collectedMs = nowMs;
    await this.#collect(state);
  }

  /** Returns false if the message is not a request for this node's figures. */
  handlePeerMessage(connection: number, message: string): boolean {
    if (message !== UTILIZATION_REQUEST) return false;
    void this.#ownFigures().then((own) => this.#parts.socket.respond(connection, JSON.stringify(own)));
    return true;
  }

  async #collect({ spec: { bucket }, gossip, identity }: ReadonlyState): Promise<void> {
    const { cloud, socket, clock } = this.#parts;
    const stored = await cloud.readObject(bucket, DASHBOARD_KEY, TIMEOUT_MS);
    if (!stored.ok || !hasDashboard(stored.value?.text ?? null, clock().wallMs)) return;
    const peers = liveMembers(gossip).filter(({ id, status }) => id !== identity.id && status === 'alive');
    const figures = [await this.#ownFigures()];
    for (let offset = 0; offset < peers.length; offset += PEERS_AT_ONCE) {
      const batch = peers.slice(offset, offset + PEERS_AT_ONCE);
      const asked = batch.map(({ address }) => socket.sendPeerMessage(address, UTILIZATION_REQUEST, TIMEOUT_MS));
      figures.push(...(await Promise.all(asked)).map(utilizationIn));
    }
    const body = reportText(figures, clock().wallMs);
    await cloud.call({ op: 'putObject', bucket, key: UTILIZATION_KEY, body }, TIMEOUT_MS);
  }

  async #ownFigures(): Promise<Utilization> {
    const isMeasuring = this.#isRecent(this.#askedMs);
    this.#askedMs = this.#parts.clock().nowMs;
    if (!isMeasuring) await this.#sample();
    return summarize(this.#samples.map(({ values }) => values));
  }

  async #sample(): Promise<void> {
    const sample = { atMs: this.#parts.clock().nowMs, values: await this.#parts.measure() };
    this.#samples = [...this.#samples.filter(({ atMs }) => this.#isRecent(atMs)), sample];
  }

  #isRecent(atMs: number): boolean {
    const { clock, state } = this.#parts;
    return clock().nowMs - atMs < WINDOW_POLLS * state().timings.specPollMs;
  }
}
