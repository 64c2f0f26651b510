/** The last stage of a plan: says in a few words what was chosen. */
import { placeholderIn } from '@synkti/core/tasks/queue/arrays/placeholders';
import { checkpointPathOf, hasAutomaticCheckpoints } from '@synkti/core/tasks/queue/files/task-folders';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { CHECKPOINT_MODULE } from '../diagnosis/checkpoints.ts';
import type { Source } from '../inputs/code-text.ts';
import { withoutNotebookRunner } from '../program.ts';
import { resourcesText } from '../resources.ts';
import { textsAt } from '../tables.ts';
import type { Draft } from './draft.ts';

export interface Choices {
  readonly program: string;
  readonly packages: string;
  readonly resources: string;
  readonly interruption: string;
  /** The arguments that a sweep replaces, if there are any. */
  readonly replaced?: string;
}

/**
 * Returns the short texts that the plan shows for the program, its packages, its resources, and what an interruption
 * does to it.
 * @param isLowered true if no node holds the default resources
 */
export function describeChoices(
  { inputs, program, packages }: Draft,
  task: TaskSpec,
  isLowered: boolean,
  sources: readonly Source[],
): Choices {
  const retries = task.retries === 0 ? 'no retry' : countText(task.retries, 'retry', 'retries');
  const replaced = program.command.filter((word) => placeholderIn(word, Object.keys(task.each ?? {}))).map(shellWord);
  return {
    program: [...textsAt(inputs.given, 'image'), ...withoutNotebookRunner(program.command)].map(shellWord).join(' '),
    packages: packages.text,
    resources: `${resourcesText(task)}${isLowered ? ' (no node holds more)' : ''}; ${retries} after a failure`,
    interruption: interruptionText(task, sources),
    ...(replaced.length > 0 && {
      replaced: `each task gets its value in ${replaced.join(', ')}. To keep the braces, run the program with sh -c`,
    }),
  };
}

/** Says what would happen to the program's progress if its node were interrupted. */
function interruptionText(task: TaskSpec, sources: readonly Source[]): string {
  if (task.suspend === true) return 'the program continues from its memory';
  const folder = checkpointPathOf(task);
  if (folder === undefined) return 'the program would start over, because it has no checkpoint';
  const resume = task.checkpoint?.resume;
  if (resume !== undefined)
    return `once it has saved ${resume.pattern}, it runs again with ${resume.args.map(shellWord).join(' ')}`;
  const saves = sources.some(({ text }) => CHECKPOINT_MODULE.test(text));
  if (hasAutomaticCheckpoints(task) && saves) return 'it resumes from its last save with synkti.checkpoint';
  if (hasAutomaticCheckpoints(task)) return 'it would start over, unless it uses synkti.checkpoint or a marker';
  return `the same command runs again, and must resume from ${folder === '.' ? 'the files that it wrote' : `${folder}/`}`;
}
