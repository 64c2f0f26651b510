/** Reads and validates tasks from the command line or from a file. */
import { closeSync, openSync, readSync } from 'node:fs';
import { isatty } from 'node:tty';
import { madeUpId } from '@synkti/aws/tasks/ids';
import type { Result } from '@synkti/core/result';
import { taskTexts } from '@synkti/core/tasks/queue/input/task-texts';
import { parseSubmissions, type SubmissionContext, taskFrom, tasksFrom } from '@synkti/core/tasks/queue/submission';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import { MIB } from '@synkti/core/units';
import { decodeText } from '@synkti/user-files';
import { createDataLister, type ListedData } from '../data/local-data.ts';
import { createPacker, type PackedFolder, type ProjectFiles } from '../upload/workdir.ts';
import { firstGivenFlag, flagOf, flagWords, lineOfFlags, type TaskFlags } from './task-flags.ts';

export interface Submission {
  readonly tasks: readonly TaskSpec[];
  /** The indexes of the tasks that are arrays, by ID. */
  readonly arrays: ReadonlyMap<string, readonly number[]>;
  /** The IDs of the tasks that have `fromStart`. */
  readonly fromStart: ReadonlySet<string>;
  /** Location of a task, for error messages. */
  placeOf(index: number): string;
  /** True if the user set task IDs. Generated IDs cannot be in use. */
  readonly givenIds: boolean;
  /** The generated IDs, which mean nothing to the user before the submission. */
  readonly madeUpIds: ReadonlySet<string>;
  /** Working folders of the tasks, which must be uploaded first. */
  readonly folders: readonly PackedFolder[];
  /** The local data of the tasks, whose URLs are provisional until `hashData` has read it. */
  readonly localData: readonly ListedData[];
  /** Sentences about values that may not mean what the user expects. */
  readonly notes: ReadonlySet<string>;
  /**
   * Tells the user how to repeat the command with other values of some flags. This is absent if the tasks did not come
   * from flags.
   */
  readonly commandWith?: (changes: TaskFlags) => string;
}

/** Names a task as the subject of an error message. */
export function nameOfTask({ tasks, madeUpIds, placeOf }: Submission, index: number): string {
  const id = tasks[index]?.id;
  return id === undefined || madeUpIds.has(id) ? placeOf(index) : `${placeOf(index)}: ${id}`;
}

/** Creates tasks from objects with the keys of a file line. @throws UserError */
export function submissionOf(lines: readonly unknown[]): Submission {
  const found = buildSubmission('task', Date.now(), (ctx) => valueOrThrow(tasksFrom(lines, ctx)));
  return { ...found, placeOf: (index) => `Task ${index + 1}` };
}

/** What differs between `synkti run` and the Python API. */
export interface Submitter extends Pick<SubmissionContext, 'reportsLostFiles'> {
  /** If this is true, advice names flags, and not the keys of a task. */
  readonly isFlags?: boolean;
}

/** Creates the task of `synkti run`. @param idPrefix the start of a generated ID. @throws UserError */
export function projectSubmission(
  line: object,
  idPrefix: string,
  project: ProjectFiles,
  submitter: Submitter,
): Submission {
  const { isFlags, reportsLostFiles = false } = submitter;
  const parse = (ctx: SubmissionContext) => [
    valueOrThrow(taskFrom(line, 'The task', { ...ctx, reportsLostFiles, flagOf: isFlags ? flagOf : undefined })),
  ];
  return { ...buildSubmission(idPrefix, Date.now(), parse, isFlags, project), placeOf: () => 'The task' };
}

/**
 * Calls `parse` with a context that generates IDs, packs folders, and lists data, and returns the tasks with all of
 * these.
 * @param idPrefix the start of generated IDs
 */
function buildSubmission(
  idPrefix: string,
  nowMs: number,
  parse: (ctx: SubmissionContext) => readonly TaskSpec[],
  isFlags = false,
  project?: ProjectFiles,
): Omit<Submission, 'placeOf'> {
  const packer = createPacker(isFlags, project);
  const lister = createDataLister();
  const arrays = new Map<string, readonly number[]>();
  const madeUpIds = new Set<string>();
  const fromStart = new Set<string>();
  const newId = (): string => {
    const id = madeUpId(idPrefix);
    madeUpIds.add(id);
    return id;
  };
  const variable = (name: string): string | undefined => process.env[name];
  const notes = new Set<string>();
  const note = (text: string): void => void notes.add(text);
  const tasks = parse({
    wallMs: wallMs(nowMs),
    newId,
    variable,
    note,
    pack: packer.pack,
    addData: lister.add,
    arrays,
    fromStart,
  });
  return {
    tasks,
    givenIds: madeUpIds.size < tasks.length,
    madeUpIds,
    folders: packer.folders,
    localData: lister.folders,
    arrays,
    fromStart,
    notes: new Set([...packer.notes, ...notes]),
  };
}

/**
 * Reads the tasks of `synkti submit` from a file, from standard input, or from a command and its flags.
 * @param words operands before `--`, at most one file name
 * @param command arguments after `--`. Null: there is no `--`
 * @throws UserError
 */
export function readSubmission(
  words: readonly string[],
  command: readonly string[] | null,
  flags: TaskFlags,
  nowMs: number = Date.now(),
): Submission {
  const [file, extra] = words;
  const given = firstGivenFlag(flags);
  // A shell turns SEED={1..3} into three arguments.
  const swept = [flags.each ?? []].flat().map((text) => `${String(text).split('=')[0]}=`);
  const stray = words.find((word) => swept.some((start) => word.startsWith(start)));
  if (stray !== undefined) {
    throw new UserError(
      `Unexpected argument "${stray}".\nSeparate the values of --each by commas, as in --each SEED=1,2,3`,
    );
  }
  if (extra !== undefined) {
    throw new UserError(
      `Unexpected argument "${extra}". Enter a command after --, for example:\n  synkti submit -- ${words.map(shellWord).join(' ')}`,
    );
  }
  if (file !== undefined && command !== null) {
    throw new UserError(`Use either the file ${file} or a command after --, not both.`);
  }
  if (file !== undefined && given !== undefined) {
    throw new UserError(`${given} applies only to a command after --. In a file, set the value on each line.`);
  }
  return file === undefined ? fromCommand(command, flags, nowMs) : fromFile(file, nowMs);
}

function fromFile(file: string, nowMs: number): Submission {
  const name = file === '-' ? 'standard input' : file;
  const text = file === '-' ? readStandardInput() : readTasksFile(file);
  const lines = taskTexts(text).map(({ line }) => line);
  const found = buildSubmission('task', nowMs, (ctx) => valueOrThrow(parseSubmissions(text, name, ctx)));
  return { ...found, placeOf: (index) => `${name}, line ${lines[index] ?? '?'}` };
}

function fromCommand(command: readonly string[] | null, flags: TaskFlags, nowMs: number): Submission {
  const { image } = flags;
  if (image === undefined && (command === null || command.length === 0)) {
    throw new UserError(
      'Enter a file with tasks or a command after --, for example:\n  synkti submit -- python train.py',
    );
  }
  const line = { ...lineOfFlags(flags), ...(image === undefined ? { command } : { args: command ?? [] }) };
  const idPrefix = String(image ?? command?.[0] ?? '');
  const found = buildSubmission(
    idPrefix,
    nowMs,
    (ctx) => [valueOrThrow(taskFrom(line, 'The task', { ...ctx, flagOf }))],
    true,
  );
  // A value of --env can be a secret, which must not reach a build log.
  const hasEnvValues = [flags.env ?? []].flat().some((variable) => String(variable).includes('='));
  const commandWith = (changes: TaskFlags): string => {
    if (hasEnvValues) return changesText(flags, changes);
    const words = [...flagWords({ ...flags, ...changes }), ...(command === null ? [] : ['--', ...command])];
    return `synkti submit ${words.map(shellWord).join(' ')}`;
  };
  return { ...found, placeOf: () => 'The task', commandWith };
}

/** Says in words how to repeat a command with other flags. A change to undefined removes a flag. */
export function changesText(flags: TaskFlags, changes: TaskFlags): string {
  const added = flagWords(changes).map(shellWord);
  const removed = Object.entries(changes).filter(([name, value]) => value === undefined && flags[name] !== undefined);
  const names = flagWords(Object.fromEntries(removed.map(([name]) => [name, true])));
  const parts = [
    added.length === 0 ? [] : `with ${added.join(' ')}`,
    names.length === 0 ? [] : `without ${names.join(' ')}`,
  ];
  return `Repeat your command ${parts.flat().join(', and ')}`;
}

function valueOrThrow<T>(parsed: Result<T>): T {
  if (parsed.ok) return parsed.value;
  throw new UserError(parsed.error);
}

/** The size limit of a task file, which is enough for 100,000 tasks of a few kB. */
const MAX_FILE_BYTES = 256 * MIB;
const EMPTY_PIPE_MS = 20;

/** Reads and decodes a file up to the size limit. A pipe or a device has no known size and may never end. */
function readBounded(fd: number, name: string): string {
  const pieces: Buffer[] = [];
  for (let bytes = 0; ;) {
    const piece = Buffer.allocUnsafe(MIB);
    const count = readSome(fd, piece);
    if (count === 0) {
      const text = decodeText(Buffer.concat(pieces));
      if (text.ok) return text.value;
      throw new UserError(`Cannot read ${name}: ${text.error}.`);
    }
    pieces.push(piece.subarray(0, count));
    bytes += count;
    if (bytes > MAX_FILE_BYTES) throw new UserError(`${name} is larger than 256 MiB. Split it into smaller files.`);
  }
}

/** Reads the next bytes into `piece`, and returns their number. It waits while a non-blocking pipe has no data yet. */
function readSome(fd: number, piece: Buffer): number {
  for (;;) {
    try {
      return readSync(fd, piece);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, EMPTY_PIPE_MS);
    }
  }
}

const INTERPRETERS = [
  ['.py', 'python'],
  ['.sh', 'sh'],
  ['.js', 'node'],
] as const;

/**
 * Reads the text of a task file.
 *
 * @throws UserError if it is unreadable or too large, or if its name is that of a program
 */
function readTasksFile(file: string): string {
  const [, interpreter] = INTERPRETERS.find(([ending]) => file.endsWith(ending)) ?? [];
  if (interpreter !== undefined) {
    throw new UserError(
      `${file} is a program, not a list of tasks. To run it:\n  synkti submit --workdir . -- ${interpreter} ${shellWord(file)}`,
    );
  }
  try {
    const fd = openSync(file, 'r');
    try {
      return readBounded(fd, file);
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    if (error instanceof UserError) throw error;
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT') {
      throw new UserError(
        `File ${file} not found. To run a command, add -- before it:\n  synkti submit -- ${shellWord(file)}`,
      );
    }
    throw new UserError(`Cannot read ${file}: ${code === 'EISDIR' ? 'it is a folder' : messageOf(error)}.`);
  }
}

function readStandardInput(): string {
  // Do not use process.stdin, because it makes a pipe non-blocking.
  if (isatty(0)) {
    throw new UserError(
      'Standard input is a terminal. Pipe the tasks into the command, for example: make-tasks | synkti submit -',
    );
  }
  return readBounded(0, 'standard input');
}
