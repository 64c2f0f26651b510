import { expect, it } from 'vitest';
import { CALL_OUTCOMES } from '../../../tasks/queue/files/task-folders.ts';
import { OPEN } from '../../../tasks/queue/keys.ts';
import { task } from './bench.ts';
import { Scene } from './scene.ts';

function finished(output: string): Scene {
  const scene = new Scene({ output, checkpoint: null });
  scene.exit(0);
  scene.send({ type: 'output-saved', ...scene.execution, files: 1, bytes: 9, note: null });
  return scene;
}

function pollsWithin(scene: Scene, ms: number): number {
  const count = () => scene.effects('store').filter(({ call }) => call.op === 'list' && call.prefix === OPEN).length;
  const before = count();
  scene.pass(ms);
  return count() - before;
}

const PEERS = Array.from({ length: 30 }, (_, at) => ({
  id: `i-peer-${at}`,
  address: { host: '10.0.0.2', port: at + 1 },
  leaving: false,
  freeMemoryMiB: 4_000,
  freeGpuMemoryMiB: 0,
  cachedData: [],
}));

it.each([
  ['a-1', 0, true],
  ['a-1', 30, true],
  ['other-1', 30, false],
])('after a task of calls, %s starts at once beside %i peers: %s', (id, peers, starts) => {
  const scene = finished(CALL_OUTCOMES);
  scene.send({ type: 'peers', peers: PEERS.slice(0, peers) });
  scene.pass(400);
  scene.submit(task(id));
  scene.pass(300);
  expect(scene.effects('run-task').some(({ spec }) => spec.id === id)).toBe(starts);
});

it('polls quickly only after calls, and only for a moment', () => {
  const [calls, other] = [finished(CALL_OUTCOMES), finished('out')];
  expect(pollsWithin(calls, 3_000)).toBe(4);
  expect(pollsWithin(other, 3_000)).toBeLessThanOrEqual(1);
  expect(pollsWithin(calls, 60_000)).toBeLessThanOrEqual(4);
  expect(pollsWithin(calls, 600_000)).toBeLessThanOrEqual(20);
});
