/**
 * Resumes a program that needs arguments for that. The user names what it saves with a pattern, and this finds the **matches** in
 * a checkpoint. That has only what the task has written, so a file that the user has sent is never one.
 */
import { ancestorsOf, type SavedState, withoutEdited } from './continuation/edits.ts';
import { withValues } from './queue/arrays/placeholders.ts';
import { contentIdOf } from './queue/checkpoints/manifest.ts';
import { isAtOrBelow } from './queue/files/file-names.ts';
import { metadataOf } from './queue/metadata.ts';
import type { TaskSpec } from './queue/task.ts';
import { isLog, isTemporary } from './unfinished-files.ts';

export interface Match {
  readonly path: string;
  /** When it, or a file in it, was last modified. */
  readonly modifiedUs: number;
  /** False if the program was still writing it. */
  readonly isComplete: boolean;
}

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
function findMatches(pattern: string, { details }: SavedState): Match[] {
  const matchOf = matcherOf(pattern);
  const open = new Set(details.openFiles);
  const matches = new Map<string, Match>();
  for (const { path: file, modifiedUs = 0 } of [...details.files, ...details.symlinks]) {
    const path = matchOf(file);
    if (path === undefined) continue;
    const earlier = matches.get(path);
    const name = file.slice(file.lastIndexOf('/') + 1);
    const isWritten = open.has(file) && (file === path || !(isLog(name) || (path === pattern && isTemporary(name))));
    const isComplete = !isWritten && earlier?.isComplete !== false;
    matches.set(path, { path, modifiedUs: Math.max(modifiedUs, earlier?.modifiedUs ?? modifiedUs), isComplete });
  }
  return [...matches.values()].sort(
    (a, b) => b.modifiedUs - a.modifiedUs || b.path.localeCompare(a.path, 'en', { numeric: true }),
  );
}

const newestComplete = (pattern: string, state: SavedState): Match | undefined =>
  findMatches(pattern, state).find(({ isComplete }) => isComplete);

/** Returns a state without these files or folders. */
export const without = (state: SavedState, paths: readonly string[]): SavedState => {
  const stays = ({ path }: { readonly path: string }): boolean => !paths.some((one) => isAtOrBelow(path, one));
  const rest = withoutEdited(
    state,
    paths.map((path) => ({ path, kind: 'changed' }) as const),
  );
  return { ...rest, details: { ...rest.details, folders: rest.details.folders.filter(stays) } };
};

/**
 * Returns the first of the states that has a complete match, with the path of its newest one. That state lacks the matches that
 * were still being written, because a program that looks for its own newest save would take one of those.
 */
export function selectResumable(
  pattern: string,
  states: readonly SavedState[],
): { readonly state: SavedState; readonly path: string } | null {
  for (const state of states) {
    const path = newestComplete(pattern, state)?.path;
    const broken = findMatches(pattern, state).flatMap((match) => (match.isComplete ? [] : match.path));
    if (path !== undefined) return { state: without(state, broken), path };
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
