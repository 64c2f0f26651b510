/** Decides how the words of `synkti run` start a program: with Python, with R, as a notebook, or as they are. */

import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join, posix, relative, resolve, sep } from 'node:path';
import { passesAllArguments, topLevelOf } from '@synkti/core/tasks/resume-command';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { embeddedFile } from '@synkti/embedded';
import { Correctable } from './correction.ts';
import { foldersUpToRoot } from './dependencies/source.ts';
import type { Project } from './project.ts';
import { outerFolderContaining } from './surroundings.ts';
import { textsAt } from './tables.ts';

export interface Program {
  readonly command: readonly string[];
  /** The Python file or the notebook that the command runs, relative to the project's root. */
  readonly script?: string | undefined;
  /** The packages that the command needs to start, and its files for PYTHONPATH. */
  readonly tools?: readonly string[];
  readonly files?: Readonly<Record<string, string>>;
}

const LAUNCHER = /^(python[\d.]*|torchrun|accelerate|deepspeed|uv|Rscript)$/;
const NOTEBOOK_COMMAND = ['python', '-m', 'synkti_notebook'];

/** Returns the command without the words that run a notebook. */
export const withoutNotebookRunner = (words: readonly string[]): readonly string[] =>
  NOTEBOOK_COMMAND.every((word, at) => words[at] === word) ? words.slice(NOTEBOOK_COMMAND.length) : words;

/**
 * Returns the command that starts the user's words on a node, with an interpreter if the first word is a script or a
 * notebook.
 * @throws UserError
 */
export function readProgram(project: Project, words: readonly string[], isImage: boolean): Program {
  const [first = '', ...rest] = withoutNotebookRunner(words);
  if (first === '' && !isImage) throw new UserError('Specify a program, for example:\n  synkti run train.py');
  if (/\.(py|ipynb)$/.test(first) && !isOwnCommand(project, first)) {
    const script = requireSentScript(project, first);
    const word = project.fromDirectory(script).replace(/^-/, './-');
    return first.endsWith('.py')
      ? { command: ['python', word, ...rest], script }
      : notebookProgram(project, script, word, rest);
  }
  const isSent = (word: string): boolean => !posix.isAbsolute(word) && project.has(project.fromRoot(word));
  // An image can have Rscript as its entry point.
  if (!isImage && /\.(sh|[Rr])$/.test(first) && isSent(first)) {
    if (!first.endsWith('.sh') && !startsByShebang(project, first)) return { command: ['Rscript', ...words] };
    // A shell would look for the name only on PATH.
    return { command: [first.includes('/') ? first : `./${first}`, ...rest] };
  }
  const operand = /^python[\d.]*$/.test(first) ? pythonOperand(rest) : undefined;
  return {
    command: words,
    script: operand?.endsWith('.py') && isSent(operand) ? project.fromRoot(operand) : undefined,
  };
}

/** True if no file has this name, but the project's package installs a command with it. */
const isOwnCommand = (project: Project, word: string): boolean =>
  !existsSync(resolve(project.root, project.directory, word)) &&
  foldersUpToRoot(project).some(({ own }) => own?.commands.includes(word));

/** Refuses `--resume-args` for a notebook, and for a shell script that never looks at its arguments. @throws UserError */
export function refuseIgnoredArguments(project: Project, { command }: Program): void {
  if (
    command.some((word) => word.endsWith('.ipynb')) &&
    !command.some((word) => posix.basename(word) === 'papermill')
  ) {
    throw new UserError(
      'A notebook takes no arguments, so it would ignore --resume-args.\nLet it save with synkti.checkpoint instead.',
    );
  }
  const path = project.fromRoot(
    command.find((word) => !/^(env|(ba|da|z)?sh|-\w+|\w+=.*)$/.test(posix.basename(word))) ?? '',
  );
  const [file] = project.code(project.scan.files.filter((one) => one.path === path));
  const isShellScript = file !== undefined && (path.endsWith('.sh') || /^#!.*\b(ba|da|z)?sh\b/.test(file.text));
  if (!isShellScript || passesAllArguments(file.text) || /\$\{?[1-9]|\bgetopts\b/.test(topLevelOf(file.text))) return;
  throw new UserError(`${path} would ignore --resume-args.\nIn that script, add "$@" to the command that resumes.`);
}

/** Returns the first argument after Python's own flags, or undefined if Python runs a module or a text. */
function pythonOperand([word, ...rest]: readonly string[]): string | undefined {
  if (word === '--') return rest[0];
  if (word === undefined || !/^-./.test(word)) return word;
  // Flags can be joined, as in `-uW ignore`. The first one that takes a value gets the rest of the word, or the next word.
  const [, flag, value] = /^-[^-cmWX]*([cmWX])(.*)/s.exec(word) ?? [];
  if (flag === 'c' || flag === 'm') return undefined;
  return pythonOperand(value === '' || word === '--check-hash-based-pycs' ? rest.slice(1) : rest);
}

/**
 * True if a script starts by its own `#!` line. A node can start each sent file by its path, so the first line of
 * `./fit.R` counts even without the executable bit.
 */
function startsByShebang(project: Project, word: string): boolean {
  const source = join(project.root, project.fromRoot(word));
  const mayStart = word.includes('/') || (statSync(source).mode & 0o100) !== 0;
  return mayStart && /^#![^\r\n]*\n/.test(readFileSync(source, 'latin1'));
}

/** Returns the path of a script from the project's root. @throws UserError if it does not exist, or is not sent */
function requireSentScript(project: Project, word: string): string {
  const current = join(project.root, project.directory);
  const source = resolve(current, word);
  if (!existsSync(source)) throw new UserError(`${word} does not exist in ${current}.`);
  const script = relative(project.root, join(realpathSync(dirname(source)), basename(source))).replaceAll(sep, '/');
  if (project.has(script)) return script;
  if (!script.startsWith('../') && !project.scan.withReason('link').some(({ path }) => path === script)) {
    const file = project.fromDirectory('.synktiignore');
    throw new UserError(
      `${word} is ignored, so it would not be sent.\nAdd the line !/${script.replace(/\/.*/, '/')} to ${file}.`,
    );
  }
  const text = `${word} lies outside ${project.root}, and only that folder is sent.`;
  const wider = outerFolderContaining(project, realpathSync(source));
  if (wider !== undefined) throw new Correctable({ text, remedy: 'send-script-above', changes: { project: wider } });
  throw new UserError(`${text}\nRun it from the folder of its project.`);
}

/** Returns the program that runs a notebook, with the packages of its kernel. @throws UserError */
function notebookProgram(project: Project, script: string, word: string, args: readonly string[]): Program {
  if (args.length > 0) {
    throw new UserError(
      `A notebook takes no arguments, but it got ${args.map(shellWord).join(' ')}.\nA flag for Synkti goes before the notebook. To pass a value, use --env or --each, and read it from os.environ.`,
    );
  }
  const text = project.read(script);
  let language: string | undefined;
  try {
    [language] = textsAt(JSON.parse(text), 'metadata.kernelspec.language');
  } catch (error) {
    throw new UserError(`${word} is not valid JSON. Check it for a merge conflict, or save it again in Jupyter.`, {
      cause: error,
    });
  }
  return {
    command: [...NOTEBOOK_COMMAND, word],
    script,
    tools: ['nbclient', language === 'R' ? 'conda:r-irkernel' : 'ipykernel'],
    files: { 'synkti_notebook.py': embeddedFile('run-notebook.py') },
  };
}

/**
 * Returns the script that an interpreter or a launcher in the command starts, also behind a wrapper such as `./env.sh`. A
 * module counts as its file. The path is relative to the program's directory.
 */
export function launchedScript(words: readonly string[]): string | undefined {
  const command = withoutNotebookRunner(words);
  const launcher = command.findIndex((word) => LAUNCHER.test(posix.basename(word)));
  const at = command.findIndex((word, index) => index > launcher && /^(-m|--module|[^\s=]+\.(py|[Rr]))$/.test(word));
  const [word, module = ''] = launcher < 0 || at < 0 ? [] : command.slice(at);
  if (word !== '-m' && word !== '--module') return word && posix.normalize(word);
  return /^[\w.]+$/.test(module) ? `${module.replaceAll('.', '/')}.py` : undefined;
}

/**
 * Returns a text that is equal for two commands whose first script is the same, whatever its arguments are. Without a
 * script or a module, it compares the directory and the words before the first long flag.
 */
export function scriptIdentity(words: readonly string[], directory: string): string {
  const command = withoutNotebookRunner(words);
  const file = command.findIndex((word) => /^[^\s=]+\.(py|ipynb|sh|[Rr])$/.test(word));
  const module = /^(python[\d.]*|torchrun)$/.test(command[0] ?? '') ? command.indexOf('-m') : -1;
  // The file after a module can be its configuration, or the script that it launches.
  const parts = [
    ...(module > 0 && (file < 0 || module < file) ? [directory, command[module + 1]] : []),
    ...(file < 0 ? [] : [posix.join(directory, command[file] ?? '')]),
  ];
  const firstFlag = command.findIndex((word) => word.startsWith('--'));
  return JSON.stringify(
    parts.length > 0 ? parts : [directory, ...(firstFlag < 0 ? command : command.slice(0, firstFlag))],
  );
}
