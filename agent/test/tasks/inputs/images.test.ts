import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createEngine } from '../../../drivers/docker-engine.ts';
import { createTaskImages, type TaskImages } from '../../../tasks/inputs/images.ts';
import type { StartResult } from '../../../tasks/program/program.ts';
import { type ScriptedEngine, startScriptedEngine } from '../../drivers/scripted-engine.ts';

let stateDir = '';
let docker: ScriptedEngine;
let isFull = false;
beforeEach(async () => {
  stateDir = mkdtempSync(join(tmpdir(), 'synkti-images-'));
  docker = await startScriptedEngine();
  isFull = false;
});
afterEach(async () => {
  await docker.close();
  rmSync(stateDir, { recursive: true });
});

const create = (): TaskImages =>
  createTaskImages({
    stateDir,
    engine: () => createEngine(docker.socketPath),
    isNeeded: (image) => image === 'service:1',
    onEvicted: () => {},
    space: async () => ({ freeBytes: isFull ? 0 : 500, bytes: 1_000 }),
  });

const use = (
  images: TaskImages,
  image: string,
  start = async (): Promise<StartResult> => ({ ok: false, error: { reason: 'ended', isNodeProblem: false } }),
) => images.use(image, new AbortController().signal, start);

it('deletes only unused images that it pulled for tasks, and only if the disk is full', async () => {
  docker.images.add('own:1');
  const images = create();
  for (const image of ['own:1', 'service:1', 'a:1', 'b:1', 'c:1']) await use(images, image);
  expect([...docker.images]).toEqual(['own:1', 'service:1', 'a:1', 'b:1', 'c:1']);
  const client = createEngine(docker.socketPath);
  await client.create('container', { Image: 'b:1' });
  isFull = true;
  await use(images, 'd:1', async () => {
    await images.freeUpSpace(0);
    return { ok: false, error: { reason: 'ended', isNodeProblem: false } };
  });
  expect([...docker.images]).toEqual(['own:1', 'service:1', 'b:1', 'd:1']);
});

it('deletes the least recently used image first, also after a restart of the agent', async () => {
  const images = create();
  for (const image of ['a:1', 'b:1', 'c:1', 'a:1']) await use(images, image);
  isFull = true;
  const evicted: string[] = [];
  const engine = () => createEngine(docker.socketPath);
  const space = async () => ({ freeBytes: evicted.length * 300, bytes: 1_000 });
  const next = createTaskImages({
    stateDir,
    engine,
    isNeeded: () => false,
    space,
    onEvicted: (image) => evicted.push(image),
  });
  await next.freeUpSpace(0);
  expect(evicted).toEqual(['b:1', 'c:1']);
});
