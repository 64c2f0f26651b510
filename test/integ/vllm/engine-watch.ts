/**
 * The agent's driver runs a real vLLM, with its own engine process and scheduler (scheduler.py). The driver must read its
 * context length and count its requests, must not take a long prompt or queue for a hang, and must notice a stopped engine.
 * Run it with `node test/integ/vllm/engine-watch.ts PYTHON`, where PYTHON has vLLM.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createEngine } from '@synkti/agent/drivers/docker-engine';
import { createProcessDriver } from '@synkti/agent/drivers/process';
import { createWorkloads } from '@synkti/agent/host/workloads';
import { eventually } from '@synkti/agent/test/wait';
import type { WorkloadStatus } from '@synkti/core/node/port';
import type { ProcessWorkload } from '@synkti/core/spec/spec';
import { say } from '../journeys/shell.ts';

const LIMIT_S = 10;
const PATIENCE_MS = 1_200_000;
/** With 16 tokens in a step of 0.1 s, this prompt takes two and a half times the limit. */
const LONG_PROMPT = Array.from({ length: 4_000 }, (_, index) => 100 + index);

const listener = createServer().listen(0, '127.0.0.1');
await once(listener, 'listening');
const { port } = listener.address() as AddressInfo;
listener.close();

const folder = mkdtempSync(join(tmpdir(), 'synkti-engine-'));
const flags = [`--port=${port}`, '--max-model-len=auto', '--max-num-batched-tokens=16', '--max-num-seqs=2'];
const workload: ProcessWorkload = {
  kind: 'process',
  name: 'main',
  command: [process.argv[2] ?? 'python3', join(import.meta.dirname, 'scheduler.py'), ...flags],
  workingDirectory: folder,
  port,
  environment: {
    ...(process.env as Record<string, string>),
    TMPDIR: folder,
    STEP_SECONDS: '0.1',
    VLLM_API_KEY: 'key',
    VLLM_EXECUTE_MODEL_TIMEOUT_SECONDS: String(LIMIT_S),
  },
  health: { path: '/health', intervalMs: 1_000, timeoutMs: 60_000, healthyAfter: 2, unhealthyAfter: 3 },
  inFlightPath: '/metrics',
  targetGroupArns: [],
  stopTimeoutMs: 1_000,
};
const context = {
  bindAddress: '127.0.0.1',
  environment: {},
  logDir: folder,
  stateDir: folder,
  copiesOutput: false,
  hasTaskPrivileges: false,
  readSecret: async () => ({ ok: false, error: 'This test has no secrets.' }) as const,
  log: () => {},
};
const statuses: WorkloadStatus[] = [];
const workloads = createWorkloads({
  names: ['main'],
  createDriver: (_, onHealth) => createProcessDriver(workload, { ...context, onHealth }, createEngine()),
  onStatus: (_, status) => statuses.push(status),
});

const log = (): string => readFileSync(join(folder, 'main.log'), 'utf8');
/** Waits for a report that comes after this call. */
async function until(what: string, isWanted: (status: WorkloadStatus) => boolean): Promise<WorkloadStatus> {
  const from = statuses.length;
  const status = await eventually(
    () => statuses.slice(from).find((one) => isWanted(one) || one.exits !== undefined),
    (found) => found !== undefined,
    PATIENCE_MS,
  );
  assert(status !== undefined && status.exits === undefined, `vLLM has exited:\n${log().slice(-4_000)}`);
  say(what);
  return status;
}

const call = (path: string, init: RequestInit = {}): Promise<Response> =>
  fetch(`http://127.0.0.1:${port}${path}`, {
    headers: { authorization: 'Bearer key', 'content-type': 'application/json' },
    ...init,
  });
const complete = (body: object, signal: AbortSignal | null = null): Promise<string> =>
  call('/v1/completions', { method: 'POST', body: JSON.stringify({ prompt: 'Hi', ...body }), signal }).then(
    (response) => response.text(),
    () => '',
  );

/** Opens five answers that outlast the test, and returns when the driver counts them. */
async function fillQueue(): Promise<AbortController> {
  const controller = new AbortController();
  for (let count = 0; count < 5; count++) void complete({ max_tokens: 4_000 }, controller.signal);
  await until('It counts two running and three waiting requests.', ({ inFlight }) => inFlight === 5);
  return controller;
}

/** Stops the engine process, and returns its ID when the driver has noticed that. */
async function hang(what: string): Promise<number> {
  const pid = Number([...log().matchAll(/EngineCore\w* pid=(\d+)/g)].at(-1)?.[1]);
  process.kill(pid, 'SIGSTOP');
  const { failedCheck } = await until(what, ({ health }) => health === 'unhealthy');
  assert.match(failedCheck ?? '', /^vLLM hangs/);
  assert.equal((await call('/health')).status, 200);
  return pid;
}

try {
  workloads.start('main');
  const { answers } = await until('vLLM has started.', (one) => one.health === 'healthy' && one.answers !== undefined);
  // The model allows 32,768 tokens, so this is the length that `auto` has chosen for the cache.
  const length = Number(answers?.split(' ').at(-1));
  assert(length > 8_000 && length <= 8_192, `The context has ${length} tokens.`);

  const startedMs = performance.now();
  assert.match(await complete({ prompt: LONG_PROMPT, max_tokens: 1 }), /"prompt_tokens":4000/);
  assert(performance.now() - startedMs > 2_000 * LIMIT_S);
  say('A prompt has taken more than twice the limit.');

  for (let round = 0; round < 20; round++) {
    const drop = (index: number) => complete({ max_tokens: 30, stream: true }, AbortSignal.timeout(index * round));
    await Promise.allSettled(Array.from({ length: 20 }, (_, index) => drop(index)));
  }
  await until('It counts no request after 400 were dropped.', ({ inFlight }) => inFlight === 0);
  const queue = await fillQueue();
  await sleep(2_000 * LIMIT_S);
  assert(statuses.every(({ health }) => health !== 'unhealthy'));

  process.kill(await hang('An engine that stops with requests is unhealthy.'), 'SIGCONT');
  await until('It is healthy when it continues.', ({ health }) => health === 'healthy');
  queue.abort();
  await until('It is idle.', ({ inFlight }) => inFlight === 0);
  await hang('An engine that stops while it is idle is unhealthy.');

  workloads.restart('main', workload.stopTimeoutMs);
  await until('A restart has replaced the engine.', ({ health }) => health === 'healthy');
  assert.match(await complete({ max_tokens: 1 }), /"completion_tokens":1/);
} finally {
  await workloads.close();
  rmSync(folder, { recursive: true });
}
