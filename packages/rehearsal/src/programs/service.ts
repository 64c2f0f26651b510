import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';

/**
 * The example service of rehearsals. It answers after a few milliseconds of work and reports its requests in progress. After
 * SIGTERM, it finishes them and exits with code 0.
 *
 *     GET /            "ok" after some ms; `?ms=250` sets the time
 *     GET /health      200 when it is ready, 503 before
 *     GET /in-flight   {"inFlight": n, "requests": n}, without health checks and this request
 *
 * An argument sets another path for the health check. Environment: HOST (0.0.0.0), PORT (8080), STARTUP_MS (0) until it is
 * ready, WORK_MS (5), the mean time of a request, and SYNKTI_HEALTH_PORTS, more ports for health checks, with commas.
 */
const MAX_WORK_MS = 60_000;

function setting(name: string, fallback: number, max: number): number {
  const text = process.env[name];
  if (text === undefined || text === '') return fallback;
  const value = Number(text);
  if (!Number.isFinite(value) || value < 0 || value > max) {
    process.stderr.write(`${name} must be a number from 0 to ${max}, not '${text}'\n`);
    process.exit(2);
  }
  return value;
}

const healthPath = process.argv[2] ?? '/health';
const host = process.env.HOST ?? '0.0.0.0';
const port = setting('PORT', 8080, 65_535);
const startupMs = setting('STARTUP_MS', 0, 3_600_000);
const meanWorkMs = setting('WORK_MS', 5, MAX_WORK_MS);

let inFlight = 0;
let requests = 0;
let ready = startupMs === 0;
let stopping = false;

function serve(request: IncomingMessage, response: ServerResponse): void {
  // While the server stops, the load balancer must not reuse this connection.
  if (stopping) response.setHeader('connection', 'close');
  const url = new URL(request.url ?? '/', 'http://service');
  // As the stub of a public language model, the service gets requests only below /v1/.
  const isWork = url.pathname === '/' || url.pathname === '/v1/';
  if (isWork && (url.pathname !== healthPath || ready)) work(url, response);
  else if (url.pathname === healthPath) answer(response, ready ? 200 : 503, ready ? 'ok' : 'starting');
  else if (url.pathname === '/in-flight')
    answer(response, 200, JSON.stringify({ inFlight, requests }), 'application/json');
  else answer(response, 404, 'not found');
}

function work(url: URL, response: ServerResponse): void {
  const asked = Number(url.searchParams.get('ms') ?? Number.NaN);
  // Random time from 0.5 to 1.5 times the mean.
  const ms = asked >= 0 ? Math.min(asked, MAX_WORK_MS) : meanWorkMs * (0.5 + Math.random());
  inFlight++;
  requests++;
  let done = false;
  const finish = (): void => {
    if (done) return;
    done = true;
    inFlight--;
    clearTimeout(timer);
    leaveIfDone();
  };
  response.once('close', finish);
  const timer = setTimeout(() => {
    if (stopping && !response.headersSent) response.setHeader('connection', 'close');
    answer(response, 200, 'ok');
  }, ms);
}

function answer(response: ServerResponse, status: number, body: string, type = 'text/plain'): void {
  response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(body) });
  response.end(body);
}

// Load balancers close idle connections after 60 s. Keep them open longer, so that the server never closes one first.
const server = createServer({ keepAliveTimeout: 75_000 }, serve);

function leaveIfDone(): void {
  if (stopping && inFlight === 0) server.closeIdleConnections();
}

function stop(): void {
  if (stopping) return;
  stopping = true;
  // Reject new connections, answer the requests in progress, and then close their connections.
  server.close(() => process.exit(0));
  server.closeIdleConnections();
}

process.on('SIGTERM', stop);
process.on('SIGINT', stop);

server.on('error', (error) => {
  process.stderr.write(`cannot listen on ${host}:${port}: ${error.message}\n`);
  process.exit(1);
});
server.listen(port, host, () => {
  const address = server.address();
  const actual = typeof address === 'object' && address !== null ? address.port : port;
  process.stdout.write(`listening on ${host}:${actual}\n`);
  if (!ready) setTimeout(() => (ready = true), startupMs);
});

for (const healthPort of process.env.SYNKTI_HEALTH_PORTS?.split(',') ?? []) {
  createServer(serve).listen(Number(healthPort), host).unref();
}
