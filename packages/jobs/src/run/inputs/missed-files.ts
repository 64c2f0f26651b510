/** Finds the paths that this machine has but the task would not get, and the texts of the program that name them. */
import { existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join, posix, relative, resolve } from 'node:path';
import { type Advice, firstEntries } from '@synkti/client/terminal';
import { ancestorsOf } from '@synkti/core/tasks/continuation/edits';
import { isLocalPath } from '@synkti/core/tasks/queue/data/data-urls';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { hasPrivateName } from '@synkti/core/text/credentials';
import { selectData } from '../../tasks/data/data-files.ts';
import { groupFinder, LIKELY_INPUT } from '../../tasks/upload/input-advice.ts';
import { type ScanEntry, type ScanReason, shownPath } from '../../tasks/upload/scan.ts';
import type { RunFacts } from '../diagnosis/rule.ts';
import type { Project } from '../project.ts';
import type { Draft } from '../stages/draft.ts';
import { outerFolderContaining } from '../surroundings.ts';
import { textsAt } from '../tables.ts';
import { matchesWildcard } from '../waivers.ts';
import type { Mention } from './mentions.ts';

export const CAUSES: Partial<Record<ScanReason, string>> = {
  'git-rule': 'Git ignores',
  personal: 'Git ignores',
  link: 'links to something that is not sent',
  'git-link': 'links into .git',
  credentials: 'can hold credentials',
  'no-room': 'is too large for the project',
  excluded: 'a rule excludes',
};
/** A tool writes these again, as a build does with the module that has the version. */
const OF_TOOL = /(^|\/)(__pycache__|node_modules|\.DS_Store|_version\.py|[^/]+\.(pyc|egg-info))$/;
/** Matches the system folders that nodes and containers have too. */
const SYSTEM_PATH = /^\/((dev|proc|sys|s?bin|usr|etc|lib\d*|run)(\/|$)|((var\/)?tmp|home|opt|mnt|var|root)?\/?$)/;
/** More entries of one folder are named together. */
const MAX_SIBLINGS = 3;

/** Returns the part of a pattern before its first computed name. */
export const fixedPart = (pattern: string): string => pattern.replace(/(^|\/)[^/]*[*?].*/, '');

/** Returns the entries that are not sent, unless the user has decided on them, or they belong to a tool. */
export function undecidedEntries(
  { inputs: { project, given, dataPlaces } }: Draft,
  unfitting: readonly string[],
): ScanEntry[] {
  const keys = ['output', 'output.folder', 'checkpoint', 'checkpoint.folder', 'checkpoint.resumeFrom'];
  const own = keys.flatMap((key) => textsAt(given, key)).map((path) => posix.join(fixedPart(path), '.'));
  return project.scan
    .revised(({ path }) => (unfitting.includes(path) ? 'no-room' : undefined))
    .entries.filter(
      (entry) =>
        entry.reason in CAUSES &&
        (entry.reason !== 'excluded' || entry.isOtherCase) &&
        !OF_TOOL.test(entry.path) &&
        // A user who names a part of a folder as data or as output has decided on that folder.
        ![...own, ...dataPlaces].some((top) => isAtOrBelow(entry.path, top) || isAtOrBelow(top, entry.path)),
    );
}

/** A pattern that starts with a computed folder, as `{root}/data` does, can start anywhere. */
const partsOf = (pattern: string): string[] => pattern.replace(/^((\*+|\.\.)?\/)+/, '').split('/');

/**
 * True if a text names an entry, something in it, or a folder around it that is listed or has nothing else.
 * @param start the folder of the project at which the text starts
 */
function names(entry: ScanEntry, { text, use }: Mention, start: string, isAlone: boolean): boolean {
  const [parts, rest] = [partsOf(text), posix.relative(`/${start}`, `/${entry.path}`).split('/')];
  if (!rest.every((name, index) => matchesWildcard(name, parts[index] ?? '*'))) return false;
  if (parts.length < rest.length)
    return isAlone || LIKELY_INPUT.test(text) || (use === 'read' && parts.length === rest.length - 1);
  return entry.kind === 'link' || existsSync(join(entry.source, fixedPart(parts.slice(rest.length).join('/'))));
}

/** Returns a function that finds the mentions of an entry. */
export function mentionFinder(project: Project, mentions: readonly Mention[]): (entry: ScanEntry) => Mention[] {
  const groupOf = groupFinder(project.scan);
  // A text such as `*.csv` names files only in a call that reads.
  const paths = mentions.filter(({ text, use }) => (use === 'read' ? /\w/ : /^[^*]/).test(partsOf(text)[0] ?? ''));
  const byStart = Map.groupBy(paths, ({ text }) => partsOf(text)[0]?.replace(/.*\*.*/, '*'));
  return (entry) => {
    const isAlone = groupOf(shownPath(entry)) !== shownPath(entry);
    return [...new Set([...entry.path.split('/'), '*'])]
      .flatMap((name) => byStart.get(name) ?? [])
      .flatMap((one): Mention | [] => {
        const isAt = (start: string): boolean =>
          isAtOrBelow(entry.path, start) || start === '.' ? names(entry, one, start, isAlone) : false;
        if ([project.directory, posix.dirname(one.file), '.'].some(isAt)) return one;
        // The program can compute the folder of a file, or search all folders.
        const isSearch =
          one.text.startsWith('**/') &&
          firstEntries(entry.source, 200).some(({ name }) => matchesWildcard(name, posix.basename(one.text)));
        const isElsewhere = /^(\*\*\/|(\*\/)?\w).*\./.test(one.text) && ancestorsOf(entry.path).some(isAt);
        return isSearch || isElsewhere ? { ...one, use: one.isObserved && one.use === 'read' ? 'other' : one.use } : [];
      });
  };
}

/**
 * Groups entries under the paths that messages name: a folder with nothing else to send, or many files of one kind.
 * @param named the files with these names stay apart from others of their kind
 */
export function groupEntries(project: Project, entries: readonly ScanEntry[], named: ReadonlySet<string>) {
  const groupOf = groupFinder(project.scan);
  const own = (one: ScanEntry): string => (hasPrivateName(one.path) ? one.path : groupOf(shownPath(one)));
  const kindOf = (path: string): string => {
    const { dir, base, ext } = posix.parse(path);
    return ext === '' || named.has(base) || hasPrivateName(path) ? path : posix.join(dir, `*${ext}`);
  };
  const siblings = Map.groupBy(new Set(entries.map(own)), kindOf);
  return Map.groupBy(entries, (one) => {
    const kind = kindOf(own(one));
    return (siblings.get(kind)?.length ?? 0) > MAX_SIBLINGS ? kind.replace(/\/\*[^/]*$/, '/') : own(one);
  });
}

/** True if a path can be sent as data, and has no file that looks like a secret. Advice must never send one. */
export function isSafeToSend(source: string): boolean {
  try {
    return selectData(source).sensitive.length === 0;
  } catch {
    return false;
  }
}

/** Returns the refusal of a group of entries. @param start the words before the path, such as "train.py uses" */
export function refusalInside(
  { project, data }: Pick<RunFacts, 'project' | 'data'>,
  path: string,
  entry: ScanEntry,
  start: string,
): Advice {
  const without = `${project.fromDirectory(path)}${path.endsWith('/') ? '/' : ''}`;
  const isPrivate = path === entry.path && (entry.reason === 'credentials' || hasPrivateName(path));
  const note = {
    text: `${start} ${without}, which ${CAUSES[isPrivate ? 'credentials' : entry.reason]}${entry.isOtherCase ? ' only because rules ignore case' : ''}.`,
    refusal: { without },
  };
  if (entry.reason === 'git-link') return { ...note, fix: 'To send it, replace the link with a copy.' };
  if (isPrivate) {
    const fix = 'A secret (--secret NAME) is safer, because everyone who submits tasks can read a file that is sent.';
    return { ...note, fix, refusal: { without, sending: { data: [...data, entry.source] } } };
  }
  const isAround = isAtOrBelow(project.directory, path.replace(/\/$/, ''));
  const source = resolve(project.root, path);
  const others = data.filter((one) => !isLocalPath(one) || !isAtOrBelow(resolve(one), source));
  if (!path.includes('*') && !isAround && isSafeToSend(source))
    return { ...note, remedy: 'send-ignored-input', changes: { data: [...others, source] } };
  const lines = path.endsWith('/') ? `the lines !/${path} and !/${path}**` : `the line !/${path}`;
  return { ...note, fix: `To send it with any credentials in it, add ${lines} to .synktiignore.` };
}

/** Returns the place of this machine that a text names above the project, in the home folder, or by an absolute path. */
export function placeOutside({ inputs: { project, data } }: Draft, { text, file }: Mention): string | undefined {
  const pattern = text.replace(/^\*\/(?=\.\.\/)/, '');
  if (!/^(\.\.\/|~?\/).*\w/.test(pattern) || /^~?\/\.?[^/]*\*|\/\.cache\b/.test(pattern)) return undefined;
  const place = resolve(project.root, project.directory, fixedPart(pattern).replace(/^~(?=\/)/, homedir()));
  const isElsewhere = isAbsolute(pattern) ? !SYSTEM_PATH.test(place) : !isAtOrBelow(place, project.root);
  // Code often starts such a path at its own folder.
  const isInside =
    pattern.startsWith('..') && file !== '' && project.hasFolder(posix.join(dirname(file), fixedPart(pattern)));
  const isData = data.some((one) => resolve(one) === place && !isAtOrBelow(place, project.root));
  return isElsewhere && !isInside && !isData && existsSync(place) ? place : undefined;
}

/** @param without the path as the program writes it */
export function refusalOutside(project: Project, without: string, place: string, start: string): Advice {
  const text = `${start} ${without}, which ${isAbsolute(without) ? 'a node in AWS does not have' : 'lies outside the folder that is sent'}.`;
  const refusal = { without, isOnlyInAws: isAbsolute(without) };
  const wider = without.startsWith('..') ? outerFolderContaining(project, place) : undefined;
  if (wider !== undefined) return { text, refusal, remedy: 'send-argument-above', changes: { project: wider } };
  const fix = isAtOrBelow(place, project.root)
    ? `To send it, use the relative path ${relative(join(project.root, project.directory), place) || '.'}.`
    : 'To send it, link to it from this folder, use that relative path, and pass the link to --data.';
  return { text, fix, refusal };
}
