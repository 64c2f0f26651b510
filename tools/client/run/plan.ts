/**
 * Turns a folder and a command into an ordinary task, for `synkti run` and for the Python API. It prints nothing and
 * changes nothing.
 */
import { existsSync, realpathSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, posix, relative, resolve, sep } from 'node:path';
import type { Room } from '../../../aws/tasks/room.js';
import { VARIABLE } from '../../../core/spec/secrets.js';
import { isAtOrBelow } from '../../../core/tasks/queue/files/file-names.js';
import { checkpointPathOf } from '../../../core/tasks/queue/files/task-folders.js';
import type { TaskSpec } from '../../../core/tasks/queue/task.js';
import { countText, several } from '../../../core/text/format.js';
import { shellWord } from '../../../core/text/split-command.js';
import { UserError } from '../../../core/text/user-error.js';
import { embeddedFile } from '../../embedded/files.js';
import { OWN_FOLDER, PRIVATE_CHECKPOINT, START } from '../tasks/run-layout.js';
import { readRunOptions } from '../tasks/run-options.js';
import { projectSubmission, type Submission, type Submitter } from '../tasks/submission.js';
import { ALL_FLAGS } from '../tasks/task-flags.js';
import { emptyFolders } from '../tasks/workdir.js';
import { type Table, tableAt, textsAt } from './own-package.js';
import { type Packages, planPackages } from './packages.js';
import { Project } from './project.js';
import { DEFAULT_RESOURCES, fitted, resourcesText } from './resources.js';

type Files = Readonly<Record<string, string | Buffer>>;

export interface RunRequest extends Submitter {
  readonly folder: string;
  /** If the first word ends in `.py`, Python runs it. */
  readonly command: readonly string[];
  /**
   * The other keys of a line in a task file. Null turns a default of `run` off, as in `output: null`. A `checkpoint`
   * without a folder, such as `{}`, gets the private one.
   */
  readonly fields?: Table;
  /** Requirements of pip, in place of the project's files. */
  readonly requirements?: readonly string[] | undefined;
  /** The Python of the calling program. */
  readonly interpreter?: string | undefined;
  /** More files for PYTHONPATH, by their relative paths. The setup does not depend on them. */
  readonly files?: Files;
}

export interface RunPlan {
  /** It has one task or array, and the notes for the user. */
  readonly submission: Submission;
  readonly task: TaskSpec;
  readonly requiredPython: string | undefined;
  readonly expectedPython: Packages['expectedPython'];
  /** What was chosen, in a few words each. */
  readonly choices: Readonly<Record<'program' | 'packages' | 'resources' | 'interruption', string>>;
}

/** The files that each task can import. */
const libraryFiles = (): Files =>
  Object.fromEntries(
    (['__init__', '_errors', '_report', 'checkpoint'] as const).map((name) => [
      `synkti/${name}.py`,
      embeddedFile(`synkti-${name}.py`),
    ]),
  );

const CHECKPOINT_MODULE =
  /\bsynkti\.checkpoint\b|\bfrom\s+synkti\s+import\s+(\([^)]{0,500}|.{0,200})\bcheckpoint\b|\bimport\s+synkti\s+as\s+(\w+)\b[\s\S]*\b\2\.checkpoint\b/;
const FROM_IMAGE: Packages = { text: 'those of the image', fields: {}, files: {}, roots: [], notes: [] };

/** @param room the result of `roomOf`. Without it, the default resources are not lowered. @throws UserError */
export async function planRun(request: RunRequest, room?: Room): Promise<RunPlan> {
  const { options, given } = readRunOptions(request.fields);
  if (given.setupFiles != null && given.setup == null) throw new UserError('--setup-file requires --setup.');
  const [named] = [...textsAt(given, 'checkpoint'), ...textsAt(given, 'checkpoint.folder')];
  const project = new Project(
    options.project ?? request.folder,
    named && posix.normalize(named).replace(/\/$/, ''),
    request.folder,
  );
  const isImage = given.image != null;
  const { command, script } = readCommand(project, request.command, isImage);
  const { requirements, interpreter, isFlags = false } = request;
  const wanted = { ...options, script, requirements, interpreter, isFlags, tools: [], hasSetup: given.setup != null };
  const packages = isImage ? FROM_IMAGE : await planPackages(project, wanted, given);
  // The variable would replace that of the image, so only code that needs it gets it.
  const hasPath = isImage && (request.files ?? project.findInCode(/\b(import|from) synkti\b/)) !== undefined;
  const line = {
    ...DEFAULT_RESOURCES,
    retries: 0,
    output: '.',
    ...given,
    ...packages.fields,
    ...(hasPath && { env: { PYTHONPATH: `/synkti/work/${OWN_FOLDER}/lib`, ...tableAt(given, 'env') } }),
    // The activation scripts of conda's packages are written for bash.
    ...(isImage ? { args: command } : { command: [packages.isConda ? 'bash' : 'sh', START, ...command] }),
    checkpoint: named === undefined ? privateCheckpoint(project, command, given) : given.checkpoint,
    workdir: options.project ?? request.folder,
  };
  const library = Object.entries({ ...libraryFiles(), ...request.files }).map(([path, body]) => [`lib/${path}`, body]);
  const files: Files = {
    ...packages.files,
    ...Object.fromEntries(library),
    'start.sh': embeddedFile('run-start.sh'),
    'project.sh': projectScript(project, packages, textsAt(given, 'data')),
  };
  const added = Object.entries(files).map(([path, body]) => ({
    path: `${OWN_FOLDER}/${path}`,
    bytes: Buffer.from(body),
  }));
  const word = script ?? command[0] ?? String(given.image);
  const parsed = projectSubmission(line, word, { select: project.select, added }, request);
  const wished = parsed.tasks[0] as TaskSpec;
  const task = room === undefined ? wished : fitted(wished, given, room);
  const isLowered = task.cpus !== wished.cpus || task.memoryMiB !== wished.memoryMiB;
  const retries = task.retries === 0 ? 'no retry' : countText(task.retries, 'retry', 'retries');
  const notes = new Set([
    ...project.notes,
    ...packages.notes,
    ...(request.isFlags ? lateFlagNotes(project, command, script) : []),
    ...outsideNotes(project, command),
    ...(script === undefined ? [] : unreadVariableNotes(project, command, task)),
    ...markerNotes(project, command, task, request.files),
    ...parsed.notes,
  ]);
  // The note on a virtual environment advises a setup, which is of use only to a task without one.
  const unnamed = { emptyFolders: [], ...(task.workdir?.setup !== undefined && { environments: [] }) };
  const folders = parsed.folders.map((one) => (isImage ? one : { ...one, ...unnamed }));
  return {
    submission: { ...parsed, tasks: [task], notes, folders },
    task,
    requiredPython: packages.python,
    expectedPython: packages.expectedPython,
    choices: {
      program: [...textsAt(given, 'image'), ...command].map(shellWord).join(' '),
      packages: packages.text,
      resources: `${resourcesText(task)}${isLowered ? ' (no node holds more)' : ''}; ${retries} after a failure`,
      interruption: interruptionText(task),
    },
  };
}

interface Program {
  readonly command: readonly string[];
  /** The project's Python file that the command runs. */
  readonly script?: string | undefined;
}

function readCommand(project: Project, words: readonly string[], isImage: boolean): Program {
  const [first = '', ...rest] = words;
  if (first === '' && !isImage) throw new UserError('Name a program, for example: synkti run train.py');
  if (!first.endsWith('.py')) {
    const operand = /^python[\d.]*$/.test(first) ? rest.find((word) => !/^-[^cm]/.test(word)) : undefined;
    // A shell would look for the name only on PATH.
    const command = !isImage && /^[^/]+\.sh$/.test(first) && project.has(first) ? [`./${first}`, ...rest] : words;
    return { command, script: operand?.endsWith('.py') && project.has(operand) ? operand : undefined };
  }
  const source = resolve(project.root, first);
  if (!existsSync(source)) throw new UserError(`${first} does not exist in ${project.root}.`);
  const script = relative(project.root, join(realpathSync(dirname(source)), basename(source))).replaceAll(sep, '/');
  if (project.has(script)) return { command: ['python', script.replace(/^-/, './-'), ...rest], script };
  throw new UserError(
    script.startsWith('../') || project.selection.skipped.includes(script)
      ? `${first} lies outside ${project.root}, and only that folder is sent.\nRun it from the folder of its project.`
      : `${first} is ignored, so it would not be sent.\nAdd the line !/${script.replace(/\/.*/, '/')} to .synktiignore.`,
  );
}

function privateCheckpoint(project: Project, command: readonly string[], { checkpoint, suspend }: Table): unknown {
  if (typeof checkpoint === 'object') return checkpoint && { ...checkpoint, folder: PRIVATE_CHECKPOINT };
  if (checkpoint !== undefined || suspend === true) return checkpoint;
  return usesCheckpoints(project, command, 'SYNKTI_CHECKPOINT_DIR') ? PRIVATE_CHECKPOINT : undefined;
}

/** True if one of the texts or the project's code names this variable, or `synkti.checkpoint`, which reads it. */
function usesCheckpoints(project: Project, texts: readonly string[], variable: string): boolean {
  const use = new RegExp(`${variable}|${CHECKPOINT_MODULE.source}`);
  return use.test(texts.join(' ')) || project.findInCode(use) !== undefined;
}

/** An archive has no empty folders, but a program that writes into one expects it. */
function projectScript({ root, selection }: Project, { roots, variables = {} }: Packages, data: string[]): string {
  const tops = emptyFolders(selection.folders, selection.files);
  const isData = (path: string): boolean => data.some((one) => isAtOrBelow(path, relative(root, resolve(one))));
  // Hidden folders are the caches of tools, which come and go, and would change the archive.
  const empty = selection.folders.filter(
    (path) => tops.some((top) => `${path}/`.startsWith(top)) && !isData(path) && !/(^|\/)(\.|__pycache__)/.test(path),
  );
  const lines = [
    ...[...new Set(roots)].map((path) => `PYTHONPATH=$PYTHONPATH:$PWD${path === '.' ? '' : shellWord(`/${path}`)}`),
    ...Object.entries(variables)
      .filter(([name]) => VARIABLE.test(name))
      .map(([name, value]) => `[ -n "\${${name}+set}" ] || export ${name}=${shellWord(String(value))}`),
    ...(empty.length === 0 ? [] : [`mkdir -p -- ${empty.map(shellWord).join(' ')} 2>/dev/null`]),
  ];
  return `${lines.join('\n')}\n`;
}

/** `run train.py --local` would run in AWS. A flag that the code knows is most likely meant for it. */
function lateFlagNotes(project: Project, command: readonly string[], script: string | undefined): string[] {
  const ours = ['--local', '--dry-run', '--cluster', ...ALL_FLAGS.map(([usage]) => usage.split(' ')[0])];
  const late = command
    .map((word) => word.replace(/=.*/s, ''))
    .filter((word) => ours.includes(word) && project.findInCode(new RegExp(`${word}\\b`)) === undefined);
  if (script === undefined || late.length === 0) return [];
  return [`${script} gets ${several(late)}. A flag for Synkti goes before the program.`];
}

/** A script that takes only arguments gives the same result for each value of a sweep. */
function unreadVariableNotes(project: Project, command: readonly string[], { each = {} }: TaskSpec): string[] {
  const unread = Object.keys(each).filter((name) => {
    const use = new RegExp(`(\\$\\{?|env\\w*.{0,12}?\\s*["':])${name}\\b`);
    return !use.test(command.join(' ')) && project.findInCode(use) === undefined;
  });
  if (unread.length === 0) return [];
  const flags = unread.map((name) => `--${name.toLowerCase().replaceAll('_', '-')} "$${name}"`);
  const line = shellWord([...command.map(shellWord), ...flags].join(' '));
  return [
    `your code does not seem to read ${several(unread)} from its environment, so all tasks may do the same. To pass arguments, use a program such as:\n  sh -c ${line}`,
  ];
}

/** After the failure, it is too late to learn of the marker. A private folder can be marked by code that is not the project's. */
function markerNotes(project: Project, command: readonly string[], task: TaskSpec, added: Files = {}): string[] {
  const folder = checkpointPathOf(task);
  if (folder === undefined || folder === PRIVATE_CHECKPOINT || task.suspend === true) return [];
  // An Executor adds the code that marks its saves.
  const texts = [...command, ...Object.values(added).map(String)];
  if (usesCheckpoints(project, texts, 'SYNKTI_CHECKPOINT_MARKER')) return [];
  return [
    'your code does not seem to mark its saves, so --continue can lack the last ones after a failure. See docs/checkpoints.md.',
  ];
}

/** Such a command can work with `--local`, and then fail in AWS. */
function outsideNotes({ root }: Project, command: readonly string[]): string[] {
  const paths = command
    .map((word) => word.replace(/^--?[\w-]+=/, ''))
    .filter(
      (path) => (isAbsolute(path) || path.startsWith('../')) && !/^\/($|dev\/|proc\/|bin\/|usr\/|tmp\/?$)/.test(path),
    )

    // A file that the program is to write does not exist yet.
    .filter((path) => path.startsWith(root + sep) || existsSync(resolve(root, path)));
  if (paths.length === 0) return [];
  return [`a node in AWS does not have ${several(paths)}. Use a relative path inside this folder, or --data.`];
}

function interruptionText(task: TaskSpec): string {
  if (task.suspend === true) return 'the program continues from its memory';
  const folder = checkpointPathOf(task);
  if (folder === undefined) return 'the program would start over, because it has no checkpoint';
  return `the same command runs again, and must resume from ${folder === '.' ? 'the files that it wrote' : `${folder}/`}`;
}
