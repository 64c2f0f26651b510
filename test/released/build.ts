/**
 * Builds a release from the history of Git, once for all tests, with the libraries of this checkout.
 * `node test/released/build.ts [VERSION]` prints the folder. The default is the newest release.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  cpSync,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { isLater, NEEDS_HISTORY, releaseOf, type Version } from '@synkti/testing/releases';
import { buildSync } from 'esbuild';

const ROOT = join(import.meta.dirname, '../..');
const MODULES = join(ROOT, 'node_modules');
/** A release in this folder finds the CDK of the checkout above it. */
const CACHE = join(MODULES, '.cache/synkti-releases');
const OWN_SCOPE = '@synkti/';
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
    // The sources of releases up to 0.11.0 need tsx.
    const loader = isLater(version, '0.11.0') ? [] : ['--import', 'tsx'];
    execFileSync(process.execPath, [...loader, 'scripts/build.ts'], { cwd, stdio: ['ignore', 2, 2] });
    // This stands in for jsii, which spends most of its time on checking types.
    buildSync({
      absWorkingDir: cwd,
      entryPoints: ['lib/index.ts'],
      outfile: 'dist/lib/index.js',
      bundle: true,
      external: ['aws-cdk-lib', 'constructs'],
      platform: 'node',
      format: 'esm',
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

/**
 * Installs the libraries that this checkout lacks, in the versions of the release's lock file, and links all others. The
 * release gets its own workspaces, and never those of this checkout.
 */
function addLibraries(cwd: string): void {
  const path = join(cwd, 'package.json');
  const manifest = readFileSync(path, 'utf8');
  const { name, devDependencies, workspaces = [] } = JSON.parse(manifest);
  const libraries = globSync(['[^@.]*', '@*/*'], { cwd: MODULES }).filter((one) => !one.startsWith(OWN_SCOPE));
  const missing = Object.entries(devDependencies).filter(
    ([one]) => !libraries.includes(one) && !one.startsWith(OWN_SCOPE),
  );
  if (missing.length > 0) {
    writeFileSync(path, JSON.stringify({ name, devDependencies: Object.fromEntries(missing) }));
    const flags = ['--ignore-scripts', '--loglevel=error', '--no-audit', '--no-fund', '--prefer-offline'];
    execFileSync('npm', ['ci', ...flags], { cwd, stdio: ['ignore', 2, 2] });
    writeFileSync(path, manifest);
  }
  const link = (library: string, target: string): void => {
    const at = join(cwd, 'node_modules', library);
    mkdirSync(dirname(at), { recursive: true });
    if (!existsSync(at)) symlinkSync(target, at);
  };
  for (const library of libraries) link(library, join(MODULES, library));
  for (const folder of globSync(workspaces, { cwd })) {
    link(JSON.parse(readFileSync(join(cwd, folder, 'package.json'), 'utf8')).name, join(cwd, folder));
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
