import { appendFileSync, mkdtempSync, readFileSync, rmSync, truncateSync, writeFileSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { initialHealthState, isProbedEagerly, nextHealthState, runHealthChecks } from '../../drivers/health-check.ts';
import { parseRequestCounts } from '../../drivers/in-flight.ts';
import { openLogFile, recentLogs, rotate } from '../../drivers/log-file.ts';
import { countEstablished } from '../../drivers/sockets.ts';
import { MAX_RESTART_DELAY_MS, restartBackoff } from '../../drivers/supervise.ts';

const SPEC = { healthyAfter: 2, unhealthyAfter: 3 };
const following = (results: readonly boolean[], from = initialHealthState('starting')) =>
  results.reduce((state, ok) => nextHealthState(state, ok, SPEC), from);

describe('a starting program', () => {
  it.each([
    ['fails', [false], {}, true],
    ['has passed once', [true], {}, true],
    ['is healthy', [true, true], {}, false],
    ['fails with a long interval', [false], { intervalMs: 30_000 }, true],
    ['warms up by its interval', [true], { intervalMs: 30_000 }, false],
    ['warms up by its threshold', [true], { healthyAfter: 6 }, false],
    ['has a shorter interval', [false], { intervalMs: 500 }, false],
  ])('is probed each second or not if it %s', (_name, results, own, isEager) => {
    expect(isProbedEagerly(following(results), { ...SPEC, intervalMs: 5_000, ...own })).toBe(isEager);
  });

  it('serves without waiting for its interval, and reports no failure of an additional probe', async () => {
    const results = [{ why: 'first' }, { why: 'second' }, null];
    const [stop, reported] = [new AbortController(), [] as string[]];
    const spec = { ...SPEC, healthyAfter: 1, intervalMs: 3_600_000 };
    await runHealthChecks(
      async () => results.shift() ?? null,
      spec,
      'starting',
      stop.signal,
      (health, failed) => {
        reported.push(failed?.why ?? health);
        if (health === 'healthy') stop.abort();
      },
    );
    expect(reported).toEqual(['first', 'healthy']);
  });
});

describe('health thresholds', () => {
  it.each([
    ['too few successes', [true], 'starting'],
    ['enough', [true, true], 'healthy'],
    ['successes not in a row', [true, false, true], 'starting'],
    ['slow start', Array(50).fill(false), 'starting'],
    ['short failure', [true, true, false, false], 'healthy'],
    ['long failure', [true, true, false, false, false], 'unhealthy'],
    ['recovery', [true, true, false, false, false, true, true], 'healthy'],
  ])('%s', (_name, results, health) => {
    expect(following(results).health).toBe(health);
  });

  it('needs as many successes after an exit as at the start', () => {
    expect(following([true], initialHealthState('unhealthy')).health).toBe('unhealthy');
    expect(following([true, true], initialHealthState('unhealthy')).health).toBe('healthy');
  });

  it('changes the health only after a full streak', () => {
    fc.assert(
      fc.property(fc.array(fc.boolean(), { maxLength: 40 }), (results) => {
        let state = initialHealthState('starting');
        for (const ok of results) {
          const next = nextHealthState(state, ok, SPEC);
          if (next.health !== state.health) expect(next.streak).toBeGreaterThanOrEqual(ok ? 2 : 3);
          state = next;
        }
      }),
    );
  });
});

describe('restarts', () => {
  it('doubles the pause after short runs up to a limit, and resets it after a long run', () => {
    let exits = 0;
    const pauses: number[] = [];
    for (let i = 0; i < 10; i++) {
      const next = restartBackoff(exits, 10);
      pauses.push(next.delayMs);
      exits = next.exits;
    }
    expect(pauses.slice(0, 4)).toEqual([500, 1_000, 2_000, 4_000]);
    expect(Math.max(...pauses)).toBe(MAX_RESTART_DELAY_MS);
    expect(restartBackoff(exits, 60_000).delayMs).toBe(500);
  });
});

describe('requests in flight', () => {
  it.each([
    ['7', { inFlight: 7, total: null }],
    ['{"inFlight": 3}', { inFlight: 3, total: null }],
    ['{"inFlight": 3, "requests": 90}', { inFlight: 3, total: 90 }],
    ['{"inFlight": 3, "requests": -1}', { inFlight: 3, total: null }],
    ['{"inFlight": 3, "answers": "9 0 1 0 1800"}', { inFlight: 3, total: null, answers: '9 0 1 0 1800' }],
    ['{"inFlight": 3, "answers": "9 0 1 0 x"}', { inFlight: 3, total: null }],
    ['{"server_load": 4}', { inFlight: 4, total: null }],
    [
      '# TYPE vllm:num_requests_running gauge\nvllm:num_requests_running{engine="0",model_name="a}b"} 2.0\nvllm:num_requests_waiting{engine="0"} 1.0\n',
      { inFlight: 3, total: null },
    ],
    ['vllm:num_requests_running 0.0\nvllm:num_requests_waiting 0.0', { inFlight: 0, total: null }],
    ['sglang:num_running_reqs{model_name="m"} 5.0', { inFlight: 5, total: null }],
    ['tgi_batch_current_size 1\ntgi_queue_size 2', { inFlight: 3, total: null }],
    ['llamacpp:requests_processing 1\nllamacpp:requests_deferred 1', { inFlight: 2, total: null }],
    ['vllm:num_requests_running_total 7', null],
    ['-1', null],
    ['1.5', null],
    ['"7"', null],
    ['{}', null],
    ['null', null],
    ['', null],
  ])('parses %s', (body, counted) => {
    expect(parseRequestCounts(body)).toEqual(counted);
  });

  const row = (local: string, state: string) =>
    `   0: ${local} 0100007F:D431 ${state} 00000000:00000000 00:00000000 00000000     0        0 1`;
  const table = [
    '  sl  local_address rem_address st',
    row('0100007F:1F90', '01'),
    row('0200007F:1F90', '01'),
    row('0100007F:1F90', '0A'),
    row('0100007F:1F91', '01'),
  ].join('\n');

  it('counts established connections to the port and the address', () => {
    expect(countEstablished(table, 8080, '0.0.0.0')).toBe(2);
    expect(countEstablished(table, 8080, '127.0.0.1')).toBe(1);
    expect(countEstablished(table, 9090, '0.0.0.0')).toBe(0);
    const mapped = ['h', row('0000000000000000FFFF00000100007F:1F90', '01')].join('\n');
    expect(countEstablished(mapped, 8080, '127.0.0.1')).toBe(1);
  });

  it('ignores invalid rows', () => {
    fc.assert(fc.property(fc.string(), (text) => countEstablished(text, 8080, '0.0.0.0') === 0 || text.includes('01')));
  });
});

describe('log file', () => {
  it('copies and empties the file when it is too long', () => {
    const dir = mkdtempSync(join(tmpdir(), 'synkti-log-'));
    const path = join(dir, 'deep', 'web.log');
    const file = openLogFile(path, 15, 1_000_000);
    writeSync(file.fd, 'short\n');
    expect(rotate(file.fd, path, 15)).toBe(false);
    writeSync(file.fd, 'now it is too long\n');
    expect(rotate(file.fd, path, 15)).toBe(true);
    writeSync(file.fd, 'next\n');
    expect(readFileSync(path, 'utf8')).toBe('next\n');
    expect(readFileSync(`${path}.1`, 'utf8')).toBe('short\nnow it is too long\n');
    file.close();
    rmSync(dir, { recursive: true });
  });

  it('reads only the end of a long file', async () => {
    const dir = mkdtempSync(join(tmpdir(), 'synkti-log-'));
    const path = join(dir, 'web.log');
    // Node.js cannot read a whole file of this size. It uses no disk space.
    writeFileSync(path, '');
    truncateSync(path, 3 * 2 ** 30);
    appendFileSync(path, 'last line\n');
    const [log] = await recentLogs(dir);
    rmSync(dir, { recursive: true });
    expect(log?.text.slice(-11)).toBe('\0last line\n');
  });
});
