/**
 * Records who has submitted a task, and from which commit. Nothing verifies these labels, and no decision depends on them.
 */
import { hostname, userInfo } from 'node:os';
import { inParallel } from '@synkti/aws/parallel';
import type { TaskView } from '@synkti/aws/tasks/view';
import { parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import { parseArrayKey } from '@synkti/core/tasks/queue/keys';
import { metadataOf, type TaskMetadata, withMetadata } from '@synkti/core/tasks/queue/metadata';
import { MAX_SPEC_TEXT, parseTaskSpec } from '@synkti/core/tasks/queue/parse';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { printable } from '@synkti/core/text/printable';
import { askGit } from '../../git.ts';
import type { TaskQueue } from '../named-tasks.ts';
import type { PackedFolder } from '../upload/workdir.ts';

export interface Labels {
  readonly user: string | null;
  readonly commit: string | null;
  /** This is true if files differed from the commit, or were not tracked. It is null without a commit. */
  readonly dirty: boolean | null;
}

const MAX_USER_LENGTH = 100;
const GIT_TIMEOUT_MS = 10_000;
/** A spec that is this close to its limit gets no labels, because they must never make a task invalid. */
const SPARE_TEXT = 8_192;

type Commit = Omit<NonNullable<TaskMetadata['labels']>, 'user'>;

const queryGit = (cwd: string, command: string, disabled: readonly string[] = []): string | null =>
  askGit(cwd, command, { timeout: GIT_TIMEOUT_MS, disabled });

const sanitizeUser = (text: string): string => printable(text.trim().replace(/\s+/g, ' ')).slice(0, MAX_USER_LENGTH);

/**
 * Returns the user's global email address in Git, or else their login and host. The AWS identity would not do, because
 * teams share roles, and the names of their sessions change. A repository's own address does not count, because `tasks
 * list --mine` must give the same answer in every folder.
 */
export function currentUser(): string {
  const email = sanitizeUser(queryGit('/', 'config --global --includes user.email') ?? '');
  try {
    return email || sanitizeUser(`${userInfo().username}@${hostname()}`);
  } catch {
    // The user of a container often has no name.
    return sanitizeUser(`${process.getuid?.()}@${hostname()}`);
  }
}

/**
 * Returns the commit of a folder, and whether its files differ from it. The result is empty if the folder has none, or
 * if Git cannot safely tell.
 */
export function readCommit(folder: string): Commit {
  const settings = queryGit(folder, 'config --list --name-only --show-scope');
  // A repository that came in an archive can name any program as a filter, which `git status` would run.
  const filters: string[] = settings?.match(/(?<=^(local|worktree)\t)filter\.[^\n]*/gm) ?? [];
  if (settings === null || filters.some((key) => key.includes('='))) return {};
  // The commit says nothing about an ignored folder. A rule such as `*` also matches the root, which is never ignored.
  if (queryGit(folder, 'check-ignore .') !== null && queryGit(folder, 'rev-parse --show-prefix') !== '\n') return {};
  const flags =
    '--porcelain=v2 --branch --no-ahead-behind --no-renames --untracked-files=normal --ignore-submodules=dirty';
  const status = queryGit(folder, `status ${flags}`, filters) ?? '';
  const [, commit] = /^# branch\.oid ([\da-f]+)$/m.exec(status) ?? [];
  return commit === undefined ? {} : { commit, dirty: /^[^#\n]/m.test(status) };
}

/**
 * The commit of each packed folder, as it was first read. A Python executor packs its folder once and submits it many
 * times, while the user may go on to other commits.
 */
const packedCommits = new WeakMap<PackedFolder, Commit>();

function commitOf(packed: PackedFolder): Commit {
  const commit = packedCommits.get(packed) ?? readCommit(packed.folder);
  packedCommits.set(packed, commit);
  return commit;
}

/** True if metadata can be added without making the task too long. */
export const mayHaveMetadata = (task: TaskSpec): boolean => JSON.stringify(task).length <= MAX_SPEC_TEXT - SPARE_TEXT;

/**
 * Labels the tasks with the user and a commit. A task gets the commit of the folder that it sends, or else that of the
 * current one. A task for which `mayHaveMetadata` is false stays unlabeled.
 */
export function withLabels(tasks: readonly TaskSpec[], folders: readonly PackedFolder[]): TaskSpec[] {
  const commits = new Map(folders.map((folder) => [folder.sha256, commitOf(folder)]));
  const commitOfTask = ({ workdir }: TaskSpec): Commit | undefined => commits.get(workdir?.sha256 ?? '');
  const [user, currentCommit] = [currentUser(), tasks.every(commitOfTask) ? {} : readCommit('.')];
  return tasks.map((task) =>
    mayHaveMetadata(task) ? withMetadata(task, { labels: { user, ...(commitOfTask(task) ?? currentCommit) } }) : task,
  );
}

/**
 * Returns the labels of a task, which are safe to print. Copied results have the commit of the run that has computed them, which only
 * the lease knows.
 */
export function labelsOf(spec: TaskSpec | null, lease?: TaskView['lease']): Labels {
  const { user, ...own } = metadataOf(spec).labels ?? {};
  const { commit, dirty } = spec?.continues?.carried ? (lease?.realRun ?? {}) : own;
  const hasCommit = commit !== undefined && /^[\da-f]{40,64}$/.test(commit);
  return {
    user: user === undefined ? null : sanitizeUser(user),
    commit: hasCommit ? commit : null,
    dirty: hasCommit ? dirty === true : null,
  };
}

/** Returns the abbreviated commit, with `-dirty` if files differed from it, or null without a commit. */
export const commitText = ({ commit, dirty }: Labels): string | null =>
  commit && `${commit.slice(0, 8)}${dirty ? '-dirty' : ''}`;

/**
 * Returns the labels by `id.run`.
 * @param maxRequests each open task or part of an array costs a request. Those beyond this number are left out.
 */
export async function readLabels(
  { store, reader }: TaskQueue,
  tasks: readonly TaskView[],
  maxRequests = Number.POSITIVE_INFINITY,
): Promise<ReadonlyMap<string, Labels>> {
  const labels = new Map<string, Labels>();
  const open = new Map<string, TaskView[]>();
  for (const task of tasks) {
    const { key, spec, lease, openKey } = task;
    if (spec !== null || openKey === null) labels.set(key, labelsOf(spec, lease));
    else if (open.has(openKey)) open.get(openKey)?.push(task);
    else if (open.size < maxRequests) open.set(openKey, [task]);
  }
  await inParallel([...open], async ([openKey, members]) => {
    const body = (await store.get(openKey))?.body;
    if (body === undefined) return;
    const parsed = parseArrayKey(openKey) === null ? parseTaskSpec(body) : parseArrayPart(body);
    const spec = !parsed.ok ? null : 'task' in parsed.value ? parsed.value.task : parsed.value;
    for (const { key, lease } of members) labels.set(key, labelsOf(spec, lease));
  });
  // A node can have archived a task since the listing. Its record then has the labels.
  const archived = [...open.values()].flat().flatMap(({ key }) => (labels.has(key) ? [] : key));
  if (archived.length > 0) {
    for (const { key, spec, lease } of (await reader.read(archived)).tasks)
      if (spec !== null) labels.set(key, labelsOf(spec, lease));
  }
  return labels;
}
