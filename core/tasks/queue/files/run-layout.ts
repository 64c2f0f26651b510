/**
 * All that a task of `synkti run` needs beyond the user's files is in one folder of its archive. A node counts these files
 * as provided, so they are no results.
 *
 *     .synkti-run/start.sh, project.sh      set HOME and the paths, and start the program
 *     .synkti-run/environment.py            gives the task its own virtual environment
 *     .synkti-run/cached_models.py          asks the node for cached models
 *     .synkti-run/install.py, steps.json    the setup
 *     .synkti-run/bootstrap.py              gets pip and uv for the setup
 *     .synkti-run/pins.py                   repeats the versions of an earlier setup
 *     .synkti-run/lib/, bin/                on PYTHONPATH and on PATH
 *     .synkti-run/left-out                  the names of the inputs that are not sent, for lib/_synkti_inputs.py
 *     .synkti-run/layers.json               the tasks of `--results-from`, for python/synkti/_writers.py
 *     .synkti-run/choices.json              the options of `run` that change the results, if any
 *     .synkti-run/stdin                     the file from which the user has redirected the input, if any
 *
 * The node adds the files of agent/tasks/output/stdout-file.ts. Checkpoints have them, but they are no results either.
 */
import type { TaskSpec } from '../task.ts';

export { PRIVATE_CHECKPOINT } from './result-layers.ts';

export const OWN_FOLDER = '.synkti-run';
export const START = `${OWN_FOLDER}/start.sh`;
export const CHOICES = `${OWN_FOLDER}/choices.json`;
export const STDIN = `${OWN_FOLDER}/stdin`;
export const STDOUT = `${OWN_FOLDER}/stdout`;
export const STDOUT_UNCHECKED = `${STDOUT}-unchecked`;

/** True for a file that follows from the user's files and choices, but that each release may write in its own way. */
export const isOfRelease = (path: string): boolean =>
  path.startsWith(`${OWN_FOLDER}/`) && path !== CHOICES && path !== STDIN;

/** Returns the command as the user wrote it, apart from `python` before a script. */
export const commandOf = ({ work }: Pick<TaskSpec, 'work'>): readonly string[] =>
  work.kind === 'container' ? work.args : work.command.slice(work.command[1] === START ? 2 : 0);

/** With this variable, a task's Python makes the kernels of PyTorch deterministic: see packages/node-scripts/run/determinism.py. */
export const DETERMINISM_VARIABLE = 'REHEARSAL_DETERMINISTIC';
