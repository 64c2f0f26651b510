/**
 * Creates and removes the agent's hard links to a task's files. Both update a file's change time, so this class
 * remembers which of those times are its own doing.
 */
import { type BigIntStats, closeSync, fstatSync, linkSync, lstatSync, unlinkSync } from 'node:fs';
import { openRegularFileSync } from './open-folder.js';

export class OwnLinks {
  /** By inode, the time of the task's last change, and that of the agent's last change after it. */
  readonly #times = new Map<bigint, { readonly taskNs: bigint; readonly agentNs: bigint }>();

  /** Returns when someone other than the agent last changed the file. */
  changedNs({ ino, ctimeNs }: BigIntStats): bigint {
    const times = this.#times.get(ino);
    return times !== undefined && ctimeNs > times.taskNs && ctimeNs <= times.agentNs ? times.taskNs : ctimeNs;
  }

  /** Returns the metadata of the linked file, which the task may have replaced just before. */
  link(original: Buffer, link: string): BigIntStats {
    const before = lstatSync(original, { bigint: true });
    linkSync(original, link);
    const after = lstatSync(link, { bigint: true });
    this.#record(before, after);
    return after;
  }

  /** It never throws, because the caller deletes the link's folder afterwards. */
  unlink(link: string): void {
    let fd: number | null = null;
    try {
      const opened = openRegularFileSync(link);
      fd = opened.fd;
      const before = opened.stats;
      // Deleting the last link to a large file takes long, so that is left to the caller, who does it asynchronously.
      if (before.nlink === 1n) this.#times.delete(before.ino);
      else {
        unlinkSync(link);
        this.#record(before, fstatSync(fd, { bigint: true }));
      }
    } catch {
      // At worst, the file seems changed, and the next save reads it again.
    } finally {
      if (fd !== null) closeSync(fd);
    }
  }

  /** Forgets the files that the task no longer has. */
  keepOnly(inodes: ReadonlySet<bigint>): void {
    for (const inode of this.#times.keys()) if (!inodes.has(inode)) this.#times.delete(inode);
  }

  #record(before: BigIntStats, after: BigIntStats): void {
    const isSameContent = before.ino === after.ino && before.mtimeNs === after.mtimeNs && before.size === after.size;
    if (isSameContent) this.#times.set(after.ino, { taskNs: this.changedNs(before), agentNs: after.ctimeNs });
  }
}
