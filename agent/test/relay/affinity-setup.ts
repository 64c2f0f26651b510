/** Relays with affinity in this process. They exchange hints on loopback addresses of their own. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { AffinityOptions } from '../../relay/affinity.ts';
import { Relay } from '../../relay/server.ts';
import { listen, silentLog } from './setup.ts';

export const listOf = (urls: readonly string[]) => ({ healthy: urls.map((url) => new URL(url).host), others: [] });

export class AffinityRelays {
  readonly urls: string[] = [];
  readonly #relays: Relay[] = [];
  readonly #folder = mkdtempSync(join(tmpdir(), 'synkti-relays-'));
  readonly #nodesFile = join(this.#folder, 'nodes.json');
  readonly #enginesUrl: URL;
  readonly #options: AffinityOptions;

  constructor(
    enginesUrl: string,
    readNodes: AffinityOptions['readNodes'],
    publishErrors?: AffinityOptions['publishErrors'],
  ) {
    this.#enginesUrl = new URL(enginesUrl);
    this.#options = { readNodes, publishErrors };
  }

  async add(count: number): Promise<this> {
    const nodes = Array.from({ length: this.urls.length + count }, (_, index) => ({ address: `127.0.0.${2 + index}` }));
    writeFileSync(this.#nodesFile, JSON.stringify({ nodes }));
    for (let added = 0; added < count; added++) {
      // No other test has the load balancer's port, so its number is free for UDP.
      const port = Number(this.#enginesUrl.port);
      const peers = { address: `127.0.0.${2 + this.urls.length}`, port, nodesFile: this.#nodesFile };
      const options = { enginesUrl: this.#enginesUrl, silenceMs: 600_000, reasoningEnd: '</think>', log: silentLog };
      const relay = new Relay({ ...options, affinity: { ...this.#options, peers } });
      this.#relays.push(relay);
      this.urls.push(await listen(relay.server));
    }
    return this;
  }

  /** The relays take turns, as behind their load balancer. */
  url(turn: number): string {
    return this.urls[turn % this.urls.length] ?? '';
  }

  /** Waits until each relay calls this many nodes directly. */
  async reach(nodes: number): Promise<void> {
    while (!this.#relays.every((relay) => relay.metrics().includes(`relay_direct_nodes ${nodes}\n`))) await sleep(20);
  }

  /** Returns what the first relay reports to its agent. */
  async figures(): Promise<string> {
    return ((await (await fetch(`${this.url(0)}/in-flight`)).json()) as { answers?: string }).answers ?? '';
  }

  async close(): Promise<void> {
    for (const relay of this.#relays) {
      relay.server.closeAllConnections();
      await relay.stop();
    }
    rmSync(this.#folder, { recursive: true });
  }
}
