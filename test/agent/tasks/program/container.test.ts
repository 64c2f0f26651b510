import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createEngine } from '../../../../agent/drivers/docker-engine.js';
import { startContainer } from '../../../../agent/tasks/program/container.js';
import { startScriptedEngine } from '../../drivers/scripted-engine.js';
import { newRoot } from '../world.js';

const LINE = '2026-01-01T00:00:00.000000000Z step 1\n';
/** Docker puts the stream and the length before each line. */
const FRAME = String.fromCharCode(1, 0, 0, 0, 0, 0, 0, LINE.length) + LINE;

it('logs the output of a container while it runs, and not again at its end', async () => {
  const [docker, root] = [await startScriptedEngine(), newRoot()];
  onTestFinished(() => docker.close().then(() => rm(root, { recursive: true })));
  docker.images.add('a');
  docker.bend = ({ path }) => (path.endsWith('/logs') ? { status: 200, body: FRAME } : null);
  const logPath = join(root, 'task.log');
  const started = await startContainer(createEngine(docker.socketPath), {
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
    logPath,
    signal: new AbortController().signal,
  });
  if (!started.ok) throw new Error(started.error.reason);
  await expect.poll(() => readFile(logPath, 'utf8')).toBe('step 1\n');
  expect([...docker.containers.values()]).toMatchObject([{ running: true }]);
  started.value.stop(0);
  await started.value.removed;
  expect(await readFile(logPath, 'utf8')).toBe('step 1\n');
});
