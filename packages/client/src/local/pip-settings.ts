/**
 * Reads where the user's pip gets its packages, by the rules of https://pip.pypa.io/en/stable/topics/configuration/.
 * Asking pip would delay each submission, and the environments of uv have no pip.
 */
import { existsSync, readFileSync } from 'node:fs';
import { delimiter, dirname, join, resolve } from 'node:path';

/** Other options, such as `user` or `target`, would put packages where tasks do not look. */
const PLACES = ['index-url', 'extra-index-url', 'find-links'];
const FILES = ['cert', 'client-cert'];
const OTHERS = ['no-index', 'trusted-host', 'proxy', 'keyring-provider'];

/** Like pip, this skips a file that it cannot read. */
export function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

/** Tasks have another working folder and another home folder. */
export const absolute = (place: string, home: string, base = '.'): string =>
  /^[a-z+]+:/i.test(place)
    ? place
    : resolve(
        base,
        place.replace(/^~(?=\/|$)/, () => home),
      );

/** A later file overrides an earlier one. */
function filesOf(env: NodeJS.ProcessEnv, home: string, python: string | undefined): string[] {
  const { PIP_CONFIG_FILE: named = '', PATH = '' } = env;
  if (named === '/dev/null') return [];
  const support = '/Library/Application Support';
  const [system, user] =
    process.platform === 'darwin'
      ? [[join(support, 'pip')], join(home, existsSync(join(home, support, 'pip')) ? support : '.config')]
      : [
          [...(env.XDG_CONFIG_DIRS || '/etc/xdg').split(delimiter).map((one) => join(one, 'pip')), '/etc'],
          env.XDG_CONFIG_HOME || join(home, '.config'),
        ];
  const program =
    python ??
    PATH.split(delimiter)
      .map((one) => join(one, 'python3'))
      .find((one) => existsSync(one));
  const folders = [
    ...system,
    ...(existsSync(named) ? [] : [join(home, '.pip'), join(user, 'pip')]),
    ...(program === undefined ? [] : [dirname(dirname(program))]),
  ];
  return [...folders.map((folder) => join(folder, 'pip.conf')), named];
}

/** Returns the values by `section.option`. A line that is indented further than its option continues the value. */
function parseIni(text: string): Map<string, string> {
  const values = new Map<string, string>();
  let [section, key, depth] = ['', '', 0];
  for (const whole of text.split('\n')) {
    const [line, indent] = [whole.trim(), whole.search(/\S/)];
    if (/^($|[#;])/.test(line)) continue;
    if (key !== '' && indent > depth) values.set(key, `${values.get(key)} ${line}`.trim());
    else if (line.startsWith('[')) [section, key] = [line.slice(1, line.lastIndexOf(']')), ''];
    else {
      const [, name = '', value = ''] = /^(?:--)?(.*?)\s*[=:]\s*(.*)/.exec(line) ?? [];
      [key, depth] = [`${section}.${name.toLowerCase().replaceAll('_', '-')}`, indent];
      values.set(key, value);
    }
  }
  return values;
}

/** @param python the interpreter whose environment can have a pip.conf, if it is not the one on the PATH */
export function pipVariables(env: NodeJS.ProcessEnv, home: string, python?: string): Record<string, string> {
  const values = new Map(filesOf(env, home, python).flatMap((path) => [...parseIni(textOf(path))]));
  const variables: Record<string, string> = {};
  for (const option of [...PLACES, ...FILES, ...OTHERS]) {
    const name = `PIP_${option.toUpperCase().replaceAll('-', '_')}`;
    const value = env[name]?.trim() || values.get(`install.${option}`) || values.get(`global.${option}`);
    if (!value) continue;
    const places = PLACES.includes(option) ? value.split(/\s+/) : [value];
    variables[name] = OTHERS.includes(option) ? value : places.map((one) => absolute(one, home)).join(' ');
  }
  return variables;
}
