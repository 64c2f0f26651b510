/**
 * A node redirects the credential requests of its processes to a port of 127.0.0.1. Booted nodes share that address, and
 * their agents listen on their own. So this server asks one agent after the other, until one knows the token in the path.
 */
import { once } from 'node:events';
import { createServer, get, type IncomingMessage } from 'node:http';

const UNKNOWN_TOKEN = 403;

export class CredentialsRouter {
  /** The addresses of the nodes, newest first. */
  readonly #nodes: string[] = [];
  #listening: Promise<void> | undefined;

  /** Does nothing for a node without the redirect. The server runs until the process ends. */
  async add(address: string, userData: string): Promise<void> {
    const port = /\bSYNKTI_CREDENTIALS_PORT=(\d+)/.exec(userData)?.[1];
    if (port === undefined) return;
    this.#nodes.unshift(address);
    this.#listening ??= this.#listen(Number(port));
    await this.#listening;
  }

  async #listen(port: number): Promise<void> {
    const server = createServer(async ({ url: path = '' }, response) => {
      for (const host of this.#nodes) {
        const answer = await new Promise<IncomingMessage | null>((resolve) => {
          get({ host, port, path, agent: false }, resolve).on('error', () => resolve(null));
        });
        if (answer !== null && answer.statusCode !== UNKNOWN_TOKEN) {
          return void answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
        }
        answer?.resume();
      }
      response.writeHead(UNKNOWN_TOKEN).end();
    });
    await once(server.listen(port, '127.0.0.1'), 'listening');
    server.unref();
  }
}
