/** Refuses a run whose program loads a `.env` file that is not sent. It never shows a value. */
import { existsSync, statSync } from 'node:fs';
import { basename, join, posix, relative } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { ancestorsOf } from '@synkti/core/tasks/continuation/edits';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { several } from '@synkti/core/text/format';
import { parseVariables } from '@synkti/user-files';
import { readTextOrEmpty } from '../dependencies/environment.ts';
import type { Draft } from '../stages/draft.ts';
import { outerFolders } from '../surroundings.ts';
import type { Source } from './code-text.ts';
import { isCredential, isGiven } from './variables.ts';

export const DOTENV_FILE = /(^|\/)(\.env(\.[\w.-]+)?|[\w.-]+\.env)$/;
/** These load a file `.env` without naming it. */
const LOADS_DEFAULT =
  /\b(load_dotenv|dotenv_values|find_dotenv|read_env|load_dot_env|dotenv)\(\s*(\)|\w+\s*=(?!\s*["']))|["']dotenv(\/config)?["']|%dotenv|\bdotenv run\b|^flask |\bfrom decouple import|\bdotenv\s*=\s*True|utils\.setup_root\(/;
/** These read the file itself, so the task's variables do not take its place. */
const IGNORES_VARIABLES = /dotenv_values|override\s*=\s*True|(^|[\s;])(source|\.) +\S*\.env/;
const NAMED_FILE = /(?<=["'\s=/])(?:[\w./-]*\/)?(?:\.env(?:\.\w+)*|[\w-]+\.env(?=["']))(?![\w.(])/g;

/** Returns the variables of a file. In a key of several lines without quotes, a line can look like a name without a value. */
export function variablesIn({ inputs }: Draft, path: string): Map<string, string> {
  const all = [...parseVariables(readTextOrEmpty(inputs.project.root, path), path, () => {})];
  const isVariable = (name: string, value: string): boolean =>
    /^\w+$/.test(name) && !(/[a-z]/.test(name) && /^=?["']?$/.test(value));
  return new Map(all.flatMap(([name, value]) => (value !== null && isVariable(name, value) ? [[name, value]] : [])));
}

/** Returns the files that the program loads. Libraries search from the code's folder, or the current one, upwards. */
export function loadedDotenvFiles({ inputs: { project } }: Draft, sources: readonly Source[]) {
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
      return path === undefined ? [] : { path, reader };
    });
  });
  return [...new Map(all.map((one) => [one.path, one])).values()];
}

/** Returns undefined if the task gets the file or all of its variables. @param path starts at the project's root */
export function dotenvRefusal(draft: Draft, path: string, start: string, reader?: Source): Advice | undefined {
  const { project, data, dataPlaces } = draft.inputs;
  const entry = project.scan.entries.findLast((one) => isAtOrBelow(path, one.path));
  const isDecided =
    project.has(path) || entry?.reason === 'excluded' || dataPlaces.some((top) => isAtOrBelow(path, top));
  const variables = variablesIn(draft, path);
  const needsFile = IGNORES_VARIABLES.test(reader?.text ?? '');
  const names = [...variables.keys()].filter((name) => needsFile || !isGiven(draft, name));
  if (isDecided || names.length === 0) return undefined;
  const without = relative(join(project.root, project.directory), join(project.root, path));
  const text = `${start} ${without}, which is not sent. It sets ${several(names, 20)}.`;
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
  const advice = {
    text,
    fix: `${fix} To store a secret first:`,
    refusal,
    remedy: 'secret-for-dotenv' as const,
    commands,
  };
  if (reader === undefined || needsFile) return advice;
  // No message shows a value, so the command takes the others from the shell.
  const env = names.filter((name) => !secrets.includes(name));
  const first =
    env.length > 0 ? ` For the command below, export ${several(env, 20)} with the values of that file.` : '';
  return {
    ...advice,
    fix: `${fix}${first} To store a secret first:`,
    changes: { secret: secrets, ...(env.length > 0 && { env }) },
  };
}
