/**
 * The HTTP server for the agent's status pages (pages.ts), which operators, health checks, and Prometheus read. It
 * listens on loopback, and accepts only GET requests. It also checks the Host header, because a website in a browser on
 * this machine could otherwise reach loopback under the site's own host name (DNS rebinding).
 */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { hostName, isLoopbackName } from '@synkti/core/loopback';
import { messageOf } from '@synkti/core/text/error-message';
import { METRICS_CONTENT_TYPE } from '../base/metrics.ts';

/** Each function returns the current contents of the page with its name. */
export interface Pages extends Readonly<Record<(typeof JSON_PAGES)[number], () => unknown>> {
  /** This page is served with status 200 if `ok` is true, and otherwise with 503. */
  health(): { readonly ok: boolean; readonly [field: string]: unknown };
  metrics(): string;
}

const JSON_PAGES = ['members', 'slot', 'incidents', 'tasks'] as const;

const MAX_CONNECTIONS = 32;
const TIMEOUT_MS = 5_000;

interface PageServer {
  /** The actual port, which the system chooses if the requested one is 0. */
  readonly port: number;
  close(): void;
}

/** Starts the server. The promise rejects if the port is in use. */
export async function servePages(host: string, port: number, pages: Pages): Promise<PageServer> {
  const server = createServer({ requestTimeout: TIMEOUT_MS, keepAliveTimeout: TIMEOUT_MS }, (request, response) => {
    try {
      respond(request, response, host, pages);
    } catch (error) {
      if (response.headersSent) response.destroy();
      else sendJson(response, 500, { error: messageOf(error) });
    }
  });
  server.maxConnections = MAX_CONNECTIONS;
  server.listen(port, host);
  await once(server, 'listening');
  // A failure to accept one connection must not end the agent.
  server.on('error', () => {});
  return {
    port: (server.address() as AddressInfo).port,
    close(): void {
      server.close();
      server.closeAllConnections();
    },
  };
}

function respond(request: IncomingMessage, response: ServerResponse, host: string, pages: Pages): void {
  if (!isAllowedHost(request.headers.host ?? '', host)) {
    sendJson(response, 403, { error: 'Invalid Host header. Use an address of this machine or localhost.' });
    return;
  }
  if (request.method !== 'GET') {
    response.setHeader('allow', 'GET');
    sendJson(response, 405, { error: 'Only GET requests are allowed.' });
    return;
  }
  const path = (request.url ?? '/').split('?')[0];
  const jsonPage = JSON_PAGES.find((page) => path === `/${page}`);
  if (jsonPage !== undefined) {
    sendJson(response, 200, pages[jsonPage]());
  } else if (path === '/health') {
    const health = pages.health();
    sendJson(response, health.ok ? 200 : 503, health);
  } else if (path === '/metrics') {
    response.writeHead(200, { 'content-type': METRICS_CONTENT_TYPE }).end(pages.metrics());
  } else {
    sendJson(response, 404, { error: 'Unknown page. Use /health, /members, /slot, /incidents, /tasks, or /metrics.' });
  }
}

function sendJson(response: ServerResponse, status: number, body: unknown): void {
  response
    .writeHead(status, {
      'content-type': 'application/json; charset=utf-8',
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
    })
    .end(`${JSON.stringify(body)}\n`);
}

/** Accepts the configured address, every loopback address, and localhost. */
function isAllowedHost(hostHeader: string, listenHost: string): boolean {
  const name = hostName(hostHeader);
  return name === listenHost || isLoopbackName(name);
}
