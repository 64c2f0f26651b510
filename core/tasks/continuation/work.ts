/**
 * Defines "the same work": all that can decide the results of a task. A repeated ID, an extended sweep, and an attached
 * Executor must do the same work as the tasks that exist, and `--continue` reports where it does not. Each of them lists
 * the aspects that it ignores, so a new option counts unless a caller decides otherwise.
 */
import { hasModes, hasStableLists } from '../../stored/tasks/archives.ts';
import { secretsOfTask } from '../cluster-secrets.ts';
import { sharedEnvironment } from '../queue/arrays/arrays.ts';
import { withoutContinuation } from '../queue/continuation/continuation.ts';
import { dataIdentity } from '../queue/data/data-urls.ts';
import { PRIVATE_CHECKPOINT } from '../queue/files/result-layers.ts';
import { CHOICES, isOfRelease, OWN_FOLDER } from '../queue/files/run-layout.ts';
import type { TaskSpec } from '../queue/task.ts';
import { type Edit, findEdits, type Listing } from './edits.ts';

const ASPECTS = {
  command: ({ work }) => work,
  env: sharedEnvironment,
  secrets: secretsOfTask,
  resultsFrom: ({ workdir }) => workdir?.results?.map(({ id }) => id),
  /** The run of each of those tasks, and where its results lie. */
  resultLayers: ({ workdir }) => workdir?.results,
  setup: ({ workdir }) => workdir?.setup,
  setupFiles: ({ workdir }) => workdir?.setupFiles?.filter((path) => !isOfRelease(path)),
  data: ({ data }) => data.map(dataIdentity),
  after: ({ after }) => after,
  output: ({ output }) => output,
  // `run` itself chooses the private folder.
  checkpoint: ({ checkpoint }) => (checkpoint?.folder === PRIVATE_CHECKPOINT ? undefined : checkpoint?.folder),
} satisfies Record<string, (task: TaskSpec) => unknown>;

export type Aspect = keyof typeof ASPECTS;

/** Writes a value so that neither the order of keys nor an undefined field matters. */
const canonical = (value: unknown): string =>
  JSON.stringify(value ?? null, (_, one) =>
    one?.constructor === Object ? Object.fromEntries(Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1))) : one,
  );

/** Returns the aspects in which a new task differs from a stored one, apart from their files. */
export function changedAspects(old: TaskSpec, task: TaskSpec, ignored: readonly Aspect[]): Aspect[] {
  const before = withoutContinuation(old);
  return (Object.keys(ASPECTS) as Aspect[]).filter(
    (aspect) => !ignored.includes(aspect) && canonical(ASPECTS[aspect](before)) !== canonical(ASPECTS[aspect](task)),
  );
}

/** `run` copies dependencies into these files, also those that come from outside the project. Later releases keep their bytes. */
const PACKAGE_LISTS = ['requirements.txt', 'workspace/uv.lock', 'workspace/pyproject.toml'].map(
  (name) => `${OWN_FOLDER}/${name}`,
);
/** The user's own files from which those lists are made. */
const DEPENDENCY_FILE = /(^|\/)((requirements|constraints)[^/]*(\/[^/]*)?\.(txt|in)|pyproject\.toml|uv\.lock)$/;

export const isPackageList = (path: string): boolean => PACKAGE_LISTS.includes(path);

export interface IgnoredInFiles {
  /** If this is true, a file that has only become executable counts as the same. */
  readonly modes?: boolean;
  readonly path?: (edit: Edit) => boolean;
  /** If this is false, the lists of packages count even in an archive without `hasStableLists`. */
  readonly olderLists?: boolean;
}

/** Compares two working folders by their contents. Their digests also differ by times, and by the release that packed them. */
export function changedFiles(old: Listing, now: Listing, ignored: IgnoredInFiles = {}): Edit[] {
  const withModes = !ignored.modes && hasModes(old.values());
  const hasLists = ignored.olderLists === false || (hasStableLists(old) && hasStableLists(now));
  const compared = (listing: Listing): Listing =>
    new Map(
      [...listing]
        .filter(([path]) => !isOfRelease(path) || (hasLists && isPackageList(path)))
        .map(([path, file]) => [
          path,
          withModes ? { ...file, checksum: `${file.checksum} ${file.isExecutable}` } : file,
        ]),
    );
  const edits = findEdits(compared(old), compared(now)).filter((edit) => ignored.path?.(edit) !== true);
  // A list needs no mention beside the file that explains its change.
  const isExplained = edits.some(
    ({ path }) => path === CHOICES || (!isPackageList(path) && DEPENDENCY_FILE.test(path)),
  );
  return isExplained ? edits.filter(({ path }) => !isPackageList(path)) : edits;
}
