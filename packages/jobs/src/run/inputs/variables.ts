/** Finds the variables of the user's shell that a task does not get, and the reads that the task cannot observe. */

import { existsSync } from 'node:fs';
import { isAbsolute, join, relative } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { isPlainSetting, mayBeSecretVariable } from '@synkti/core/text/credentials';
import type { Draft } from '../stages/draft.ts';
import { tableAt } from '../tables.ts';
import { USES_ZONE } from '../time-zone.ts';
import { isPython, type Source } from './code-text.ts';
import { type Mention, observesPython } from './mentions.ts';

/** Matches the variables that describe a machine, its terminal, or its network. A node has its own. */
const MACHINE_VARIABLE =
  /^((|MAN|INFO|PYTHON|CLASS|C|GO|NODE_|PKG_CONFIG_|\w*(LIBRARY|INCLUDE|PREFIX)_)PATH|HOME|USER(NAME)?|LOGNAME|(OLD)?PWD|SHELL|SHLVL|PS\d|_|TERM(_\w+)?|TMUX\w*|COLORTERM|LS_COLORS|COLUMNS|LINES|(NO|FORCE)_COLOR|(CUDA|JAVA)_HOME|EDITOR|PAGER|LESS|MAIL|LANG|LANGUAGE|TE?MP(DIR)?|HOSTNAME|DISPLAY|CI|VIRTUAL_ENV\w*|PYTHON(UNBUFFERED|DONTWRITEBYTECODE)|CUDA_VISIBLE_DEVICES|(OPENBLAS|GOTO|KMP|GOTOBLAS)_\w+|\w+_(THREADS|PROXY|proxy|CA_BUNDLE|CA_CERTS|CAINFO|CERTS?_FILE)|HF_HUB_\w*(TIMEOUT|XET)|(SYNKTI|AWS|CONDA|XDG|LC|SSH|SSL_CERT|PIP|UV)_\w+)$/;
/** Matches a name as shells, Make, JavaScript, Perl, and Hydra write it, or as a text beside `environ`, `getenv`, and the like. */
const NAMED_READ =
  /(?:(?<![\w)\]])\$(?!ENV\{)[{(]?|\benv[.:]|ENV\{)([A-Za-z]\w*)\b|(?:env|Env|ENV)(?:iron|_?var)?\b.{0,12}?\s*["'](\w+)["'](?!\]\s*=(?!=))|\{([^{}]*)\}\s*=\s*process\.env/g;
const COMPUTED_READ =
  /(environ(\.get)?|getenv|process\.env)\s*[[(]\s*(f["']|["']\w+["'] *\+|[a-zA-Z_][\w.]*[^"'\w])|\bdecouple\b|= *os\.environ$|(environ|getenv) as /m;
/** The task cannot tell which names a program takes from a copy of its variables. */
const COPY = /\benviron\.(items|keys|copy)\(|(dict\(|\*\*|for \w+ in )(os\.)?environ\b(?![.[])/;
const OVERRIDES = /(?<=(environ\b|env\w*\.update\()[^{}]{0,300}\{?[^{}]{0,300})["']\w+["']\s*:/g;

/** Guesses whether a variable holds a credential, from its name or from its value, such as a URL with a login or a query. */
export const isCredential = (name: string, value = ''): boolean =>
  (/TOKEN|KEY|SECRET|PASS|CREDENTIAL|WEBHOOK|COOKIE|PRIVATE|AUTH(?!OR$)|(^|_)(DSN|PWD|PAT)$/i.test(name) &&
    !/TOKENS|TOKENIZER|PASSES/i.test(name) &&
    !isPlainSetting(name, value)) ||
  /:\/\/.*[@?]/.test(value) ||
  mayBeSecretVariable(name, value);

/** Returns the names that a file can make of its literals, as in `getenv(key.upper())`, each with that file. */
export function capitalizedNames(sources: readonly Source[], mentions: readonly Mention[]): [string, string][] {
  const capitalizes = ({ text }: Source): boolean =>
    /\.upper\b|to_?upper|\.lower\b.*environ/i.test(text) && /environ|getenv|process\.env/i.test(text);
  if (!sources.some(capitalizes)) return [];
  return mentions.flatMap(({ text, file }) => (/^[a-z]\w+$/.test(text) ? [[text.toUpperCase(), file]] : []));
}

/** Returns a function that finds the file which reads a variable by a literal, or in a way that the task cannot observe. */
export function readerFinder(draft: Draft, sources: readonly Source[], mentions: readonly Mention[]) {
  const [names, prefixes] = [new Map<string, string>(), new Map<string, string>()];
  const isSeen = (source: Source): boolean =>
    observesPython(draft) && (isPython(source) || (/\.ya?ml$/.test(source.path) && source.text.includes('oc.env')));
  const takesAny = sources.some((one) => COPY.test(one.text) || (!isSeen(one) && COMPUTED_READ.test(one.text)));
  const copiers = sources.filter(({ text }) => COPY.test(text));
  for (const [name, file] of capitalizedNames(copiers, mentions)) names.set(name, file);
  const assigned = mentions.flatMap(({ use, text }) => (use === 'sets variable' ? text : []));
  for (const { use, text, file } of mentions) {
    if (use === 'reads variable' && !assigned.includes(text)) names.set(text, file);
    if (takesAny && /^[A-Z][A-Z\d_]*_\*?$/.test(text)) prefixes.set(text.replace('*', ''), file);
  }
  for (const source of sources) {
    const { path, text } = source;
    const add = (name: string): unknown => names.has(name) || names.set(name, path);
    // A script that sets a variable before its first use does not depend on the shell.
    const isOwn = (name: string): boolean =>
      new RegExp(`^(export |for |read |process\\.env\\.)?${name}( *:?=| in |(?<=read \\w+)$)(?!.*\\b${name}\\b)`).test(
        new RegExp(`^.*\\b${name}\\b.*`, 'm').exec(text)?.[0] ?? '',
      );
    const usesShell = /^[ \t]*!|\b(system|popen)\(|shell *= *True|["'](ba)?sh["']/m.test(text);
    const unseen = isSeen(source) ? (text.match(/\$\{?\w+/g) ?? []).filter(() => usesShell).join(' ') : text;
    for (const [, bare, quoted, list] of unseen.matchAll(NAMED_READ))
      for (const name of (bare ?? quoted ?? list)?.match(/\w+/g) ?? [])
        if (name in process.env && !isOwn(name)) add(name);
    // A key that follows a copy replaces its value, whereas any other can be a default that the copy replaces.
    if (takesAny)
      text
        .replace(OVERRIDES, '')
        .match(/(?<=["'])[A-Z][A-Z\d_]+(?=["'](?!\]\s*=[^=]))/g)
        ?.forEach(add);
    // Pydantic's settings, and others with a prefix, search a copy of the variables.
    for (const [, prefix = ''] of text.matchAll(/env(?:var)?_prefix\W{1,6}["'](\w+)/g))
      prefixes.set(prefix.toUpperCase(), path);
    for (const [, body = ''] of text.matchAll(/^class \w+\(.*BaseSettings.*\n((?:[ \t].*\n?|\n)*)/gm))
      for (const name of body.match(/(?<=^[ \t]+|(alias|env) *= *["'])\w+(?= *:|["'])/gm) ?? [])
        add(name.toUpperCase());
    if (isPython(source)) ['PYTHONHASHSEED', 'PYTHONOPTIMIZE'].forEach(add);
    if (USES_ZONE.test(text)) add('TZ');
  }
  return (name: string): string | undefined =>
    names.get(name) ?? [...prefixes].find(([one]) => name.startsWith(one))?.[1];
}

/** True if the task gets a variable, or its command sets it. */
export const isGiven = ({ inputs: { given }, provided, program, packages }: Draft, name: string): boolean =>
  [...['env', 'each', 'secrets'].map((key) => tableAt(given, key)), packages.variables ?? {}].some(
    (all) => name in all,
  ) ||
  provided.includes(name) ||
  program.command.some((word) => word.startsWith(`${name}=`));

export function undecidedVariables(draft: Draft): string[] {
  const names: string[] = [];
  for (const name in process.env) if (!MACHINE_VARIABLE.test(name) && !isGiven(draft, name)) names.push(name);
  return names.filter((name) => /^\w+$/.test(name)).sort();
}

/** Returns the value that a task needs. The project lies at another path there. */
export function passedValue({ inputs: { project } }: Draft, name: string): string {
  const value = process.env[name] ?? '';
  const isInside = isAbsolute(value) && isAtOrBelow(value, project.root);
  return isInside ? relative(join(project.root, project.directory), value) || '.' : value;
}

export function variableRefusal(draft: Draft, name: string, start: string): Advice {
  const text = `${start.replace(/use(s?)$/, 'read$1')} the variable ${name}, which your shell sets.`;
  const [note, value] = [{ text, refusal: { without: name } }, passedValue(draft, name)];
  if (isCredential(name, value) && !existsSync(value)) {
    const commands = [['synkti', 'secrets', 'set', name]];
    const fix = 'It may be a credential, so store it before you send it:';
    return { ...note, fix, remedy: 'pass-secret', commands, changes: { secret: [name] } };
  }
  return {
    ...note,
    remedy: 'pass-variables',
    changes: { env: [value === process.env[name] ? name : `${name}=${value}`] },
  };
}
