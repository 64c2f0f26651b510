/** Environment variables that the user passes to the service. */
import { basename } from 'node:path';
import { readText } from '@synkti/client/terminal';
import { UserError } from '@synkti/core/text/user-error';
import { readVariable } from '@synkti/core/text/values';
import { parseVariables, withoutComment } from '@synkti/user-files';
import type { Flags } from '../flags.ts';

type Variables = Readonly<Record<string, string | undefined>>;

/** Variables that the rehearsal sets. A service without the right port or endpoint cannot run. */
const RESERVED = /^(HOST|PORT|(AWS|EMULATOR|SYNKTI)_.*)$/;

/** Flags override the file. `report` prints one line for each kind of variable that the file cannot set. @throws UserError */
export function readEnvironment(
  { env = [], envFile }: Flags,
  shell: Variables,
  report: (text: string) => void = () => {},
): Record<string, string> {
  const variables = envFile === undefined ? {} : readFile(envFile, shell, report);
  for (const text of env) {
    const [name, given] = readVariable(text);
    if (RESERVED.test(name)) throw new UserError(`Cannot set ${name} with --env, because the rehearsal sets it.`);
    const value = given ?? shell[name];
    if (value === undefined) {
      throw new UserError(`--env ${name}: your shell has no variable ${name}. Export it, or use --env ${name}=VALUE.`);
    }
    variables[name] = value;
  }
  return variables;
}

function readFile(path: string, shell: Variables, report: (text: string) => void): Record<string, string> {
  const file = basename(path);
  const [reserved, missing]: [string[], string[]] = [[], []];
  const variables: Record<string, string> = {};
  for (const [name, given] of parseVariables(readText(path, '--env-file', withoutComment), file, report)) {
    const value = given ?? shell[name];
    if (RESERVED.test(name)) reserved.push(name);
    else if (value === undefined) missing.push(name);
    else variables[name] = value;
  }
  if (reserved.length > 0) report(`${file}: the rehearsal sets its own ${reserved.join(', ')}.`);
  if (missing.length > 0) report(`${file}: no value for ${missing.join(', ')}, in the file or in your shell.`);
  return variables;
}

/** Variables of terminals, desktops, and package managers, which services do not read. */
const OF_THE_SHELL = new RegExp(
  `^(${[
    '_|PATH|HOME|PWD|OLDPWD|SHLVL|SHELL|USER|LOGNAME|HOSTNAME|MAIL|EDITOR|VISUAL|PAGER|DISPLAY|COLORTERM|INIT_CWD|CI',
    'NODE|TMPDIR|WINDOWID|XAUTHORITY|MANPATH|INFOPATH|LS_COLORS|LSCOLORS|NO_COLOR|FORCE_COLOR|LANG|LANGUAGE|PS1',
    '(BASH|COLOR|DBUS|DESKTOP|GDM|GNOME|GPG|GTK|HIST|ITERM|LC|LESS|NVM|PYENV|QT|SSH|TERM|TMUX|VSCODE|WAYLAND|WSL|XDG|XPC)_?.*',
    '(npm|pnpm|yarn)_.*',
  ].join('|')})$`,
);

/**
 * Returns the names of the variables in the user's shell that the service does not receive. Names in the sources of the
 * service are first.
 */
export function variablesNotPassed(shell: Variables, passed: Variables, sources: string): string[] {
  const names = Object.keys(shell)
    .filter((name) => passed[name] === undefined && !OF_THE_SHELL.test(name) && !RESERVED.test(name))
    .sort();
  const words = names.filter((name) => /^\w+$/.test(name));
  const used = new Set(words.length === 0 ? [] : sources.match(new RegExp(`\\b(${words.join('|')})\\b`, 'g')));
  return [...names.filter((name) => used.has(name)), ...names.filter((name) => !used.has(name))];
}

const MAX_NAMES = 20;

/** Null: all variables were passed. */
export function notPassedText(names: readonly string[]): string | null {
  if (names.length === 0) return null;
  const more = names.length > MAX_NAMES ? ` and ${names.length - MAX_NAMES} more` : '';
  return `The service does not receive these variables of your shell: ${names.slice(0, MAX_NAMES).join(', ')}${more}. To pass one, add --env NAME.`;
}
