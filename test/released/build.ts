/**
 * Builds a release from the history of Git, once for all tests, with the libraries of this checkout.
 * `node test/released/build.ts [VERSION]` prints the folder. The default is the newest release.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NEEDS_HISTORY, releaseOf, type Version } from '@synkti/testing/releases';
import { buildSync } from 'esbuild';

const ROOT = join(import.meta.dirname, '../..');
const MODULES = join(ROOT, 'node_modules');
/** A release in this folder finds the CDK of the checkout above it. */
const CACHE = join(MODULES, '.cache/synkti-releases');
/** These parts are what users run. Releases before 0.7.0 have no Python API. */
const KEPT = ['package.json', 'dist', 'examples', 'python/synkti'];

/**
 * Returns the folder of the release's package, which callers must not change. It has no type declarations and no `.jsii`.
 * Callers that find no folder at the same time each build one, and the first one stays.
 */
export function buildRelease(version: Version): string {
  const recipe = createHash('sha256');
  for (const path of [import.meta.filename, join(ROOT, 'package-lock.json')]) recipe.update(readFileSync(path));
  const target = join(CACHE, `${releaseOf(version).commit}-${recipe.digest('hex').slice(0, 8)}`);
  if (existsSync(target)) return target;
  withSources(version, (cwd) => {
    execFileSync(process.execPath, ['--import', 'tsx', 'scripts/build.ts'], { cwd, stdio: ['ignore', 2, 2] });
    // This stands in for jsii, which spends most of its time on checking types.
    buildSync({
      absWorkingDir: cwd,
      entryPoints: ['lib/**/*.ts', 'core/text/cred*.ts'],
      outbase: '.',
      outdir: 'dist',
      logLevel: 'error',
      target: 'es2022',
    });
    publish(cwd, target);
  });
  return target;
}

/** The sources are outside of node_modules, because compilers ignore a tsconfig.json in there. */
export function withSources<T>(version: Version, use: (folder: string) => T): T {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-release-'));
  try {
    const words = ['archive', releaseOf(version).commit, '.', ':!test'];
    execFileSync('tar', ['-x', '-C', folder], { input: execFileSync('git', words, { cwd: ROOT, maxBuffer: 2 ** 28 }) });
    addLibraries(folder);
    return use(folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/** Only a release with a library that this checkout lacks, such as 0.1.0, needs a registry. */
function addLibraries(cwd: string): void {
  const { devDependencies } = JSON.parse(readFileSync(join(cwd, 'package.json'), 'utf8'));
  // Only the tests of a release have used amaro.
  if (Object.keys(devDependencies).every((name) => name === 'amaro' || existsSync(join(MODULES, name)))) {
    symlinkSync(MODULES, join(cwd, 'node_modules'));
  } else {
    const flags = ['--ignore-scripts', '--loglevel=error', '--no-audit', '--no-fund', '--prefer-offline'];
    execFileSync('npm', ['ci', ...flags], { cwd, stdio: ['ignore', 2, 2] });
  }
}

/** The folder gets its name last, so that nobody finds half of one. */
function publish(built: string, target: string): void {
  mkdirSync(CACHE, { recursive: true });
  const partial = mkdtempSync(`${target}.partial-`);
  try {
    for (const path of KEPT.filter((one) => existsSync(join(built, one)))) {
      cpSync(join(built, path), join(partial, path), { recursive: true });
    }
    renameSync(partial, target);
  } catch (error) {
    if (!existsSync(target)) throw error;
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}

if (process.argv[1] === import.meta.filename) {
  if (NEEDS_HISTORY.skip) {
    process.stderr.write('This checkout lacks the history of Git. In a shallow clone, run: git fetch --unshallow\n');
    // With this code, the Python tests of releases are skipped.
    process.exit(77);
  }
  process.stdout.write(`${buildRelease(releaseOf(process.argv[2]).version)}\n`);
}
