/** Builds the core of other releases, to test that they and this one understand each other. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { PREVIOUS, type Version } from '@synkti/testing/releases';
import { build } from 'esbuild';

const HERE = dirname(fileURLToPath(import.meta.url));
const ROOT = dirname(dirname(HERE));

export type Release = typeof import('./core.ts');

const built = new Map<Version, Promise<Release>>();

/** The core of an earlier release. Tests that call this need the options `NEEDS_HISTORY`. */
export function earlierRelease({ version, commit } = PREVIOUS): Promise<Release> {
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
  const exports = readFileSync(join(HERE, 'core.ts'), 'utf8').replaceAll('@synkti/', './');
  await build({
    stdin: { contents: exports, resolveDir: root },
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
