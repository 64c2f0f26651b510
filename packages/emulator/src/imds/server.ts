import { existsSync, readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { endianness } from 'node:os';
import { isOnlyLoopback } from '@synkti/core/loopback';
import type { MonoMs } from '@synkti/core/time';
import type { ImdsFault } from '../faults/injector.ts';
import { listen } from '../wire/server.ts';
import { answerImds, failure, TokenBook } from './answer.ts';
import type { Tree } from './view.ts';

/** Port of a node's IMDS on its own address. The real one is port 80 of 169.254.169.254, which requires root. */
export const IMDS_PORT = 1338;

interface ImdsOptions {
  readonly host: string;
  readonly port: number;
  /** Returns the current metadata; null when IMDS is disabled. */
  readonly tree: () => Tree | null;
  readonly interruption: () => ImdsFault;
  readonly now: () => MonoMs;
}

/** The metadata service of one node. */
export class Imds {
  readonly #server: Server;
  readonly #tokens = new TokenBook();
  readonly #timers = new Set<NodeJS.Timeout>();

  private constructor(options: ImdsOptions) {
    this.#server = createServer((request, response) => {
      request.resume();
      const answer = (): void => {
        const { busy } = interruption;
        const { status, body, headers } = busy
          ? failure(503, 'Service Unavailable')
          : answerImds(
              {
                method: request.method ?? 'GET',
                url: request.url ?? '/',
                headers: request.headers,
                isOwnUser: () => isOwnUser(request.socket),
              },
              options.tree(),
              this.#tokens,
              options.now(),
            );
        response.writeHead(status, { 'content-type': 'text/plain', server: 'EC2ws', ...headers });
        response.end(request.method === 'HEAD' ? undefined : body);
      };
      const interruption = options.interruption();
      if (interruption.delayMs === 0) answer();
      else {
        const timer = setTimeout(() => {
          this.#timers.delete(timer);
          answer();
        }, interruption.delayMs);
        this.#timers.add(timer);
      }
    });
  }

  /** Rejects with the system's error, such as `EADDRINUSE`. */
  static async start(options: ImdsOptions): Promise<Imds> {
    hasOwnNetwork();
    const imds = new Imds(options);
    await listen(imds.#server, options.host, options.port);
    return imds;
  }

  get url(): string {
    const { address, port } = this.#server.address() as AddressInfo;
    return `http://${address}:${port}`;
  }

  async close(): Promise<void> {
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
    });
  }
}

/** If the table changes during a read, a connection may be missing. */
const TRIES = 3;

/**
 * Returns true when the connection comes from a process of this user or of root. Always true on systems without
 * `/proc/net/tcp`, and in a network of the emulator's own, which only its nodes and their users can use.
 */
function isOwnUser(socket: Socket): boolean {
  if (hasOwnNetwork()) return true;
  const own = process.getuid?.();
  for (let tries = 0; tries < TRIES; tries++) {
    let table: string;
    try {
      table = readFileSync('/proc/net/tcp', 'latin1');
    } catch {
      return true;
    }
    const user = userIn(
      table,
      endOf(socket.remoteAddress, socket.remotePort),
      endOf(socket.localAddress, socket.localPort),
    );
    if (user !== null) return user === own || user === 0;
  }
  return false;
}

let ownNetwork: boolean | undefined;

/** True if the emulator started in a network that has only the loopback device. Nodes may add devices later. */
function hasOwnNetwork(): boolean {
  ownNetwork ??= existsSync(DEVICES) && isOnlyLoopback(readFileSync(DEVICES, 'utf8'));
  return ownNetwork;
}

const DEVICES = '/proc/self/net/dev';

/**
 * Returns the owner of the socket `near` that is connected to `far`, from the text of `/proc/net/tcp`; null when it is
 * missing.
 */
export function userIn(table: string, near: string, far: string): number | null {
  const row = new RegExp(`^ *\\d+: ${near} ${far} (?:\\S+ ){4} *(\\d+) `, 'm').exec(table);
  return row === null ? null : Number(row[1]);
}

/** Converts `127.70.2.10`, port 1338, to `0A02467F:053A`, with the address in the machine's byte order. */
export function endOf(address = '', port = 0): string {
  const bytes = address.split('.').map((part) => hex(Number(part), 2));
  return `${(endianness() === 'LE' ? bytes.reverse() : bytes).join('')}:${hex(port, 4)}`;
}

const hex = (value: number, digits: number): string => value.toString(16).toUpperCase().padStart(digits, '0');
