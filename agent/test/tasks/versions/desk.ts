/** Executions with the real code for versions on a bucket of the emulator, and an installer that only writes folder names. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { withPins } from '@synkti/core/tasks/queue/metadata';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { SPEC } from '@synkti/core/test/tasks/worker/samples';
import { onTestFinished } from 'vitest';
import { cacheName, createFolderCache, listVariants } from '../../../tasks/inputs/folder-cache.ts';
import { INSTALLER_REPLY, type SetupFill } from '../../../tasks/inputs/workdir.ts';
import { ExecutionVersions, type VersionsOptions } from '../../../tasks/versions/execution-versions.ts';
import type { SetupFolders } from '../../../tasks/versions/pinned-setup.ts';
import { newRoot, openBucket } from '../world.ts';

export const task = (id: string, more: Partial<TaskSpec> = {}): TaskSpec =>
  withPins({ ...SPEC, id, workdir: { sha256: '', bytes: 1, setup: 'install' }, ...more }, { hasInstaller: true });
export const member = (array: string, index: number): TaskSpec =>
  task(`${array}-${index}`, { environment: { SYNKTI_ARRAY_INDEX: String(index) } });
export const continuing = (id: string, old: string): TaskSpec => task(id, { continues: { id: old, sources: [] } });

export async function openDesk() {
  const [bucket, root] = [await openBucket(), newRoot()];
  onTestFinished(() => bucket.close().then(() => rmSync(root, { recursive: true, force: true })));
  /** The releases of the package `acme`, and what the installer was asked. */
  const index = { releases: ['1'], actions: [] as string[], afterInstalling: async () => {} };
  const { signal } = new AbortController();

  const run: SetupFill = async ({ folder }, request) => {
    index.actions.push(request?.action ?? 'own setup');
    const pinned = request && 'pins' in request ? request.pins : '';
    const version = request?.action === 'repeat' && index.releases.includes(pinned) ? pinned : index.releases.at(-1);
    if (request?.action === 'check' && version !== pinned) throw new Error('acme would change');
    rmSync(join(folder, 'python'), { recursive: true, force: true });
    if (request?.action !== 'check')
      mkdirSync(join(folder, `python/lib/python3.12/site-packages/acme-${version}.dist-info`), { recursive: true });
    if (request !== undefined) writeFileSync(join(folder, INSTALLER_REPLY), String(version));
    await index.afterInstalling();
  };

  function execution(spec: TaskSpec, more: Partial<VersionsOptions> = {}) {
    const notes: string[] = [];
    const note = (text: string): void => void notes.push(text);
    const context = { spec, fencingToken: 1, restore: null, transfer: bucket.transfer, note, log() {}, ...more };
    return { notes, versions: new ExecutionVersions(context as VersionsOptions, signal) };
  }

  /** Prepares a task on a node. The path is relative to the node's cache. */
  async function prepare(node: string, spec: TaskSpec, source = 'setup', more: Partial<VersionsOptions> = {}) {
    const cache = createFolderCache({ root: join(root, node), onEvicted() {} });
    const folders: SetupFolders = {
      source,
      run,
      list: () => listVariants(cache.root, source),
      pathOf: (variant) => join(cache.root, cacheName(source, variant)),
      acquire: async (variant, fill) => (await cache.acquire(cacheName(source, variant), fill, signal)).folder,
    };
    const { notes, versions } = execution(spec, more);
    const path = await versions.provideSetup(folders);
    await versions.flush();
    await versions.finish(null);
    return { notes, path: path.slice(cache.root.length), folder: path };
  }

  return { bucket, root, index, execution, prepare };
}
