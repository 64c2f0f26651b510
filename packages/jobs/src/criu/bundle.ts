/**
 * Makes a copy of Debian's CRIU that runs on any Linux, because it brings its own C library and loader:
 *
 *     packages.txt              the address and the checksum of each package
 *     <architecture>/criu       a script that starts lib/criu through lib/loader
 *     <architecture>/lib/
 *
 * CRIU is under the GPL, so it is not part of our package.
 */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { gunzipSync } from 'node:zlib';
import { inParallel } from '@synkti/aws/parallel';
import { fetchWithProxy } from '@synkti/aws/proxy';
import { makeFolder } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { MINUTE_MS } from '@synkti/core/units';
import { type DebianPackage, dataArchive, neededLibraries, withLibraries } from './debian.ts';

export interface BundleSource {
  /** The address of a mirror of Debian. */
  readonly mirror: string;
  readonly suite: string;
}

/** Debian's name of each architecture, by the name that Linux reports. */
const ARCHITECTURES = { x86_64: 'amd64', aarch64: 'arm64' } as const;
const PACKAGES_FILE = 'packages.txt';
const HEADING = 'CRIU and its libraries, from these packages of Debian. They have their own licenses, such as the GPL.';
const LAUNCHER = `#!/bin/sh
lib=\${0%/*}/lib
exec "$lib/loader" --library-path "$lib" "$lib/criu" "$@"
`;
const DOWNLOAD_TIMEOUT_MS = 10 * MINUTE_MS;

export const isBundle = (folder: string): boolean =>
  existsSync(join(folder, PACKAGES_FILE)) && existsSync(join(folder, 'x86_64/criu'));

/** Replaces the folder only once all downloads have succeeded. Returns the version of CRIU. @throws UserError */
export async function makeBundle(folder: string, source: BundleSource): Promise<string> {
  if (existsSync(folder) && !isBundle(folder) && !isEmptyFolder(folder)) {
    throw new UserError(`${folder} exists, and is not a bundle of CRIU. Name another folder.`);
  }
  const files = new Map<string, Buffer | string>();
  const used: DebianPackage[] = [];
  for (const [machine, architecture] of Object.entries(ARCHITECTURES)) {
    const index = gunzipSync(await download(source, `dists/${source.suite}/main/binary-${architecture}/Packages.gz`));
    const packages = withLibraries(index.toString('utf8'), 'criu');
    if (packages.length === 0)
      throw new UserError(`Debian's ${source.suite} has no CRIU for ${architecture}. Use another --suite.`);
    for (const [name, bytes] of await programFiles(source, packages, machine))
      files.set(`${machine}/lib/${name}`, bytes);
    files.set(`${machine}/criu`, LAUNCHER);
    used.push(...packages);
  }
  makeFolder(folder, 'The folder');
  for (const machine of Object.keys(ARCHITECTURES)) rmSync(join(folder, machine), { recursive: true, force: true });
  for (const [path, content] of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), content, { mode: 0o755 });
  }
  // A task whose working folder is the app's should not upload the bundle.
  writeFileSync(join(folder, '.synktiignore'), '*\n');
  const lines = used.map(({ sha256, path }) => `${sha256}  ${path}`);
  writeFileSync(join(folder, PACKAGES_FILE), `${[HEADING, ...lines].join('\n')}\n`);
  return used[0]?.version ?? '';
}

function isEmptyFolder(path: string): boolean {
  try {
    return readdirSync(path).length === 0;
  } catch {
    return false;
  }
}

/** Returns CRIU, the loader, and the libraries that CRIU needs, by their names. */
async function programFiles(
  source: BundleSource,
  packages: readonly DebianPackage[],
  machine: string,
): Promise<Map<string, Buffer>> {
  const root = mkdtempSync(join(tmpdir(), 'synkti-criu-'));
  try {
    const debs = await inParallel(packages, async ({ path, sha256 }) => {
      const deb = await download(source, path);
      if (createHash('sha256').update(deb).digest('hex') === sha256) return deb;
      throw new UserError(
        `${path} does not have the checksum that Debian's index lists. Try again, or use another --mirror.`,
      );
    });
    for (const deb of debs) await extract(deb, root);
    const program = readFileSync(join(root, 'usr/sbin/criu'));
    const files = new Map([['criu', program]]);
    const names = new Set(neededLibraries(program));
    for (const name of names) {
      const library = readFileSync(join(root, `usr/lib/${machine}-linux-gnu`, name));
      files.set(name.startsWith('ld-linux') ? 'loader' : name, library);
      for (const needed of neededLibraries(library)) names.add(needed);
    }
    return files;
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

async function extract(deb: Buffer, root: string): Promise<void> {
  const { name, bytes } = dataArchive(deb);
  writeFileSync(join(root, name), bytes);
  await promisify(execFile)('tar', ['-xf', name], { cwd: root }).catch((error) => {
    throw new UserError(`Cannot unpack a package of Debian. Install tar and xz. ${messageOf(error).trim()}`);
  });
}

async function download({ mirror }: BundleSource, path: string): Promise<Buffer> {
  const url = new URL(path, mirror.replace(/\/*$/, '/'));
  try {
    const response = await fetchWithProxy(url, { signal: AbortSignal.timeout(DOWNLOAD_TIMEOUT_MS) });
    if (response.ok) return Buffer.from(await response.arrayBuffer());
    throw new Error(`status ${response.status}`);
  } catch (error) {
    const reason = messageOf((error as Error).cause ?? error);
    throw new UserError(`Cannot download ${url} (${reason}). Check your network, --mirror, and --suite.`);
  }
}
