/**
 * Resumes a program that needs arguments for that. The user names what it saves with a pattern, and this finds the **matches** in
 * a checkpoint. That has only what the task has written, so a file that the user has sent is never one.
 */
import { ancestorsOf, type SavedState, withoutEdited } from './continuation/edits.ts';
import { isLog, isTemporary } from './open-files.ts';
import { withValues } from './queue/arrays/placeholders.ts';
import { contentIdOf } from './queue/checkpoints/manifest.ts';
import { isAtOrBelow } from './queue/files/file-names.ts';
import { metadataOf } from './queue/metadata.ts';
import type { TaskSpec } from './queue/task.ts';

interface Match {
  readonly path: string;
  /** When it, or a file in it, was last modified. */
  readonly modifiedUs: number;
  /** The number of its files, without logs. */
  readonly files: number;
  /** Why it counts as incomplete. This is absent if it does not. */
  readonly flaw?: string | undefined;
}

/** A folder that has changed within this time before its program was cut off may have been between two of its files. */
const CHANGING_US = 2_000_000;

/** Returns a function that finds the match which a file is, or lies in. A draft such as `last.pt.tmp` needs its ending in the pattern. */
function matcherOf(pattern: string): (path: string) => string | undefined {
  const source = pattern.replace(/\*\*\/|\*|\?|\[!?[\w-]+\]|\[[*?[]\]|[^\w/]/g, (part) => {
    if (part.length > 2 && part.startsWith('[')) return part.replace('[!', '[^').replace('[[]', '\\[');
    return { '**/': '(?:[^/]+/)*', '*': '[^/]*', '?': '[^/]' }[part] ?? (part < '\x80' ? `\\${part}` : part);
  });
  const regExp = new RegExp(`^${source}$`);
  const isDraft = (path: string): boolean => pattern.endsWith('*') && /[._-](tmp|temp|new|part|partial)$/.test(path);
  return (path) => [...ancestorsOf(path), path].find((one) => regExp.test(one) && !isDraft(one));
}

/** True if a file is a match, or is a part of one other than a log. */
export const isSave = (pattern: string, path: string): boolean =>
  matcherOf(pattern)(path) !== undefined && !isLog(path.slice(path.lastIndexOf('/') + 1));

/** Returns the matches in a state, the newest first. */
function findMatches(pattern: string, { details, emptyFolders }: SavedState): Match[] {
  const matchOf = matcherOf(pattern);
  const open = new Set(details.openFiles);
  const folders = new Map(details.folders.map(({ path, modifiedUs }) => [path, modifiedUs]));
  const matches = new Map<string, Match>();
  for (const { path: file, modifiedUs = 0 } of [...details.files, ...details.symlinks]) {
    const path = matchOf(file);
    if (path === undefined) continue;
    const earlier = matches.get(path);
    const name = file.slice(file.lastIndexOf('/') + 1);
    const isWritten = open.has(file) && (file === path || !(isLog(name) || (path === pattern && isTemporary(name))));
    matches.set(path, {
      path,
      modifiedUs: Math.max(modifiedUs, earlier?.modifiedUs ?? modifiedUs),
      files: (earlier?.files ?? 0) + Number(!isLog(name)),
      flaw: isWritten ? 'was still being written' : earlier?.flaw,
    });
  }
  for (const path of emptyFolders.flatMap((folder) => matchOf(folder) ?? [])) {
    if (!matches.has(path)) matches.set(path, { path, modifiedUs: folders.get(path) ?? 0, files: 0, flaw: 'is empty' });
  }
  const sorted = [...matches.values()].sort(
    (a, b) => b.modifiedUs - a.modifiedUs || b.path.localeCompare(a.path, 'en', { numeric: true }),
  );
  // Nothing shows that a folder is complete, so the newest one is compared with the one before it.
  const [newest] = sorted.filter(({ path }) => !details.symlinks.some((link) => link.path === path));
  const previous = sorted.find((match) => match !== newest && match.flaw === undefined && folders.has(match.path));
  if (newest === undefined || previous === undefined || !folders.has(newest.path)) return sorted;
  // A program that keeps only its last save deletes the previous one once the newest is complete.
  const isReplaced = (folders.get(previous.path) ?? 0) > newest.modifiedUs;
  const isChanging = !isReplaced && (details.cutOffUs ?? Number.POSITIVE_INFINITY) - newest.modifiedUs < CHANGING_US;
  const flaw =
    newest.files < previous.files
      ? `has fewer files than ${previous.path}`
      : isChanging
        ? 'was still changing'
        : undefined;
  const leadsToNewest = (path: string): boolean =>
    path === newest.path || details.symlinks.some((link) => link.path === path && targetOf(link) === newest.path);
  return sorted.map((match) => (leadsToNewest(match.path) ? { ...match, flaw: newest.flaw ?? flaw } : match));
}

/** Returns the path of a link's target, if that lies beside the link. */
const targetOf = ({ path, text = '' }: SavedState['details']['symlinks'][number]): string =>
  path.replace(/[^/]*$/, () => text.replace(/\/$/, '').replace(/.*\//, ''));

const newestComplete = (pattern: string, state: SavedState): Match | undefined =>
  findMatches(pattern, state).find(({ flaw }) => flaw === undefined);

/** Returns a state without these files or folders. */
export const without = (state: SavedState, paths: readonly string[]): SavedState => {
  const stays = ({ path }: { readonly path: string }): boolean => !paths.some((one) => isAtOrBelow(path, one));
  const rest = withoutEdited(
    state,
    paths.map((path) => ({ path, kind: 'changed' }) as const),
  );
  const unfinished = rest.details.unfinished?.filter(({ path }) => !paths.some((one) => path.startsWith(`${one}/`)));
  return {
    ...rest,
    details: { ...rest.details, folders: rest.details.folders.filter(stays), ...(unfinished && { unfinished }) },
  };
};

/**
 * Returns the first of the states that has a complete match, with the path of its newest one. That state lacks the newer
 * matches, because a program that looks for its own newest save would take one of those.
 */
export function selectResumable(
  pattern: string,
  states: readonly SavedState[],
): { readonly state: SavedState; readonly path: string; readonly passedOver?: string } | null {
  let passedOver: string | undefined;
  for (const state of states) {
    const matches = findMatches(pattern, state);
    const at = matches.findIndex(({ flaw }) => flaw === undefined);
    if (matches[0]?.flaw !== undefined) passedOver ??= `${matches[0].path} ${matches[0].flaw}`;
    const [path, newer] = [matches[at]?.path, matches.slice(0, at).map((match) => match.path)];
    if (path !== undefined) return { state: without(state, newer), path, ...(passedOver && { passedOver }) };
  }
  // A program can keep a file in its one folder open all the time, and must then judge that folder itself.
  const [state] = states;
  const isFolder = state?.files.some(({ path }) => path.startsWith(`${pattern}/`));
  return state !== undefined && isFolder ? { state, path: pattern } : null;
}

/**
 * Returns the state to try if the program cannot resume from the newest one. That is only worth trying with another save, which
 * can also be an older match in the newest state. Returns null if there is none.
 */
export function selectEarlier<State extends SavedState>(
  pattern: string,
  newest: State,
  earlier: readonly State[],
): State | null {
  const saveOf = (state: SavedState): string | undefined => {
    const match = newestComplete(pattern, state);
    const files = state.files.filter(({ path }) => match !== undefined && isAtOrBelow(path, match.path));
    return match && [match.path, ...files.map(contentIdOf)].join('\0');
  };
  const [own, match] = [saveOf(newest), newestComplete(pattern, newest)];
  const candidates = [...earlier, ...(match === undefined ? [] : [{ ...newest, ...without(newest, [match.path]) }])];
  return candidates.find((state) => ![own, undefined].includes(saveOf(state))) ?? null;
}

/** Returns the words to add to the command. @param path the match, from the working folder */
export function resumeArguments(spec: TaskSpec, path: string): string[] {
  const from = (metadataOf(spec).runPlace?.directory ?? '.').split('/').filter((name) => name !== '.');
  const to = path.split('/');
  while (from.length > 0 && from[0] === to[0]) for (const names of [from, to]) names.shift();
  const relative = [...from.map(() => '..'), ...to].join('/') || '.';
  const words = withValues(spec.checkpoint?.resume?.args ?? [], Object.keys(spec.each ?? {}), spec.environment);
  return words.map((word) => word.replaceAll('{}', () => relative));
}
