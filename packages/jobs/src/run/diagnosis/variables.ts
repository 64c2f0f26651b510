/** Advice on the variables of the user's shell, which a task does not get. It never shows a value. */

import { existsSync } from 'node:fs';
import { isAbsolute, join, relative } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { secretsOfTask } from '@synkti/core/tasks/cluster-secrets';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { mayBeSecretVariable } from '@synkti/core/text/credentials';
import { several } from '@synkti/core/text/format';
import { entryFiles, thirdPartyImports } from '../dependencies/imports.ts';
import { USES_ZONE } from '../time-zone.ts';
import { isWaived } from '../waivers.ts';
import type { Source } from './code-text.ts';
import { type FailureRule, lastMatch, type PlannedRun, type PreflightCheck } from './rule.ts';

/** Matches the variables that describe a machine or a terminal. A node has its own. */
const MACHINE_VARIABLE =
  /^(\w*PATH|HOME|USER|LOGNAME|(OLD)?PWD|SHELL|SHLVL|PS\d|_|TERM|COLORTERM|COLUMNS|LINES|(NO|FORCE)_COLOR|(CUDA|JAVA)_HOME|EDITOR|PAGER|LESS|MAIL|LANG|LANGUAGE|TMPDIR|HOSTNAME|DISPLAY|CI|VIRTUAL_ENV|PYTHON(UNBUFFERED|DONTWRITEBYTECODE)|CUDA_VISIBLE_DEVICES|\w+_(THREADS|PROXY|proxy)|(SYNKTI|AWS|CONDA|XDG|LC|SSH)_\w+)$/;

/** The variables that libraries read. Each counts only if the program or its packages name the library. */
const LIBRARY_VARIABLES: readonly (readonly [variable: RegExp, library: RegExp])[] = [
  [/^(PYTHON(HASHSEED|OPTIMIZE)|TZ)$/, /^/],
  [/^(XLA|JAX)_/, /jax|tensorflow|flax/],
  [/^CUBLAS_WORKSPACE_CONFIG$/, /torch/],
  [/^(DO_NOT_TRACK|(HF|TRANSFORMERS)_\w*(OFFLINE|TELEMETRY))$/, /huggingface|transformers|datasets|diffusers|vllm/],
  ...['keras', 'mlflow', 'wandb', 'dbt', 'dvc'].map(
    (name) => [new RegExp(`^${name}_`, 'i'), new RegExp(name)] as const,
  ),
];

/**
 * Most libraries start their variables with their own name, or with its first word, as `slack-sdk` does. These are the
 * further prefixes of popular ones.
 */
const OTHER_PREFIXES: readonly (readonly [library: RegExp, prefixes: string])[] = [
  [/^(py)?torch$/, 'TORCH PYTORCH TORCHINDUCTOR TORCHDYNAMO NVIDIA NCCL CUDNN'],
  [/^tensorflow$/, 'TF NVIDIA'],
  [/^jax$/, 'NVIDIA'],
  [/^(huggingface|transformers|datasets|diffusers)$/, 'HF TOKENIZERS'],
  [/^(numpy|scipy)$/, 'NPY OPENBLAS MKL'],
  [/^scikit$/, 'SKLEARN'],
];
/** Matches the variables that have a package's name, but belong to another tool, or only concern this machine. */
const TOOL_VARIABLE =
  /^((PYTHON|PY|PIP|UV|POETRY|PDM|PIXI|PIPENV|VIRTUALENV|SETUPTOOLS|TOX|NOX|TERM|DBUS|GIT|TF_(CLI|VAR))_\w+|\w+_(CA_BUNDLE|CA_CERTS|CERT_FILE)|NVIDIA_(VISIBLE_DEVICES|DRIVER_\w+|REQUIRE_\w+|PRODUCT_NAME))$/;

/** Returns a function that tells whether a variable starts with the name of a package that the task gets or imports. */
function packagePrefixTest({ project, wanted, draft }: PlannedRun): (name: string) => boolean {
  const names = [...(draft.packages.names ?? []), ...thirdPartyImports(project, entryFiles(project, wanted))];
  const words = names.map((name) =>
    name
      .toLowerCase()
      .replace(/^(python|r)-/, '')
      .replace(/[-_.].*/, ''),
  );
  const others = OTHER_PREFIXES.flatMap(([library, all]) =>
    words.some((word) => library.test(word)) ? all.split(' ') : [],
  );
  const prefixes = new Set([...words.map((word) => word.toUpperCase()), ...others]);
  return (name) => prefixes.has(/^([A-Z\d]+)_/.exec(name)?.[1] ?? '_') && !TOOL_VARIABLE.test(name);
}

/** Matches a name as shells, Make, JavaScript, Perl, and Hydra write it, or as a text beside `environ`, `getenv`, and the like. */
const NAMED_READ =
  /(?:(?<![\w)\]])\$(?!ENV\{)[{(]?|\benv[.:]|ENV\{)([A-Za-z]\w*)\b|(?:env|Env|ENV)(?:iron|_?var)?(_prefix)?\b.{0,12}?\s*["'](\w+)(["']\]\s*=(?!=))?|["'](\w+)["'] (?:not )?in (?:os\.)?environ/g;
/** Matches code that computes the names which it reads. */
const COMPUTED_READ =
  /(environ(\.get)?|getenv|process\.env)\s*[[(]\s*[a-zA-Z_][\w.]*[^"'\w]|\bfrom decouple\b|\b(environ|getenv) as \w|\benviron\.(items|copy)\(|dict\(os\.environ/;

/** Guesses whether a variable holds a credential, from its name or from its value, such as a URL with a login or a query. */
export const isCredential = (name: string, value = ''): boolean =>
  (/TOKEN|KEY|SECRET|PASS|CREDENTIAL|WEBHOOK|COOKIE|PRIVATE|AUTH(?!OR$)|(^|_)(DSN|PWD|PAT)$/i.test(name) &&
    !/TOKENS|TOKENIZER|PASSES/i.test(name)) ||
  /:\/\/.*[@?]/.test(value) ||
  mayBeSecretVariable(name, value);

/** Returns a function that tells whether a file reads a variable from its environment. */
function readTest({ path, text, hasQuotes }: Source, isComputed: boolean): (name: string) => boolean {
  const [names, prefixes] = [new Set<string>(), new Set<string>()];
  for (const [, bare, isPrefix, quoted = '', isAssigned, tested] of text.matchAll(NAMED_READ)) {
    if (isPrefix || /[A-Z]_$/.test(quoted)) prefixes.add(quoted.toUpperCase());
    else if (isAssigned === undefined) names.add(bare ?? tested ?? quoted);
  }
  for (const [, list = ''] of text.matchAll(/\{([^{}]*)\}\s*=\s*process\.env/g))
    for (const name of list.match(/\w+/g) ?? []) names.add(name);
  for (const [, body = ''] of text.matchAll(/^class \w+\(.*BaseSettings.*\n((?:[ \t].*\n?|\n)*)/gm))
    for (const name of body.match(/(?<=^[ \t]+|alias *= *["'])\w+(?= *:|["'])/gm) ?? []) names.add(name.toUpperCase());
  if (isComputed) {
    for (const [, name = ''] of text.matchAll(/["']([A-Z][A-Z\d_]+)["'](?!\]\s*=[^=])/g)) names.add(name);
    for (const [, prefix = ''] of text.matchAll(/startswith\(["']([A-Z][A-Z\d]*_)["']/g)) prefixes.add(prefix);
  }
  if (/\.(py|ipynb)$/.test(path)) names.add('PYTHONHASHSEED').add('PYTHONOPTIMIZE');
  if (USES_ZONE.test(text)) names.add('TZ');
  // A script that sets a variable before its first use does not depend on the shell.
  const isOwn = (name: string): boolean => {
    const [line = ''] = new RegExp(`^.*\\b${name}\\b.*`, 'm').exec(text) ?? [];
    const sets = hasQuotes
      ? `^(os\\.environ\\[.${name}.\\]|process\\.env\\.${name}) *=(?!=|[^;]*\\b${name}\\b)`
      : `^(export |for |read )?${name}( *:?=| in |$)(?!.*\\b${name}\\b)`;
    return new RegExp(sets).test(line);
  };
  return (name) => (names.has(name) && !isOwn(name)) || [...prefixes].some((prefix) => name.startsWith(prefix));
}

/** Returns a function that tells whether the task gets a variable, or its command sets it. */
export function givenVariableTest({ task, command, draft }: PlannedRun): (name: string) => boolean {
  const given = { ...task.environment, ...task.each, ...secretsOfTask(task) };
  return (name) =>
    name in given || draft.provided.includes(name) || command.some((word) => word.startsWith(`${name}=`));
}

/** Returns the variables of the shell on which the user has not decided. */
function undecidedVariables(planned: PlannedRun): string[] {
  const isGiven = givenVariableTest(planned);
  return Object.keys(planned.env)
    .filter((name) => !MACHINE_VARIABLE.test(name) && !isGiven(name) && !isWaived(planned.wanted.without, name))
    .sort();
}

/** Returns those of them that the program reads, each with the file that does. */
export function missedVariables(planned: PlannedRun): Map<string, string> {
  const isComputed = planned.sources.some(({ text }) => COMPUTED_READ.test(text));
  const tests = planned.sources.map((one) => [one.path || 'the command', readTest(one, isComputed)] as const);
  return new Map(
    undecidedVariables(planned).flatMap((name) => {
      const reader = tests.find(([, reads]) => reads(name))?.[0];
      return reader === undefined ? [] : [[name, reader] as const];
    }),
  );
}

/** Returns the value that a task needs. The project lies at another path there. */
export function passedValue({ env, project: { root, directory } }: PlannedRun, name: string): string {
  const value = env[name] ?? '';
  return isAbsolute(value) && isAtOrBelow(value, root) ? relative(join(root, directory), value) || '.' : value;
}

function refusalOf(planned: PlannedRun, name: string, reader: string): Advice {
  const note = { text: `${reader} reads the variable ${name}, which your shell sets.`, refusal: { without: name } };
  const value = passedValue(planned, name);
  if (isCredential(name, value) && !existsSync(value)) {
    const commands = [['synkti', 'secrets', 'set', name]];
    const fix = 'It may be a credential, so store it before you send it:';
    return { ...note, fix, remedy: 'pass-secret', commands, changes: { secret: [name] } };
  }
  return {
    ...note,
    remedy: 'pass-variables',
    changes: { env: [value === planned.env[name] ? name : `${name}=${value}`] },
  };
}

/**
 * Refuses the variables of the user's shell that the program reads, because with a default for one it succeeds with
 * another result. Those that only a library or another file of the project may read get a note.
 */
export const checkUnsentVariables: PreflightCheck = (planned) => {
  const { command, code, draft, wanted } = planned;
  const missed = missedVariables(planned);
  const files = code.filter(({ path }) => !path.startsWith('.'));
  const tests = files.map((one) => readTest({ ...one, hasQuotes: true }, false));
  const lists = Object.entries(draft.packages.files).flatMap(([path, text]) => (path.endsWith('.py') ? [] : text));
  const texts = [command.join(' '), ...files.map(({ text }) => text), ...lists];
  const hasPrefix = packagePrefixTest(planned);
  const mayBeRead = (name: string): boolean =>
    hasPrefix(name) ||
    tests.some((reads) => reads(name)) ||
    LIBRARY_VARIABLES.some(([own, library]) => own.test(name) && texts.some((text) => library.test(text)));
  const guessed = undecidedVariables(planned).filter((name) => !missed.has(name) && mayBeRead(name));
  const note = {
    text: `the program may read these environment variables, which are not passed to the task: ${several(guessed, 20)}.`,
    fix: `To pass one, use ${wanted.isFlags ? '--env NAME, or --secret NAME' : 'env, or secrets'} for a credential.`,
    isRepeated: true,
  };
  return [
    ...[...missed].map(([name, reader]) => refusalOf(planned, name, reader)),
    ...(guessed.length > 0 ? [note] : []),
  ];
};

/** Explains an error about a variable that the user's shell has, but the task does not. */
export const explainMissingVariable: FailureRule = ({ tail, env, task }) => {
  const name = lastMatch(
    tail,
    /KeyError: '([A-Z]\w+)'$|\b([A-Z]\w+): (?:unbound variable|parameter (?:null or )?not set)|[Vv]ariable '?([A-Z]\w+)/gm,
  );
  if (name === undefined || env[name] === undefined || name in task.environment) return null;
  const text = `The task does not get the variables of your shell, such as ${name}.`;
  if (!isCredential(name, env[name])) return { text, remedy: 'pass-missing-variable', changes: { env: [name] } };
  return {
    text,
    fix: `Add --secret ${name} after you have stored it:`,
    remedy: 'store-secret',
    commands: [['synkti', 'secrets', 'set', name]],
  };
};
