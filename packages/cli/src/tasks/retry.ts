/** `synkti tasks retry`: runs ended tasks again. */

import { Field, parsed } from '@synkti/core/spec/field';
import type { Spec } from '@synkti/core/spec/spec';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { readSize } from '@synkti/core/tasks/queue/input/task-input';
import { MAX_ON_DEMAND_AFTER } from '@synkti/core/tasks/queue/nodes/request-fields';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { show } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import type { FindOptions, TaskQueue } from '@synkti/jobs';
import { retryTasks } from '@synkti/jobs/continue';
import { withChangedSettings } from '@synkti/jobs/run';
import { withOnDemandAfter, withoutOnDemand } from '@synkti/jobs/submit';
import { writeNotes } from '../notes.ts';
import { type CommandSession, printResult } from '../session.ts';
import { writeError } from '../terminal.ts';
import { RESERVED_TEXT, startCount } from './progress.ts';

interface RetryQueue extends TaskQueue {
  readonly session: CommandSession;
  readonly spec: Spec;
}

export interface RetryFlags {
  readonly fromStart?: boolean;
  readonly memory?: string;
  readonly onDemand?: boolean;
  readonly onDemandAfter?: string;
}

/** Accepts the same sizes as `synkti submit`. @throws UserError */
export function readMemory(text: string, note: (text: string) => void = () => {}): number {
  const size = parsed(() => readSize(new Field('--memory', /^\d{1,15}$/.test(text) ? Number(text) : text), { note }));
  if (size.ok && size.value > 0) return size.value;
  throw new UserError(size.ok ? '--memory must be a size above 0.' : size.error);
}

/** Returns the change that the On-Demand flags make to a run. Without them, it keeps its option. @throws UserError */
export function readOnDemandChange({ onDemand, onDemandAfter: text }: RetryFlags): (run: TaskSpec) => TaskSpec {
  if (onDemand === true) return (run) => withOnDemandAfter(run, 0);
  if (text === undefined) return (run) => run;
  if (text === 'none') return withoutOnDemand;
  if (/^\d+$/.test(text) && Number(text) <= MAX_ON_DEMAND_AFTER) return (run) => withOnDemandAfter(run, Number(text));
  throw new UserError(
    `--on-demand-after must be a whole number from 0 to ${MAX_ON_DEMAND_AFTER}, or none, not ${show(text)}.`,
  );
}

/** Returns the options that the flags change, as `run --continue` takes them over. The flags must be valid. */
function changedSettings({ memory, onDemand, onDemandAfter: after }: RetryFlags) {
  return {
    ...(memory !== undefined && { memory: /^\d+$/.test(memory) ? Number(memory) : memory }),
    ...(onDemand === true && { onDemand }),
    ...(onDemand !== true && after !== undefined && { onDemandAfter: after === 'none' ? undefined : Number(after) }),
  };
}

/** @returns the exit code. @throws UserError, AwsFailure */
export async function retry(
  queue: RetryQueue,
  ids: readonly string[],
  flags: RetryFlags,
  finding: FindOptions,
): Promise<number> {
  const { session, cluster } = queue;
  const memoryMiB = flags.memory === undefined ? undefined : readMemory(flags.memory, (text) => writeNotes([{ text }]));
  const changeOnDemand = readOnDemandChange(flags);
  if (flags.onDemand === true && ids.length > 1 && ids.includes('none')) {
    throw new UserError('--on-demand takes no value here. To retry on Spot, use --on-demand-after none.');
  }
  const count = startCount('Retrying');
  const { runs, outdated, readNotes } = await retryTasks(queue, ids, {
    ...finding,
    fromStart: flags.fromStart === true,
    memoryMiB,
    changeOnDemand,
    recordChanges: (run) => withChangedSettings(run, changedSettings(flags)),
    explains: !session.json,
    onNotes: writeNotes,
    onRecordWait: (id) => writeError(`${id} has just ended. Waiting up to 2 minutes for its record.\n`),
    onReservedWait: () => writeError(RESERVED_TEXT),
    onPut: count.update,
  }).finally(count.clear);
  const tasks = runs.map(({ id, run, resume }) => ({ id, run, resume }));
  printResult(session, { cluster, tasks, outdated: outdated.map(({ id }) => id) }, () => runsText(runs));
  writeNotes(await readNotes());
  return 0;
}

function runsText(runs: readonly TaskSpec[]): string {
  if (runs.length === 0) return 'No task has failed or was canceled, so none is retried.\n';
  const lines = runs.map((spec) => {
    const { id, run, resume } = spec;
    const source = sourceOf(spec);
    const from =
      resume !== null ? 'its last checkpoint' : source === null ? 'the beginning' : `the work of ${source.id}`;
    return `${id} is in the queue again as run ${run}, from ${from}.\n`;
  });
  return lines.join('');
}
