import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { BYTECODE_PENDING, compileEnvironment } from '../../../tasks/inputs/bytecode.ts';
import { createFolderCache } from '../../../tasks/inputs/folder-cache.ts';
import { likelyImports, listModules } from '../../../tasks/inputs/module-order.ts';
import { createTaskUsers } from '../../../tasks/program/task-users.ts';
import { newRoot } from '../world.ts';

const { signal } = new AbortController();
const OPTIONS = { users: createTaskUsers([]), searchPath: undefined };

function environmentWith(files: Readonly<Record<string, string>>): { folder: string; packages: string } {
  const folder = newRoot();
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const packages = join(folder, 'python/lib/python3.12/site-packages');
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(packages, path)), { recursive: true });
    writeFileSync(join(packages, path), text);
  }
  writeFileSync(join(folder, BYTECODE_PENDING), '');
  return { folder, packages };
}

it('writes bytecode that Python accepts, runs no module, and skips one that does not compile', async () => {
  const { folder, packages } = environmentWith({
    'tool/__init__.py': 'print("imported")',
    'tool/old.py': 'print "Python 2"',
    'sitecustomize.py': 'raise SystemExit(1)',
  });
  await compileEnvironment(folder, OPTIONS, signal);
  expect(readdirSync(join(packages, 'tool/__pycache__'))).toEqual([expect.stringMatching(/^__init__\..+\.pyc$/)]);
  expect(existsSync(join(folder, BYTECODE_PENDING))).toBe(false);
  const said = execFileSync('sh', ['-c', 'python3 -B -S -v -c "import tool" 2>&1'], {
    cwd: packages,
    encoding: 'utf8',
  });
  expect(said).toMatch(/code object from '.*tool\/__pycache__\/__init__.*\.pyc'\nimported\n/);
});

it('follows no link that the setup has left', async () => {
  const { folder, packages } = environmentWith({ 'tool/a.py': '', '../../../../outside/b.py': '' });
  symlinkSync(join(folder, 'outside'), join(packages, 'tool/__pycache__'));
  symlinkSync(join(folder, 'outside'), join(packages, 'linked'));
  await compileEnvironment(folder, OPTIONS, signal);
  expect(readdirSync(join(folder, 'outside'))).toEqual(['b.py']);
});

it('leaves the work pending if it is canceled', async () => {
  const { folder } = environmentWith({ 'a.py': '' });
  await expect(compileEnvironment(folder, OPTIONS, AbortSignal.abort())).rejects.toThrow();
  expect(existsSync(join(folder, BYTECODE_PENDING))).toBe(true);
});

it('starts with what the requested packages import unconditionally', async () => {
  const { folder } = environmentWith({
    'top-1.dist-info/METADATA': 'Requires-Dist: Base.Lib>=1\nRequires-Dist: top[all]; extra == "dev"\n',
    'top-1.dist-info/RECORD': 'top/__init__.py,,\ntop/lazy.py,,\n',
    'base_lib-1.dist-info/RECORD': 'base/__init__.py,,\nunused.py,,\n',
    'top/__init__.py': 'import os\nfrom .nn import (\n  layers,\n)\nif TYPE_CHECKING:\n    from . import lazy\n',
    'top/nn/__init__.py': 'from ..util import helper\nimport base.core',
    ...Object.fromEntries(
      ['top/lazy', 'top/util', 'top/nn/layers', 'base/__init__', 'base/core', 'unused'].map((name) => [
        `${name}.py`,
        '',
      ]),
    ),
  });
  const modules = await listModules(join(folder, 'python'));
  const order: string[] = [];
  if (modules !== null) for await (const path of likelyImports(modules)) order.push(path);
  expect(order.join(' ')).toBe(
    'top/__init__.py top/nn/__init__.py top/util.py base/__init__.py base/core.py top/nn/layers.py',
  );
});

it('ends the work on a folder before the cache evicts it', async () => {
  const root = join(environmentWith({ 'a.py': '' }).folder, 'cache');
  const cache = createFolderCache({ root, onEvicted() {}, space: async () => ({ freeBytes: 0, bytes: 100 }) });
  const { folder } = await cache.acquire('one', async () => {}, signal);
  const sawFolder: boolean[] = [];
  const work = async (canceled: AbortSignal): Promise<void> => {
    await new Promise((resolve) => canceled.addEventListener('abort', resolve));
    sawFolder.push(existsSync(folder));
  };
  cache.maintain('one', work);
  cache.maintain('one', work);
  cache.release('one');
  await cache.freeUpSpace(1);
  expect([sawFolder, existsSync(folder)]).toEqual([[true], false]);
});
