/**
 * Lists the variables and paths that a task does not get. One that the program reads for certain, or where the task cannot
 * observe it, stops the run before the upload. node-scripts/run/inputs.py gets all names, and stops the task at a miss.
 */
import { existsSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, posix, relative } from 'node:path';
import { type Advice, firstEntries } from '@synkti/client/terminal';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { CALL_OUTCOMES } from '@synkti/core/tasks/queue/files/task-folders';
import { hasPrivateName } from '@synkti/core/text/credentials';
import { MIB } from '@synkti/core/units';
import { isBuildFolder } from '../../tasks/upload/ignored-inputs.ts';
import { LIKELY_INPUT } from '../../tasks/upload/input-advice.ts';
import type { ScanEntry } from '../../tasks/upload/scan.ts';
import { adviseOnImports, isReleased, unlisted } from '../dependencies/comparison.ts';
import { providerOf, readTextOrEmpty } from '../dependencies/environment.ts';
import type { LeftOut } from '../diagnosis/rule.ts';
import type { Draft } from '../stages/draft.ts';
import { outerFolders, outerRoot } from '../surroundings.ts';
import { tableAt } from '../tables.ts';
import { isWaived } from '../waivers.ts';
import { type Source, sourceOf } from './code-text.ts';
import { DOTENV_FILE, dotenvRefusal, loadedDotenvFiles, variablesIn } from './dotenv.ts';
import { type Mention, mentionsIn, observesPython } from './mentions.ts';
import * as files from './missed-files.ts';
import { fileThatNeeds } from './program-files.ts';
import {
  capitalizedNames,
  isCredential,
  passedValue,
  readerFinder,
  undecidedVariables,
  variableRefusal,
} from './variables.ts';

/** A file of these kinds can name further inputs. */
const SETTINGS = /\.(py|sh|ya?ml|json|toml|ini|cfg|env)$/;
const OUTPUT_NAME = /(^|[^a-z])(out(put)?|result|log|run|save|checkpoint|ckpt|cache|tmp|plot|fig)|\.(png|pdf|svg)$/i;
/** The task learns this many names inside the paths that are left out. Beyond them, each name in such a folder counts. */
const MAX_INNER_NAMES = 5_000;

const LISTS_AROUND = 'lists the folder that has';
/** A few files stand for a whole data set. */
const MAX_SAMPLES = 200;

/** Tools look for hidden entries and build folders, so those count only if the project's own code opens them. */
const isInput = (entry: ScanEntry): boolean =>
  hasPrivateName(entry.path) || !(/(^|\/)\./.test(entry.path) || isBuildFolder(entry));

/** Judges a path by the texts that name it. */
function judge(
  path: string,
  all: readonly Mention[],
  hasNativeReader: boolean,
): Pick<LeftOut, 'reader' | 'namedIn' | 'isOutput'> {
  const [read, other, write] = (['read', 'other', 'write'] as const).map((use) =>
    all.filter((one) => one.use === use),
  ) as [Mention[], Mention[], Mention[]];
  const isLikely = LIKELY_INPUT.test(path.startsWith('/') ? posix.basename(path) : path);
  // A name alone is no reason to suggest going without it, because another program's results can be the input.
  const isOutput = write.some(({ file }) => !isLikely || (file === '' && read.length === 0));
  const mayBeOutput = isOutput || (!isLikely && OUTPUT_NAME.test(path));
  // If other code names it too, the program may write it first.
  const certain = read.find(
    ({ isObserved, text }) => !isObserved || (other.length + write.length === 0 && !text.startsWith('*')),
  );
  const unseen = [...read, ...other].find(({ isObserved, isHanded, text }) => {
    if (!isObserved) return isLikely || write.length === 0;
    if (isHanded && !isOutput && (!mayBeOutput || /\.\w+$/.test(text))) return true;
    return hasNativeReader && !mayBeOutput && (isLikely || /[./]/.test(text));
  });
  return {
    reader: (certain ?? unseen)?.file,
    namedIn: (
      read[0] ??
      (isOutput || (!mayBeOutput && write.length === 0)
        ? (other[0] ?? write.find(({ file }) => file === ''))
        : undefined)
    )?.file,
    isOutput,
  };
}

/** Returns the names of a path and of its contents. @param room how many inner names may still be listed */
function namesAt(name: string, source: string, room: { left: number }, prefix = '', isFolder = true): string[] {
  const inner = isFolder ? firstEntries(source, Math.min(room.left, MAX_INNER_NAMES / 10) + 1) : [];
  const isWhole = inner.length <= Math.min(room.left, MAX_INNER_NAMES / 10);
  inner.sort((a, b) => (a.name < b.name ? -1 : 1));
  const listed = isWhole ? inner : inner.slice(0, 1);
  room.left = Math.max(0, room.left - listed.length);
  const below = listed.flatMap((one) =>
    namesAt(`${name}/${one.name}`, join(source, one.name), room, prefix, !one.name.includes('.') || one.isFolder),
  );
  return [`${prefix}${isWhole ? 'path' : 'unlisted'}:${name}`, ...below];
}

/** Returns the code and the settings that are not among the sent files, but can name inputs. */
function furtherSources(
  draft: Draft,
  paths: readonly string[],
  values: readonly (readonly [string, unknown])[],
): Source[] {
  const { project } = draft.inputs;
  const isSmall = (path: string): boolean =>
    (statSync(join(project.root, path), { throwIfNoEntry: false })?.size ?? MIB) < MIB;
  const texts = paths.filter((path) => SETTINGS.test(path) && !hasPrivateName(path) && isSmall(path));
  const plain = values.filter(
    ([name, value]) => !isCredential(name, String(value)) && !/^(PYTHON|LD_\w+)?PATH$/.test(name),
  );
  return [
    ...texts.map((path) => sourceOf(project, { path, text: readTextOrEmpty(project.root, path) })),
    ...plain.map(([name, value]) => ({ path: `the variable ${name}`, text: `${name}=${value}`, hasQuotes: false })),
  ];
}

/** Returns the paths outside the project that the program names, and the other entries of a repository around it. */
function findOutside(draft: Draft, own: readonly Mention[], hasNativeReader: boolean): LeftOut[] {
  const { project } = draft.inputs;
  const current = join(project.root, project.directory);
  const outsideAt = (
    place: string,
    written: string,
    prefix: string,
    left = { left: MAX_INNER_NAMES / 10 },
  ): LeftOut => {
    const name = written.startsWith('/')
      ? place
      : written.startsWith('~')
        ? `~/${relative(homedir(), place)}`
        : relative(project.root, place);
    const without = /^[~/]/.test(name) ? name : relative(current, place);
    return {
      names: namesAt(name, place, left, prefix),
      without,
      refusal: (start) => files.refusalOutside(project, without, place, start),
    };
  };
  const places = Map.groupBy(
    own.filter(({ use, text }) => use !== 'key' && !isWaived(draft.inputs.options.without, text)),
    (one) => files.placeOutside(draft, one),
  );
  const outside = [...places].flatMap(([place, all]) =>
    place === undefined
      ? []
      : { ...outsideAt(place, all[0]?.text ?? '', ''), ...judge(all[0]?.text ?? '', all, hasNativeReader) },
  );
  const waived = draft.inputs.options.without.map((one) => join(current, files.fixedPart(one)));
  const { comparison } = draft.packages;
  const imported = comparison === undefined ? [] : unlisted(comparison, comparison.imports.needed);
  const isImported = (place: string): boolean =>
    imported.some(
      (name) => place.endsWith(`/${name}.py`) || (place.endsWith(`/${name}`) && existsSync(`${place}/__init__.py`)),
    ) && !isReleased(comparison, posix.parse(place).name);
  // Code can also reach the rest of its repository without a literal, as in `Path(__file__).parents[1]`.
  const above = (outerRoot(project) === undefined ? [] : outerFolders(project))
    .flatMap((folder) => firstEntries(folder, MAX_INNER_NAMES / 10).map(({ name }) => join(folder, name)))
    .filter(
      (place) =>
        !/\/\.[^/]*$/.test(place) && !waived.includes(place) && !isAtOrBelow(project.root, place) && !places.has(place),
    )
    .map((place) => ({
      ...outsideAt(place, '..', 'own ', { left: 0 }),
      ...(isImported(place) && { reader: 'the program' }),
    }));
  return [...outside, ...above];
}

/** Returns the modules of a plain run. One is missed if the project's own code fails to import it. */
function findModules(draft: Draft): LeftOut[] {
  const { comparison } = draft.packages;
  // An Executor compares the modules of its calls itself.
  if (!comparison?.environment || draft.inputs.given.output === CALL_OUTCOMES) return [];
  const { environment, imports } = comparison;
  const optional = imports.all.filter((one) => !imports.needed.includes(one) && providerOf(environment, one));
  const importer = comparison.request.hasSetup || unlisted(comparison, optional).length === 0 ? undefined : '';
  const without = 'optional-imports';
  const refusal = (): Advice | undefined => {
    const advice = adviseOnImports(comparison);
    return advice && { ...advice, refusal: { without, isNoInput: true } };
  };
  const names = environment.modules.map((name) => `module:${name}`);
  return [{ names, without, refusal, namedIn: importer, reader: observesPython(draft) ? undefined : importer }];
}

/** @param unfitting the files that the archive has no room for */
export function findLeftOut(draft: Draft, sources: readonly Source[], unfitting: readonly string[] = []): LeftOut[] {
  const { project, given, dataPlaces, options } = draft.inputs;
  const loaded = loadedDotenvFiles(draft, sources);
  const sentValues = [
    ...Object.entries({ ...tableAt(given, 'env'), ...tableAt(given, 'each') }),
    ...dataPlaces.filter((path) => DOTENV_FILE.test(path)).flatMap((path) => [...variablesIn(draft, path)]),
  ];
  const known = [...sources, ...furtherSources(draft, dataPlaces, sentValues)];
  const own = mentionsIn(draft, known);
  const readerOf = readerFinder(draft, known, own);
  const namers = new Map([...capitalizedNames(known, own), ...own.map(({ text, file }) => [text, file] as const)]);
  const variables = undecidedVariables(draft).map((name): LeftOut => {
    const kind = own.some(({ text }) => text === name) ? 'named' : 'variable';
    return {
      names: [`${kind}:${name}`],
      without: name,
      reader: readerOf(name),
      namedIn: name.length > 1 ? namers.get(name) : undefined,
      refusal: (start) => variableRefusal(draft, name, start),
    };
  });

  const entries = files.undecidedEntries(draft, unfitting);
  // What a missed variable or configuration names would otherwise need a second message.
  const values = variables.flatMap(({ without, reader, namedIn }) =>
    (reader ?? namedIn) === undefined ? [] : [[without, passedValue(draft, without)] as const],
  );
  const texts = new Set(own.map(({ text }) => posix.basename(text)));
  const missed = entries.flatMap(({ path }) => (texts.has(posix.basename(path)) ? path : []));
  const later = furtherSources(draft, missed, [
    ...values,
    ...loaded.flatMap(({ path }) => [...variablesIn(draft, path)]),
  ]);
  const laterFiles = new Set(later.map(({ path }) => path));
  const mentions =
    later.length === 0
      ? own
      : [...own, ...mentionsIn(draft, [...known, ...later]).filter(({ file }) => laterFiles.has(file))];
  const mentionsOf = files.mentionFinder(project, mentions);
  const hasNativeReader = own.some(({ use }) => use === 'hands a path');
  const share = Math.ceil(MAX_INNER_NAMES / Math.max(1, entries.filter(({ kind }) => kind !== 'file').length));
  const isOpen = (path: string): boolean => !isWaived(options.without, project.fromDirectory(path));

  const dotenvs = new Map([
    ...entries.filter(({ path }) => DOTENV_FILE.test(path)).map(({ path }) => [path, undefined] as const),
    ...loaded.map(({ path, reader }) => [path, reader] as const),
  ]);
  const settings = [...dotenvs].flatMap(([path, reader]): LeftOut | [] => {
    const refusal = (start: string) => dotenvRefusal(draft, path, start.replace(/uses$/, 'loads'), reader);
    return refusal('')
      ? { names: [`path:${path}`], without: project.fromDirectory(path), reader: reader?.path, refusal }
      : [];
  });

  // A program that resumes from its working folder also reads what it writes there.
  const resumesHere = draft.inputs.checkpoint === '.';
  // A file without variables that no code loads is no setting, but can be a template.
  const isSetting = (path: string): boolean =>
    DOTENV_FILE.test(path) && (dotenvs.get(path) !== undefined || variablesIn(draft, path).size > 0);
  const open = entries.filter(({ path }) => !isSetting(path) && isOpen(path));
  const inside = [...files.groupEntries(project, open, texts)].map(([path, all]): LeftOut => {
    const named = new Set(all.filter(isInput).slice(0, MAX_SAMPLES).flatMap(mentionsOf));
    const verdict = judge(path, [...named], hasNativeReader);
    const resumer = [...named].find(({ use, isObserved }) => resumesHere && use === 'write' && !isObserved);
    const [needed] = all.flatMap((entry) => fileThatNeeds(draft, sources, entry) ?? []);
    const namesOf = (one: ScanEntry): string[] =>
      namesAt(
        one.path,
        one.source,
        { left: isInput(one) || texts.has(posix.basename(one.path)) ? share : 0 },
        isInput(one) ? '' : 'own ',
        one.kind !== 'file',
      );
    return {
      ...verdict,
      // A tool whose code is not in the project has most likely written this.
      ...(sources.length === 1 && named.size === 0 && /^out(put)?\/$/.test(path) && { namedIn: '', isOutput: true }),
      reader: needed ?? verdict.reader ?? resumer?.file,
      names: all.flatMap(namesOf),
      without: project.fromDirectory(path),
      refusal: (start) => all[0] && files.refusalInside(draft.inputs, path, all[0], start),
    };
  });
  const outside = findOutside(draft, own, hasNativeReader);
  return [...settings, ...inside, ...outside, ...variables, ...findModules(draft)].filter(
    ({ without }) => !isWaived(options.without, without),
  );
}

function refusalOf(one: LeftOut, file: string, verb: string, isOutput = one.isOutput): Advice[] {
  const advice = one.refusal(`${file || 'the command'} ${verb}`);
  return advice?.refusal
    ? [{ ...advice, refusal: { ...advice.refusal, ...(isOutput && { isLikelyOutput: true }) } }]
    : [];
}

export const certainRefusals = (all: readonly LeftOut[]): Advice[] =>
  all.flatMap((one) => (one.reader === undefined ? [] : refusalOf(one, one.reader, 'uses')));

/**
 * Returns what the program only names. That stops no run, but joins a message that does, so that one answer is enough.
 * @param found the inputs of the same kind beside its path count too, and all in a folder that the program has listed
 */
export function possibleRefusals(all: readonly LeftOut[], found?: Advice): Advice[] {
  const { dir, ext } = posix.parse(found?.refusal?.without ?? '');
  const isListed = found?.text.includes(LISTS_AROUND) === true;
  const isBeside = ({ without, isOutput, names }: LeftOut): boolean =>
    names[0]?.startsWith('path:') === true &&
    posix.parse(without).dir === dir &&
    (isListed ||
      (!isOutput &&
        !OUTPUT_NAME.test(posix.basename(without)) &&
        posix.parse(without).ext === ext &&
        dir + ext !== ''));
  return all
    .flatMap((one) =>
      one.reader === undefined && (one.namedIn !== undefined || isBeside(one))
        ? refusalOf(one, one.namedIn ?? 'the program', 'may use')
        : [],
    )
    .filter(({ changes, refusal }) => changes || refusal?.isLikelyOutput);
}

/** Returns the refusal for the miss at which node-scripts/run/inputs.py has stopped a task, if its log ends with one. */
export function observedRefusal(all: readonly LeftOut[], tail: string): Advice | undefined {
  const [, file = '', verb = '', variable, path = '', writes] =
    /^The task stopped, because (.+?) (uses|lists the folder of|lists|reads) (?:the variable (\S+), which your|(.+), which was not sent(\. The program also)?)/m.exec(
      tail,
    ) ?? [];
  const has = ({ names }: LeftOut, test: (name: string) => boolean): boolean =>
    names.some((one) => !one.startsWith('module:') && test(one.slice(one.indexOf(':') + 1)));
  const found =
    all.find((one) => has(one, (name) => name === (variable ?? path))) ??
    all.find((one) => has(one, (name) => isAtOrBelow(path, name)));
  if (found === undefined) return undefined;
  // The refusal names the whole folder that is left out.
  const isInside = has(found, (name) => name === posix.dirname(path));
  const said = verb.startsWith('lists') ? (isInside || verb === 'lists' ? 'lists' : LISTS_AROUND) : 'uses';
  return refusalOf(found, file, said, found.isOutput || (writes !== undefined && !LIKELY_INPUT.test(path)))[0];
}

/** Marks the path that the program has created for its output before its task stopped. */
export function withObservedOutput(all: readonly LeftOut[], tail: string): LeftOut[] {
  const path = /^The program has created its last argument, (.+)\.$/m.exec(tail)?.[1];
  return all.map((one) => (one.names[0]?.endsWith(`:${path}`) ? { ...one, isOutput: true } : one));
}
