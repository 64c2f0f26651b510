/** Finds what an earlier program has submitted under the name of an Executor, and refuses it if it is other work. */
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { isFinal, type TaskView } from '@synkti/aws/tasks/view';
import { zipListing } from '@synkti/aws/zip';
import type { Edit } from '@synkti/core/tasks/continuation/edits';
import { type Aspect, changedAspects, changedFiles, isPackageList } from '@synkti/core/tasks/continuation/work';
import { splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { localDataOf } from '@synkti/core/tasks/queue/data/data-urls';
import { listingKey, parseListing, pieceKey } from '@synkti/core/tasks/queue/data/local-data';
import { CHOICES } from '@synkti/core/tasks/queue/files/run-layout';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import type { PackedFolder } from '../tasks/upload/workdir.ts';
import { HASH_SEED } from './hash-seed.ts';

/** One member of an Executor's array, which runs a batch of calls. */
export interface EarlierBatch {
  readonly index: number;
  /** The downloaded file that lists its calls. */
  readonly wave: string;
  readonly hasEnded: boolean;
  /**
   * These notebooks have changed since the batch was submitted. Jupyter saves a notebook all the time, so the program
   * refuses only the calls that name one of them.
   */
  readonly changedNotebooks: readonly string[];
}

export interface EarlierWork {
  readonly batches: readonly EarlierBatch[];
  readonly hashSeed: string | undefined;
}

/** What the current program would submit, and the local folder (`spool`) for the downloaded lists of calls. */
interface NewWork {
  readonly template: TaskSpec;
  readonly project: PackedFolder | undefined;
  readonly spool: string;
}

/**
 * True for the URL of a file that lists calls. python/synkti/_calls/formats.py names the files that an Executor adds to
 * the data.
 */
const isWaveFile = (url: string): boolean => localDataOf(url)?.name.endsWith('.synkti-wave') === true;
/** Matches the files that may change between two programs, because no call reads them. */
const IGNORED_FILES = /(^|\/)(\.synktiignore|\.gitignore|nohup\.out)$|(^|\/)\.(ipynb_checkpoints|git)\//;
const isNotebook = (path: string): boolean => path.endsWith('.ipynb');

/**
 * Returns the batches that were submitted under an Executor's name, and downloads their lists of calls into the spool.
 * @throws UserError if the name belongs to other work, or if its stored files have expired
 */
export async function readEarlierWork(
  store: QueueStore,
  findMembers: () => Promise<readonly TaskView[]>,
  work: NewWork,
  attemptsLeft = 5,
): Promise<EarlierWork> {
  const { id } = work.template;
  const download = async (key: string): Promise<Buffer> => {
    const chunks: Uint8Array[] = [];
    if (await store.copy(key, async (chunk) => void chunks.push(chunk))) return Buffer.concat(chunks);
    throw new UserError(`Cannot attach to "${id}", because its stored files have expired. Use a new name.`);
  };
  const members = await findMembers();
  const specs = await inParallel(members, (task) => specOf(store, task));
  const [first] = specs;
  if (first === undefined) return { batches: [], hashSeed: undefined };
  if (first === null || specs.includes(null)) {
    // A node has archived a task since the reading. The next one finds its record.
    if (attemptsLeft > 0) return readEarlierWork(store, findMembers, work, attemptsLeft - 1);
    throw new Error(`Cannot read all tasks of "${id}". To list them:\n  synkti tasks list ${id}`);
  }
  const listings = specs.map((spec) => localDataOf(spec?.data.find(isWaveFile) ?? '')?.listing ?? '');
  if (listings.includes(''))
    throw new UserError(`The name "${id}" is taken by a task that does not belong to an Executor. Use a new name.`);
  // Each program that added calls can have had other notebooks.
  const changed = new Map<string | undefined, string[]>();
  for (const spec of specs as TaskSpec[]) {
    const digest = spec.workdir?.sha256;
    if (!changed.has(digest)) changed.set(digest, await describeChangedFiles(spec, work.project, download));
  }
  const files = changed.get(first.workdir?.sha256)?.filter((path) => !isNotebook(path)) ?? [];
  const changes = [...describeChangedOptions(first, work.template), ...files];
  if (changes.length > 0) {
    const ignore = files.length === 0 ? '' : ' If your calls do not need a file, add it to .synktiignore.';
    throw new UserError(
      `Cannot attach to "${id}", because the following changed since it started: ${several(changes)}.\nUndo the change, or use a new name.${ignore}\nTo cancel the remaining calls:\n  synkti tasks cancel ${id}`,
    );
  }
  await inParallel([...new Set(listings)], async (digest) => {
    const listing = parseListing(String(await download(listingKey(digest))));
    if (!listing.ok) throw new Error(`Cannot read the calls of "${id}": ${listing.error}`);
    const keys = listing.value.files.flatMap(({ pieces }) => pieces.map(pieceKey));
    await writeFile(join(work.spool, digest), await inParallel(keys, download));
  });
  const batches = members.map((task, at) => ({
    index: splitMemberId(task.id)?.index ?? 0,
    wave: join(work.spool, listings[at] ?? ''),
    hasEnded: isFinal(task.state),
    changedNotebooks: changed.get(specs[at]?.workdir?.sha256)?.filter(isNotebook) ?? [],
  }));
  return { batches, hashSeed: specs.map((spec) => spec?.environment[HASH_SEED]).find((seed) => seed !== undefined) };
}

/**
 * These aspects of a task may differ, because the Executor itself chooses them, or they may change like its resources.
 * `resultLayers` includes `resultsFrom`.
 */
const IGNORED_ASPECTS: readonly Aspect[] = ['command', 'secrets', 'resultsFrom', 'setupFiles', 'after', 'output'];
const OPTION_NAMES: Partial<Record<Aspect, string>> = { setup: 'packages or setup', resultLayers: 'results_from' };

/** Names the options of an Executor that differ from those of its earlier task, other than those that may change. */
function describeChangedOptions(old: TaskSpec, now: TaskSpec): string[] {
  // Unless the options set a seed, new calls take that of the earlier ones.
  const { [HASH_SEED]: _seed, ...unseeded } = old.environment;
  const environment = HASH_SEED in now.environment ? old.environment : unseeded;
  const withoutCalls = { ...old, environment, data: old.data.slice(0, old.data.findIndex(isWaveFile)) };
  return changedAspects(withoutCalls, now, IGNORED_ASPECTS).map(
    (aspect) => `the option ${OPTION_NAMES[aspect] ?? aspect}`,
  );
}

/** Returns the files of the project that differ from those of an earlier task, as a message names them. */
async function describeChangedFiles(
  { workdir }: TaskSpec,
  project: PackedFolder | undefined,
  download: (key: string) => Promise<Buffer>,
): Promise<string[]> {
  if (workdir === undefined || project === undefined || workdir.sha256 === project.sha256) return [];
  // A file that exists but is no longer sent is one that the user has declared irrelevant.
  const isIrrelevant = ({ path, kind }: Edit): boolean =>
    IGNORED_FILES.test(path) || (kind === 'removed' && existsSync(join(project.folder, path)));
  const [before, after] = [zipListing(await download(workdirKey(workdir.sha256))), zipListing(project.body)];
  const names = changedFiles(before, after, { modes: true, olderLists: false, path: isIrrelevant }).map(({ path }) =>
    path === CHOICES ? 'the packages, the directory, or the commit' : isPackageList(path) ? 'the packages' : path,
  );
  return [...new Set(names)];
}
