/** The stage of a plan that writes the task: first as a line of a task file, and then with what only `run` can ask for. */

import { placeholderIn } from '@synkti/core/tasks/queue/arrays/placeholders';
import { DETERMINISM_VARIABLE, OWN_FOLDER, PRIVATE_CHECKPOINT, START } from '@synkti/core/tasks/queue/files/run-layout';
import { CALL_OUTCOMES } from '@synkti/core/tasks/queue/files/task-folders';
import { withMetadata, withPins } from '@synkti/core/tasks/queue/metadata';
import { requiring, type TaskSpec } from '@synkti/core/tasks/queue/task';
import { launchedScript } from '../program.ts';
import { DEFAULT_RESOURCES } from '../resources.ts';
import { runtimesToSkip } from '../signal-users.ts';
import { type Table, tableAt } from '../tables.ts';
import type { Draft } from './draft.ts';

/** Returns the task as a line of a task file. */
export function taskLine({ request, inputs, program, packages, results }: Draft): Table {
  const { given, project, isImage, data } = inputs;
  const { command } = program;
  const resultUrls = results.layers.map(({ id }) => `task:${id}`).filter((url) => !data.includes(url));
  const moreData = [...resultUrls, ...(request.lastData ?? [])];
  // The variable would replace that of the image, so only code that needs it gets it.
  const needsPythonPath =
    isImage &&
    (tableAt(given, 'env')[DETERMINISM_VARIABLE] ??
      request.files ??
      program.files ??
      project.findInCode(/\b(import|from) synkti\b/)) !== undefined;
  return {
    ...DEFAULT_RESOURCES,
    retries: 0,
    output: '.',
    ...given,
    ...packages.fields,
    ...(moreData.length > 0 && { data: [given.data ?? [], moreData].flat() }),
    ...(needsPythonPath && { env: { PYTHONPATH: `/synkti/work/${OWN_FOLDER}/lib`, ...tableAt(given, 'env') } }),
    // The activation scripts of conda's packages are written for bash.
    ...(isImage ? { args: command } : { command: [packages.isConda ? 'bash' : 'sh', START, ...command] }),
    checkpoint: inputs.checkpoint === undefined ? privateCheckpoint(given) : given.checkpoint,
    workdir: inputs.workdir,
  };
}

/** Returns the field `checkpoint` of a task whose user has named no folder. */
function privateCheckpoint({ suspend, checkpoint = suspend === true ? undefined : {} }: Table): unknown {
  return typeof checkpoint === 'object' ? checkpoint && { ...checkpoint, folder: PRIVATE_CHECKPOINT } : checkpoint;
}

/**
 * Lets a task that names no checkpoint folder save all its files, and keeps SIGUSR1 from programs that do not expect it. The
 * calls of an Executor leave no files.
 */
function withExactSaves(plain: TaskSpec, { inputs, program }: Draft): TaskSpec {
  const task = plain.requires?.includes('exactSaves') ? plain : requiring(plain, 'exactSaves');
  const { checkpoint } = task;
  if (checkpoint === null || task.suspend === true) return task;
  const isAutomatic = inputs.checkpoint === undefined && task.output !== CALL_OUTCOMES;
  const hasChosen = tableAt(inputs.given, 'checkpoint').notify !== undefined;
  const skips = hasChosen ? [] : runtimesToSkip(inputs.project, program.command, inputs.checkpoint !== undefined);
  const notify = skips.length > 0 ? ({ by: 'signal', skips } as const) : checkpoint.notify;
  return { ...task, checkpoint: { ...checkpoint, notify, ...(isAutomatic && { isAutomatic }) } };
}

/**
 * Returns the spec with the settings that a task file cannot express: where the user ran the command, whether nodes may
 * pin the versions of packages, the project's links, the results of `--results-from`, and how a container starts.
 *
 * It also lists the features that these settings need, so that an older cluster refuses the task instead of ignoring them.
 */
export function withNodeOptions(plain: TaskSpec, draft: Draft): TaskSpec {
  const { inputs, program, packages } = draft;
  const { layers } = draft.results;
  const { root, directory, links } = inputs.project;
  const { work, workdir, each = {} } = plain;
  const runPlace = { root, directory, script: launchedScript(program.command) };
  let task = withMetadata(withExactSaves(inputs.options.git ? requiring(plain, 'git') : plain, draft), { runPlace });
  const { stdin, stdout = 'merged' } = draft.request;
  if (task.output !== CALL_OUTCOMES)
    task = withMetadata(task, { runStreams: { stdout, ...(stdin && { stdin: stdin.path }) } });
  if (packages.hasInstaller === true) task = withPins(task, { hasInstaller: true });
  if (workdir !== undefined) {
    const more = { ...(links.length > 0 && { links: [...links] }), ...(layers.length > 0 && { results: [...layers] }) };
    task = { ...(layers.length > 0 ? requiring(task, 'resultsFrom') : task), workdir: { ...workdir, ...more } };
  }
  if (work.kind === 'process') return task;
  // An image need not have a shell for project.sh.
  const hasPlaceholders = work.args.some((word) => placeholderIn(word, Object.keys(each)));
  const start = { ...(directory !== '.' && { directory }), ...(hasPlaceholders && { hasPlaceholders }) };
  return Object.keys(start).length === 0 ? task : requiring({ ...task, work: { ...work, ...start } }, 'containerStart');
}
