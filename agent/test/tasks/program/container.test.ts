import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ON_LINUX } from '@synkti/testing/programs';
import { expect, it, onTestFinished } from 'vitest';
import { createEngine } from '../../../drivers/docker-engine.ts';
import { processStat, sendSignal } from '../../../drivers/process-group.ts';
import { startContainer } from '../../../tasks/program/container.ts';
import { startScriptedEngine } from '../../drivers/scripted-engine.ts';
import { newRoot } from '../world.ts';

const LINE = '2026-01-01T00:00:00.000000000Z step 1\n';
/** Docker puts the stream and the length before each line. */
const FRAME = String.fromCharCode(1, 0, 0, 0, 0, 0, 0, LINE.length) + LINE;

const OPTIONS = {
  name: 'job',
  task: 'job.1',
  image: 'a',
  args: [],
  user: null,
  network: 'none',
  gpus: 0,
  memoryMiB: 64,
  environment: {},
  mounts: [],
  signal: new AbortController().signal,
} as const;

it('logs the output of a container while it runs, and not again at its end', async () => {
  const [docker, root] = [await startScriptedEngine(), newRoot()];
  onTestFinished(() => docker.close().then(() => rm(root, { recursive: true })));
  docker.images.add('a');
  docker.bend = ({ path }) => (path.endsWith('/logs') ? { status: 200, body: FRAME } : null);
  const logPath = join(root, 'task.log');
  const started = await startContainer(createEngine(docker.socketPath), {
    ...OPTIONS,
    logPath,
  });
  if (!started.ok) throw new Error(started.error.reason);
  await expect.poll(() => readFile(logPath, 'utf8')).toBe('step 1\n');
  expect([...docker.containers.values()]).toMatchObject([{ running: true }]);
  started.value.stop(0);
  await started.value.removed;
  expect(await readFile(logPath, 'utf8')).toBe('step 1\n');
});

it('pauses all processes of a container for a snapshot', ON_LINUX, async () => {
  const [docker, root] = [await startScriptedEngine(), newRoot()];
  const shell = spawn('sh', ['-c', 'sleep 1000 & echo $!; wait'], { detached: true });
  onTestFinished(() => void sendSignal(shell.pid ?? 0, 'SIGKILL', true));
  onTestFinished(() => docker.close().then(() => rm(root, { recursive: true })));
  const pids = [shell.pid ?? 0, Number(String((await once(shell.stdout, 'data'))[0]))];
  // These processes stand for those of a container, whose ID must occur in their file `cgroup` in /proc.
  const id = ':';
  let isRunning = true;
  docker.bend = ({ path }) => {
    if (path === '/containers/create') return { status: 201, body: JSON.stringify({ Id: id }) };
    if (path.endsWith('/start')) return { status: 204, body: '' };
    const State = { Running: isRunning, ExitCode: 0, Pid: pids[0] };
    return path === `/containers/${id}/json`
      ? { status: 200, body: JSON.stringify({ Id: id, State, Config: {} }) }
      : null;
  };
  const started = await startContainer(createEngine(docker.socketPath), { ...OPTIONS, logPath: join(root, 'log') });
  if (!started.ok) throw new Error(started.error.reason);
  const areStopped = (): boolean[] => pids.map((pid) => processStat(pid)?.state === 'T');
  const pause = await started.value.writers.pause();
  await expect.poll(areStopped).toEqual([true, true]);
  await pause.resume();
  expect(areStopped()).toEqual([false, false]);
  isRunning = false;
  await started.value.removed;
});
