/**
 * All that a task of `synkti run` needs beyond the user's files is in one folder of its archive. A node counts these files
 * as provided, so they are no results.
 *
 *     .synkti-run/start.sh, project.sh      set HOME and the paths, and start the program
 *     .synkti-run/environment.py            gives the task its own virtual environment
 *     .synkti-run/install.py, steps.json    the setup
 *     .synkti-run/lib/, bin/                on PYTHONPATH and on PATH
 */
import type { TaskSpec } from '../../../core/tasks/queue/task.js';

export const OWN_FOLDER = '.synkti-run';
export const START = `${OWN_FOLDER}/start.sh`;
export const PRIVATE_CHECKPOINT = '.synkti-checkpoint';

/** Returns the command as the user wrote it, apart from `python` before a script. */
export const commandOf = ({ work }: Pick<TaskSpec, 'work'>): readonly string[] =>
  work.kind === 'container' ? work.args : work.command.slice(work.command[1] === START ? 2 : 0);
