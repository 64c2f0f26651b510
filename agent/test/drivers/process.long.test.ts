import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import type { ProcessWorkload } from '@synkti/core/spec/spec';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createEngine } from '../../drivers/docker-engine.ts';
import type { Driver, DriverContext } from '../../drivers/driver.ts';
import { createProcessDriver } from '../../drivers/process.ts';
import { isGroupRunning, parseStat } from '../../drivers/process-group.ts';
import { createWorkloads } from '../../host/workloads.ts';
import { eventually } from '../wait.ts';

let dir = '';
let drivers: Driver[] = [];
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'synkti-process-'));
});
afterEach(async () => {
  await Promise.all(drivers.map((driver) => driver.close()));
  drivers = [];
  rmSync(dir, { recursive: true, force: true });
});

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const address = server.address();
  await new Promise((resolve) => server.close(resolve));
  return typeof address === 'object' && address !== null ? address.port : 0;
}

function run(fields: Partial<ProcessWorkload>, more: Partial<DriverContext> = {}) {
  const healths: WorkloadHealth[] = [];
  const logged: { code: string; fields: Record<string, unknown> }[] = [];
  const workload: ProcessWorkload = {
    kind: 'process',
    name: 'web',
    command: [],
    workingDirectory: null,
    port: null,
    environment: {},
    health: null,
    inFlightPath: null,
    targetGroupArns: [],
    stopTimeoutMs: 1_000,
    ...fields,
  };
  const context: DriverContext = {
    bindAddress: '127.0.0.1',
    environment: { SYNKTI_SLOT: '3' },
    logDir: join(dir, 'logs'),
    stateDir: dir,
    copiesOutput: false,
    hasTaskPrivileges: false,
    readSecret: async () => ({ ok: false, error: 'no secrets in this test' }),
    log: (_level, code, more = {}) => logged.push({ code, fields: more }),
    onHealth: (health) => healths.push(health),
    ...more,
  };
  const driver = createProcessDriver(workload, context, createEngine());
  drivers.push(driver);
  const pids = () => logged.filter(({ code }) => code === 'workload-started').map(({ fields: { pid } }) => Number(pid));
  const output = () => readFileSync(join(dir, 'logs', 'web.log'), 'utf8');
  return { driver, healths, logged, pids, output };
}

const node = (script: string) => [process.execPath, '-e', script];
/** Serves until SIGTERM, and then completes the requests in flight. */
const SERVER = `const s=require('http').createServer((q,r)=>{if(q.url==='/slow'){setTimeout(()=>r.end('late'),400)}
  else r.end(q.url==='/n'?'{"inFlight":4}':'ok')}).listen(+process.env.PORT,process.env.HOST);
  process.on('SIGTERM',()=>s.close(()=>process.exit(0)))`;
const HEALTH = { path: '/', intervalMs: 30, timeoutMs: 1_000, healthyAfter: 2, unhealthyAfter: 2 };

describe('process driver', () => {
  it('masks a secret in a failed check, also where it shortens the line', async () => {
    const check = 'process.stdout.write(process.env.KEY.repeat(100)); process.exitCode = 1';
    const healthCommand = { ...HEALTH, command: node(check) };
    const { driver, logged } = run(
      { command: node('setInterval(() => {}, 1e3)'), secrets: { KEY: 'arn' }, healthCommand },
      { readSecret: async () => ({ ok: true, value: 'QZ-0123456789-QZ0' }) },
    );
    driver.start();
    await eventually(
      () => driver.failedCheck,
      (problem) => problem !== undefined,
    );
    expect(driver.failedCheck).toMatch(/: exit code 1: \*{120}$/);
    expect(JSON.stringify(logged)).not.toContain('QZ');
  });

  it('starts, checks, and stops a program, counts its requests, and leaves no processes', async () => {
    const port = await freePort();
    const { driver, healths, pids } = run({ command: node(SERVER), port, health: HEALTH, inFlightPath: '/n' });
    driver.start();
    await eventually(
      () => healths,
      (seen) => seen.includes('healthy'),
    );
    expect(await driver.requests()).toMatchObject({ inFlight: 4 });
    driver.stop(5_000);
    await eventually(
      () => healths,
      (seen) => seen.includes('stopped'),
    );
    expect(isGroupRunning(pids()[0] ?? 0)).toBe(false);
    expect(healths.at(-1)).toBe('stopped');
  });

  it('runs a program as a user of its own, without the groups and capabilities of the agent', async ({ skip }) => {
    skip(process.getuid?.() !== 0, 'Only root can start programs as other users.');
    const script = 'PATH=/usr/bin:/bin; id -u; id -G; echo $HOME; grep CapPrm /proc/self/status; exec sleep 60';
    const command = ['/bin/sh', '-c', script];
    // The step that drops the privileges must not depend on the variables of the workload.
    const environment = { PATH: '/nonexistent' };
    const { driver, healths, output, pids } = run({ command, environment }, { user: 69_999, hasTaskPrivileges: true });
    driver.start();
    await eventually(
      () => safely(output),
      (text) => text.includes('CapPrm'),
    );
    const [user, groups, home, capabilities = ''] = output().trim().split('\n');
    expect([user, groups, home]).toEqual(['69999', '69999', '/var/lib/synkti-69999']);
    // At most the capability for ports below 1024.
    expect(Number.parseInt(capabilities.slice(8), 16) & ~(1 << 10)).toBe(0);
    driver.stop(5_000);
    await eventually(
      () => healths,
      (seen) => seen.includes('stopped'),
    );
    expect(isGroupRunning(pids()[0] ?? 0)).toBe(false);
  });

  it('counts established connections without inFlightPath', async () => {
    const port = await freePort();
    const { driver, healths } = run({ command: node(SERVER), port, health: HEALTH });
    driver.start();
    await eventually(
      () => healths,
      (seen) => seen.includes('healthy'),
    );
    const slow = fetch(`http://127.0.0.1:${port}/slow`);
    await eventually(
      () => driver.requests(),
      ({ inFlight }) => (inFlight ?? 0) >= 1,
    );
    expect(await (await slow).text()).toBe('late');
  });

  it('kills a program that ignores SIGTERM, with its children', async () => {
    const stubborn = `process.on('SIGTERM',()=>{});const c=require('child_process').spawn(process.execPath,['-e','process.on("SIGTERM",()=>{});setInterval(()=>{},1e3)'],{stdio:'ignore'});console.log('child '+c.pid);setInterval(()=>{},1e3)`;
    const { driver, healths, pids, output } = run({ command: node(stubborn) });
    driver.start();
    await eventually(
      () => healths,
      (seen) => seen.includes('healthy'),
    );
    const child = Number(/child (\d+)/.exec(output())?.[1]);
    const begun = performance.now();
    driver.stop(300);
    await eventually(
      () => healths,
      (seen) => seen.includes('stopped'),
    );
    expect(performance.now() - begun).toBeGreaterThanOrEqual(300);
    expect(isGroupRunning(pids()[0] ?? 0)).toBe(false);
    expect(child).toBeGreaterThan(0);
  });

  it('gives the program its environment, without a shell', async () => {
    const script =
      'console.log(process.argv[1], process.env.HOST, process.env.PORT, process.env.SYNKTI_SLOT, process.env.MINE)';
    const { driver, output } = run({ command: [...node(script), '$HOME;x'], port: 4711, environment: { MINE: 'yes' } });
    driver.start();
    expect(
      (
        await eventually(
          () => safely(output),
          (text) => text.includes('\n'),
        )
      ).split('\n')[0],
    ).toBe('$HOME;x 127.0.0.1 4711 3 yes');
  });

  it.each([
    [{ command: ['/no/such/program'] }, /program .* does not exist/],
    [{ command: [] }, /command is empty/],
    [{ command: node('1'), workingDirectory: '/no/such/directory' }, /working directory .* does not exist/],
    [{ command: node('process.exit(3)') }, /exited with code 3/],
    [{ command: node('') }, /exited with code 0, but a workload must keep running .* docs\/recipes.md/],
  ])('reports %j as unhealthy, and logs the reason', async (fields, why) => {
    const { driver, healths, logged } = run(fields as Partial<ProcessWorkload>);
    driver.start();
    await eventually(
      () => healths,
      (seen) => seen.includes('unhealthy'),
    );
    expect(String(logged.find(({ code }) => code === 'workload-exited')?.fields.why)).toMatch(why);
  });

  it('restarts an exited program with increasing pauses', async () => {
    const { driver, pids, logged, healths } = run({ command: node('process.exit(1)') });
    driver.start();
    await eventually(pids, (seen) => seen.length >= 2);
    const pauses = await eventually(
      () => logged.filter(({ code }) => code === 'workload-exited').map(({ fields }) => fields.restartInMs),
      (seen) => seen.length >= 2,
    );
    expect(pauses.slice(0, 2)).toEqual([500, 1_000]);
    driver.stop(100);
    await eventually(
      () => healths,
      (seen) => seen.includes('stopped'),
    );
  });

  it('becomes unhealthy when the program stops responding, and healthy again', async () => {
    const port = await freePort();
    const flaky = `let bad=false;require('http').createServer((q,r)=>{if(q.url==='/toggle')bad=!bad;r.statusCode=bad&&q.url==='/'?500:200;r.end()}).listen(${port},'127.0.0.1')`;
    const { driver, healths } = run({ command: node(flaky), port, health: HEALTH });
    driver.start();
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'healthy',
    );
    await fetch(`http://127.0.0.1:${port}/toggle`);
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'unhealthy',
    );
    await fetch(`http://127.0.0.1:${port}/toggle`);
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'healthy',
    );
  });

  it('ends the processes of a previous agent', async () => {
    const first = run({ command: node('setInterval(()=>{},1e3)') });
    first.driver.start();
    const [pid = 0] = await eventually(first.pids, (seen) => seen.length === 1);
    const second = run({ command: node('setInterval(()=>{},1e3)') });
    second.driver.start();
    await eventually(
      () => isGroupRunning(pid),
      (runs) => !runs,
    );
    expect(second.logged.map(({ code }) => code)).toContain('orphaned-workload-ended');
  });

  it('accepts a stop before the start', async () => {
    const { driver, healths } = run({ command: node('1') });
    driver.stop(100);
    driver.start();
    await expect.poll(() => healths).toEqual(['stopped']);
  });
});

describe('workloads', () => {
  it('report changes immediately and then at intervals, and accept unknown names', async () => {
    const seen: string[] = [];
    const workloads = createWorkloads({
      names: ['a'],
      createDriver: (_name, onHealth) => ({
        start: () => onHealth('healthy'),
        stop: () => onHealth('stopped'),
        requests: async () => ({ inFlight: 2 }),
        close: async () => {},
      }),
      onStatus: (name, { health, inFlight }) => seen.push(`${name} ${health} ${inFlight}`),
    });
    workloads.setDraining(true);
    workloads.start('a');
    expect(seen).toEqual(['a healthy null']);
    await eventually(
      () => seen.length,
      (n) => n >= 3,
    );
    expect(seen[1]).toBe('a healthy 2');
    workloads.stop('a', 0);
    workloads.stop('b', 0);
    expect(seen.slice(-2)).toEqual(['a stopped 0', 'b stopped 0']);
    await workloads.close();
  });
});

it('creates a new driver after a stop, and ignores the old one', () => {
  const drivers: ((health: 'healthy' | 'stopped') => void)[] = [];
  const seen: string[] = [];
  const workloads = createWorkloads({
    names: ['a'],
    createDriver: (_name, onHealth) => {
      drivers.push(onHealth);
      return {
        start: () => onHealth('healthy'),
        stop: () => onHealth('stopped'),
        requests: async () => ({ inFlight: 0 }),
        close: async () => {},
      };
    },
    onStatus: (_name, { health }) => seen.push(health),
  });
  workloads.start('a');
  workloads.stop('a', 0);
  workloads.start('a');
  drivers[0]?.('stopped');
  expect(drivers).toHaveLength(2);
  expect(seen).toEqual(['healthy', 'stopped', 'healthy']);
  return workloads.close();
});

it('reads a stat line of a process with brackets in its name', () => {
  const stat = `7 (a) b) c) S 1 5 5 0 -1 4194560 1 0 0 0 1 20 300 4000 20 0 1 0 8714 0 0`;
  expect(parseStat(stat)).toEqual({ state: 'S', parent: 1, group: 5, startedTicks: 8714, cpuTicks: 4321 });
  expect(parseStat('')).toBeNull();
});

function safely(read: () => string): string {
  try {
    return read();
  } catch {
    return '';
  }
}
