import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BUSYBOX } from '@synkti/testing/programs';
import { beforeAll, describe, expect, it } from 'vitest';
import { isGroupRunning } from '../../drivers/process-group.ts';
import { QUICK, shell, useServices } from '../services.ts';
import { eventually } from '../wait.ts';
import { buildImage, docker } from './engine.ts';

const IMAGE = 'synkti-test/stop:1';
const OTHER_SIGNAL = 'synkti-test/stop:usr2';
const LOOP = 'while :; do sleep 0.1; done';

/** A worker that needs a moment to finish after its signal. */
const worker = (signal = 'TERM') => `sh -c 'trap "sleep 0.5; echo finished; exit" ${signal}; echo ready; ${LOOP}'`;

function stopsLikeAnyService(run: (script: string) => ReturnType<ReturnType<typeof useServices>['process']>): void {
  it.each([
    ['alone', `exec ${worker()}`, 'ready\nfinished\n'],
    ['below a shell', `${worker()} && echo next`, 'ready\nfinished\n'],
    ['in a pipeline', `${worker()} | cat`, 'ready\nfinished\n'],
    ['in a loop of a shell', `while :; do ${worker()}; done`, 'ready\nfinished\n'],
    [
      'only after the trap of its shell',
      `trap 'sleep 1; echo retired; kill $!; wait' TERM; ${worker()} & wait`,
      'ready\nretired\nfinished\n',
    ],
  ])('lets a worker finish %s', async (_, script, output) => {
    const service = run(script);
    await service.prints('ready');
    await service.stop();
    expect(service.output()).toBe(output);
    expect(service.logged('workload-killed')).toEqual([]);
    expect(service.logged('workload-stopped')).toEqual([expect.not.objectContaining({ unhandled: expect.anything() })]);
  });

  it.each([
    ['hangs', `trap '' TERM; echo ready; while :; do :; done`, /^sh did not exit in time after SIGTERM$/],
    [
      'is the current command of a shell with a trap',
      `trap 'echo bye' TERM; ${worker()}; :`,
      /still waited for sh.*exec/,
    ],
  ])('reports that it killed a worker that %s', async (_, script, why) => {
    const service = run(script);
    await service.prints('ready');
    await service.stop(1_500);
    expect(service.logged('workload-killed')).toMatchObject([
      { workload: 'web', timeoutMs: 1_500, cause: 'timeout', why: expect.stringMatching(why) },
    ]);
  });

  it('reports the exit code of a program that fails while it stops', async () => {
    const service = run(`trap 'exit 3' TERM; echo ready; ${LOOP}`);
    await service.prints('ready');
    await service.stop();
    expect(service.logged('workload-stopped')).toMatchObject([{ exitCode: 3 }]);
  });

  it('reports a script without a handler', async () => {
    const service = run(`echo ready; ${LOOP}`);
    await service.prints('ready');
    await service.stop();
    expect(service.logged('workload-stopped')).toMatchObject([{ unhandled: 'sh has no handler for SIGTERM' }]);
  });
}

describe.skipIf(!existsSync('/proc/self'))('a process', () => {
  const services = useServices();
  stopsLikeAnyService((script) => services.process({ command: shell(script) }));

  it('lets a worker finish whose shell exits without waiting', async () => {
    const service = services.process({ command: shell(`trap exit TERM; ${worker()} & wait`) });
    await service.prints('ready');
    await service.stop();
    expect(service.output()).toBe('ready\nfinished\n');
  });

  it('is healthy while its command succeeds, with its variables and in its folder', async () => {
    const command = shell('cat "$FILE"');
    const fields = { workingDirectory: services.dir(), environment: { FILE: 'ready' } };
    const script = 'until [ -e go ]; do sleep 0.1; done; touch ready; exec sleep 600';
    const service = services.process({ ...fields, command: shell(script), healthCommand: { ...QUICK, command } });
    await service.becomes('starting');
    expect(service.driver.failedCheck).toMatch(/^the command `.*`: exit code 1: cat: ready: No such file/);
    writeFileSync(join(services.dir(), 'go'), '');
    await service.becomes('healthy');
    rmSync(join(services.dir(), 'ready'));
    await service.becomes('unhealthy');
  });

  it('ends a health check that hangs', async () => {
    const healthCommand = { ...QUICK, timeoutMs: 1_000, command: shell('echo $$; sleep 600; :') };
    const service = services.process({ command: ['sleep', '600'], healthCommand });
    await service.becomes('starting');
    const [, leader] = /no result within 1000 ms: (\d+)$/.exec(service.driver.failedCheck ?? '') ?? [];
    expect(leader).toBeDefined();
    await eventually(
      () => isGroupRunning(Number(leader)),
      (runs) => !runs,
    );
  });
});

describe.skipIf(BUSYBOX === null)('a container', { tags: 'docker' }, () => {
  const services = useServices();
  beforeAll(() => {
    buildImage(IMAGE);
    // `docker import` cannot set it.
    const id = docker('create', '--stop-signal=SIGUSR2', IMAGE, 'sh');
    docker('commit', id, OTHER_SIGNAL);
    docker('rm', id);
  });
  const run = (script: string, image = IMAGE) => services.container({ image, args: shell(script) });
  stopsLikeAnyService(run);

  it.each([`exec ${worker('USR2')}`, `${worker('USR2')} && echo next`])('gets its STOPSIGNAL: %s', async (script) => {
    const service = run(script, OTHER_SIGNAL);
    await service.prints('ready');
    await service.stop();
    expect(service.output()).toBe('ready\nfinished\n');
  });

  it.each([
    ['no-handler', 'echo ready; exec sleep 600', 'sleep has no handler for SIGTERM'],
    ['left-behind', `trap 'kill $!; exit 0' TERM; ${worker()} & wait`, 'sh exited without waiting for sh'],
  ])('reports a kill with the cause %s', async (cause, script, why) => {
    const service = run(script);
    await service.prints('ready');
    await service.stop();
    expect(service.logged('workload-killed')).toMatchObject([{ cause, why: expect.stringContaining(why) }]);
  });

  it('gets its signal from a restarted agent that stops it at once', async () => {
    await run(`exec ${worker()}`).prints('ready');
    const again = run(`exec ${worker()}`);
    await again.stop();
    expect(again.output()).toContain('finished');
  });
});
