/**
 * The file that gets a program's stdout if the user has redirected that of `synkti run` to a file. It lies in the working
 * folder, so it starts empty when the program starts over, and a checkpoint of that folder has what was printed before it.
 *
 * Only the program knows whether it goes on exactly from there. So each resume creates the file `STDOUT_UNCHECKED`, and
 * `resume_output` in python/synkti/_guards.py deletes it. If it is still there at the end, the output counts as inexact.
 */
import { constants, existsSync, fstatSync, readSync, writeFileSync } from 'node:fs';
import { type FileHandle, open, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { STDOUT, STDOUT_UNCHECKED } from '@synkti/core/tasks/queue/files/run-layout';
import { stdoutKey } from '@synkti/core/tasks/queue/keys';
import { KEPT_LOG_BYTES } from '@synkti/core/tasks/queue/reports/live-log';
import type { Run } from '@synkti/core/tasks/queue/task';
import { MIB } from '@synkti/core/units';
import type { Uploader } from '../bucket/upload.ts';
import { toFileInfo } from '../files/file-info.ts';
import { openRegularFile } from '../files/open-folder.ts';

interface Folders {
  readonly workFolder: string;
  readonly markerFolder: string;
}

const { O_APPEND, O_CREAT, O_NOFOLLOW, O_NONBLOCK, O_WRONLY } = constants;
const APPEND = O_WRONLY | O_APPEND | O_CREAT | O_NOFOLLOW | O_NONBLOCK;

/** Marks the output from before a resume as unchecked. None of the task's processes may be running. */
export async function markResume({ workFolder, markerFolder }: Folders, isUsed: boolean): Promise<void> {
  const [path, unchecked] = [join(workFolder, STDOUT), join(workFolder, STDOUT_UNCHECKED)];
  const isRestored = existsSync(path);
  if (existsSync(unchecked) || !(isRestored || isUsed)) return;
  await writeFile(unchecked, '', { flag: APPEND });
  if (!isRestored || !isUsed) return;
  const file = await openRegularFile(path);
  await writeFile(join(markerFolder, 'stdout-start'), String((await file.stat().finally(() => file.close())).size));
}

export class StdoutFile {
  readonly #workFolder: string;
  #writer: FileHandle | undefined;
  #reader: FileHandle | undefined;
  #readBytes = 0;

  constructor({ workFolder }: Folders) {
    this.#workFolder = workFolder;
  }

  /** Creates the file if it is missing. None of the task's processes may be running. */
  async create(): Promise<void> {
    await this.#writer?.close();
    this.#writer = await open(join(this.#workFolder, STDOUT), APPEND);
  }

  /** Opens the file for `readNew` and `upload`, if the task's user could read it too. */
  async open(user: number | null, fromStart: boolean): Promise<void> {
    this.#reader = await openRegularFile(`/${STDOUT}`, { root: this.#workFolder, user });
    this.#readBytes = fromStart ? 0 : (await this.#reader.stat()).size;
  }

  /** Appends the output of a container. A process has the file as its stdout: see packages/node-scripts/run/start.sh. */
  append(bytes: Buffer): void {
    writeFileSync(this.#writer?.fd ?? -1, bytes);
  }

  /** Passes on what the file has gained since the last call, apart from what a log would drop anyway. */
  readNew(onBytes: (bytes: Buffer) => void): void {
    if (this.#reader === undefined) return;
    const { size } = fstatSync(this.#reader.fd);
    for (let at = Math.max(this.#readBytes, size - KEPT_LOG_BYTES - MIB); at < size; at += MIB) {
      const buffer = Buffer.allocUnsafe(Math.min(MIB, size - at));
      onBytes(buffer.subarray(0, readSync(this.#reader.fd, buffer, 0, buffer.length, at)));
    }
    this.#readBytes = size;
  }

  /** All of the task's processes must have ended. */
  async upload(
    {
      spec,
      fencingToken,
      uploader,
    }: { readonly spec: Run; readonly fencingToken: number; readonly uploader: Uploader },
    signal: AbortSignal,
  ): Promise<void> {
    if (this.#reader === undefined) return;
    const key = stdoutKey(spec, fencingToken, !existsSync(join(this.#workFolder, STDOUT_UNCHECKED)));
    const file = toFileInfo(STDOUT, await this.#reader.stat({ bigint: true }));
    await uploader.uploadTo(key, { ...file, source: join(this.#workFolder, STDOUT) }, { signal });
  }

  async close(): Promise<void> {
    await Promise.all([this.#writer?.close(), this.#reader?.close()]);
  }
}
