/** The last stage of a plan: says in a few words what was chosen. */
import { placeholderIn } from '@synkti/core/tasks/queue/arrays/placeholders';
import { checkpointPathOf, hasAutomaticCheckpoints } from '@synkti/core/tasks/queue/files/task-folders';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, several } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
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
  /** The folders that start empty on the node although they have files here, if there are any. */
  readonly emptied?: string;
}

interface PlanOutcome {
  readonly task: TaskSpec;
  /** True if no node holds the default resources. */
  readonly isLowered: boolean;
  readonly emptied: readonly string[];
}

/**
 * Returns the short texts that the plan shows for the program, its packages, its resources, and what an interruption
 * does to it.
 */
export function describeChoices({ inputs, program, packages }: Draft, outcome: PlanOutcome): Choices {
  const { task, isLowered, emptied } = outcome;
  const retries = task.retries === 0 ? 'no retry' : countText(task.retries, 'retry', 'retries');
  const replaced = program.command.filter((word) => placeholderIn(word, Object.keys(task.each ?? {}))).map(shellWord);
  const folders = emptied.map((path) => `${inputs.project.fromDirectory(path)}/`);
  return {
    program: [...textsAt(inputs.given, 'image'), ...withoutNotebookRunner(program.command)].map(shellWord).join(' '),
    packages: packages.text,
    resources: `${resourcesText(task)}${isLowered ? ' (no node holds more)' : ''}; ${retries} after a failure`,
    interruption: interruptionText(outcome),
    ...(replaced.length > 0 && {
      replaced: `each task gets its value in ${replaced.join(', ')}. To keep the braces, run the program with sh -c`,
    }),
    ...(emptied.length > 0 && { emptied: `${several(folders, 50)}, created without the files that you have there` }),
  };
}

/** Says what would happen to the program's progress if its node were interrupted. */
function interruptionText({ task }: PlanOutcome): string {
  if (task.suspend === true) return 'the program continues from its memory';
  const folder = checkpointPathOf(task);
  if (folder === undefined) return 'the program would start over, because it has no checkpoint';
  const resume = task.checkpoint?.resume;
  if (resume !== undefined)
    return `once it has saved ${resume.pattern}, it runs again with ${resume.args.map(shellWord).join(' ')}`;
  if (hasAutomaticCheckpoints(task)) return 'it would start over, unless it uses synkti.checkpoint or a marker';
  return `the same command runs again, and must resume from ${folder === '.' ? 'the files that it wrote' : `${folder}/`}`;
}
