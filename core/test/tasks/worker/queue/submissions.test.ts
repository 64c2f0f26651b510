import { expect, it } from 'vitest';
import type { StoreCall } from '../../../../cloud/store-calls.ts';
import { SUBMITTED } from '../../../../tasks/queue/keys.ts';
import { task } from '../bench.ts';
import { Scene } from '../scene.ts';

/** A node that runs one task, and whose regular polls have backed off. */
function calmNode(maxTasks = 4): Scene {
  const scene = new Scene({ memoryMiB: 100 }, undefined, { maxTasks });
  scene.bench.showsSubmittedReads = true;
  scene.pass(90_000);
  return scene;
}

/** Returns the requests of the next minute, in which `eachSecond` runs. */
function requestsOfMinute(scene: Scene, eachSecond: (second: number) => unknown = () => {}) {
  const seen = scene.effects('store').length;
  for (let second = 0; second < 60; second++) {
    eachSecond(second);
    scene.pass(1_000);
  }
  const calls = scene.effects('store').slice(seen);
  const count = (matches: (call: StoreCall) => boolean): number => calls.filter(({ call }) => matches(call)).length;
  return { reads: count(isRead), polls: count((call) => call.op === 'list' && call.prefix === 'tasks/open/') };
}

const isRead = (call: StoreCall): boolean => call.op === 'get' && call.key === SUBMITTED;

it('starts a task within two seconds of its announcement', () => {
  const scene = calmNode();
  scene.submit(task('b', { memoryMiB: 100 }));
  scene.s3.put('cli', SUBMITTED, 'b');
  scene.pass(2_000);
  expect(scene.effects('run-task').map(({ spec }) => spec.id)).toEqual(['a', 'b']);
});

it('lists no more often while the object stays the same', () => {
  const scene = calmNode();
  scene.s3.put('cli', SUBMITTED, '{}');
  scene.pass(6_000);
  const { reads, polls } = requestsOfMinute(scene, () => scene.s3.put('cli', SUBMITTED, '{}'));
  expect(reads).toBe(30);
  expect(polls).toBeLessThanOrEqual(2);
});

it('lists one page per interval in a stream of submissions', () => {
  const scene = calmNode();
  // Each poll has one page of open tasks and one of leases.
  expect(requestsOfMinute(scene, (second) => scene.s3.put('cli', SUBMITTED, String(second))).polls).toBe(15);
});

it('does not look for submissions on a full or draining node', () => {
  expect(requestsOfMinute(calmNode(1)).reads).toBe(0);
  const draining = calmNode();
  draining.leave(null);
  expect(requestsOfMinute(draining).reads).toBe(0);
});

it('backs off if it cannot read the object, and does not take that for an outage', () => {
  const scene = calmNode();
  scene.isUnavailable = isRead;
  expect(requestsOfMinute(scene).reads).toBe(2);
  expect(scene.logged('s3-lost')).toEqual([]);
});
