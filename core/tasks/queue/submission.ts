/**
 * Turns the tasks that users write into the specs that the queue stores (task.ts). A task is a JSON object in a file,
 * or an object with the same keys from a program or from command-line flags. An error names the line and the field. If
 * one task in a file is invalid, the whole file is rejected. Three examples:
 *
 *     {"id": "train-7", "command": ["python", "train.py"], "memory": "4GiB", "gpuMemory": "16GiB", "expected": "2h",
 *      "deadline": "12h", "checkpoint": {"folder": "state", "interval": "5m", "notify": "signal"}, "retries": 2,
 *      "priority": 7, "data": ["s3://bucket/set"], "env": {"SEED": "7"}}
 *     {"command": ["python", "train.py"], "workdir": ".", "setup": "pip install -r requirements.txt",
 *      "secrets": {"TOKEN": "arn:aws:secretsmanager:..."}}
 *     {"image": "trainer:3", "args": ["--seed", "7"], "gpus": 1, "memory": 4096}
 */

import type { Result } from '../../result.ts';
import { Field, jsonOf, Problem, parsed } from '../../spec/field.ts';
import { show } from '../../text/format.ts';
import { passesAllArguments, shellScriptOf } from '../resume-command.ts';
import { ARRAY_INDEX_VARIABLE, MAX_ARRAY_ID_LENGTH } from './arrays/arrays.ts';
import { countCombinations } from './arrays/each.ts';
import { memberId } from './arrays/member-id.ts';
import { BOUNDS, producerOf } from './fields.ts';
import { PRIVATE_CHECKPOINT } from './files/result-layers.ts';
import { storedFolder } from './files/task-folders.ts';
import { arrayIndexes } from './input/array-input.ts';
import { type AddData, type DataLinks, overlaps, resolveData } from './input/data-input.ts';
import { type FlagOf, KeysProblem, problemText, TaskProblem } from './input/problems.ts';
import { spellingNotes } from './input/spellings.ts';
import { type InputContext, rejectUnknownKeys } from './input/task-input.ts';
import { withSpellings } from './input/task-json.ts';
import {
  requiredFeatures,
  storedOptions,
  TASK_OPTIONS,
  type TaskInput,
  taskInputReaders,
} from './input/task-options.ts';
import { taskTexts } from './input/task-texts.ts';
import { withGpuModels } from './nodes/request-fields.ts';
import { MAX_SPEC_TEXT } from './parse.ts';
import { type CheckpointSpec, newTaskSpec, requiring, type TaskSpec, type TaskWork, type Workdir } from './task.ts';

const MAX_TASKS_PER_SUBMISSION = 100_000;

/** What the parser needs from its host, because the core does no I/O. */
export interface SubmissionContext extends InputContext {
  /** Returns a new unique ID for a task without one. */
  newId(): string;
  /**
   * Packs one of the user's folders as a working folder. `texts` are the values in which the task can name its files,
   * and `needed` are paths that the archive must contain. With `whole`, the folder is the task's checkpoint, and
   * must not silently lack an input outside of the output folder. `output` exists when the task starts, and so
   * do the `others`: the checkpoint folder, and the links to local data, whose files stay out of the archive.
   */
  pack(
    folder: string,
    texts: readonly string[],
    needed?: readonly string[],
    whole?: { readonly output: string | undefined },
    output?: string,
    others?: { readonly checkpoint: string | undefined; readonly links: readonly string[] },
  ): Result<Workdir>;
  /** Takes a path of `data`. It is absent where the submitter has no files. */
  readonly addData?: AddData;
  /** The parser adds each task array to this map, with its ID and its indexes. */
  readonly arrays?: Map<string, readonly number[]>;
  /** The parser adds the ID of each task with `fromStart`. The submitter then chooses the sources: see continuation/continuation.ts. */
  readonly fromStart?: Set<string>;
  /** If this is true, the submitter tells the user which files an interruption has kept out of the output `.`. */
  readonly reportsLostFiles?: boolean;
  /** This is present if the user has typed flags, which errors then name instead of keys. */
  readonly flagOf?: FlagOf | undefined;
}

/** Parses all tasks in a file. */
export const parseSubmissions = (text: string, fileName: string, ctx: SubmissionContext): Result<readonly TaskSpec[]> =>
  parsed(() => {
    const checkAgainstEarlier = submissionChecker(fileName, ctx);
    const tasks = taskTexts(text).map(({ line, text: json }) => {
      const location = `${fileName}, line ${line}`;
      if (json.length > MAX_SPEC_TEXT) throw new Problem(`${location} is longer than ${MAX_SPEC_TEXT} characters.`);
      const task = readTask(withSpellings(jsonOf(location, json, line), json, ctx.note), location, ctx);
      checkAgainstEarlier(task, location, `line ${line}`);
      return task;
    });
    if (tasks.length === 0) throw new Problem(`${fileName} contains no task.`);
    return tasks;
  });

/** Creates tasks from the objects that a program passes, with the same checks as for a file. */
export const tasksFrom = (values: readonly unknown[], ctx: SubmissionContext): Result<readonly TaskSpec[]> =>
  parsed(() => {
    const checkAgainstEarlier = submissionChecker('The list', ctx);
    return values.map((value, i) => {
      const location = `Task ${i + 1}`;
      const task = readTask(value, location, ctx);
      checkAgainstEarlier(task, location, `task ${i + 1}`);
      return task;
    });
  });

/**
 * Creates one task from an object. A key that is absent or null gets its default.
 * @param location starts each error message, as in `tasks.jsonl, line 3`
 */
export const taskFrom = (value: unknown, location: string, ctx: SubmissionContext): Result<TaskSpec> =>
  parsed(() => readTask(value, location, ctx));

/** `location` starts an error about this task, and `shortLocation` refers to it in an error about a later task. */
type SubmissionChecker = (task: TaskSpec, location: string, shortLocation: string) => void;

/** Returns a function to call for each task of a submission. It rejects duplicate IDs and too many tasks. */
function submissionChecker(source: string, ctx: SubmissionContext): SubmissionChecker {
  const locationById = new Map<string, string>();
  let taskCount = 0;
  return (task, location, shortLocation) => {
    const indexes = ctx.arrays?.get(task.id);
    taskCount += indexes?.length ?? 1;
    for (const id of [task.id, ...(indexes ?? []).map((index) => memberId(task.id, index))]) {
      const earlier = locationById.get(id);
      if (earlier !== undefined) {
        throw new Problem(`${location}: the id ${show(id)} is already used in ${earlier}. Use unique ids.`);
      }
      locationById.set(id, shortLocation);
    }
    if (taskCount > MAX_TASKS_PER_SUBMISSION) {
      throw new Problem(`${source} has more than ${MAX_TASKS_PER_SUBMISSION} tasks. Split it.`);
    }
  };
}

function readTask(value: unknown, location: string, ctx: SubmissionContext): TaskSpec {
  try {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      throw new Problem(`must be an object such as {"command": ["true"]}, not ${show(value)}.`);
    }
    const input = new Field('', withGpuModels(value));
    const readers = taskInputReaders(ctx);
    rejectUnknownKeys(input, readers);
    checkKeyCombinations((key) => !input.at(key).absent);
    const options = input.fields(readers);
    for (const note of spellingNotes(input, options)) ctx.note?.(note);
    const task = toTaskSpec(withProducers(options), ctx);
    // The values of a sweep count twice, because a member repeats its own in its environment.
    const length = JSON.stringify(task).length + (JSON.stringify(task.each)?.length ?? 0);
    if (length > MAX_SPEC_TEXT) {
      throw new Problem(task.each === undefined ? 'the task is too long.' : '"each" is too long. Split the sweep.');
    }
    return task;
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    throw new Problem(problemText(error, location, ctx.flagOf));
  }
}

/** This runs before the values are read, because a wrong combination of keys is the more useful error to report. */
function checkKeyCombinations(has: (key: keyof TaskInput) => boolean): void {
  if (has('count') && has('array')) throw new TaskProblem('has a "count" and an "array". Use one.');
  if (has('count') && has('each')) throw new TaskProblem('has a "count" and "each", which sets the count. Use one.');
  if (has('command') && has('image')) {
    throw new TaskProblem('has a "command" and an "image". For a container, specify the command as "args".');
  }
  if (has('args') && !has('image')) {
    throw new KeysProblem('"args" requires "image". For a process, add the arguments to "command".');
  }
  if (!has('command') && !has('image')) throw new TaskProblem('has neither a "command" nor an "image".');
  if (has('setup') && has('image')) {
    throw new KeysProblem('"setup" does not apply to "image". Run the commands when you build the image.');
  }
  if (has('setup') && !has('workdir')) {
    throw new KeysProblem('"setup" requires "workdir", the folder in which it runs.');
  }
  for (const [name, { rules }] of TASK_OPTIONS) {
    const [parent, problem] = rules.parent ?? [];
    if (problem !== undefined && has(name) && !has(parent as keyof TaskInput)) throw new KeysProblem(problem);
  }
  if (has('deadline') && !has('expected')) {
    throw new TaskProblem(
      'has a "deadline" but no "expected" duration. Add "expected", so that Synkti can detect delays.',
    );
  }
}

/** A task also waits for those whose output it reads, or it could start before that output exists. */
function withProducers(input: TaskInput): TaskInput {
  const after = [...new Set([...(input.after ?? []), ...input.data.flatMap((url) => producerOf(url) ?? [])])];
  return after.length === 0 ? input : { ...input, after };
}

/** Checks the rules that involve several values. */
function toTaskSpec(written: TaskInput, ctx: SubmissionContext): TaskSpec {
  const { data, dataLinks } = resolveData(written, ctx.addData);
  const input = { ...written, data, ...gpusForModels(written), ...onDemandFromStart(written) };
  const { id = ctx.newId(), expected: expectedMs, deadline } = input;
  const indexes = arrayIndexes(input);
  if (indexes !== null) {
    checkArrayLimits(id, input);
    ctx.arrays?.set(id, indexes);
  }
  if (input.fromStart) ctx.fromStart?.add(id);
  checkVariableNames(input);
  if (input.checkpoint?.resume !== undefined) checkTakesArguments(input.command ?? input.args ?? []);
  if (deadline !== null && ctx.wallMs + (expectedMs ?? 0) > deadline.atMs) {
    throw new TaskProblem('cannot meet its "deadline", because its "expected" duration is longer.');
  }
  const workdir = input.workdir === undefined ? undefined : packWorkdir(input.workdir, input, dataLinks, ctx);
  const combinations = countCombinations(input.each ?? {});
  const fields = {
    id,
    run: 1,
    submittedMs: ctx.wallMs,
    work: toTaskWork(input),
    workdir,
    ...storedOptions(input),
    ...storedFolders(input, ctx),
    ...imageCheckpoint(input),
    continues: input.continue === undefined ? undefined : { id: input.continue, sources: [] },
    combinations: indexes !== null && indexes.length < combinations ? combinations : undefined,
  };
  const task = newTaskSpec(
    new Field('', { ...fields, maxRunning: input.array?.maxRunning, requires: requiredFeatures(input) }),
  );
  return dataLinks?.some(({ path }) => overlaps(path, input.output)) ? requiring(task, 'writableData') : task;
}

/** A task that only names models would otherwise get such a node, but none of its GPUs. */
function gpusForModels({ gpuModels, gpus, gpuMemory }: TaskInput): Pick<TaskInput, 'gpus'> {
  if (gpuModels === undefined || gpuMemory > 0) return {};
  if (gpus === 0) throw new TaskProblem('names GPU models, but "gpus" is 0. Request at least one GPU, or no models.');
  return { gpus: gpus ?? 1 };
}

/** Turns `onDemand` into the one field that stores both options. */
function onDemandFromStart({ onDemand, onDemandAfter }: TaskInput): Pick<TaskInput, 'onDemandAfter'> {
  if (!onDemand) return {};
  if (onDemandAfter !== undefined) throw new KeysProblem('"onDemand" and "onDemandAfter" cannot be combined. Use one.');
  return { onDemandAfter: 0 };
}

function storedFolders(
  { checkpoint, output, image, workdir }: TaskInput,
  ctx: SubmissionContext,
): Pick<TaskSpec, 'checkpoint' | 'output'> {
  if ((checkpoint?.folder === '.' || output === '.') && image !== undefined && workdir === undefined) {
    throw new TaskProblem(
      'has the folder ".", but a container without a "workdir" works in a folder of its image. Add a "workdir", or name a subfolder.',
    );
  }
  const keepsAll = checkpoint === null || checkpoint.folder === '.' || checkpoint.folder === PRIVATE_CHECKPOINT;
  if (output === '.' && !keepsAll && ctx.reportsLostFiles !== true) {
    throw new TaskProblem(
      `has the output ".", but an interruption would keep only ${show(checkpoint.folder)}, and lose the other files. Use the checkpoint "." too, or a subfolder as the output.`,
    );
  }
  return {
    checkpoint: checkpoint && { ...checkpoint, folder: storedFolder(checkpoint.folder) },
    ...(output === undefined ? {} : { output: storedFolder(output) }),
  };
}

/** Returns the field `checkpoint` of a task with `suspend`. Its program is frozen, so it gets no notification. */
function imageCheckpoint(input: TaskInput): { readonly checkpoint?: CheckpointSpec } {
  if (input.suspend !== true) return {};
  if (input.image !== undefined) {
    throw new Problem('"suspend" works only for a "command", not for a container. Use "checkpoint" instead.');
  }
  if ((input.gpus ?? 0) > 0 || input.gpuMemory > 0) {
    throw new Problem('"suspend" cannot save the memory of a GPU. Use "checkpoint" instead.');
  }
  if (input.checkpoint !== null) throw new TaskProblem('has "suspend" and a "checkpoint". Use one.');
  return { checkpoint: { folder: 'image', intervalMs: input.suspendInterval, notify: { by: 'none' } } };
}

/** A program that never gets its arguments would start over on top of its own files. */
function checkTakesArguments(command: readonly string[]): void {
  const script = shellScriptOf(command);
  if (script !== null && !passesAllArguments(script.text)) {
    throw new TaskProblem(
      'has --resume-args, which its shell would ignore. In the script, add "$@" to the command that resumes.',
    );
  }
  if (command.length === 0)
    throw new Problem("has --resume-args, which would replace the image's own command. Specify that command.");
}

/** Each member adds its index to the ID, and its index and its values to the environment, so both need room. */
function checkArrayLimits(id: string, { env, each = {} }: TaskInput): void {
  if (id.length > MAX_ARRAY_ID_LENGTH) {
    throw new TaskProblem(`has an id of more than ${MAX_ARRAY_ID_LENGTH} characters, but is an array.`);
  }
  const count = Object.keys({ ...env, ...each }).length;
  if (count >= BOUNDS.variables) {
    throw new TaskProblem(
      `has ${count} variables, and an array adds ${ARRAY_INDEX_VARIABLE}. The limit is ${BOUNDS.variables}.`,
    );
  }
}

/** A variable must get its value from one option, or one of the user's values would silently be ignored. */
function checkVariableNames(input: TaskInput): void {
  const optionByName = new Map<string, string>();
  for (const option of ['env', 'secrets', 'each'] as const) {
    for (const name of Object.keys(input[option] ?? {})) {
      const other = optionByName.get(name);
      if (other !== undefined)
        throw new KeysProblem(`"${option}" and "${other}" both set ${name}. Remove one of them.`);
      optionByName.set(name, option);
    }
  }
}

const toTaskWork = ({ command = [], image, args = [], gpus = 0 }: TaskInput): TaskWork =>
  image === undefined
    ? { kind: 'process', command, ...(gpus === 0 ? {} : { gpus }) }
    : { kind: 'container', image, args, gpus };

function packWorkdir(folder: string, input: TaskInput, dataLinks: DataLinks, ctx: SubmissionContext): Workdir {
  const { command = [], args = [], env, each = {}, setup, setupFiles } = input;
  const texts = [command.join(' '), args.join(' '), setup ?? '', ...Object.values({ ...env, ...each }).flat()];
  const packed = ctx.pack(
    folder,
    texts,
    setupFiles,
    input.checkpoint?.folder === '.' ? { output: input.output } : undefined,
    input.output,
    { checkpoint: input.checkpoint?.folder, links: dataLinks?.map(({ path }) => path) ?? [] },
  );
  if (!packed.ok && ctx.flagOf === undefined) throw new Problem(`"workdir": ${packed.error}.`);
  // "synkti run" sends a folder without any flag. These errors are long, so each sentence gets a line.
  if (!packed.ok)
    throw new Problem(`Cannot send the folder: ${packed.error}.`.replace(/(?<=\S\.) (?=[A-Z][a-z]+ )/g, '\n'));
  return {
    ...packed.value,
    ...(dataLinks && { dataLinks }),
    ...(setup === undefined ? {} : { setup }),
    ...(setupFiles && { setupFiles }),
  };
}
