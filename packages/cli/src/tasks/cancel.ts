/** `synkti tasks cancel`: cancels tasks and arrays. */

import type { CancelEnd } from '@synkti/aws/tasks/end';
import { type Canceled, cancelNamed, type FindOptions, type TaskQueue } from '@synkti/jobs';
import { keptCommand, runName } from '@synkti/jobs/download';
import { type CommandSession, printResult } from '../session.ts';
import { unknownText } from './list.ts';
import { startCount } from './progress.ts';

/** @returns the exit code. @throws UserError */
export async function cancel(
  place: TaskQueue & { readonly session: CommandSession },
  ids: readonly string[],
  options: FindOptions,
): Promise<number> {
  const { session, cluster } = place;
  const { update, clear } = startCount('Canceling');
  const { ends, unknown } = await cancelNamed(place, ids, { ...options, onProgress: update }).finally(clear);
  const tasks = ends.map(({ task, end }) => ({ id: task.id, run: task.run, ...end }));
  const text = (): string =>
    ends.map(({ task, end }) => endText(task.id, end, session)).join('') +
    unknownText(unknown) +
    session.suggest(keptText(ends, ids));
  printResult(session, { cluster, tasks, unknown }, text);
  return ends.every(({ end }) => end.type === 'canceled') ? 0 : 1;
}

function keptText(ends: Canceled['ends'], ids: readonly string[]): string {
  const keepers = ends.filter(({ end }) => end.type === 'canceled' && end.keepsFiles === true);
  const names = new Set(keepers.map(({ task }) => ids.find((id) => id === task.array) ?? runName(task)));
  return [
    names.size === 0 ? '' : 'To download the kept files:\n',
    ...[...names].map((name) => `  ${keptCommand(name, 'canceled')}\n`),
  ].join('');
}

function endText(id: string, end: CancelEnd, { suggest }: CommandSession): string {
  switch (end.type) {
    case 'canceled':
      return `${id} is canceled${end.wasRunning ? '. Its node stops it within a few seconds' : ''}.\n`;
    case 'ended':
      return `${id} has already ended: ${end.state}.\n`;
    case 'gone':
      return suggest(`${id} has just ended or was withdrawn. To check, run: synkti tasks show ${id}\n`);
  }
}
