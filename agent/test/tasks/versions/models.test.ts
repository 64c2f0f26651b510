import { mkdirSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import { expect, it } from 'vitest';
import { listModels, resolveHubCache } from '../../../tasks/versions/models.ts';
import { openDesk, task } from './desk.ts';

const [OLD, NEW] = ['a'.repeat(40), 'b'.repeat(40)];
const CHANGE = new RegExp(`hf:org/model@main ${NEW} \\(was: ${OLD}\\).*revision="${OLD}"`);

async function open() {
  const { root, execution } = await openDesk();
  function download(cache: string, commit: string): void {
    mkdirSync(join(root, cache, 'models--org--model/refs'), { recursive: true });
    writeFileSync(join(root, cache, 'models--org--model/refs/main'), commit);
  }
  async function run(id: string, cache: string, commit: string, restore: CheckpointRef | null = null) {
    const { notes, versions } = execution(task(id), { restore });
    await versions.watchModels(join(root, cache), null);
    download(cache, commit);
    await versions.flush();
    await versions.finish(null);
    return notes;
  }
  return { root: realpathSync(root), download, run };
}

it('names the old commit of a model that has changed between two nodes', async () => {
  const { run } = await open();
  expect([await run('a', 'first', OLD), await run('a', 'second', OLD)]).toEqual([[], []]);
  expect(await run('a', 'third', NEW)).toEqual([expect.stringMatching(CHANGE)]);
});

it('blames an update of a shared cache only on a task that resumes', async () => {
  const { download, run } = await open();
  download('shared', OLD);
  expect(await run('a', 'shared', NEW)).toEqual([]);
  download('shared', OLD);
  expect(await run('b', 'shared', NEW, {} as CheckpointRef)).toEqual([expect.stringMatching(CHANGE)]);
});

it('lists only the models that the user of the task may read', async () => {
  const { root, download } = await open();
  download('cache', OLD);
  expect(await listModels(join(root, 'cache'), process.getuid?.() ?? 0)).toEqual({ 'hf:org/model@main': OLD });
  expect(await listModels(join(root, 'cache'), 70_002)).toEqual({});
});

it.each([
  [{ HOME: '/me' }, '/me/.cache/huggingface/hub'],
  [{ HOME: '/me', XDG_CACHE_HOME: '/cache' }, '/cache/huggingface/hub'],
  [{ HF_HOME: 'hf', XDG_CACHE_HOME: '/cache' }, '/job/hf/hub'],
  [{ HF_HOME: '/hf', HF_HUB_CACHE: '~/models', HOME: '/me' }, '/me/models'],
])('finds the cache with %j', (variables, path) => expect(resolveHubCache(variables, '/job')).toBe(path));
