import { chmodSync, existsSync, readFileSync, rmSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { openModes } from '@synkti/core/tasks/open-files';
import { BUSYBOX } from '@synkti/testing/programs';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createEngine, type DockerEngine } from '../../../drivers/docker-engine.ts';
import { identityOf, toFileInfo } from '../../../tasks/files/file-info.ts';
import { startContainer } from '../../../tasks/program/container.ts';
import { buildImage } from '../../drivers/engine.ts';
import { eventually } from '../../wait.ts';
import { newRoot } from '../world.ts';
import { expectSave, installSaver, SHELL_CASES, type Started } from './shell-cases.ts';

const IMAGE = 'synkti-test/shells:1';

describe.skipIf(BUSYBOX === null || process.platform !== 'linux')('shells in a container', { tags: 'docker' }, () => {
  let folder = '';
  let engine: DockerEngine;
  let started: Started | null = null;
  beforeAll(() => void buildImage(IMAGE));
  beforeEach(async () => {
    folder = newRoot();
    chmodSync(folder, 0o777);
    engine = createEngine(undefined, `${basename(folder)}/i-1`);
    await engine.connect();
  });
  afterEach(async () => {
    started?.program.stop(0);
    await started?.program.removed;
    rmSync(folder, { recursive: true });
  });

  /** The container has the programs of this machine. */
  async function start(script: string, user: string): Promise<Started> {
    installSaver(folder, '/case', '/usr/bin/bash');
    const system = ['/usr', '/lib', '/lib64'].filter((path) => existsSync(path));
    const logPath = join(folder, 'log');
    const result = await startContainer(engine, {
      name: 'task',
      task: 'a.1',
      image: IMAGE,
      args: ['/usr/bin/bash', '-c', script],
      user,
      network: 'none',
      gpus: 0,
      memoryMiB: 64,
      logPath,
      signal: new AbortController().signal,
      environment: { PATH: '/case:/usr/bin:/bin', READY: '/case/ready' },
      mounts: [
        ...system.map((path) => ({ source: path, target: path, readOnly: true })),
        { source: folder, target: '/case', readOnly: false },
      ],
    });
    if (!result.ok) throw new Error(result.error.reason);
    const isReady = () => existsSync(join(folder, 'ready'));
    started = { program: result.value, isReady, output: () => readFileSync(logPath, 'utf8') };
    return started;
  }

  it.each(SHELL_CASES)('let the program save with $name', async (one) =>
    expectSave(await start(one.script, `${process.getuid?.()}`), one),
  );

  it('names the files that were open for writing at a stop', async () => {
    const { program, isReady } = await start('exec 3> /case/half; touch $READY; sleep 600; true', '4321');
    await eventually(isReady, Boolean);
    program.stop(600_000);
    await program.ended;
    const half = toFileInfo('half', statSync(join(folder, 'half'), { bigint: true }));
    expect(openModes(program.writers.processes?.() ?? []).get(identityOf(half))).toBe('write');
  });

  const twoCases = SHELL_CASES.filter(({ name }) => ['three shells', 'an exit after SIGUSR1'].includes(name));
  it.for(twoCases)('let the program of another user save with $name', async (one, { skip }) => {
    skip(process.getuid?.() !== 0, 'Only root can act as another user.');
    // An agent that can use Docker, but cannot send signals to other users.
    process.setegid?.(statSync('/var/run/docker.sock').gid);
    process.seteuid?.(69_999);
    try {
      await expectSave(await start(one.script, '4321'), one);
    } finally {
      process.seteuid?.(0);
      process.setegid?.(0);
    }
  });
});
