/** Carries hints between the relays of a cluster. Only they can reach the port, by their security group. */
import { createSocket } from 'node:dgram';
import { readFile } from 'node:fs/promises';
import { type Hints, parseHints } from '@synkti/core/relay/affinity/hints';
import { isObject, jsonIn } from '@synkti/core/text/json';
import type { Log } from '../base/log.ts';

/** lib/answer-relay.ts opens this port. */
export const HINT_PORT = 7948;

export interface PeerOptions {
  readonly address: string;
  readonly port: number;
  /** The agent keeps the nodes of its cluster in this file. */
  readonly nodesFile: string;
}

export class Peers {
  addresses: readonly string[] = [];
  readonly #options: PeerOptions;
  readonly #socket = createSocket('udp4');
  #isOpen = false;

  constructor(options: PeerOptions, log: Log, onHints: (peer: string, hints: Hints) => void) {
    this.#options = options;
    this.#socket.on('error', ({ message }) => log.write('warn', 'hints-failed', { reason: message }));
    this.#socket.on('message', (data, { address }) => {
      if (this.addresses.includes(address)) onHints(address, parseHints(data.toString('utf8')));
    });
    this.#socket.bind(options.port, options.address, () => {
      this.#isOpen = true;
    });
  }

  /** Keeps the known peers if the file cannot be read. */
  async refresh(): Promise<void> {
    const file = jsonIn(await readFile(this.#options.nodesFile, 'utf8').catch(() => ''));
    if (!isObject(file) || !Array.isArray(file.nodes)) return;
    this.addresses = file.nodes
      .filter(isObject)
      .flatMap(({ address }) => (typeof address === 'string' && address !== this.#options.address ? address : []));
  }

  send(hints: Hints, addresses = this.addresses): void {
    if (!this.#isOpen) return;
    const text = JSON.stringify(hints);
    for (const address of addresses) this.#socket.send(text, this.#options.port, address, () => {});
  }

  close(): void {
    this.#isOpen = false;
    this.#socket.close();
  }
}
