import { execFileSync } from 'node:child_process';
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { success } from '@synkti/core/result';
import { nodeImage } from '@synkti/testing/base-images';
import { BUSYBOX } from '@synkti/testing/programs';
import { beforeAll, describe, expect, it } from 'vitest';
import { readExitStatusInContainer } from '../../drivers/container-processes.ts';
import { readExitStatus } from '../../drivers/exit-status.ts';
import { shell, useServices } from '../services.ts';
import { eventually } from '../wait.ts';

const onSignal = (action: string): string => `process.once('SIGTERM', () => setTimeout(() => ${action}, 100));`;
const RAISE_LATE = `process.once('SIGTERM', () => setTimeout(() => process.kill(process.pid), 2000));`;

describe.skipIf(!existsSync('/proc/self'))('how a worker in Node.js ended', () => {
  const services = useServices();

  async function stopped(script: string, handler: string) {
    const dir = services.dir();
    writeFileSync(join(dir, 'worker.js'), `${handler} setInterval(() => {}, 1000); console.log('is ready');`);
    writeFileSync(join(dir, 'package.json'), JSON.stringify({ scripts: { start: 'node worker.js' } }));
    const environment = { npm_config_update_notifier: 'false' };
    const service = services.process({ command: shell(script), workingDirectory: dir, environment });
    await service.prints('is ready');
    await service.stop();
    expect(service.logged('workload-killed')).toEqual([]);
    const { exitCode, unhandled } = service.logged('workload-stopped')[0] ?? {};
    return { exitCode, unhandled };
  }

  describe.each([
    ['alone', 'exec node worker.js'],
    ['below a shell', 'node worker.js; echo next'],
    ['in a pipeline', 'node worker.js | cat'],
    ['below npm', 'exec npm start'],
    ['directly below a launcher', 'exec timeout 600 node worker.js'],
  ])('%s', (_, script) => {
    it.each([
      ['has no handler', '', { exitCode: 143, unhandled: expect.stringContaining('node has no handler for SIGTERM') }],
      ['finishes with 0', onSignal('process.exit(0)'), { exitCode: 0 }],
      ['finishes with 143', onSignal('process.exit(143)'), { exitCode: 143 }],
      ['throws', onSignal('missing()'), { exitCode: 1 }],
      ['dies from another signal', onSignal(`process.kill(process.pid, 'SIGKILL')`), { exitCode: 137 }],
    ])('%s', async (_, handler, expected) => {
      expect(await stopped(script, handler)).toEqual(expected);
    });
  });

  it('has a handler if it raises the signal again after its work', async () => {
    expect(await stopped('node worker.js; :', RAISE_LATE)).toEqual({ exitCode: 143 });
  });

  it('is read by a shell of the same user in a container', async () => {
    // `sleep` never reaps the child that it inherits from the shell.
    const script = `sh -c 'until grep -q sleep /proc/$PPID/comm; do sleep 0.05; done; exit 3' & echo "$! started"; exec sleep 600`;
    const service = services.process({ command: shell(script) });
    const pid = Number.parseInt(await service.prints('started'), 10);
    await eventually(() => readExitStatus(pid), Boolean);
    const users: unknown[] = [];
    const status = await readExitStatusInContainer(
      {
        async exec(_id, [program = '', ...args], options) {
          users.push(options?.user);
          return success({ exitCode: 0, pid: 0, output: execFileSync(program, args, { encoding: 'utf8' }) });
        },
      },
      'id',
      pid,
    );
    expect(status).toEqual({ code: 3, signal: null });
    expect(users).toEqual([`${process.getuid?.()}:${process.getgid?.()}`]);
  });
});

describe.skipIf(BUSYBOX === null)('how a container with Node.js ended', { tags: 'docker' }, () => {
  const services = useServices();
  const image = 'synkti-test/node:1';
  beforeAll(() => nodeImage(image));

  const FIRST = 'exec node -e "$CODE"';
  const BELOW_SHELL = 'node -e "$CODE"; echo next';

  it.each([
    ['without a handler', BELOW_SHELL, '', { unhandled: expect.stringContaining('node has no handler for SIGTERM') }],
    // Linux discards the signal that the first process of a container raises again, so it keeps running.
    ['without a handler, as the first process', FIRST, '', { cause: 'timeout' }],
    ['with 0', BELOW_SHELL, onSignal('process.exit(0)'), { exitCode: 0 }],
    ['with an exception', BELOW_SHELL, onSignal('missing()'), { exitCode: 1 }],
    ['with an exception, as the first process', FIRST, onSignal('missing()'), { exitCode: 1 }],
  ])('%s', async (_, script, handler, expected) => {
    const environment = { CODE: `${handler} setInterval(() => {}, 1000); console.log('is ready');` };
    const service = services.container({ image, args: shell(script), environment });
    await service.prints('is ready');
    await service.stop('cause' in expected ? 2_000 : undefined);
    expect(service.logged('workload-killed')[0] ?? service.logged('workload-stopped')[0]).toMatchObject(expected);
  });
});
