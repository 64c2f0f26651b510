import { failure, success } from '@synkti/core/result';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { expect, it } from 'vitest';
import type { DockerEngine } from '../../../drivers/docker-engine.ts';
import { createTaskImages } from '../../../tasks/inputs/images.ts';
import { continuing, openDesk, task } from './desk.ts';

async function open() {
  const { root, execution } = await openDesk();
  const registry = { latest: 'one', digests: ['one', 'two'], problem: null as string | null };
  /** A node with its own Docker. Its function returns the reference that a task has started, or why it has failed. */
  function newNode() {
    const present = new Map<string, string>();
    const engine = {
      connect: async () => success('1.44'),
      dataFolder: async () => success(root),
      hasImage: async (image: string) => success(present.has(image)),
      identifyImage: async (image: string) =>
        success({ id: `id-${present.get(image)}`, reference: `job@${present.get(image)}` }),
      async pull(image: string) {
        const digest = image.split('@')[1] ?? registry.latest;
        const message = registry.problem ?? (registry.digests.includes(digest) ? null : 'manifest unknown');
        if (message !== null) return failure({ status: 500, message });
        for (const name of [image, `job@${digest}`, `id-${digest}`]) present.set(name, digest);
        return success(null);
      },
    } as unknown as DockerEngine;
    const space = async () => ({ freeBytes: 500, bytes: 1_000 });
    const stateDir = `${root}/none`;
    const images = createTaskImages({ stateDir, engine: () => engine, isNeeded: () => false, onEvicted() {}, space });
    return async (spec: TaskSpec) => {
      const { notes, versions } = execution(spec, { images });
      const result = await versions.startContainer('job', async (_, reason) =>
        failure({ reason, isNodeProblem: false }),
      );
      await versions.flush();
      await versions.finish(null);
      return [result.ok || result.error.reason, ...notes];
    };
  }
  return { registry, newNode };
}

it('starts the first digest on each node, and pulls the tag again for --continue', async () => {
  const { registry, newNode } = await open();
  const warm = newNode();
  expect(await warm(task('a'))).toEqual(['job@one']);
  registry.latest = 'two';
  expect(await newNode()(task('a'))).toEqual(['job@one']);
  expect(await warm(continuing('b', 'a'))).toEqual(['job@two', expect.stringContaining('job@two (was: job@one)')]);
  expect(await warm(task('a', { run: 2 }))).toEqual(['job@one']);
});

it('takes the tag with a note if the digest is deleted, but not after a network error', async () => {
  const { registry, newNode } = await open();
  const other = newNode();
  await newNode()(task('a'));
  registry.latest = 'two';
  await other(task('b'));
  registry.problem = 'i/o timeout';
  expect(await other(task('a'))).toEqual(['i/o timeout']);
  expect(await other(continuing('c', 'b'))).toEqual(['job@two', expect.stringContaining('may be outdated')]);
  Object.assign(registry, { problem: null, digests: ['two'] });
  expect(await other(task('a'))).toEqual(['job@two', expect.stringMatching(/job@two \(was: job@one\).*be pulled/)]);
});
