import type { Room } from '@synkti/aws/tasks/room';
import type { Advice, Changes } from '@synkti/client/terminal';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { projectSubmission, type Submission } from '../tasks/submit/submission.ts';
import { foldersToCreate } from './created-folders.ts';
import { adviseBeforeRun } from './diagnosis/diagnose.ts';
import type { LeftOut, RunFacts } from './diagnosis/rule.ts';
import { findLeftOut } from './inputs/left-out.ts';
import { programSources } from './inputs/program-files.ts';
import { type PackagePlan, planPackages } from './packages.ts';
import { readProgram, refuseIgnoredArguments } from './program.ts';
import { buildRepository } from './repository.ts';
import { fitDefaultResources } from './resources.ts';
import { type LayerPlan, planLayers } from './results-from.ts';
import { type Choices, describeChoices } from './stages/choices.ts';
import type { Draft, RunRequest } from './stages/draft.ts';
import { addedFiles } from './stages/files.ts';
import { type Inputs, readInputs } from './stages/inputs.ts';
import { taskLine, withNodeOptions } from './stages/task.ts';
import { tableAt } from './tables.ts';

export type { RunRequest };

export interface RunPlan extends RunFacts {
  /** The submission, which has one task or array. */
  readonly submission: Submission;
  /** What the user should read before a node starts. */
  readonly advice: readonly Advice[];
  readonly choices: Choices;
  /** Plans the same run with other options. */
  readonly replan: (changes: Omit<Changes, 'env' | 'command'>) => Promise<RunPlan>;
}

const FROM_IMAGE: PackagePlan = { text: 'those of the image', fields: {}, files: {}, roots: [], advice: [] };

/**
 * Plans the task that runs a command in a project, with the advice and the choices that the user sees before it starts.
 * @param room the result of `roomOf`. Without it, the default resources are not lowered.
 * @throws UserError
 */
export async function planRun(request: RunRequest, room?: Room): Promise<RunPlan> {
  const inputs = readInputs(request.folder, request.fields);
  const { options, given, project, isImage, data, dataPlaces } = inputs;
  const program = readProgram(project, request.command, isImage);
  if (tableAt(given, 'checkpoint').resumeArgs !== undefined) refuseIgnoredArguments(project, program);
  const { requirements, interpreter, isFlags = false } = request;
  const { command, script, tools = [] } = program;
  const wanted = {
    ...options,
    command,
    script,
    requirements,
    interpreter,
    isFlags,
    tools,
    hasSetup: given.setup != null,
  };
  const sources = programSources(project, wanted);
  const draft: Draft = {
    request,
    inputs,
    program,
    packages: isImage ? FROM_IMAGE : await planPackages(project, wanted, sources, given),
    repository: options.git ? buildRepository(project, dataPlaces) : undefined,
    results: await findLayers(request, inputs, command),
    createdFolders: isImage ? [] : foldersToCreate(project, dataPlaces),
    provided: room?.variables ?? [],
  };
  let leftOut = findLeftOut(draft, sources);
  let parsed = parseTask(draft, leftOut);
  // Only packing tells which files do not fit.
  const unfitting = parsed.folders[0]?.omissions.find(({ topic }) => topic === 'withoutRoom')?.paths;
  if (unfitting !== undefined) {
    leftOut = findLeftOut(draft, sources, unfitting);
    parsed = parseTask(draft, leftOut);
  }
  const requested = withNodeOptions(parsed.tasks[0] as TaskSpec, draft);
  const task = room === undefined ? requested : fitDefaultResources(requested, given, room);
  const run: RunFacts = { project, task, wanted, data, dataPlaces, packages: draft.packages, sources, leftOut };
  const isLowered = task.cpus !== requested.cpus || task.memoryMiB !== requested.memoryMiB;
  return {
    ...run,
    submission: { ...parsed, tasks: [task] },
    advice: adviseBeforeRun({ ...run, draft, localData: parsed.localData }),
    choices: describeChoices(draft, task, isLowered, sources),
    replan: (changes) => planRun({ ...request, fields: { ...request.fields, ...changes } }, room),
  };
}

/** Plans the layers of `--results-from`. It opens the queue only if that option is given. */
async function findLayers({ queue }: RunRequest, inputs: Inputs, command: readonly string[]): Promise<LayerPlan> {
  const { resultsFrom } = inputs.options;
  if (resultsFrom.length === 0) return { layers: [], notes: [] };
  if (queue === undefined) throw new UserError('--results-from needs a cluster that has the other task.');
  return planLayers(await queue(), resultsFrom, inputs.project, command, inputs.options.without);
}

/** Validates the task, and packs its files. @throws UserError */
function parseTask(draft: Draft, leftOut: readonly LeftOut[]): Submission {
  const { request, inputs, program } = draft;
  const word = program.script ?? program.command[0] ?? String(inputs.given.image);
  const files = { rescan: inputs.project.rescan, added: addedFiles(draft, leftOut) };
  const parsed = projectSubmission(taskLine(draft), word, files, request);
  // The node creates empty folders. The note on a virtual environment advises a setup, which only helps a task without one.
  const hasSetup = parsed.tasks[0]?.workdir?.setup !== undefined;
  const irrelevantTopics = inputs.isImage ? [] : ['emptyFolders', ...(hasSetup ? ['environments'] : [])];
  return {
    ...parsed,
    folders: parsed.folders.map((one) => ({
      ...one,
      omissions: one.omissions.filter(({ topic }) => !irrelevantTopics.includes(topic)),
    })),
  };
}
