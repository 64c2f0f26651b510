/**
 * The descriptors with which snapshots hold a task's files. A descriptor keeps a content after a rename or a deletion, as a
 * hard link would, but changes nothing that `stat` shows.
 *
 * The limit of open files applies to the process, so all tasks share one count. Node.js opens each file with O_CLOEXEC, so
 * no task inherits one.
 */
import { type BigIntStats, close, closeSync, fstatSync, readFileSync, readlinkSync, statSync } from 'node:fs';
import { MIB } from '@synkti/core/units';
import { openRegularFileSync } from '../files/open-folder.ts';

/**
 * Each kind of file gets a descriptor only while all snapshots together use less than this share of the limit. A small file
 * is cheap to copy, a large one is not, and one that the task is changing has no alternative. Sockets need the last quarter.
 */
const LIMIT_SHARES = { small: 0.5, large: 0.625, busy: 0.75 } as const;
export type FileKind = keyof typeof LIMIT_SHARES;

/**
 * The highest limit of open files that is used, which is that of a node. Each descriptor slows the start of a child
 * process.
 */
const MAX_LIMIT = 65_536;
/** The limit to assume without /proc, where it is unknown. Node.js raises it to at least 10,240 on macOS. */
const ASSUMED_LIMIT = 4_096;

function readOpenFileLimit(): number {
  try {
    const limit = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1];
    return Math.min(MAX_LIMIT, Number(limit ?? MAX_LIMIT));
  } catch {
    return ASSUMED_LIMIT;
  }
}

/**
 * Returns the folder in /proc through which other processes can open the agent's descriptors, or null if they cannot.
 * It belongs to root if the process is not dumpable, as with a Node.js that has file capabilities (proc(5)).
 */
function findSharedFdFolder(): string | null {
  try {
    return statSync('/proc/self/fd').uid === process.geteuid?.() ? `/proc/${readlinkSync('/proc/self')}/fd` : null;
  } catch {
    return null;
  }
}

const LIMIT = readOpenFileLimit();
const SHARED_FOLDER = findSharedFdFolder();
let openCount = 0;

/** True if transfer processes can open the agent's descriptors. That is so on every node, but not on macOS. */
export const CAN_SHARE_DESCRIPTORS = SHARED_FOLDER !== null;

/** True if the snapshots of all tasks hold few enough descriptors that a file of this kind may get one too. */
export const hasSpareDescriptor = (kind: FileKind): boolean => openCount < LIMIT_SHARES[kind] * LIMIT;

/** An open file with a reference count. It is closed when its last holder releases it. */
export class Descriptor {
  readonly fd: number;
  /** The file's metadata when it was opened. */
  readonly stats: BigIntStats;
  #holders = 1;

  /**
   * Opens a file. A caller that keeps the descriptor must ask `hasSpareDescriptor` first.
   * @throws if the path is not a regular file
   */
  constructor(path: string | Buffer) {
    ({ fd: this.fd, stats: this.stats } = openRegularFileSync(path));
    openCount++;
  }

  /** A path that refers to the open file. It does not exist without /proc. */
  get path(): string {
    return `${SHARED_FOLDER ?? '/proc/self/fd'}/${this.fd}`;
  }

  stat(): BigIntStats {
    return fstatSync(this.fd, { bigint: true });
  }

  /** Adds a holder, who must release the descriptor too. Returns null if it is closed. */
  retain(): Descriptor | null {
    if (this.#holders === 0) return null;
    this.#holders++;
    return this;
  }

  release(): void {
    if (--this.#holders !== 0) return;
    // Closing a deleted file frees its blocks, which takes long for a large one.
    if (this.stats.size > MIB) close(this.fd, () => openCount--);
    else {
      closeSync(this.fd);
      openCount--;
    }
  }
}
