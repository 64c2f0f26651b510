/** A regular image must not make a task that hangs look active. */
import { expect, it } from 'vitest';
import { NEEDS_CRIU, python, useCluster } from './cluster.ts';

const cluster = useCluster();

it('reports an image as a pause, and not as output or a checkpoint of the program', NEEDS_CRIU, async () => {
  const node = await cluster.runUntil(python('wait("go")'));
  await node.next('task-activity');
  await node.saved();
  const paused = await node.next('task-activity', ({ sample }) => sample.isPaused);
  const isLater = (message: typeof paused): boolean => node.messages.indexOf(message) > node.messages.indexOf(paused);
  const later = await node.next('task-activity', (message) => isLater(message) && !message.sample.isPaused);
  expect([paused.sample.hasWritten, later.sample.hasWritten]).toEqual([false, false]);
});
