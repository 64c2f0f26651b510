/** The HTTP server of the live page. It listens on loopback and requires a token. */

import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { completeCommands, type Selection } from '@synkti/client/terminal';
import { isFromOtherSite } from '@synkti/core/loopback';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB } from '@synkti/core/units';
import { embeddedFile } from '@synkti/embedded';
import { pageHtml } from './frame/html.ts';
import { PAGE_STYLE } from './frame/style.ts';
import { BEAT_MS, changeOf, type Picture } from './picture.ts';
import type { TaskAnswers } from './tasks/board.ts';
import { parseDetailsQuery, parseTableQuery } from './tasks/queries.ts';

export interface PageServer {
  /** Includes the token. */
  readonly url: string;
  /** Sends the changes since the last picture to all open pages. */
  show(picture: Picture): void;
  watchers(): number;
  /** @param text final message on the page */
  close(text?: string): Promise<void>;
}

interface PageOptions {
  /**
   * Performs an action and returns one sentence. Throws if the action is not possible. Absent: the page is read-only.
   */
  readonly act?: (body: unknown) => string;
  /** Answers the queries about tasks. `flags` select the cluster in the commands that it shows. */
  readonly tasks?: { readonly answers: TaskAnswers; readonly flags: Selection };
  /** Shown until the first update. */
  readonly first: Picture;
  /** Default: any free port. */
  readonly port?: number;
  readonly opened?: () => void;
}

const MAX_BODY_BYTES = 4_096;
const MAX_WATCHERS = 8;
/** A page that does not read its data is disconnected. It reconnects and receives a complete picture. */
const MAX_BACKLOG_BYTES = 4 * MIB;

/** Rejects if the port is not available. */
export async function openPageServer({ act, tasks, first, port = 0, opened }: PageOptions): Promise<PageServer> {
  const token = randomBytes(24).toString('base64url');
  const script = embeddedFile('live-page.js');
  const headers = securityHeaders(script);
  const watchers = new Set<ServerResponse>();
  let picture = first;
  let authority = '';

  const send = (watcher: ServerResponse, event: string, data: unknown): void => {
    if (watcher.writableLength > MAX_BACKLOG_BYTES) watcher.destroy();
    else watcher.write(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`);
  };
  const answerWith = (response: ServerResponse, status: number, body: object): void => {
    response.writeHead(status, { ...headers, 'content-type': 'application/json; charset=utf-8' });
    response.end(JSON.stringify(body));
  };
  const answer = (response: ServerResponse, status: number, text: string): void =>
    answerWith(response, status, { text });
  const watch = (response: ServerResponse): void => {
    if (watchers.size >= MAX_WATCHERS) {
      answer(response, 503, `Too many open pages. The maximum is ${MAX_WATCHERS}.`);
      return;
    }
    watchers.add(response);
    response.on('close', () => watchers.delete(response));
    response.writeHead(200, { ...headers, 'content-type': 'text/event-stream' });
    send(response, 'picture', { ...picture, nowMs: Date.now() });
    opened?.();
  };
  const server = createServer({ requestTimeout: 10_000 }, (request, response) => {
    request.on('error', () => {});
    const passed = checkRequest(request, authority, token, act !== undefined);
    switch (passed.type) {
      case 'refused':
        request.resume();
        answer(response, passed.status, passed.why);
        return;
      case 'page':
        response.writeHead(200, { ...headers, 'content-type': 'text/html; charset=utf-8' });
        response.end(request.method === 'HEAD' ? undefined : pageHtml(script));
        return;
      case 'events':
        watch(response);
        return;
      case 'table':
      case 'task':
        void queryTasks(tasks, passed).then(([status, body]) => answerWith(response, status, body));
        return;
      case 'act':
        void bodyOf(request).then((body) => {
          try {
            if (body === undefined)
              answer(response, 400, `An action must be JSON with at most ${MAX_BODY_BYTES} bytes.`);
            else if (act !== undefined) answer(response, 200, act(body));
          } catch (error) {
            answer(response, 409, messageOf(error));
          }
        });
    }
  });
  server.maxConnections = 64;
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(port, '127.0.0.1', () => resolve());
  });
  server.on('error', () => {});
  const address = server.address();
  if (typeof address !== 'object' || address === null) throw new Error('The server has no port.');
  // Browsers omit the default port of HTTP.
  authority = address.port === 80 ? '127.0.0.1' : `127.0.0.1:${address.port}`;
  const beat = setInterval(() => {
    for (const watcher of watchers) send(watcher, 'beat', { nowMs: Date.now() });
  }, BEAT_MS);
  beat.unref();
  return {
    url: `http://${authority}/#${token}`,
    show(next) {
      const change = changeOf(picture, next);
      picture = next;
      if (change !== null) for (const watcher of watchers) send(watcher, 'change', change);
    },
    watchers: () => watchers.size,
    async close(text = 'The session ended. See the terminal.') {
      clearInterval(beat);
      for (const watcher of watchers) watcher.end(`event: end\ndata: ${JSON.stringify({ text })}\n\n`);
      await new Promise<void>((resolve) => {
        server.close(() => resolve());
        setImmediate(() => server.closeAllConnections());
      });
    },
  };
}

/** Never rejects. */
async function queryTasks(
  tasks: PageOptions['tasks'],
  { type, query }: Query,
): Promise<[status: number, body: object]> {
  if (tasks === undefined) return [404, { text: 'This page has no tasks.' }];
  const complete = (text: string): string => completeCommands(text, tasks.flags);
  try {
    if (type === 'table') {
      const parsed = parseTableQuery(query);
      return parsed.ok ? [200, await tasks.answers.table(parsed.value, complete)] : [400, { text: parsed.error }];
    }
    const parsed = parseDetailsQuery(query);
    return parsed.ok ? [200, await tasks.answers.details(parsed.value, complete)] : [400, { text: parsed.error }];
  } catch (error) {
    return [409, { text: messageOf(error) }];
  }
}

/** Returns undefined if the body is too long or not valid JSON. */
async function bodyOf(request: IncomingMessage): Promise<unknown> {
  const parts: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const part of request) {
      bytes += (part as Buffer).length;
      if (bytes > MAX_BODY_BYTES) return undefined;
      parts.push(part as Buffer);
    }
    return JSON.parse(Buffer.concat(parts).toString('utf8'));
  } catch {
    return undefined;
  }
}

const TOKEN_HEADER = 'x-synkti-token';

interface Query {
  readonly type: 'table' | 'task';
  /** JSON from the parameter `query`. */
  readonly query: string;
}

/** The purpose of a request, or the reason for its rejection. */
type Passed =
  | { readonly type: 'page' | 'events' | 'act' }
  | Query
  | { readonly type: 'refused'; readonly status: 400 | 401 | 403 | 404 | 405 | 415 | 421; readonly why: string };

/**
 * Decides if a request is allowed. The page shows a running cluster and can change it, so other sites in the same browser
 * must not reach it:
 * - DNS rebinding: the Host header shows a name that points to 127.0.0.1.
 * - CSRF: Origin and Sec-Fetch-Site show the other site. It also cannot set our header and does not know the token.
 *
 * @param authority `127.0.0.1:PORT`, as in the printed URL
 * @param acts false: the page is read-only
 */
function checkRequest(
  { method, url: path, headers }: Pick<IncomingMessage, 'method' | 'url' | 'headers'>,
  authority: string,
  token: string,
  acts: boolean,
): Passed {
  if (headers.host !== authority) return refused(421, `Use ${authority} as the host name.`);
  if (path === '/') {
    if (method !== 'GET' && method !== 'HEAD') return refused(405, 'This path only supports GET.');
    // The frame contains only public content. The script requests the data with the token.
    if (isFromOtherSite(headers, ['none', 'same-origin'])) return refused(403, 'Open the page with its URL.');
    return { type: 'page' };
  }
  const [, asked, search] = /^\/(table|task)\?(.*)$/.exec(path ?? '') ?? [];
  const wanted = path === '/events' || asked !== undefined ? 'GET' : path === '/act' && acts ? 'POST' : undefined;
  if (wanted === undefined)
    return refused(404, `Not found. Available paths: /, /events, /table, ${acts ? '/task, and /act' : 'and /task'}.`);
  if (method !== wanted) return refused(405, `This path only supports ${wanted}.`);
  if (isFromOtherSite(headers, ['same-origin'])) return refused(403, 'Only the page itself can send this request.');
  const { origin } = headers;
  if ((origin !== undefined || method === 'POST') && origin !== `http://${authority}`) {
    return refused(403, 'Only the page itself can send this request.');
  }
  const given = headers[TOKEN_HEADER];
  if (typeof given !== 'string' || !same(given, token)) {
    return refused(401, 'The token is missing or invalid. Open the complete URL from the terminal.');
  }
  if (path === '/events') return { type: 'events' };
  if (asked === 'table' || asked === 'task')
    return { type: asked, query: new URLSearchParams(search).get('query') ?? '' };
  if (headers['content-type'] !== 'application/json')
    return refused(415, 'Actions require the content type application/json.');
  return { type: 'act' };
}

const refused = (status: Extract<Passed, { type: 'refused' }>['status'], why: string): Passed => ({
  type: 'refused',
  status,
  why,
});

/** Compares in constant time. */
const same = (a: string, b: string): boolean => timingSafeEqual(digest(a), digest(b));
const digest = (text: string): Buffer => createHash('sha256').update(text).digest();

/** Returns the hash of an inline script or style for Content-Security-Policy. */
const hashOf = (text: string): string => `sha256-${createHash('sha256').update(text).digest('base64')}`;

/** Returns the headers of every response. The browser runs only the page's own script and style. */
const securityHeaders = (script: string): Readonly<Record<string, string>> => ({
  'content-security-policy':
    `default-src 'none'; script-src '${hashOf(script)}'; style-src '${hashOf(PAGE_STYLE)}'; connect-src 'self'; img-src data:; ` +
    `base-uri 'none'; form-action 'none'; frame-ancestors 'none'`,
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
  'referrer-policy': 'no-referrer',
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'cache-control': 'no-store',
});
