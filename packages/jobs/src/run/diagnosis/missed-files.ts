/** Refuses a run whose program reads files that this machine has, but that the task would not get. */
import { existsSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { isAbsolute, join, posix, relative, resolve } from 'node:path';
import { type Advice, firstEntries, type Suggestion } from '@synkti/client/terminal';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { checkpointPathOf, outputPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { hasPrivateName } from '@synkti/core/text/credentials';
import { MIB } from '@synkti/core/units';
import { isBuildFolder, missingInputFinder, NO_INPUT } from '../../tasks/upload/ignored-inputs.ts';
import { groupFinder, LIKELY_INPUT } from '../../tasks/upload/input-advice.ts';
import { type ScanEntry, type ScanReason, shownPath } from '../../tasks/upload/scan.ts';
import { readTextOrEmpty } from '../dependencies/environment.ts';
import { outerFolderContaining } from '../surroundings.ts';
import { matchesWildcard } from '../waivers.ts';
import { type Source, sourceOf } from './code-text.ts';
import { DOTENV_FILE } from './dotenv.ts';
import { isInput, type NamedPath, namedPaths } from './path-uses.ts';
import { dataWithPaths } from './paths.ts';
import type { PlannedRun } from './rule.ts';

const CAUSES: Partial<Record<ScanReason, string>> = {
  'git-rule': 'Git ignores',
  personal: 'Git ignores',
  link: 'links to something that is not sent',
  'git-link': 'links into .git',
  credentials: 'can hold credentials',
  'no-room': 'is too large for the project',
  excluded: 'a rule excludes only because rules ignore case',
};
/** Matches the system folders that nodes and containers have too. */
const SYSTEM_PATH = /^\/((dev|proc|sys|s?bin|usr|etc|lib\d*|run)(\/|$)|((var\/)?tmp|home|opt|mnt|var|root)?\/?$)/;
/** A file of these kinds can name further inputs. */
const SETTINGS = /\.(py|sh|ya?ml|json|toml|ini|cfg|env)$/;
/** More entries of one folder are named together. */
const MAX_SIBLINGS = 3;
const MAX_SAMPLES = 200;

/** Returns the entries that are not sent, unless the user has decided on them, or they belong to a tool. */
function undecidedEntries({ project, task, draft, unfitting }: PlannedRun): ScanEntry[] {
  const own = [outputPathOf(task) ?? [], checkpointPathOf(task) ?? []].flat();
  const { dataPlaces } = draft.inputs;
  return project.scan
    .revised(({ path }) => (unfitting.includes(path) ? 'no-room' : undefined))
    .entries.filter(
      (entry) =>
        entry.reason in CAUSES &&
        (entry.reason !== 'excluded' || entry.isOtherCase) &&
        (!NO_INPUT.test(entry.path) || hasPrivateName(entry.path)) &&
        !DOTENV_FILE.test(entry.path) &&
        !isBuildFolder(entry) &&
        ![...own, ...dataPlaces].some((top) => isAtOrBelow(entry.path, top)) &&
        // A user who names a part of a folder as data has decided on that folder.
        !dataPlaces.some((place) => isAtOrBelow(place, entry.path)),
    );
}

/** Returns the part of a pattern before its first computed name. */
const fixedPart = (pattern: string): string => pattern.replace(/(^|\/)[^/]*\*.*/, '');

/** A pattern that starts with a computed folder, as `{root}/data` does, can start anywhere. */
const partsOf = (pattern: string): string[] => pattern.replace(/^((\*|\.\.)?\/)+/, '').split('/');

/** Says whether a pattern names an entry or something in it, a folder around it, or only fits its name. */
function relation(entry: ScanEntry, pattern: string, starts: readonly string[]): 'entry' | 'around' | 'loose' | null {
  const [parts, names] = [partsOf(pattern), entry.path.split('/')];
  if (!/\w/.test(parts[0] ?? '')) return null;
  for (const at of names.keys()) {
    const rest = names.slice(at);
    if (!rest.every((name, index) => matchesWildcard(name, parts[index] ?? '*'))) continue;
    const inner = fixedPart(parts.slice(rest.length).join('/'));
    if (parts.length > rest.length && !existsSync(join(entry.source, inner))) continue;
    const isPlaced = at === 0 || starts.includes(names[at - 1] ?? '') || pattern.includes('.');
    if (!isPlaced || /^\*[^/]*$/.test(parts[0] ?? '')) return 'loose';
    return parts.length < rest.length ? 'around' : 'entry';
  }
  return null;
}

/** Looks only at the first entries of each folder, and at its first subfolder. */
function holdsMatch(folder: string, pattern: string): boolean {
  const entries = firstEntries(folder, MAX_SAMPLES);
  const inner = entries.find(({ isFolder }) => isFolder);
  return (
    entries.some(({ name }) => matchesWildcard(name, pattern)) ||
    (!!inner && holdsMatch(join(folder, inner.name), pattern))
  );
}

/** True if a search of all folders finds something in this one. */
const isSearched = (entry: ScanEntry, { isRecursive, pattern }: NamedPath): boolean =>
  isRecursive && holdsMatch(entry.source, posix.basename(pattern));

/** Returns the file that reads each missed entry, which is empty for the command. */
function findReaders(planned: PlannedRun, entries: readonly ScanEntry[], sources: readonly Source[]) {
  const { project } = planned;
  const groupOf = groupFinder(project.scan);
  const names = new Set(entries.flatMap(({ path }) => path.split('/')));
  const named = namedPaths(sources, (pattern) => {
    const [first = ''] = partsOf(pattern);
    return first.includes('*') ? /\w/.test(first) : names.has(first);
  });
  const starts = [
    project.directory,
    ...sources.map(({ path }) => path),
    ...named.map(({ pattern }) => pattern),
  ].flatMap((path) => path.split('/'));
  const imported = new Map(
    sources.flatMap(({ path, text }) =>
      (
        text
          .match(/^[ \t]*(from|import) .*/gm)
          ?.join(' ')
          .match(/\w+/g) ?? []
      ).map((name) => [name, path] as const),
    ),
  );
  const readers = new Map<ScanEntry, string>();
  const spelled = new Set([...starts, ...[...imported.keys()].map((name) => `${name}.py`)]);
  const counts = new Map<string, number>();
  for (const entry of entries) {
    // A few files stand for a whole data set.
    const kind = `${posix.dirname(entry.path)}/*${posix.extname(entry.path)}`;
    counts.set(kind, (counts.get(kind) ?? 0) + 1);
    if ((counts.get(kind) ?? 0) > MAX_SAMPLES && !spelled.has(posix.basename(entry.path))) continue;
    const related = named
      .map((one) => [one, relation(entry, one.pattern, starts) ?? (isSearched(entry, one) ? 'loose' : null)] as const)
      .filter(([, kind]) => kind);
    const isAlone = groupOf(shownPath(entry)) !== shownPath(entry);
    const isNamed = related.some(([, kind]) => kind === 'entry');
    const reads = ([one, how]: (typeof related)[number]): boolean => {
      const isLikely = LIKELY_INPUT.test(one.pattern);
      const isDirect = how === 'entry' || (how === 'around' && !isNamed && (isAlone || isLikely));
      return isDirect ? isInput(one, isLikely) : one.uses.has('probe');
    };
    const { name, ext } = posix.parse(entry.path);
    // A build writes the module with the version again.
    const isModule = (ext === '.py' && name !== '_version') || existsSync(join(entry.source, '__init__.py'));
    const reader = related.find(reads)?.[0].file ?? (isModule ? imported.get(name) : undefined);
    if (reader !== undefined) readers.set(entry, reader);
  }
  return readers;
}

const sendAsData = (data: readonly string[] | null): Suggestion | undefined =>
  data === null ? undefined : { remedy: 'send-ignored-input', changes: { data } };

/** Returns one refusal for each missed file or folder of the project. */
function refusalsInside(planned: PlannedRun, readers: ReadonlyMap<ScanEntry, string>): Advice[] {
  const { project, data } = planned;
  const groupOf = groupFinder(project.scan);
  const groups = new Map(
    [...readers.keys()].map((one) => [hasPrivateName(one.path) ? one.path : groupOf(shownPath(one)), one]),
  );
  const together = (path: string): string =>
    posix.dirname(path) !== '.' ? `${posix.dirname(path)}/` : `*${posix.extname(path)}`;
  const counts = new Map<string, number>();
  for (const path of groups.keys()) counts.set(together(path), (counts.get(together(path)) ?? 0) + 1);
  const isMany = (path: string): boolean => together(path) !== '*' && (counts.get(together(path)) ?? 0) > MAX_SIBLINGS;
  const items = new Map([...groups].map(([path, entry]) => [isMany(path) ? together(path) : path, entry]));
  return [...items].map(([path, entry]): Advice => {
    const without = `${project.fromDirectory(path)}${path.endsWith('/') ? '/' : ''}`;
    const isPrivate = path === entry.path && (entry.reason === 'credentials' || hasPrivateName(path));
    const text = `${readers.get(entry) || 'the command'} uses ${without}, which ${CAUSES[isPrivate ? 'credentials' : entry.reason]}.`;
    const note = { text, refusal: { without } };
    if (entry.reason === 'git-link') return { ...note, fix: 'To send it, replace the link with a copy.' };
    if (isPrivate) {
      const fix = 'A secret (--secret NAME) is safer, because everyone who submits tasks can read a file that is sent.';
      return { ...note, fix, refusal: { without, sending: { data: [...data, entry.source] } } };
    }
    const isAround = isAtOrBelow(project.directory, path.replace(/\/$/, ''));
    const suggestion = path.includes('*') || isAround ? undefined : sendAsData(dataWithPaths(planned, [path]));
    if (suggestion !== undefined) return { ...note, ...suggestion };
    const lines = path.endsWith('/') ? `the lines !/${path} and !/${path}**` : `the line !/${path}`;
    return { ...note, fix: `To send it with any credentials in it, add ${lines} to .synktiignore.` };
  });
}

/** Returns a refusal for each input above the project, in the home folder, or at an absolute path. */
function refusalsOutside({ project, data }: PlannedRun, sources: readonly Source[]): Advice[] {
  const placeOf = (pattern: string): string =>
    resolve(project.root, project.directory, fixedPart(pattern).replace(/^~(?=\/)/, homedir()));
  const isOutside = (pattern: string): boolean => {
    if (!/^(\.\.\/|~?\/).*\w/.test(pattern) || /^~?\/\.?[^/]*\*|\/\.cache\b/.test(pattern)) return false;
    const place = placeOf(pattern);
    const isElsewhere = isAbsolute(pattern) ? !SYSTEM_PATH.test(place) : !isAtOrBelow(place, project.root);
    return (
      isElsewhere &&
      existsSync(place) &&
      !data.some((one) => resolve(one) === place && !isAtOrBelow(place, project.root))
    );
  };
  const matters = (pattern: string, file: string): boolean =>
    isOutside(pattern) &&
    // Code often starts such a path at its own folder.
    !(
      pattern.startsWith('..') &&
      file !== '' &&
      project.hasFolder(posix.join(posix.dirname(file), fixedPart(pattern)))
    );
  const inputs = namedPaths(sources, matters).filter((one) =>
    isInput(one, LIKELY_INPUT.test(posix.basename(one.pattern))),
  );
  return inputs.map(({ pattern, file }): Advice => {
    const text = `${file || 'the command'} uses ${pattern}, which ${isAbsolute(pattern) ? 'a node in AWS does not have' : 'lies outside the folder that is sent'}.`;
    const refusal = { without: pattern, isOnlyInAws: isAbsolute(pattern) };
    const wider = pattern.startsWith('..') ? outerFolderContaining(project, placeOf(pattern)) : undefined;
    if (wider !== undefined) return { text, refusal, remedy: 'send-argument-above', changes: { project: wider } };
    const fix = isAtOrBelow(placeOf(pattern), project.root)
      ? `To send it, use the relative path ${relative(join(project.root, project.directory), placeOf(pattern)) || '.'}.`
      : 'To send it, link to it from this folder, use that relative path, and pass the link to --data.';
    return { text, fix, refusal };
  });
}

/** @param settings further texts that can name inputs, such as the values of variables that the user may still pass */
export function checkMissedFiles(planned: PlannedRun, settings: readonly Source[]): Advice[] {
  const { project, draft } = planned;
  const entries = undecidedEntries(planned);
  const read = (paths: readonly string[]): Source[] =>
    paths
      .filter(
        (path) =>
          SETTINGS.test(path) && (statSync(join(project.root, path), { throwIfNoEntry: false })?.size ?? MIB) < MIB,
      )
      .map((path) => sourceOf(project, { path, text: readTextOrEmpty(project.root, path) }));
  const sources = [...planned.sources, ...settings, ...read(draft.inputs.dataPlaces)];
  let readers = entries.length === 0 ? new Map<ScanEntry, string>() : findReaders(planned, entries, sources);
  // What a missed configuration names would otherwise need a second refusal.
  const missed = read([...readers.keys()].flatMap(({ path }) => (hasPrivateName(path) ? [] : path)));
  if (missed.length > 0) readers = findReaders(planned, entries, [...sources, ...missed]);
  // A workflow finds its files in ways that no search follows, so any mention counts.
  if (draft.inputs.checkpoint === '.') {
    const mentioned = new Set(missingInputFinder(project.scan, planned.files)([planned.command.join(' ')], [], []));
    for (const entry of entries)
      if (mentioned.has(shownPath(entry)) && !readers.has(entry)) readers.set(entry, 'the program');
  }
  return [...refusalsInside(planned, readers), ...refusalsOutside(planned, [...sources, ...missed])];
}
