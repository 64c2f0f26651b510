import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { failure, success } from '@synkti/core/result';
import { seededRng } from '@synkti/core/rng';
import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import { createLog } from '../base/log.ts';
import { renderMetrics } from '../base/metrics.ts';
import { retryStartupStep } from '../base/retry.ts';
import { readConfig } from '../machine/config.ts';
import { servePages } from '../monitoring/http-server.ts';
import { checkSpec } from '../start/start.ts';
import {
  CRASH_LOOP_STARTS,
  evaluateStarts,
  MAX_FAILED_STARTS,
  recordCleanExit,
  recordStart,
  terminateSelf,
} from '../start/terminate-self.ts';

describe('configuration', () => {
  it('requires no settings', () => {
    expect(readConfig({})).toEqual({
      ok: true,
      value: {
        bindAddress: '0.0.0.0',
        localPorts: new Map(),
        tunnel: null,
        stateDir: '/var/lib/synkti',
        http: { host: '127.0.0.1', port: 7947 },
        keepInstance: false,
        preparedFile: null,
        logLevel: 'info',
        taskUsers: [],
        visibleGpus: null,
        imdsEndpoint: null,
        interruptionFunction: null,
        deregistrationDelayMs: null,
        serviceUsers: new Map(),
        docker: { socketPath: '/var/run/docker.sock', owner: null },
        rehearsal: { shared: null, mountPoints: null },
        region: null,
        credentials: null,
        credentialsPort: null,
      },
    });
  });

  it('reads which Docker Engine a node uses, and whether it shares it', () => {
    const read = readConfig({ SYNKTI_DOCKER_SOCKET: '/run/other.sock', SYNKTI_CONTAINER_OWNER: 'run/i-1' });
    expect(read.ok && read.value.docker).toEqual({ socketPath: '/run/other.sock', owner: 'run/i-1' });
  });

  it('serves its pages at a loopback bind address', () => {
    const read = readConfig({ SYNKTI_BIND_ADDRESS: '127.3.2.1', SYNKTI_KEEP_INSTANCE: '1' });
    expect(read.ok && read.value).toMatchObject({ http: { host: '127.3.2.1', port: 7947 }, keepInstance: true });
  });

  it.each([
    [{ SYNKTI_LOCAL_PORTS: '8080' }, /SYNKTI_LOCAL_PORTS is "8080". Use ports such as 8080=20001/],
    [{ SYNKTI_BIND_ADDRESS: 'localhost' }, /SYNKTI_BIND_ADDRESS is "localhost". Use an IPv4 address/],
    [{ SYNKTI_HTTP: '0.0.0.0:80' }, /SYNKTI_HTTP .* loopback/],
    [{ SYNKTI_HTTP: '127.0.0.1:70000' }, /SYNKTI_HTTP/],
    [{ SYNKTI_LOG_LEVEL: 'loud' }, /one of debug, info, warn, error/],
    [{ AWS_EC2_METADATA_SERVICE_ENDPOINT: 'file:///etc' }, /http:\/\//],
  ])('rejects %j with one sentence', (env, problem) => {
    const read = readConfig(env);
    expect(read.ok ? '' : read.error).toMatch(problem);
  });
});

describe('crash loops', () => {
  it.each([
    [CRASH_LOOP_STARTS - 1, 'normal'],
    [CRASH_LOOP_STARTS, 'crash-loop'],
    [MAX_FAILED_STARTS, 'unrecoverable'],
  ])('evaluates %i starts within minutes as %s', (count, assessment) => {
    expect(
      evaluateStarts(
        Array.from({ length: count }, (_, i) => 1_000 * i),
        10_000,
      ),
    ).toBe(assessment);
    expect(
      evaluateStarts(
        Array.from({ length: count }, (_, i) => 1_000 * i),
        1_000_000,
      ),
    ).toBe('normal');
  });

  it('counts starts until a clean exit, and ignores an invalid file', () => {
    const dir = mkdtempSync(join(tmpdir(), 'synkti-starts-'));
    const results = [1, 2, 3, 4, 5].map((at) => recordStart(dir, at).assessment);
    expect(results).toEqual(['normal', 'normal', 'normal', 'normal', 'crash-loop']);
    recordCleanExit(dir);
    expect(recordStart(dir, 6).assessment).toBe('normal');
    writeFileSync(join(dir, 'starts.json'), '{"not": "a list"');
    expect(recordStart(dir, 7)).toEqual({ assessment: 'normal', problem: null });
    rmSync(dir, { recursive: true });
  });

  it('reports a state folder that is not writable, and continues', () => {
    const dir = mkdtempSync(join(tmpdir(), 'synkti-starts-'));
    const file = join(dir, 'file');
    writeFileSync(file, '');
    expect(recordStart(join(file, 'below'), 1).problem).toMatch(/^Cannot write to the state folder/);
    expect(existsSync(file)).toBe(true);
    rmSync(dir, { recursive: true });
  });

  it('retries until EC2 accepts the termination', async () => {
    let asked = 0;
    const problem = await terminateSelf(
      'i-1',
      async () => {
        asked += 1;
        if (asked < 3) return { ok: false, error: { kind: 'throttle', code: 'RequestLimitExceeded', message: '' } };
        return { ok: true, value: null };
      },
      async () => {},
    );
    expect([problem, asked]).toEqual([null, 3]);
  });

  it('does not retry a termination that EC2 denies, so that the machine powers off', async () => {
    let asked = 0;
    const problem = await terminateSelf(
      'i-1',
      async () => {
        asked += 1;
        return { ok: false, error: { kind: 'configuration', code: 'UnauthorizedOperation', message: 'no' } };
      },
      async () => {},
    );
    expect([problem, asked]).toEqual(['UnauthorizedOperation: no', 1]);
  });
});

describe('pages', () => {
  let server: Awaited<ReturnType<typeof servePages>> | null = null;
  afterEach(() => {
    server?.close();
    server = null;
  });
  const pages = {
    health: () => ({ ok: false, phase: 'starting' }),
    members: () => [],
    slot: () => ({}),
    incidents: () => {
      throw new Error('broken');
    },
    tasks: () => ({ tasks: [] }),
    metrics: () => 'x 1\n',
  };

  async function ask(path: string, options: { method?: string; host?: string } = {}) {
    server ??= await servePages('127.0.0.1', 0, pages);
    const { port } = server;
    return new Promise<{ status: number; body: string }>((resolve, reject) => {
      const headers = options.host === undefined ? {} : { host: options.host };
      request({ host: '127.0.0.1', port, path, method: options.method ?? 'GET', headers }, (response) => {
        let body = '';
        response.on('data', (chunk) => {
          body += chunk;
        });
        response.on('end', () => resolve({ status: response.statusCode ?? 0, body }));
      })
        .on('error', reject)
        .end();
    });
  }

  it('answer GET requests, and return 503 if the node is not healthy', async () => {
    expect(await ask('/health')).toEqual({ status: 503, body: '{"ok":false,"phase":"starting"}\n' });
    expect((await ask('/members?x=1')).body).toBe('[]\n');
    expect((await ask('/metrics')).body).toBe('x 1\n');
    expect((await ask('/other')).status).toBe(404);
    expect((await ask('/incidents')).status).toBe(500);
  });

  it('reject other methods and other host names', async () => {
    expect((await ask('/health', { method: 'POST' })).status).toBe(405);
    expect((await ask('/members', { host: 'evil.example' })).status).toBe(403);
    expect((await ask('/members', { host: '127.0.0.1.evil.example' })).status).toBe(403);
    expect((await ask('/members', { host: 'localhost:80' })).status).toBe(200);
  });

  it('reject a port that is in use', async () => {
    await ask('/health');
    await expect(servePages('127.0.0.1', server?.port ?? 0, pages)).rejects.toThrow(/EADDRINUSE/);
  });
});

it('escapes, types, and limits metrics', () => {
  const values = Object.fromEntries(Array.from({ length: 500 }, (_, i) => [`v${i}`, i]));
  const text = renderMetrics([
    { name: 'a', help: 'line\nbreak', label: null, values: { '': Number.NaN } },
    { name: 'b_total', help: 'b', label: 'kind', values: { 'say "x"\\\n': 1 } },
    { name: 'c', help: 'c', label: 'k', values },
  ]);
  const lines = text.split('\n');
  expect(lines.slice(0, 6)).toEqual([
    '# HELP synkti_a line\\nbreak',
    '# TYPE synkti_a gauge',
    'synkti_a NaN',
    '# HELP synkti_b_total b',
    '# TYPE synkti_b_total counter',
    'synkti_b_total{kind="say \\"x\\"\\\\\\n"} 1',
  ]);
  expect(lines.filter((line) => line.startsWith('synkti_c{'))).toHaveLength(100);
});

describe('log', () => {
  it('writes JSON lines with the level, the time, the code, and the given fields', () => {
    const lines: string[] = [];
    const log = createLog('info', { write: (line) => lines.push(line) });
    log.addFields({ node: 'i-1' });
    log.write('debug', 'hidden');
    log.write('warn', 'seen', { code: 'not mine', n: 1 });
    expect(lines).toHaveLength(1);
    const { time, ...rest } = JSON.parse(lines[0] ?? '') as Record<string, unknown>;
    expect(Date.parse(String(time))).toBeGreaterThan(0);
    expect(rest).toEqual({ level: 'warn', node: 'i-1', code: 'seen', n: 1 });
  });

  it('keeps the latest lines within limits, also if its output fails', () => {
    const log = createLog('info', {
      write: () => {
        throw new Error('EPIPE');
      },
    });
    for (let i = 0; i < 3_000; i++) log.write('info', `line-${i}`, { text: 'x'.repeat(200) });
    expect(log.recent().length).toBeLessThanOrEqual(256 * 1_024);
    expect(log.recent()).toMatch(/"code":"line-2999"\}\n$/);
    expect(log.recent()).not.toMatch(/"code":"line-0"/);
  });
});

describe('start', () => {
  it('repeats a step until it succeeds, and logs a new problem', async () => {
    const lines: string[] = [];
    const parts = {
      log: createLog('info', { write: (line) => lines.push(line) }),
      rng: seededRng(1),
      signal: new AbortController().signal,
    };
    let tries = 0;
    const value = await retryStartupStep(
      'spec',
      async () => (++tries < 3 ? { ok: false, error: 'not there' } : { ok: true, value: 7 }),
      parts,
    );
    expect([value, tries]).toEqual([7, 3]);
    expect(lines.map((line) => (JSON.parse(line) as { code: string }).code)).toEqual([
      'startup-waiting',
      'startup-continued',
    ]);
  });

  it.each([
    [5, []],
    [6, ['synkti: The agent cannot start: not there\n', 'synkti: The agent is no longer waiting.\n']],
  ])('tells the console only about a lasting problem: %i failures', async (failures, expected) => {
    const printed: string[] = [];
    const printToConsole = (line: string): void => void printed.push(line);
    const log = createLog('error', { write: () => {} });
    let tries = 0;
    const attempt = async () => (++tries > failures ? success(7) : failure('not\nthere'));
    const signal = new AbortController().signal;
    await retryStartupStep('spec', attempt, { log, rng: seededRng(1), signal, wait: async () => {}, printToConsole });
    expect(printed).toEqual(expected);
  });

  it('stops after a signal, also during a pause', async () => {
    const abort = new AbortController();
    const parts = { log: createLog('error', { write: () => {} }), rng: seededRng(1), signal: abort.signal };
    const ended = retryStartupStep('spec', async () => ({ ok: false, error: 'x' }), parts);
    abort.abort();
    expect(await ended).toBeNull();
  });

  it('reports an invalid spec in one sentence with the name of the parameter', () => {
    fc.assert(
      fc.property(fc.string(), (text) => {
        const checked = checkSpec(text, '/synkti/web/spec', 'web', 'e1');
        expect(checked.ok ? '' : checked.error).toMatch(/^The SSM parameter \/synkti\/web\/spec is invalid: /);
      }),
    );
  });
});
