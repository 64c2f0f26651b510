/** Refuses a run whose program loads a `.env` file that is not sent. It never shows a value. */
import { existsSync, statSync } from 'node:fs';
import { basename, join, posix, relative } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { ancestorsOf } from '@synkti/core/tasks/continuation/edits';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { several } from '@synkti/core/text/format';
import { readTextOrEmpty } from '../dependencies/environment.ts';
import { outerFolders } from '../surroundings.ts';
import type { Source } from './code-text.ts';
import type { PlannedRun } from './rule.ts';
import { givenVariableTest, isCredential } from './variables.ts';

export const DOTENV_FILE = /(^|\/)(\.env(\.[\w.-]+)?|[\w.-]+\.env)$/;
/** These load a file `.env` without naming it. */
const LOADS_DEFAULT =
  /\b(load_dotenv|dotenv_values|find_dotenv|read_env|load_dot_env|dotenv)\(\s*(\)|\w+\s*=(?!\s*["']))|["']dotenv(\/config)?["']|%dotenv|\bdotenv run\b|^flask |\bfrom decouple import|\bdotenv\s*=\s*True|utils\.setup_root\(/;
/** These read the file itself, so the task's variables do not take its place. */
const IGNORES_VARIABLES = /dotenv_values|override\s*=\s*True|(^|[\s;])(source|\.) +\S*\.env/;
const NAMED_FILE = /(?<=["'\s=/])(?:[\w./-]*\/)?(?:\.env(?:\.\w+)*|[\w-]+\.env(?=["']))(?![\w.(])/g;

interface Loaded {
  /** From the project's root. */
  readonly path: string;
  readonly reader: Source;
  readonly variables: ReadonlyMap<string, string>;
}

/** Returns the files that the program loads. Libraries search from the code's folder, or the current one, upwards. */
export function loadedDotenvFiles({ project, sources }: PlannedRun): Loaded[] {
  const outer = outerFolders(project).map((folder) => relative(project.root, folder));
  const isFile = (path: string): boolean =>
    existsSync(join(project.root, path)) && statSync(join(project.root, path)).isFile();
  const all = sources.flatMap((reader) => {
    const folders = [reader.path, `${project.directory}/x`].flatMap((one) => ancestorsOf(one).reverse());
    const names = [...(reader.text.match(NAMED_FILE) ?? []), ...(LOADS_DEFAULT.test(reader.text) ? ['.env'] : [])];
    return names.flatMap((name) => {
      const places = [name, basename(name)].flatMap((one) =>
        [...folders, '.', ...outer].map((at) => posix.join(at, one)),
      );
      const path = places.find(isFile);
      if (path === undefined) return [];
      const lines = readTextOrEmpty(project.root, path).matchAll(/^[ \t]*(?:export +)?(\w+) *= *["']?([^\n"']*)/gm);
      return { path, reader, variables: new Map([...lines].map(([, key = '', value = '']) => [key, value])) };
    });
  });
  return [...new Map(all.map((one) => [one.path, one])).values()];
}

export function checkUnsentDotenv(planned: PlannedRun, loaded: readonly Loaded[]): Advice[] {
  const { project, draft, data } = planned;
  const isGiven = givenVariableTest(planned);
  return loaded.flatMap(({ path, reader, variables }): Advice | [] => {
    const entry = project.scan.entries.findLast((one) => isAtOrBelow(path, one.path));
    const isDecided =
      project.has(path) ||
      entry?.reason === 'excluded' ||
      draft.inputs.dataPlaces.some((top) => isAtOrBelow(path, top));
    const names = [...variables.keys()].filter((name) => IGNORES_VARIABLES.test(reader.text) || !isGiven(name));
    if (isDecided || names.length === 0) return [];
    const without = relative(join(project.root, project.directory), join(project.root, path));
    const text = `${reader.path || 'the command'} loads ${without}, which is not sent. It sets ${several(names, 20)}.`;
    const secrets = names.filter((name) => isCredential(name, variables.get(name)));
    const changes = { data: [...data, join(project.root, path)] };
    const isOutside = isAtOrBelow(path, '..');
    if (secrets.length === 0 && !isOutside) return { text, refusal: { without }, remedy: 'send-dotenv', changes };
    const ways = [
      ...(secrets.length < names.length ? ['with --env NAME=VALUE'] : []),
      ...(secrets.length > 0 ? [`with --secret ${secrets.join(' --secret ')}`] : []),
    ];
    const fix = `${isOutside ? 'Pass' : 'Everyone who submits tasks can read a file that is sent. It is safer to go without it, and to pass'} its variables ${ways.join(', and ')}.`;
    const refusal = { without, ...(!isOutside && { sending: changes }) };
    if (secrets.length === 0) return { text, fix, refusal };
    const commands = secrets.map((name) => ['synkti', 'secrets', 'set', name]);
    return { text, fix: `${fix} To store a secret first:`, refusal, remedy: 'secret-for-dotenv', commands };
  });
}
