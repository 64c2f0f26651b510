/** Builds the benchmark's player around the code of release 0.4.0, which comes from the history of Git. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { hasCommit, RELEASES } from '@synkti/testing/releases';
import { build, type Plugin } from 'esbuild';
import type { Player } from './play.ts';

export const BASELINE = RELEASES[3];
export const hasBaseline = (): boolean => hasCommit(BASELINE.commit);

const ROOT = join(import.meta.dirname, '../../..');
const PRODUCT = ['core', 'agent', 'aws', 'lambda'];
/** The hosts submit and retry tasks with these files of the release. */
const JOBS = ['put', 'after', 'retry'].map((name) => `./tools/client/tasks/${name}.ts`);

/**
 * These files of the simulation host the node, the worker, the functions, and the submission. All that they import from the
 * product is that of the release. The other files, such as the models of AWS and the checks, keep their imports.
 */
const HOSTS = /^test\/(formats\/core|dst\/world\/(machine|bridge|worker|functions|tasks))\.ts$/;

/** Where the release has the files that have moved since. */
const MOVED: Readonly<Record<string, string>> = {
  'core/cloud/tags.ts': 'core/slots/tags.ts',
  'core/hardware/instance-sizes.ts': 'core/scaling/instance-sizes.ts',
  'core/sizes/gpus.ts': 'core/gpus.ts',
  'core/node/drain/tasks.ts': 'core/node/tasks.ts',
  'core/node/scaling/sizing.ts': 'core/node/sizing.ts',
  'core/tasks/queue/arrays/member-id.ts': 'core/tasks/queue/arrays.ts',
  'core/tasks/worker/drain/note.ts': 'core/tasks/worker/note.ts',
};

/** The hosts use these files only for requests that the release lacks and no recorded workload has, so they keep them. */
const ADDED = new Set(['core/sizes/fit.ts', 'core/tasks/worker/running/ending.ts']);

const importsFrom = (folder: string): Plugin => ({
  name: 'release',
  setup({ onResolve }) {
    onResolve({ filter: /^@synkti\// }, ({ importer, path }) => {
      const file = `${path.slice('@synkti/'.length)}.ts`;
      if (!HOSTS.test(relative(ROOT, importer)) || ADDED.has(file)) return null;
      if (file.startsWith('jobs/')) return { path: join(folder, 'jobs.ts') };
      if (!PRODUCT.some((part) => file.startsWith(`${part}/`))) return null;
      const found = join(folder, MOVED[file] ?? file);
      return existsSync(found)
        ? { path: found }
        : { errors: [{ text: `The release lacks ${file}. Add it to MOVED or ADDED.` }] };
    });
  },
});

async function buildPlayer(): Promise<{ readonly playWorkload: Player }> {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-baseline-'));
  try {
    const archive = execFileSync('git', ['archive', BASELINE.commit, 'package.json', 'tools', ...PRODUCT], {
      cwd: ROOT,
      maxBuffer: 2 ** 28,
    });
    execFileSync('tar', ['-x', '-C', folder], { input: archive });
    symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
    writeFileSync(join(folder, 'jobs.ts'), JOBS.map((path) => `export * from '${path}';\n`).join(''));
    const outfile = join(folder, 'player.mjs');
    await build({
      entryPoints: [join(import.meta.dirname, 'play.ts')],
      bundle: true,
      format: 'esm',
      platform: 'node',
      packages: 'external',
      outfile,
      plugins: [importsFrom(folder)],
    });
    return await import(pathToFileURL(outfile).href);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** @param cache a folder for the results, which stay valid as long as the simulation and the prices do not change */
export function baselinePlayer(cache?: string): Player {
  let built: ReturnType<typeof buildPlayer> | undefined;
  const play: Player = async (tasks, variant) => {
    built ??= buildPlayer();
    // The current code writes the spec, and must not fill in its own default.
    return (await built).playWorkload(tasks, { ...variant, words: `idle=5m ${variant.words ?? ''}` });
  };
  if (!cache) return play;
  return async (tasks, variant) => {
    const facts = JSON.stringify([BASELINE.commit, tasks, variant.seed, variant.words ?? '']);
    const file = join(cache, `${createHash('sha256').update(facts).digest('hex').slice(0, 16)}.json`);
    if (!existsSync(file)) {
      mkdirSync(cache, { recursive: true });
      writeFileSync(file, JSON.stringify(await play(tasks, variant)));
    }
    return JSON.parse(readFileSync(file, 'utf8'));
  };
}
