/**
 * Applies a user's edits to the checkpoint of the task that a new one continues. The result must be the directory that
 * the user would have after editing the files in the old task's directory. The edits are the differences between the
 * two workdirs. A file whose content is the same is not edited, whatever its time, because a checkout changes all times.
 *
 * The submission stops if the task has changed an edited file too. So a node lets each edit win.
 */
import { archivedTimeUs } from '../../stored/tasks/archives.ts';
import type { CheckpointDetails } from '../queue/checkpoints/checkpoint-details.ts';
import type { Manifest, ManifestFile } from '../queue/checkpoints/manifest.ts';
import { isAtOrBelow, toRaw } from '../queue/files/file-names.ts';
import { OWN_FOLDER } from '../queue/files/run-layout.ts';

/**
 * The files of a workdir by their paths. `rank` is the place of a file in the order of the modification times. A link to
 * local data has none, because the listing of the data has its time (data.ts).
 */
export type Listing = ReadonlyMap<
  string,
  {
    readonly checksum: string;
    readonly rank: number;
    readonly modifiedUs?: number;
    readonly isExecutable?: boolean;
    readonly isLink?: boolean;
  }
>;

export interface Edit {
  readonly path: string;
  readonly kind: 'changed' | 'added' | 'removed';
}

export interface SavedState extends Pick<Manifest, 'files' | 'emptyFolders' | 'links'> {
  readonly details: CheckpointDetails;
}

export function findEdits(before: Listing, after: Listing): Edit[] {
  const written = [...after].flatMap(([path, { checksum }]): Edit[] => {
    const old = before.get(path);
    return old?.checksum === checksum ? [] : [{ path, kind: old === undefined ? 'added' : 'changed' }];
  });
  const removed = [...before.keys()].filter((path) => !after.has(path));
  return [...written, ...removed.map((path): Edit => ({ path, kind: 'removed' }))];
}

/**
 * Returns the added files that are older than an unchanged one in the new workdir. They count as the newest files all the
 * same, because an input that looked old would be ignored. So an outdated result of a local run would pass for a fresh one.
 */
export function findOlderAdditions(after: Listing, edits: readonly Edit[]): string[] {
  const edited = new Set(edits.map(({ path }) => path));
  const newest = [...after].reduce((most, [path, { rank }]) => (edited.has(path) ? most : Math.max(most, rank)), 0);
  const added = edits.flatMap(({ path, kind }) => (kind === 'added' && !isAtOrBelow(path, OWN_FOLDER) ? path : []));
  return added.filter((path) => (after.get(path)?.rank ?? 0) < newest);
}

/** Returns the edits in the checkpoint folder, with paths that are relative to it. */
export const editsBelow = (folder: string, edits: readonly Edit[]): readonly Edit[] =>
  folder === '.'
    ? edits
    : edits.flatMap(({ path, kind }) =>
        path.startsWith(`${folder}/`) ? [{ path: path.slice(folder.length + 1), kind }] : [],
      );

export const ancestorsOf = (path: string): string[] =>
  [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index));

export interface Collision extends Edit {
  /** The task's version of the file, or null if the task has deleted it, or has something else in its way. */
  readonly saved: ManifestFile | null;
}

/** Returns the edited files that the task may have changed too. For a saved file, only the contents can tell. */
export function findCollisions({ files, details }: SavedState, edits: readonly Edit[]): Collision[] {
  const links = new Set(details.symlinks.map(({ path }) => path));
  const saved = new Map(files.map((file) => [file.path, file]));
  const folders = new Set([
    ...details.folders.map(({ path }) => path),
    ...files.flatMap(({ path }) => ancestorsOf(path)),
  ]);
  const deleted = new Set(details.overlay?.deleted);
  return edits.flatMap((edit): Collision[] => {
    const { path, kind } = edit;
    if (links.has(path)) return [{ ...edit, saved: null }];
    const file = saved.get(path);
    if (file !== undefined) return [{ ...edit, saved: file }];
    const isBlocked = folders.has(path) || ancestorsOf(path).some((above) => saved.has(above) || links.has(above));
    // An overlay lists what the task has deleted, and any other checkpoint has all the files of its folder.
    const isDeleted =
      details.overlay === undefined || [path, ...ancestorsOf(path)].some((one) => deleted.has(toRaw(one)));
    const collides = kind === 'added' ? isBlocked : kind === 'changed' && (isBlocked || isDeleted);
    return collides ? [{ ...edit, saved: null }] : [];
  });
}

/** Removes from a state all that would take the place of an edited file, or would bring a removed one back. */
export function withoutEdited(state: SavedState, edits: readonly Edit[]): SavedState {
  const edited = new Set(edits.map(({ path }) => path));
  const written = new Set(edits.flatMap(({ path, kind }) => (kind === 'removed' ? [] : path)));
  const neededFolders = new Set([...written].flatMap(ancestorsOf));
  const isReplaced = (path: string): boolean => [path, ...ancestorsOf(path)].some((one) => written.has(one));
  const stays = ({ path }: { readonly path: string }): boolean =>
    !edited.has(path) && !neededFolders.has(path) && !isReplaced(path);
  const { files, symlinks, folders } = state.details;
  return {
    files: state.files.filter(stays),
    emptyFolders: state.emptyFolders.filter((path) => !neededFolders.has(path) && !isReplaced(path)),
    links: state.links.filter(stays),
    details: {
      ...state.details,
      files: files.filter(stays),
      symlinks: symlinks.filter(stays),
      folders: folders.filter(({ path }) => !isReplaced(path)),
    },
  };
}

/** The edited files keep their order, and 20,000 of them fit into the last fifth of a second. */
const EDIT_STEP_US = 10;

export interface WorkdirChange {
  readonly before: Listing;
  readonly after: Listing;
  readonly edits: readonly Edit[];
  /** The digest of the new workdir. */
  readonly source: string | null;
  readonly nowUs: number;
}

/**
 * Moves a checkpoint of the whole working folder onto the new workdir. Workflows compare times, so an edited file must
 * be newer than all results, and each other file must keep the time that it had beside them.
 */
export function rebaseOverlay(state: SavedState, { before, after, edits, source, nowUs }: WorkdirChange): SavedState {
  const { overlay } = state.details;
  if (overlay === undefined) return state;
  const times = new Map(overlay.times?.map(({ path, modifiedUs }) => [path, modifiedUs]));
  for (const [path, file] of before) {
    const modifiedUs = times.get(toRaw(path)) ?? archivedTimeUs(file);
    if (modifiedUs !== undefined) times.set(toRaw(path), modifiedUs);
  }
  const rankOf = ({ path }: Edit): number => after.get(path)?.rank ?? 0;
  const ranks = [...new Set(edits.map(rankOf))].sort((a, b) => b - a);
  const ageByRank = new Map(ranks.map((rank, place) => [rank, place * EDIT_STEP_US]));
  const changedFolders = new Set<string>();
  for (const edit of edits) {
    if (edit.kind === 'removed' || after.get(edit.path)?.isLink === true) times.delete(toRaw(edit.path));
    else times.set(toRaw(edit.path), nowUs - (ageByRank.get(rankOf(edit)) ?? 0));
    // A folder can be the input of a job, and gets a new time when it gains or loses an entry.
    if (edit.kind !== 'changed') for (const parent of ancestorsOf(edit.path).slice(-1)) changedFolders.add(parent);
  }
  for (const path of changedFolders) times.set(toRaw(path), nowUs);
  // A node gives each file the time of its archive anyway, so only other times need to be stored.
  for (const [path, file] of after) if (times.get(toRaw(path)) === archivedTimeUs(file)) times.delete(toRaw(path));

  // The user can put a new file into a folder that the task has deleted. Its other files then stay deleted.
  const written = edits.flatMap(({ path, kind }) => (kind === 'removed' ? [] : toRaw(path)));
  const restored = new Set(written.flatMap((path) => [path, ...ancestorsOf(path)]));
  const deleted = overlay.deleted.flatMap((top) =>
    restored.has(top)
      ? [...before.keys()].map(toRaw).filter((path) => isAtOrBelow(path, top) && !restored.has(path))
      : top,
  );
  const rest = withoutEdited(state, edits);
  return {
    ...rest,
    details: {
      ...rest.details,
      folders: rest.details.folders.map((one) => (changedFolders.has(one.path) ? { ...one, modifiedUs: nowUs } : one)),
      overlay: { ...overlay, source, deleted, times: [...times].map(([path, modifiedUs]) => ({ path, modifiedUs })) },
    },
  };
}
