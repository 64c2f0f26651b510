/**
 * Packs a folder of the user for tasks, and uploads it. Its key is its digest, so unchanged files are uploaded only
 * once. workdir-files.ts decides which files it has.
 */

import { createHash } from 'node:crypto';
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { S3Client } from '@aws-sdk/client-s3';
import { inParallel } from '@synkti/aws/parallel';
import { renewObject } from '@synkti/aws/renew-object';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { Transfer, UploadedPart } from '@synkti/aws/transfer';
import { type ZipEntry, zip } from '@synkti/aws/zip';
import { failure, type Result, success } from '@synkti/core/result';
import { sumOf } from '@synkti/core/sum';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { WORKDIR_RENEWAL_MS, workdirKey } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec, Workdir } from '@synkti/core/tasks/queue/task';
import { mayHoldCredentials } from '@synkti/core/text/credentials';
import { messageOf } from '@synkti/core/text/error-message';
import { countText, showBytes } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { MIB } from '@synkti/core/units';
import { listedTimeMs } from '../data/local-data.ts';
import { bareRuleLiftedNote, findBareRule } from '../download/download-rules.ts';
import { credentialsRefusal, uploadedFile } from './credentials.ts';
import { usesEnvironment } from './environments.ts';
import { missingInputFinder } from './ignored-inputs.ts';
import { missingInputAdvice } from './input-advice.ts';
import { nameProblem, scriptsWithCrlf } from './odd-files.ts';
import { type Omission, omissionsIn } from './omissions.ts';
import { isSent, Scan, type ScanEntry, type ScanReason } from './scan.ts';
import { findSkippedRule, findStaleOutput, mentionsSnakemake } from './snakemake.ts';
import { scanFolder, withoutData } from './workdir-files.ts';

export interface PackedFolder extends Workdir {
  /** As the user named it. */
  readonly folder: string;
  readonly files: number;
  readonly paths: readonly string[];
  readonly body: Buffer;
  readonly omissions: readonly Omission[];
  /** Shell scripts of the archive that have Windows line ends. */
  readonly crlfScripts: readonly string[];
}

/** How `synkti run` changes the contents of a folder's archive. */
export interface ProjectFiles {
  /** Takes the place of `scanFolder`. */
  readonly rescan: (used: readonly string[]) => Scan;
  /** Our own files, which no check reads and no message counts. */
  readonly added: readonly ZipEntry[];
}

/** The archive must stay below the 65,535 entries that aws/zip.ts can write. */
export const MAX_FILES = 20_000;

/**
 * Scans a folder that the user has named. If a bare `*` excludes all its files, it lifts that rule and adds a note. A
 * project of `run` does not come here: it may have no files, so a bare rule can be just what its user wants.
 */
function scanNamed(root: string, used: readonly string[], notes: Set<string>): Scan {
  const scan = scanFolder(root, used);
  const lifted = scan.files.length === 0 ? findBareRule(root) : undefined;
  if (lifted === undefined) return scan;
  notes.add(bareRuleLiftedNote(lifted));
  return scanFolder(root, used, lifted);
}

/**
 * Packs each folder once for each set of virtual environments and data that tasks use, and keeps the results.
 * @param isFlags advice names the flag `--data`, and not the key of a task file
 */
export function createPacker(isFlags = false, project?: ProjectFiles) {
  const scanAt = (root: string, used: readonly string[]): Scan => project?.rescan(used) ?? scanNamed(root, used, notes);
  const plain = new Map<string, Result<Scan>>();
  const packed = new Map<string, Result<PackedFolder>>();
  const finders = new Map<string, ReturnType<typeof missingInputFinder>>();
  const overlapsArchive = new Map<string, boolean>();
  const notes = new Set<string>();
  return {
    /** Sentences about inputs that tasks may lack. */
    notes: notes as ReadonlySet<string>,
    /** `SubmissionContext.pack` describes the parameters. */
    pack(
      folder: string,
      texts: readonly string[] = [],
      needed: readonly string[] = [],
      whole?: { readonly output: string | undefined },
      output?: string,
      { checkpoint, links = [] }: { readonly checkpoint?: string | undefined; readonly links?: readonly string[] } = {},
    ): Result<Workdir> {
      const scan = plain.get(folder) ?? readInFolder(folder, (root) => ({ ok: true, value: scanAt(root, []) }));
      plain.set(folder, scan);
      if (!scan.ok) return scan;
      // Data in an ignored folder does not change the archive, so tasks with different parts of it share one.
      const dataInArchive = links.filter((link) => {
        const isIn = (entry: ScanEntry): boolean =>
          isAtOrBelow(entry.path, link) && (isSent(entry) || entry.reason === 'link');
        const key = JSON.stringify([folder, link]);
        overlapsArchive.set(key, overlapsArchive.get(key) ?? scan.value.entries.some(isIn));
        return overlapsArchive.get(key);
      });
      const used = scan.value.environments.filter((path) => usesEnvironment(texts, path));
      const isWorkflow = whole !== undefined || (scan.value.records.length > 0 && mentionsSnakemake(texts));
      const key = JSON.stringify([folder, used, isWorkflow, dataInArchive]);
      const result =
        packed.get(key) ??
        readInFolder(folder, (root) => {
          const all = used.length === 0 ? scan.value : scanAt(root, used);
          return packScan(folder, withoutData(all, dataInArchive), isWorkflow, project?.added);
        });
      packed.set(key, result);
      if (!result.ok) return result;
      const { sha256, bytes, paths } = result.value;
      const missing = needed.find((one) => !paths.some((path) => isAtOrBelow(path, one)));
      if (missing !== undefined) {
        return failure(`the setup needs ${missing}, which is not in ${folder}, or is ignored. Correct "setupFiles"`);
      }
      const isRefused = whole !== undefined;
      // `run` knows more about its program, and gives this advice itself.
      if (project === undefined) {
        const finderKey = JSON.stringify([folder, dataInArchive, isRefused]);
        const find = finders.get(finderKey) ?? missingInputFinder(withoutData(scan.value, dataInArchive));
        finders.set(finderKey, find);
        const lacking = find(texts, [output ?? [], checkpoint ?? []].flat(), links);
        if (lacking.length > 0) {
          const { text, fix } = missingInputAdvice(scan.value, lacking, { folder, isFlags, isRefused });
          if (isRefused) return failure(`${text} ${fix}`.replace(/\.$/, ''));
          notes.add(`${text} ${fix}`);
        }
      }
      const skipped = output === undefined ? null : findSkippedRule(texts[0] ?? '', output, scan.value.files);
      return skipped === null ? { ok: true, value: { sha256, bytes } } : failure(skipped);
    },
    get folders(): readonly PackedFolder[] {
      return [...packed.values()].flatMap((one) => (one.ok ? [one.value] : []));
    },
  };
}

/** Calls `read` with the real path of a folder, and turns the errors of the file system into a failure. */
function readInFolder<T>(folder: string, read: (root: string) => Result<T>): Result<T> {
  try {
    const root = realpathSync(folder);
    return statSync(root).isDirectory() ? read(root) : failure(`${folder} is not a folder`);
  } catch (error) {
    const { code, path = '' } = error as NodeJS.ErrnoException;
    // Node.js decodes each invalid byte of a path as this character, and then finds no such file.
    if (code === 'ENOENT' && path.includes('\ufffd')) return failure(`the name of ${path} is not UTF-8. Rename it`);
    return failure(code === 'ENOENT' ? `${folder} does not exist` : `cannot read ${folder}: ${messageOf(error)}`);
  }
}

/**
 * The files to leave out, one set of reasons after the other, until the folder fits. A folder that fits without these extra
 * files must not be refused because of them. Records can go first, because `findStaleOutput` refuses the folder if a
 * result looks stale without them.
 */
const OMISSION_STAGES: readonly (readonly ScanReason[])[] = [
  [],
  ...([[], ['tracked'], ['used-environment'], ['tracked', 'used-environment']] as const).flatMap(
    (omitted): ScanReason[][] => [
      ['included', ...omitted],
      ['included', ...omitted, 'record'],
    ],
  ),
];

const bytesOf = (files: readonly ScanEntry[]): number => sumOf(files, ({ bytes }) => bytes);

/**
 * Builds the archive of a scanned folder, without the optional files if it would be too large with them. It fails if
 * the folder is empty or still too large, has credentials or an invalid name, or would give Snakemake a stale output.
 *
 * @param isWorkflow the task can continue from results in the folder, so it needs to know which are outdated
 */
function packScan(
  folder: string,
  scan: Scan,
  isWorkflow: boolean,
  added: readonly ZipEntry[] = [],
): Result<PackedFolder> {
  const records = isWorkflow ? scan.records.filter(({ reason }) => reason !== 'data') : [];
  const selected = new Set(scan.files.map(({ path }) => path));
  const all = new Scan(scan.root, [...scan.entries, ...records.filter(({ path }) => !selected.has(path))]);
  if (all.files.length + added.length === 0)
    return failure(
      `${folder} contains no files to send (.gitignore and .synktiignore may exclude them, including those in parent folders)`,
    );
  const choices = OMISSION_STAGES.map((omitted) => all.files.filter(({ reason }) => !omitted.includes(reason)));
  const found = choices.find(
    (one) => one.length + added.length > 0 && one.length <= MAX_FILES && bytesOf(one) <= BOUNDS.workdirBytes,
  );
  if (found === undefined)
    return failure(tooLargeMessage(folder, choices.findLast((one) => one.length > 0) ?? all.files));
  const credentials = found.filter(({ source, target, bytes, isIncluded }) => {
    const paths = target === undefined ? [source] : [source, join(scan.root, target)];
    return isIncluded !== true && mayHoldCredentials(uploadedFile(source, bytes, paths));
  });
  if (credentials.length > 0)
    return failure(
      credentialsRefusal(
        folder,
        credentials.map(({ path }) => path),
      ),
    );
  const stale = findStaleOutput(records, found);
  if (stale !== null) return failure(stale);
  const unnamable = found.find(({ path }) => path.includes('\\'));
  if (unnamable !== undefined) return failure(nameProblem(unnamable.path, 'has a backslash'));
  const entries = readEntries(found);
  const body = zip([...entries, ...added.map((entry) => ({ ...entry, rank: 1 }))]);
  const sent = new Set(found);
  const final = all.revised((one) => (one.kind === 'file' && isSent(one) && !sent.has(one) ? 'no-room' : undefined));
  return success({
    folder,
    files: found.length,
    paths: [...found, ...added].map(({ path }) => path),
    sha256: createHash('sha256').update(body).digest('hex'),
    bytes: body.length,
    body,
    omissions: omissionsIn(final),
    crlfScripts: scriptsWithCrlf(entries),
  });
}

/**
 * Reads the files for an archive. They keep their times, from which programs such as make tell which of their results
 * are outdated.
 */
function readEntries(found: readonly ScanEntry[]): ZipEntry[] {
  const files = found.map((file) => ({ ...file, stats: statSync(file.source) }));
  const times = new Map<number, Pick<ZipEntry, 'rank' | 'modifiedUs'>>();
  let modifiedUs = 0;
  for (const ms of [...new Set(files.map(({ stats }) => stats.mtimeMs))].sort((a, b) => a - b)) {
    // Local data has whole milliseconds, so a finer time could make a file newer than the data that was written after it.
    modifiedUs = Math.max(modifiedUs + 1, listedTimeMs(ms) * 1_000);
    times.set(ms, { rank: times.size + 1, modifiedUs });
  }
  return files.map(({ path, source, stats }) => ({
    path,
    bytes: readFileSync(source),
    ...((stats.mode & 0o100) === 0 && { isData: true }),
    ...times.get(stats.mtimeMs),
  }));
}

/** Names the largest entries, because a forgotten data set or environment is the usual reason. */
function tooLargeMessage(folder: string, found: readonly ScanEntry[]): string {
  const total = bytesOf(found);
  const sizes = new Map<string, { bytes: number; files: number }>();
  for (const { path, bytes } of found) {
    const top = path.replace(/\/.*/s, '/');
    const before = sizes.get(top) ?? { bytes: 0, files: 0 };
    sizes.set(top, { bytes: before.bytes + bytes, files: before.files + 1 });
  }
  const isLarge = total > BOUNDS.workdirBytes;
  const largest = [...sizes]
    .sort(([, a], [, b]) => (isLarge ? b.bytes - a.bytes : b.files - a.files))
    .slice(0, 3)
    .map(([name, { bytes, files }]) => `${name} (${isLarge ? showBytes(bytes) : countText(files, 'file')})`);
  const what = isLarge
    ? `${showBytes(total)}, and the limit is ${showBytes(BOUNDS.workdirBytes)}`
    : `${found.length} files, and the limit is ${MAX_FILES}`;
  return `${folder} has ${what}. The largest entries are ${largest.join(', ')}. Exclude files in .synktiignore, or send a large folder as "data"`;
}

/** The size of a part of an upload. Each part can be repeated separately after an error. */
const PART_BYTES = 8 * MIB;
const PARTS_AT_ONCE = 4;

/**
 * Uploads the archive of a folder. Returns false if the bucket already has it. If an upload is canceled, the bucket
 * deletes its parts after one day.
 */
export async function uploadFolder(
  store: QueueStore,
  transfer: Transfer,
  { sha256, body }: Pick<PackedFolder, 'sha256' | 'body'>,
  { signal, onSent }: { readonly signal: AbortSignal; readonly onSent: (bytes: number) => void },
): Promise<boolean> {
  const key = workdirKey(sha256);
  const { entries, nowMs } = await store.list(key);
  if (entries.some((entry) => entry.key === key && nowMs - entry.modifiedMs < WORKDIR_RENEWAL_MS)) return false;
  if (body.length <= PART_BYTES) {
    await transfer.put(key, body, { signal, sha256 });
    onSent(body.length);
    return true;
  }
  const id = await transfer.createUpload(key, signal);
  let sent = 0;
  const starts = Array.from({ length: Math.ceil(body.length / PART_BYTES) }, (_, at) => at * PART_BYTES);
  const parts = await inParallel(
    starts,
    async (from, at): Promise<UploadedPart> => {
      const part = body.subarray(from, from + PART_BYTES);
      const uploaded = await transfer.putPart(key, id, at + 1, part, signal);
      sent += part.length;
      onSent(sent);
      return uploaded;
    },
    { atOnce: PARTS_AT_ONCE },
  );
  await transfer.completeUpload(key, id, parts, signal);
  return true;
}

/**
 * Renews the archives of tasks that run again, because they may be about to expire.
 *
 * @throws UserError if one has expired
 */
export async function renewFolders(store: QueueStore, client: S3Client, tasks: readonly TaskSpec[]): Promise<void> {
  const users = new Map(
    tasks.flatMap(({ id, workdir }) => (workdir === undefined ? [] : [[workdirKey(workdir.sha256), id] as const])),
  );
  await inParallel([...users], async ([key, id]) => {
    const { entries, nowMs } = await store.list(key);
    const entry = entries.find((one) => one.key === key);
    if (entry === undefined) {
      throw new UserError(`The working folder of task "${id}" has expired. Submit the task again, with another ID.`);
    }
    if (nowMs - entry.modifiedMs >= WORKDIR_RENEWAL_MS) await renewObject(client, store.bucket, key);
  });
}
