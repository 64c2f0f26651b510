/**
 * The machine image of booted nodes: a Docker image that the user names, or the files of this computer. The latter image
 * contains only links and empty folders. Each node mounts the files read-only, and writes to a layer of its own.
 */
import { execFile, spawnSync } from 'node:child_process';
import { accessSync, constants, lstatSync, mkdirSync, mkdtempSync, readlinkSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import type { ContainerEngine } from '@synkti/emulator';

/** Label of containers that belong to no node. */
export const LABEL = 'synkti.boot';
const OWN_FILES = 'synkti-this-machine';
/** The empty folders of this image. */
const FOLDERS = 'dev etc machine/etc mnt opt proc root run sys tmp usr var'.split(' ');

export interface MachineImage {
  readonly name: string;
  /** Options of `docker run`. */
  readonly mounts: readonly string[];
  /** Programs outside the folders of the system, for links in /usr/local/bin. */
  readonly programs: readonly string[];
}

/** Runs commands of Docker. */
export interface Docker {
  readonly host: readonly string[];
  readonly run: (...args: readonly string[]) => Promise<string>;
}

export function dockerOf({ socket }: ContainerEngine): Docker {
  const host = ['--host', `unix://${socket}`];
  return { host, run: async (...args) => (await promisify(execFile)('docker', [...host, ...args])).stdout };
}

/** @param named the name of a Docker image; true: the files of this computer. @throws UserError */
export async function readMachineImage(named: string | boolean, docker: Docker): Promise<MachineImage> {
  if (typeof named === 'boolean') return ownFiles(docker);
  const found = await docker.run('image', 'inspect', named).catch(() => null);
  if (found === null) {
    throw new UserError(
      `--boot ${shellWord(named)}: Docker has no such image. To make one from a disk, mount it and run: tar -C /mnt -c . | docker import - ${shellWord(named)}`,
    );
  }
  return { name: named, mounts: [], programs: [] };
}

/** Programs that the boot script installs if they are missing. Here, it cannot. */
const NEEDED = { aws: 'awscli', dockerd: 'docker.io', unzip: 'unzip', setpriv: 'util-linux', iptables: 'iptables' };

async function ownFiles(docker: Docker): Promise<MachineImage> {
  const missing = Object.entries(NEEDED).flatMap(([name, packageName]) => (pathOf(name) === null ? packageName : []));
  if (!isThere('/lib/systemd/systemd')) missing.push('systemd');
  if (missing.length > 0) {
    throw new UserError(
      `--boot needs programs that this computer lacks. Run: apt-get install ${missing.join(' ')}. Or name a machine image: --boot IMAGE.`,
    );
  }
  const root = mkdtempSync(join(tmpdir(), 'synkti-machine-'));
  const mounts = ['--volume=/etc:/machine/etc:ro', '--volume=/usr:/usr:ro', '--volume=/opt:/opt:ro'];
  try {
    for (const folder of FOLDERS) mkdirSync(join(root, folder), { recursive: true });
    for (const name of ['bin', 'sbin', 'lib', 'lib32', 'lib64'].filter((one) => isThere(`/${one}`))) {
      if (lstatSync(`/${name}`).isSymbolicLink()) symlinkSync(readlinkSync(`/${name}`), join(root, name));
      else mounts.push(`--volume=/${name}:/${name}:ro`);
    }
    const command = ['-c', 'tar -C "$0" -c . | docker "$@"', root, ...docker.host, 'import', '-', OWN_FILES];
    const made = spawnSync('/bin/sh', command, { encoding: 'utf8' });
    if (made.status !== 0) throw new UserError(`--boot: Docker cannot import an image: ${made.stderr.trim()}`);
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
  const programs = ['aws', 'node', 'python3']
    .flatMap((name) => pathOf(name) ?? [])
    .filter((path) => !path.startsWith('/usr/'));
  // A version manager keeps its programs in a folder beside `bin`.
  const folders = new Set(programs.map((path) => dirname(dirname(path))));
  for (const folder of folders) mounts.push(`--volume=${folder}:${folder}:ro`);
  return { name: OWN_FILES, mounts, programs };
}

function pathOf(program: string): string | null {
  const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin', '/sbin'];
  return folders.map((folder) => join(folder, program)).find(isThere) ?? null;
}

function isThere(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
