/** Plans `--results-from`: finds where each task has written its results, and which results it had itself. */
import { posix, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { specOf } from '@synkti/aws/tasks/end';
import { type Advice, asRisks } from '@synkti/client/terminal';
import { eachOf, taskValues } from '@synkti/core/tasks/queue/arrays/each';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import type { ResultLayer } from '@synkti/core/tasks/queue/files/result-layers';
import { commandOf } from '@synkti/core/tasks/queue/files/run-layout';
import { checkpointPathOf, outputPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { metadataOf } from '@synkti/core/tasks/queue/metadata';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import { findTasks, type TaskQueue } from '../tasks/named-tasks.ts';
import { Correctable, formatChanges } from './correction.ts';
import { launchedScript, scriptIdentity } from './program.ts';
import type { Project } from './project.ts';

export interface LayerPlan {
  readonly layers: readonly ResultLayer[];
  readonly notes: readonly string[];
  /** The earlier steps whose results the task does not get. */
  readonly lacking?: readonly string[];
  /** The tasks whose saved state the new one would start from. */
  readonly sources?: readonly TaskSpec[];
  /** The files for the task's own folder. */
  readonly files?: Readonly<Record<string, string>>;
}

interface Producer extends TaskSpec {
  /** It is undefined until the task is done. */
  readonly hasSaved: boolean | undefined;
}

interface NewRun {
  readonly task: TaskSpec;
  readonly wanted: { readonly without: readonly string[]; readonly isFlags: boolean };
}

/** The values of `--without` that leave out the saved state, and that take it whatever differs. */
const [NO_STATE, ANY_STATE] = ['saved-state', 'state-check'];

/**
 * The limit for a chain of steps. Each layer takes an entry of `data`, so a long chain leaves half of them to the user.
 */
const MAX_LAYERS = BOUNDS.data / 2;

/**
 * Returns the layers of results that the node copies into the project, for the named tasks and the steps before them.
 * The results of a task lack what it got from earlier steps. On the user's machine, step 3 would find the files of step
 * 1 too, so they become layers as well.
 * @throws UserError
 */
export async function planLayers(
  queue: TaskQueue,
  ids: readonly string[],
  project: Project,
  command: readonly string[],
  without: readonly string[],
): Promise<LayerPlan> {
  const named: Producer[] = [];
  for (const id of ids) named.push(await readProducerSpec(queue, id));
  const earlier = [...new Set(named.flatMap(({ workdir }) => workdir?.results?.map(({ id }) => id) ?? []))].filter(
    (id) => !ids.includes(id),
  );
  const nearest = earlier.slice(Math.max(0, earlier.length + ids.length - MAX_LAYERS));
  const { unknown } =
    nearest.length === 0 ? { unknown: nearest } : await findTasks(queue, nearest, { ignoreUnknown: true });
  const found = nearest.filter((id) => !unknown.includes(id));
  const all: Producer[] = [];
  for (const id of found) all.push(await readProducerSpec(queue, id));
  const layers = [...all, ...named]
    .map((spec) => layerOf(spec, project, command))
    .map((layer) => (without.includes(NO_STATE) ? { ...layer, isSameScript: false } : layer));
  // A node can miss a quick save without the marker, and a task that is not done may still save.
  const maySave = ({ hasSaved }: Producer): boolean =>
    hasSaved ||
    project.findInCode(hasSaved === false ? /SYNKTI_CHECKPOINT_DIR/ : /\bsynkti\b|SYNKTI_CHECKPOINT_DIR/) !== undefined;
  const sources = [...all, ...named].filter(
    (spec, at) => layers[at]?.isSameScript && maySave(spec) && !hasCheckpointOutsideOutput(spec),
  );
  const lacking = earlier.filter((id) => !found.includes(id));
  const stateless = named.filter(
    (spec) => layers.some(({ id, isSameScript }) => id === spec.id && isSameScript) && hasCheckpointOutsideOutput(spec),
  );
  const notes = [
    ...(found.length === 0
      ? []
      : [`the task also gets the results of the earlier steps: ${several(found, MAX_LAYERS)}.`]),
    ...stateless.map(
      ({ id }) => `the checkpoint of ${id} lies outside its output folder, so this task does not start from it.`,
    ),
  ];
  const roots = Object.fromEntries([...all, ...named].map((spec) => [spec.id, projectPrefixOf(spec, project)]));
  return { layers, notes, lacking, sources, files: { 'layers.json': JSON.stringify(roots) } };
}

/** Returns what the user should know about the layers. A step that is missing from the chain is a missing input. */
export const layerAdvice = ({ notes, lacking = [], sources = [] }: LayerPlan, run: NewRun): Advice[] => [
  ...asRisks(notes),
  ...askAboutState(sources, run),
  ...lacking.map((id) => ({
    text: `the results of the earlier step ${id} have expired, or lie more than ${MAX_LAYERS} steps back.`,
    fix: `To send them, add --results-from ${id}, or run that step again if they have expired.`,
    refusal: { without: id },
  })),
];

/** With other settings, the state can belong to another computation. Only the user knows whether it does. */
function askAboutState(sources: readonly TaskSpec[], { task, wanted }: NewRun): Advice[] {
  const source = sources.findLast((one) => differences(one, task).length > 0);
  if (source === undefined || wanted.without.includes(ANY_STATE)) return [];
  const taking = formatChanges({ without: [...wanted.without, ANY_STATE] }, wanted.isFlags);
  return [
    {
      text: `The task would start from the state that ${source.id} saves, but the two differ in ${several(differences(source, task))}.`,
      fix: `To take that state, as for more epochs of the same training, use ${taking}`,
      refusal: { without: NO_STATE },
    },
  ];
}

/** Names the settings that differ. The values of variables can be secret. */
function differences(source: TaskSpec, task: TaskSpec): string[] {
  const before = { ...source.environment, ...taskValues(source) };
  const now = { ...eachOf(task.environment), ...task.each };
  const names = Object.keys({ ...before, ...now }).filter((name) => !isDeepStrictEqual(now[name], [before[name]]));
  const [earlier, later] = [source, task].map((spec) => argumentsOf(commandOf(spec)));
  return [
    ...(isDeepStrictEqual(earlier, later) ? [] : [`their arguments (it has: ${earlier?.map(shellWord).join(' ')})`]),
    ...names,
  ];
}

/** The same script can have another path, as in a command from a subfolder, and Python has two names. */
function argumentsOf(command: readonly string[]): readonly string[] {
  const script = launchedScript(command);
  return command.map((word) => (word === script ? posix.basename(word) : word.replace(/^python3$/, 'python')));
}

function hasCheckpointOutsideOutput(spec: TaskSpec): boolean {
  const [checkpoint, output = '.'] = [checkpointPathOf(spec), outputPathOf(spec)];
  return checkpoint !== undefined && spec.suspend !== true && output !== '.' && !isAtOrBelow(checkpoint, output);
}

/**
 * Returns the spec of a task that `--results-from` names, with the time of its first submission.
 * @param attemptsLeft how often to read again if a node archives the task during the reading
 * @throws UserError if the ID is unknown, or is that of an array
 */
async function readProducerSpec(queue: TaskQueue, id: string, attemptsLeft = 3): Promise<Producer> {
  const { tasks, snapshot } = await findTasks(queue, [id]);
  const [view] = tasks;
  if (view?.id !== id) {
    throw new UserError(
      `"${id}" is an array, whose tasks can have results at the same paths.\nSpecify one of them, such as ${view?.id}. To read all of them, use the data task:${id}.`,
    );
  }
  const spec = await specOf(queue.store, view);
  // A retry runs the files of the first submission.
  const { submittedMs } = snapshot.tasks.find((run) => run.id === id) ?? view;
  const hasSaved = view.state === 'done' ? view.lease?.attempts.some(({ canSave }) => canSave) : undefined;
  if (spec !== null) return { ...spec, id, submittedMs: wallMs(submittedMs), hasSaved };
  // A node has archived the task since the reading. The next one finds its record.
  if (attemptsLeft > 0) return readProducerSpec(queue, id, attemptsLeft - 1);
  throw new Error(`Cannot read the task ${id}. To see it:\n  synkti tasks show ${id}`);
}

/**
 * Returns where a task's results go in this project, and whether that task ran the same script.
 * @throws UserError if it keeps no results
 */
function layerOf(spec: TaskSpec, project: Project, command: readonly string[]): ResultLayer {
  const { id, submittedMs } = spec;
  if (spec.output === undefined) {
    throw new UserError(
      `${id} keeps no results, because it has no output folder.\nSubmit it again with the output ".", or with the folder that it writes.`,
    );
  }
  const prefix = projectPrefixOf(spec, project);
  const path = posix.join(prefix, outputPathOf(spec) ?? '.');
  const { runPlace } = metadataOf(spec);
  const directory = posix.join(prefix, runPlace?.directory ?? '.');
  // If a task lacks this key, only the first script of its command counts.
  const [before, now] = [runPlace?.script, launchedScript(command)];
  const isSameScript =
    scriptIdentity(commandOf(spec), directory) === scriptIdentity(command, project.directory) &&
    (before === undefined || now === undefined || posix.join(directory, before) === project.fromRoot(now));
  return { id, ...(path !== '.' && { path }), modifiedMs: submittedMs, isSameScript };
}

/** Returns the path of another task's project within this one. It is empty if they are the same. @throws UserError */
function projectPrefixOf(spec: TaskSpec, project: Project): string {
  // A stored task can have only the second key, and one of `submit` has neither.
  const { runPlace, runSettings } = metadataOf(spec);
  const root = runPlace?.root ?? runSettings?.root ?? project.root;
  if (root !== project.root && isAtOrBelow(project.root, root)) {
    throw new Correctable({
      text: `The results of ${spec.id} belong to ${root}, but only a part of that folder is sent.`,
      remedy: 'send-results-above',
      changes: { project: root },
    });
  }
  // Any other root is a copy of the project, such as that of a colleague.
  return isAtOrBelow(root, project.root) ? relative(project.root, root) : '';
}
