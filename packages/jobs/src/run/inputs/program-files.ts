/** Guesses which files of a project a command uses, so that advice is not about the project's other programs. */
import { existsSync } from 'node:fs';
import { posix } from 'node:path';
import type { ScanEntry } from '../../tasks/upload/scan.ts';
import { entryFiles } from '../dependencies/imports.ts';
import type { PackageRequest } from '../dependencies/source.ts';
import type { Project } from '../project.ts';
import type { Draft } from '../stages/draft.ts';
import { CONFIGURATION, type Source, sourceOf, stringsIn } from './code-text.ts';

const SOURCE = /\.(py|ipynb|sh|r|[rq]md|jl|pl|rb|[cm]?[jt]s)$/i;
const INTERPRETER = /(^|\/)((ba|da|z)?sh|python[\d.]*|node|perl|ruby|Rscript|julia)$/;

/** Each followed file takes a pass over all others. */
const MAX_FOLLOWED = 300;

/** Returns the word by which other files refer to a file: its name, and for a module, its name in an import. */
function referenceName(path: string): string {
  const { dir, name, base } = posix.parse(path);
  if (/^(__init__|__main__|index)$/.test(name)) return posix.basename(dir);
  return /\.(sh|ipynb)$/.test(base) ? base : name;
}

/** The files that these programs run, although the command names none. */
const RUNNERS: readonly (readonly [program: RegExp, files: RegExp])[] = [
  [/^make$/, /(^|\/)(GNUm|M|m)akefile$|\.mk$/],
  [/^just$/, /^[jJ]ustfile$/],
  [/^snakemake$/, /(^|\/)Snakefile$|\.smk$/],
  [/^(pytest|unittest|tox|nox)$/, /(^|\/)(test_\w+|\w+_test|conftest)\.py$/],
  [/^(npm|npx|yarn|pnpm)$/, /^package\.json$/],
  [/^flask$/, /^((app|wsgi)(\/__init__)?\.py|\.flaskenv)$/],
  [/^alembic$/, /(^|\/)(alembic\.ini|env\.py)$/],
  [/^sphinx-build$/, /(^|\/)conf\.py$/],
  [/^scrapy$/, /(^|\/)(settings\.py|spiders\/\w+\.py)$/],
  [/^dvc$/, /(^|\/)(dvc|params)\.yaml$/],
  [/^mlflow$/, /^MLproject$/],
  [/^kedro$/, /^(src|conf)\/.*\.(py|ya?ml)$/],
  [/^(cargo|go|nextflow)$/, /\.(rs|go|nf)$/],
];
/** A larger file is data. */
const MAX_CONFIGURATION_BYTES = 100_000;
/** `train.csv` does not refer to the module `train`. */
const DATA_ENDING = /\.[a-z\d]{1,5}["']?$/;
const STARTED_BY_CALL = /(?<=\b(run|call|check_\w+|Popen|system)\(\s*\[?\s*f?["'])[\w-]+/g;
const LOADS_BY_NAME = /import_module|__import__|iter_modules|walk_packages|\bexec\(/;

/** Returns the words with which a file can refer to a module, and those with which it can refer to any other file. */
function referencesIn({ path, text, hasQuotes }: Source): readonly [modules: string, others: string] {
  const imports = text.match(/(?<=^[ \t]*|-c |; )(from \S+ import \([^)]*|(from|import|[!%]\w+) .*)/gm) ?? [];
  const isCode = hasQuotes && !CONFIGURATION.test(path);
  const strings = isCode ? stringsIn(text).map(([string]) => string) : (text.match(/(-m )?[\w./-]+/g) ?? []);
  const isModule = (one: string): boolean =>
    /\.(py|ipynb|sh|[Rr]|[Rq]md|jl|[cm]?[jt]s)\b|-m /.test(one) ||
    (!DATA_ENDING.test(one) && (LOADS_BY_NAME.test(text) || /^["']?(\w+(\.\w+)+["']?$|\.\.?\/)/.test(one)));
  return [[...imports, ...strings.filter(isModule)].join('\n'), strings.filter((one) => !one.includes(' ')).join('\n')];
}

/** Returns the words of a text, and the names of files both with and without their endings. */
const namesIn = (text: string): Set<string> =>
  new Set(text.match(/[\w.-]+/g)?.flatMap((one) => [one, ...one.split('.')]));

/** Returns the command, and the code and the configurations that it reaches by imports and by names in strings. */
export function programSources(project: Project, wanted: PackageRequest): Source[] {
  const { command = [] } = wanted;
  const words = command.flatMap((word) => word.split(/[\s;&|'"=]+/));
  const runnersIn = (all: readonly string[]) => RUNNERS.filter(([program]) => all.some((word) => program.test(word)));
  const runners = runnersIn(words);
  const declared = project.code(project.scan.files.filter(({ path }) => /^setup\.(py|cfg)$/.test(path)));
  const targets = declared.flatMap(({ text }) => [...text.matchAll(/([\w-]+) *= *([\w.]+):\w/g)]);
  const modules = targets.flatMap(([, name, module]) => (name === command[0] ? `-m ${module}` : []));
  const followsInterpreter = (at: number): boolean =>
    INTERPRETER.test(words.slice(0, at).findLast((word) => !word.startsWith('-')) ?? '');
  const starts = new Set([
    ...entryFiles(project, { command: [...command, ...modules], script: wanted.script }),
    ...words
      .map((word) => project.fromRoot(word))
      .filter((path, at) => at === 0 || followsInterpreter(at) || SOURCE.test(path) || /\.(in|nf|smk)$/.test(path)),
  ]);
  const isStart = (path: string): boolean => starts.has(path) || runners.some(([, files]) => files.test(path));
  const mayBeRun = (path: string): boolean => starts.has(path) || RUNNERS.some(([, files]) => files.test(path));
  const waiting = new Set(
    project.scan.files.filter(({ path }) => mayBeRun(path) || SOURCE.test(path) || CONFIGURATION.test(path)),
  );
  const searched = new Set(['.', 'src', project.directory, ...[...starts].map(posix.dirname)]);
  const quoted = command.map((word, at) => (/\s/.test(word) && command[at - 1]?.startsWith('--') ? `"${word}"` : word));
  const isCode = /^(python[\d.]*|node|Rscript)$/.test(command[0] ?? '') && /^-[ce]$/.test(command[1] ?? '');
  const sources: Source[] = [{ path: '', text: quoted.join(' '), hasQuotes: isCode }];
  const hasTwin = (path: string): boolean =>
    [...searched].some((top) => project.has(posix.join(top, ...path.split('/').slice(-2))));
  const everNamed = new Set<string>();
  const isNamedFolder = (folder: string): boolean =>
    searched.has(folder) || (everNamed.has(posix.basename(folder)) && isNamedFolder(posix.dirname(folder)));
  for (const source of sources) {
    if (sources.length > MAX_FOLLOWED) break;
    const [ofModules, ofOthers] = referencesIn(source).map(namesIn) as [Set<string>, Set<string>];
    for (const name of [...ofModules, ...ofOthers]) everNamed.add(name);
    searched.add(posix.dirname(source.path));
    runners.push(
      ...runnersIn(source.text.match(source.hasQuotes ? STARTED_BY_CALL : /(?<=^[ \t]*)[\w-]+(?= |$)/gm) ?? []),
    );
    const isHydra = /config_path(?![^)]*config_name)/.test(source.text);
    const loadsByName = LOADS_BY_NAME.test(source.text);
    for (const file of waiting) {
      const { dir, base, name } = posix.parse(file.path);
      const isNamed = CONFIGURATION.test(base)
        ? file.bytes < MAX_CONFIGURATION_BYTES &&
          (ofOthers.has(base) ||
            (/\.ya?ml$/.test(base) && (ofOthers.has(name) || (isHydra && ofOthers.has(posix.basename(dir))))))
        : ofModules.has(referenceName(file.path)) ||
          (loadsByName && everNamed.has(name) && ofModules.has(posix.basename(dir)));
      // A program can extend its path, so the folders further up need not be named.
      const isReached =
        isNamed && (isNamedFolder(dir || '.') || (everNamed.has(posix.basename(dir)) && !hasTwin(file.path)));
      if (!isStart(file.path) && !isReached) continue;
      waiting.delete(file);
      sources.push(...project.code([file]).map((code) => sourceOf(project, code)));
    }
  }
  return sources;
}

/** Returns the file that needs an entry which is not sent: as a module that it imports, or as the command needs a Makefile. */
export function fileThatNeeds(
  { program, inputs }: Draft,
  sources: readonly Source[],
  entry: ScanEntry,
): string | undefined {
  const { dir, name, ext } = posix.parse(entry.path);
  const isRun = RUNNERS.some(([one, files]) => one.test(program.command[0] ?? '') && files.test(entry.path));
  if (isRun && (dir || '.') === inputs.project.directory && !program.command.includes('-f')) return '';
  if (!/^\w+$/.test(name) || (ext !== '.py' && (entry.kind === 'file' || !existsSync(`${entry.source}/__init__.py`))))
    return undefined;
  const imports = new RegExp(`^[ \\t]*(from|import) .*\\b${name}\\b`, 'm');
  return sources.find(({ text }) => imports.test(text))?.path;
}
