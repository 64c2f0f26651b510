/** The settings with which `--same-result` plays the one task of `synkti run --rehearse`. */

import { localNode } from '@synkti/client/local';
import { statePathOf } from '@synkti/core/tasks/queue/files/result-layers';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import type { Submission } from '@synkti/jobs/submit';
import type { Bundles } from '../bundles.ts';
import type { Flags } from '../flags.ts';
import type { CommandSettings } from '../same-result/settings.ts';
import { readExclusions } from '../same-result/settings.ts';
import { readSettings, type Settings } from '../settings.ts';
import { ownTasks, type TaskSettings } from '../tasks/settings.ts';
import { doubtfulState } from './saved-state.ts';

/** @param submission has one task or array, of which the first member runs. @throws UserError */
export async function settingsOfCommand(
  submission: Submission,
  { exclude, taskLimit }: Pick<Flags, 'exclude' | 'taskLimit'>,
  command: Omit<CommandSettings, 'isDoubtful'>,
  bundles: Bundles,
): Promise<Settings> {
  const task = submission.tasks[0] as TaskSpec;
  const usual = await readSettings({ tasks: '1', nodes: '2', ...(taskLimit !== undefined && { taskLimit }) }, bundles);
  const arrays = new Map([...submission.arrays].map(([id, indexes]) => [id, indexes.slice(0, 1)]));
  const source = ownTasks({ specs: [task], arrays }, () => [{ ...task, submittedMs: wallMs(Date.now()) }], submission);
  const { zones } = usual.location;
  // The nodes only claim this size, so that the task gets the variables of its own request.
  const { instanceType } = localNode(task.cpus);
  const isExcluded = readExclusions(exclude);
  return {
    ...usual,
    location: {
      ...usual.location,
      pools: zones.map((zone) => ({ zone, instanceType, spotPrice: 0.01, onDemandPrice: 0.1 })),
    },
    timings: { ...usual.timings, launchDelayMs: 0 },
    scenario: { title: 'same result', acts: [], atStart: [], lengthMs: 0 },
    tasks: { ...(usual.tasks as TaskSettings), ...source, isOwn: true, memoryMiB: task.memoryMiB },
    sameResult: {
      // saved-state.ts has other rules for the saves of synkti.checkpoint.
      isExcluded: (path, field) => statePathOf(path) !== null || isExcluded(path, field),
      hasFixedNotice: false,
      command: { ...command, isDoubtful: (facts) => doubtfulState(facts, isExcluded).length > 0 },
    },
  };
}
