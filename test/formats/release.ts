/** Builds the core of other releases, to test that they and this one understand each other. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import type { Context, MonoMs } from '../../core/time.js';
import type { RELEASES, Version } from '../released/releases.js';

const HERE = dirname(fileURLToPath(import.meta.url));
const ROOT = dirname(dirname(HERE));
const NOTE = 'core/tasks/worker/drain/note.ts';
const NOTE_BEFORE_0_5 = 'core/tasks/worker/note.ts';

type Core = typeof import('./core.js');
/** Release 0.1.0 also needs the time for its next deadline. */
export type Release = Core & { nextDeadlineMs(...args: [...Parameters<Core['nextDeadlineMs']>, Context]): MonoMs };

const built = new Map<Version, Promise<Release>>();

/** The core of an earlier release. Tests that call this need the options `NEEDS_HISTORY`. */
export function earlierRelease({ version, commit }: (typeof RELEASES)[number]): Promise<Release> {
  const release =
    built.get(version) ??
    inFolder((folder) => {
      const archive = execFileSync('git', ['archive', commit, 'core'], { cwd: ROOT, maxBuffer: 2 ** 28 });
      execFileSync('tar', ['-x', '-C', folder], { input: archive });
      return bundled(folder, folder, []);
    });
  built.set(version, release);
  return release;
}

/** A file in `core/`, a text in it, and the replacement of the text. */
export type Change = readonly [file: string, from: string, to: string];

/** This release with changes, as the next one could have them. */
export const nextRelease = (...changes: readonly Change[]): Promise<Release> =>
  inFolder((folder) => bundled(ROOT, folder, changes));

async function inFolder<T>(run: (folder: string) => Promise<T>): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-release-'));
  try {
    return await run(folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

async function bundled(root: string, folder: string, changes: readonly Change[]): Promise<Release> {
  const outfile = join(folder, 'release.mjs');
  const unused = new Set(changes);
  const exports = readFileSync(join(HERE, 'core.ts'), 'utf8').replaceAll('../../', './');
  const note = existsSync(join(root, NOTE_BEFORE_0_5)) ? NOTE_BEFORE_0_5 : NOTE;
  await build({
    stdin: { contents: exports.replace(NOTE.replace('.ts', '.js'), note), resolveDir: root },
    bundle: true,
    format: 'esm',
    outfile,
    plugins: [
      {
        name: 'changes',
        setup({ onLoad }) {
          onLoad({ filter: /\.ts$/ }, ({ path }) => {
            let contents = readFileSync(path, 'utf8');
            for (const change of changes) {
              const [file, from, to] = change;
              if (!path.endsWith(`/core/${file}`) || !contents.includes(from)) continue;
              contents = contents.replace(from, to);
              unused.delete(change);
            }
            return { contents, loader: 'ts' };
          });
        },
      },
    ],
  });
  for (const [file, from] of unused) throw new Error(`core/${file} does not contain: ${from}`);
  return import(pathToFileURL(outfile).href);
}
