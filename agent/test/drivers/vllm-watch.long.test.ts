/** The driver of a process, with a server in this test that answers as vLLM does. */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import { expect, it, onTestFinished } from 'vitest';
import { createEngine } from '../../drivers/docker-engine.ts';
import { createProcessDriver } from '../../drivers/process.ts';
import { eventually } from '../wait.ts';

interface Setting {
  readonly probePath?: string;
  readonly args?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly metricsPrefix?: string;
}

async function start({ probePath = '/v1/completions', args = [], environment, metricsPrefix = 'vllm' }: Setting) {
  const engine = { isHung: false, steps: 0, paths: [] as string[], waiting: [] as ServerResponse[] };
  const server = createServer(({ url = '', headers }, response) => {
    engine.paths.push(url);
    if (url === '/health') response.end();
    else if (url === '/metrics') {
      response.end(`${metricsPrefix}:num_requests_running 0.0\nvllm:prompt_tokens_total ${engine.steps}.0\n`);
    } else if (url.startsWith('/v1/') && headers.authorization !== 'Bearer key') response.writeHead(401).end();
    else if (url === '/v1/models') response.end('{"data":[{"id":"m","max_model_len":4096}]}');
    else if (url !== probePath) response.writeHead(404).end();
    else if (engine.isHung) engine.waiting.push(response);
    else response.end(String(engine.steps++));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const folder = mkdtempSync(join(tmpdir(), 'synkti-vllm-'));
  const healths: WorkloadHealth[] = [];
  const driver = createProcessDriver(
    {
      kind: 'process',
      name: 'model',
      command: ['sh', '-c', 'exec sleep 600', 'sh', ...args],
      workingDirectory: null,
      port: (server.address() as AddressInfo).port,
      environment: { VLLM_EXECUTE_MODEL_TIMEOUT_SECONDS: '0.3', VLLM_API_KEY: 'key', ...environment },
      health: { path: '/health', intervalMs: 20, timeoutMs: 60_000, healthyAfter: 2, unhealthyAfter: 3 },
      inFlightPath: '/metrics',
      targetGroupArns: [],
      stopTimeoutMs: 1_000,
    },
    {
      bindAddress: '127.0.0.1',
      environment: {},
      logDir: folder,
      stateDir: folder,
      copiesOutput: false,
      hasTaskPrivileges: false,
      readSecret: async () => ({ ok: false, error: 'This test has no secrets.' }),
      log: () => {},
      onHealth: (health) => healths.push(health),
    },
    createEngine(),
  );
  onTestFinished(async () => {
    await driver.close();
    server.close();
    server.closeAllConnections();
    rmSync(folder, { recursive: true });
  });
  driver.start();
  const until = (isTrue: () => boolean) => eventually(isTrue, (seen) => seen);
  return { engine, driver, healths, until };
}

it.each<[string, Setting]>([
  ['generates text', {}],
  ['computes embeddings', { probePath: '/pooling' }],
  ['has its key in a flag', { args: ['--api-key', '$(KEY)'], environment: { KEY: 'key', VLLM_API_KEY: 'other' } }],
])('an engine that %s is unhealthy while it hangs, although it reports no requests', async (_, setting) => {
  const { engine, driver, healths, until } = await start(setting);
  await until(() => engine.steps >= 6);
  expect(healths).not.toContain('unhealthy');
  expect(await driver.requests()).toMatchObject({ inFlight: 0, answers: 'context model 4096' });

  engine.isHung = true;
  await until(() => healths.at(-1) === 'unhealthy');
  expect(driver.failedCheck).toMatch(/^vLLM hangs/);

  engine.isHung = false;
  for (const response of engine.waiting) response.end(String(engine.steps++));
  await until(() => healths.at(-1) === 'healthy');
});

it.each<[string, Setting, number]>([
  ['another server', { metricsPrefix: 'llamacpp' }, 1],
  ['a vLLM that can be paused', { environment: { VLLM_SERVER_DEV_MODE: '1' } }, 0],
])('%s gets no probe', async (_, setting, pages) => {
  const { engine, until } = await start(setting);
  await until(() => engine.paths.length > 15);
  expect(engine.paths.filter((path) => path !== '/health')).toEqual(Array(pages).fill('/metrics'));
});
