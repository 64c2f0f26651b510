import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { BUSYBOX } from '@synkti/testing/programs';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createOutputCopier } from '../../drivers/container-output.ts';
import { createEngine, type DockerEngine } from '../../drivers/docker-engine.ts';
import type { Driver } from '../../drivers/driver.ts';
import { startContainer } from '../../tasks/program/container.ts';
import { eventually } from '../wait.ts';
import { containerDriver } from './container-driver.ts';
import { buildImage, docker } from './engine.ts';

const IMAGE = 'synkti-test/busybox:1';
const PORT = 18_080;

describe.skipIf(BUSYBOX === null)('containers on a real Docker engine', { tags: 'docker' }, () => {
  let dir = '';
  let engine: DockerEngine;
  let drivers: Driver[] = [];
  let taskRemoval: Promise<unknown> | undefined;
  beforeAll(() => void buildImage(IMAGE));
  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), 'synkti-engine-'));
    engine = createEngine(undefined, `${basename(dir)}/i-1`);
    await engine.connect();
  });
  afterEach(async () => {
    await Promise.all(drivers.map((driver) => driver.close()));
    drivers = [];
    await taskRemoval;
    expect(docker('ps', '-aq', '--filter', `name=${basename(dir)}`)).toBe('');
    rmSync(dir, { recursive: true });
  });

  function run(script: string | null, fields: Partial<ContainerWorkload> = {}, copiesOutput = false) {
    const args = script === null ? [] : ['/bin/sh', '-c', script];
    const health = { path: '/', intervalMs: 200, timeoutMs: 1_000, healthyAfter: 1, unhealthyAfter: 2 };
    const own = { name: 'web', image: IMAGE, args, gpus: 0, mounts: [], port: PORT, health, ...fields };
    const made = containerDriver(dir, engine, own, copiesOutput);
    drivers.push(made.driver);
    made.driver.start();
    const log = () => readFileSync(join(dir, 'logs', 'web.log'), 'utf8');
    const healthy = () =>
      eventually(
        () => made.healths.at(-1),
        (health) => health === 'healthy',
      );
    const stopped = () =>
      eventually(
        () => made.healths.at(-1),
        (health) => health === 'stopped',
      );
    return { ...made, log, healthy, stopped };
  }
  const SERVE = 'exec /bin/httpd -f -p $PORT -h /';
  const containersOfTest = () => docker('ps', '-q', '--no-trunc', '--filter', `name=${basename(dir)}`);

  it('serve requests, and a restarted agent continues with the same container', async () => {
    const first = run(SERVE);
    await first.healthy();
    expect(await (await fetch(`http://127.0.0.1:${PORT}/`)).text()).toBe('ok\n');
    const id = containersOfTest();
    const second = run(SERVE);
    await second.healthy();
    expect(containersOfTest()).toBe(id);
    const changed = run(SERVE, { environment: { MODEL: 'n' } });
    await changed.healthy();
    expect(containersOfTest()).not.toBe(id);
  });

  it('belong to one node, although others share the engine', async () => {
    const nodes = [engine, createEngine(undefined, `${basename(dir)}/i-2`)];
    const label = `synkti.workload=${basename(dir)}`;
    for (const node of nodes) {
      await node.connect();
      const body = { Image: IMAGE, Cmd: ['/bin/sleep', '60'], Labels: { 'synkti.workload': basename(dir) } };
      // The second container replaces the first one.
      expect([await node.create('web', body), await node.create('web', body)]).toMatchObject([
        { ok: true },
        { ok: true },
      ]);
    }
    const found = await Promise.all(nodes.map((node) => node.find(label)));
    expect(found.map((one) => one.ok && one.value.length)).toEqual([1, 1]);
    expect(docker('ps', '-aq', '--filter', `label=${label}`).split('\n')).toHaveLength(2);
    for (const one of found) if (one.ok) await engine.remove(one.value[0] ?? '');
  });

  it.each([true, false])('write each line once and whole to the log (while they run: %s)', async (copiesOutput) => {
    const script =
      'head -c 40000 /dev/zero | tr "\\0" x; echo; echo second; echo third >&2; sleep 1; printf last; exit 3';
    const { whys, log, logged } = run(script, { port: null, health: null }, copiesOutput);
    await eventually(
      () => whys.length,
      (exits) => exits >= 2,
    );
    const lines = log()
      .replaceAll(/x{9,}/g, ({ length }) => `${length} x`)
      .split('\n')
      .slice(0, 8);
    // Docker does not keep the order of the two streams.
    expect(lines.sort()).toEqual(['40000 x', 'last', 'second', 'third'].flatMap((line) => [line, line]));
    expect(whys[1]).toBe('the container exited with code 3');
    // Only the output since the last start.
    expect(logged.findLast((line) => line.includes('exited'))?.match(/second/g)).toHaveLength(1);
  });

  it('continue their log after a restart of the agent', async () => {
    const id = docker('run', '-d', IMAGE, '/bin/sh', '-c', 'for n in $(seq 1 500); do echo $n; sleep 0.01; done');
    const path = join(dir, 'web.log');
    const text = () => (existsSync(path) ? readFileSync(path, 'utf8') : '');
    for (const end of ['\n100\n', '\n200\n', '\n500\n']) {
      const copy = createOutputCopier(engine, path);
      copy.follow(id);
      await eventually(text, (all) => all.includes(end));
      copy.close();
    }
    docker('rm', id);
    expect(text()).toBe(Array.from({ length: 500 }, (_, n) => `${n + 1}\n`).join(''));
  });

  it('stop at once without a handler for SIGTERM, and save their state with one', async () => {
    const deaf = run('echo ready; while sleep 0.1; do :; done', { port: null, health: null });
    await deaf.healthy();
    const from = performance.now();
    deaf.driver.stop(600_000);
    await deaf.stopped();
    expect(performance.now() - from).toBeLessThan(60_000);
    const polite = run('trap "echo saved; exit 0" TERM; while sleep 0.1; do :; done', { port: null, health: null });
    await polite.healthy();
    polite.driver.stop(600_000);
    await polite.stopped();
    expect(polite.log()).toBe('ready\nsaved\n');
  });

  it.each([
    ['exec /bin/httpd -f -p 127.0.0.1:$PORT', /listens on 127\.0\.0\.1, .* Let it listen on 0\.0\.0\.0/],
    ['exec /bin/httpd -f -p 3000', /listens on port 3000 instead of 18080/],
  ])('have a server that nothing can reach: %s', async (script, why) => {
    const { logged } = run(script);
    const line = await eventually(
      () => logged.find((one) => one.includes('not-healthy')),
      (one) => one !== undefined,
    );
    expect(line).toMatch(why);
  });

  it.each([
    ['synkti-test/missing:1', 'exit', /cannot pull the image synkti-test\/missing:1: .*\S{3}$/],
    [IMAGE, null, /[Nn]o command specified/],
    [IMAGE, 'exec /bin/missing', /exited with code 127/],
  ])('cannot start: %s %s', async (image, script, why) => {
    const { whys } = run(script, { image });
    expect(
      (
        await eventually(
          () => whys,
          (all) => all.length > 0,
        )
      )[0],
    ).toMatch(why);
  });

  async function runTask(script: string) {
    // All tasks of a test have the same name.
    await taskRemoval;
    const logPath = join(dir, 'task.log');
    const begun = await startContainer(engine, {
      name: 'task',
      task: 'a.1',
      image: IMAGE,
      args: ['/bin/sh', '-c', script],
      user: null,
      network: 'none',
      gpus: 0,
      memoryMiB: 16,
      environment: {},
      mounts: [],
      logPath,
      signal: new AbortController().signal,
    });
    if (!begun.ok) throw new Error(begun.error.reason);
    taskRemoval = begun.value.removed;
    return { program: begun.value, log: () => readFileSync(logPath, 'utf8') };
  }

  it('run tasks, with a limit of their memory', async () => {
    // Docker learns of the kill through an event, which it can miss on a busy machine if the container exits at once.
    const { program, log } = await runTask('echo started; tail /dev/zero; sleep 3; exit 5');
    expect(await program.ended).toMatchObject({
      problem: 'the task used more than its memory of 16 MiB',
      cause: 'out of memory',
    });
    expect(log()).toMatch(/^started\n/);
  });

  it('keep the output of a task if the agent adds a note to its log', async () => {
    const { program, log } = await runTask('echo result; sleep 2');
    const future = Date.now() / 1_000 + 60;
    appendFileSync(join(dir, 'task.log'), 'synkti: a note\n');
    utimesSync(join(dir, 'task.log'), future, future);
    await program.ended;
    expect(log()).toContain('result\n');
  });

  it('notify only tasks with a handler', async () => {
    const deaf = await runTask('while sleep 0.1; do :; done');
    expect(await deaf.program.notify()).toMatch(/no handler for SIGUSR1/);
    deaf.program.stop(600_000);
    await deaf.program.ended;
    const polite = await runTask('trap "echo saved; exit 0" USR1; touch /ready; while sleep 0.1; do :; done');
    await eventually(polite.program.notify, (why) => why === null);
    expect(await polite.program.ended).toMatchObject({ exitCode: 0 });
    expect(polite.log()).toBe('saved\n');
  });

  it('end with the run of their machine, also after kill -9', async () => {
    const runId = basename(dir);
    const containers = { socket: '/var/run/docker.sock', label: 'synkti.owner' };
    const options = [{ runId, path: join(dir, 'run') }, containers].map((one) => JSON.stringify(one)).join();
    const code = `require('${join(import.meta.dirname, '../../../packages/emulator/src/machines/reaper.ts')}').startReaper(${options});
      console.log('ready'); setInterval(() => {}, 1_000);`;
    const parent = spawn(process.execPath, ['-e', code], { stdio: ['ignore', 'pipe', 'inherit'] });
    await once(parent.stdout, 'data');
    const start = (name: string, owner: string) =>
      docker('run', '-d', '--name', name, '--label', `synkti.owner=${owner}`, IMAGE, '/bin/sleep', '600');
    start(`${runId}-own`, `${runId}/i-1`);
    const other = start(`${runId}-other`, `${runId}1/i-1`);
    parent.kill('SIGKILL');
    await eventually(containersOfTest, (ids) => ids === other);
    docker('rm', '-f', other);
  });
});
