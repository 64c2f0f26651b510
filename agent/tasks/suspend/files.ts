/**
 * The folders of a task with `suspend`, and their place in an image:
 *
 *     <home>/work/, tmp/, var-tmp/, shm/    the working folder, /tmp, /var/tmp, and /dev/shm
 *     <home>/python/                        the virtual environment of the setup
 *     <home>/exit/status                    the program's exit code
 *     <home>/exit/provided                  the files of the working folder before the command started
 *     <home>/data/<n>/                      mount points for the input data
 *     <home>/node/                          what the agent writes anew on each node
 *     <home>/image/facts.json               core/tasks/suspend/facts.ts
 *     <home>/image/state/memory/            the files of CRIU
 *     <home>/image/state/large/             each large file under its own path, so that it is uploaded only if it changes
 *     <home>/image/state/{files,python}.tar all other files. Unlike a manifest, tar keeps FIFOs, modes, and any link
 *
 * The agent uploads `image` as an ordinary checkpoint folder. Everything that reads or writes the task's files here runs
 * as the task's user, so no link or archive can lead to the files of others.
 */
import { chmod, chown, lstat, mkdir, rename, rm, statfs } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { MIB } from '@synkti/core/units';
import { changeOwner, removalCommand, runCommand } from '../program/task-users.ts';
import { capture } from './command.ts';
import { asTask, type SandboxConfig } from './sandbox.ts';

const SAVED = 'work tmp var-tmp shm exit python';
export const IMAGE_FOLDER = 'image';
const STATE_FOLDER = `${IMAGE_FOLDER}/state`;
export const MEMORY_FOLDER = `${STATE_FOLDER}/memory`;
const LARGE_FOLDER = `${STATE_FOLDER}/large`;
const LARGE_BYTES = 4 * MIB;
/** The tests of find(1) for a large file. A file with several names goes into the archive, which keeps them linked. */
const IS_LARGE = `-type f -size +${LARGE_BYTES}c -links 1`;
const TMPFS_MAGIC = 0x01021994;

const LIST_SCRIPT = `find ${SAVED} -type f \\( ${IS_LARGE} -printf '%s %i %C@ %p\\0' -o -printf '%s\\0' \\)`;

/**
 * Lists the size, time, and mode of each file. They replace a baseline (baseline.ts), because an image keeps neither
 * inodes nor change times.
 */
const STAMPS_SCRIPT = `find work ! -type d -printf '%s %T@ %m %P\\0' 2>/dev/null || true`;
export const RECORD_PROVIDED_SCRIPT = `{ ${STAMPS_SCRIPT}; } > exit/provided`;

/**
 * Archives all but the large files. It omits the access and change times, so that unchanged files give the same
 * archive, which is then not uploaded again. The later formats for sparse files would add the process ID of tar.
 */
const ARCHIVE_SCRIPT = `archive() {
  name=$1; shift
  find "$@" ! -type s ! \\( ${IS_LARGE} \\) -print0 > ${STATE_FOLDER}/list
  sort -z ${STATE_FOLDER}/list | tar --create --null --no-recursion --files-from=- --format=posix --sparse-version=0.0 \\
    --pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime --file=${STATE_FOLDER}/$name.tar
}
archive python python
archive files ${SAVED.replace(' python', '')}
rm ${STATE_FOLDER}/list`;

/** These scripts delete and copy large files, whose paths are their input. The second takes an option of cp(1). */
const FORGET_SCRIPT = `mkdir -p ${LARGE_FOLDER}; cd ${LARGE_FOLDER}; xargs -0 rm -f --; find . -mindepth 1 -type d -empty -delete`;
const COPY_SCRIPT = `xargs -0 -r sh -ec 'for path; do
  mkdir -p "${LARGE_FOLDER}/\${path%/*}"
  cp "$0" --preserve=mode,timestamps "$path" "${LARGE_FOLDER}/$path"
done' "$1"`;

/**
 * Restores the task's folders from an image. The archives come last, because they set the modes and times of the
 * folders.
 */
const UNPACK_SCRIPT = `for name in ${SAVED}; do [ ! -d ${LARGE_FOLDER}/$name ] || cp -Rl ${LARGE_FOLDER}/$name/. $name; done
rm -rf ${LARGE_FOLDER}
for name in python files; do tar --extract --preserve-permissions --no-same-owner --file=${STATE_FOLDER}/$name.tar; done
rm ${STATE_FOLDER}/*.tar`;

/**
 * Deletes the links that a dump has left. CRIU links a file as `link_remap.N` if the file is open under a deleted name.
 * Only a restore removes the link.
 */
const REMOVE_REMAPS_SCRIPT = `find ${SAVED} -type f -regex '.*/link_remap\\.[0-9]+' -delete`;

/** The sizes of a task's files. */
export interface FileSizes {
  readonly bytes: number;
  /** What the next image would have to upload at most. */
  readonly changedBytes: number;
}

interface LargeFile {
  readonly path: string;
  readonly bytes: number;
  readonly inode: string;
  /** This changes with each write, except for one through a mapping. */
  readonly stamp: string;
}

export class TaskFiles {
  readonly #place: SandboxConfig;
  /** The stamp of each file in `large`, by its raw path. It is null while the content of that folder is unknown. */
  #copied: ReadonlyMap<string, string> | null = null;
  #hasLinks = false;

  constructor(sandboxConfig: SandboxConfig) {
    this.#place = sandboxConfig;
  }

  /**
   * Replaces the task's folders with empty ones, and also its image unless `keepsImage` is set. None of its processes
   * may be running.
   */
  async clear({ keepsImage = false } = {}): Promise<void> {
    const { home, user } = this.#place;
    const paths = [...SAVED.split(' '), ...(keepsImage ? [] : [STATE_FOLDER])].map((name) => join(home, name));
    if (!(await runCommand(removalCommand(...paths)))) throw new Error("cannot delete the task's folders");
    await mkdir(join(home, IMAGE_FOLDER), { recursive: true, mode: 0o711 });
    for (const path of paths) {
      await mkdir(path, { mode: 0o700 });
      if (user !== null) await chown(path, user, user);
    }
    this.#copied = null;
  }

  /**
   * Moves a downloaded image into the home, where other tasks could reach it, once only the task's user can open it.
   * @param folder must be in a folder that only the agent can open
   */
  async adoptImage(folder: string): Promise<void> {
    const { home, user } = this.#place;
    const state = join(folder, basename(STATE_FOLDER));
    if (!(await lstat(state)).isDirectory()) throw new Error('it has no processes');
    await chmod(state, 0o700);
    if (user !== null) await changeOwner("the task's image", [state], user);
    await rm(join(home, IMAGE_FOLDER), { recursive: true });
    await rename(folder, join(home, IMAGE_FOLDER));
  }

  /** Takes the files of the working folder as those that the task did not write. */
  async recordProvided(signal: AbortSignal): Promise<void> {
    await this.#run(RECORD_PROVIDED_SCRIPT, signal);
  }

  /** Returns the raw paths of the provided files that are as they were. It rejects if the image does not list them. */
  async listUntouched(): Promise<ReadonlySet<string>> {
    // A large file comes back with the microseconds of its time.
    const read = async (script: string): Promise<string[]> =>
      (await this.#run(script)).split('\0').map((stamp) => stamp.replace(/(?<=^\d+ -?\d+\.\d{6})\d+/, ''));
    const provided = new Set(await read('test -f exit/provided; cat exit/provided'));
    const stamps = await read(STAMPS_SCRIPT);
    return new Set(stamps.filter((stamp) => provided.has(stamp)).map((stamp) => stamp.replace(/^(\S+ ){3}/, '')));
  }

  /** Returns the size of the task's files, and how much of that the next image may have to upload. */
  async measure(): Promise<FileSizes> {
    const { large, smallBytes } = await this.#list();
    const sum = (files: readonly LargeFile[]): number => files.reduce((total, { bytes }) => total + bytes, smallBytes);
    return {
      bytes: sum(large),
      changedBytes: sum(large.filter(({ path, stamp }) => this.#copied?.get(path) !== stamp)),
    };
  }

  /**
   * Puts the files into the image. All of the task's processes must be frozen.
   * @param mappedInodes the files that the task can change without a trace, or null if they are unknown
   * @param isFinal true if the task will not continue here, so that links are enough
   */
  async pack(mappedInodes: ReadonlySet<bigint> | null, isFinal: boolean, signal: AbortSignal): Promise<void> {
    const previous = this.#copied;
    this.#copied = null;
    if (previous === null) await this.#run(`rm -rf ${LARGE_FOLDER}`, signal);
    const { large } = await this.#list(signal);
    // On tmpfs, even the first write through a mapping leaves the times as they are.
    const isInMemory = (await statfs(this.#place.home)).type === TMPFS_MAGIC;
    const isReliable = ({ inode }: LargeFile): boolean => !isInMemory && mappedInodes?.has(BigInt(inode)) === false;
    const changed = large.filter(({ path, stamp }) => previous?.get(path) !== stamp);
    const stamps = new Map(large.map(({ path, stamp }) => [path, stamp]));
    const outdated = [...(previous ?? [])].flatMap(([path, stamp]) => (stamps.get(path) === stamp ? [] : path));
    // This comes before the links, because a file with two names would count as small.
    await this.#run(ARCHIVE_SCRIPT, signal);
    await this.#run(FORGET_SCRIPT, signal, outdated);
    const paths = changed.map(({ path }) => path);
    this.#hasLinks = isFinal;
    await this.#run(COPY_SCRIPT, signal, paths, isFinal ? '--link' : '--reflink=auto');
    this.#copied = new Map(large.map((file) => [file.path, isReliable(file) ? file.stamp : 'unknown']));
  }

  /** Fills the empty folders from an image that belongs to the task's user. */
  async unpack(signal: AbortSignal): Promise<void> {
    await this.#run(UNPACK_SCRIPT, signal);
  }

  /** Deletes the links that a dump has made to the task's files. Call this before the task continues after a dump. */
  async resume(): Promise<void> {
    // After a last image that came to nothing, the task would write into the files that the image links.
    if (this.#hasLinks) {
      this.#copied = null;
      this.#hasLinks = false;
      await this.#run(`rm -rf ${LARGE_FOLDER}`);
    }
    await this.#run(REMOVE_REMAPS_SCRIPT);
  }

  /** Frees the disk from the parts of an image that the next one does not reuse. */
  async removeImage(): Promise<void> {
    await this.#run(`rm -rf ${MEMORY_FOLDER} ${STATE_FOLDER}/*.tar`);
  }

  async #list(signal?: AbortSignal): Promise<{ readonly large: readonly LargeFile[]; readonly smallBytes: number }> {
    const large: LargeFile[] = [];
    let smallBytes = 0;
    for (const entry of (await this.#run(LIST_SCRIPT, signal)).split('\0')) {
      const [, stamp = '', bytes, inode = '', path] = /^((\d+) (\d+) \S+) (.*)$/s.exec(entry) ?? [];
      if (path === undefined) smallBytes += Number(entry);
      else large.push({ path, bytes: Number(bytes), inode, stamp });
    }
    return { large, smallBytes };
  }

  #run(script: string, signal?: AbortSignal, paths: readonly string[] = [], argument = ''): Promise<string> {
    const { home, user } = this.#place;
    const input = Buffer.from(paths.map((path) => `${path}\0`).join(''), 'latin1');
    return capture(asTask(user, ['sh', '-ec', script, 'sh', argument]), {
      cwd: home,
      input,
      ...(signal && { signal }),
    });
  }
}
