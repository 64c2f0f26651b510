/** `synkti run --detach` and `--attach`: the two halves of a run as separate commands. They share no local state. */
import { specOf } from '@synkti/aws/tasks/end';
import type { TaskView } from '@synkti/aws/tasks/view';
import { openCluster } from '@synkti/client';
import { splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { UserError } from '@synkti/core/text/user-error';
import { findTasks } from '@synkti/jobs';
import { createResultsRoot } from '@synkti/jobs/run';
import { type AcceptedSubmission, ALL_FLAGS, firstGivenFlag, type TaskFlags } from '@synkti/jobs/submit';
import type { ClusterFlags } from '../flags.ts';
import type { CommandSession } from '../session.ts';
import { suggestBucket } from '../tasks/history.ts';
import { submittedJson } from '../tasks/submit.ts';
import { writeError, writeOut } from '../terminal.ts';
import { finish } from './finish.ts';

/** Only the ID goes to stdout, so that a script can keep it in a variable. */
export function writeDetached(session: CommandSession, accepted: AcceptedSubmission): void {
  const id = accepted.tasks[0]?.id;
  writeOut(session.json ? submittedJson(accepted) : `${id}\n`);
  writeError(session.suggest(`To follow it and download its results:\n  synkti run --attach ${id}\n`));
}

/** @throws UserError */
export function checkAttachFlags(words: readonly string[], flags: TaskFlags): void {
  const extra = firstGivenFlag(flags, ALL_FLAGS) ?? (words.length > 0 ? 'a program or a second ID' : undefined);
  if (extra === undefined) return;
  throw new UserError(`--attach follows a task that is already submitted, so it does not take ${extra}.`);
}

/** @returns the exit code. @throws UserError, AwsFailure */
export async function attach(session: CommandSession, id: string, flags: ClusterFlags): Promise<number> {
  const cluster = await openCluster(flags, session, { needsSize: false }).catch((error: unknown) =>
    suggestBucket(session, error),
  );
  const queue = { cluster: cluster.name, ...(await cluster.tasks()) };
  const { tasks: views } = await findTasks(queue, [id]);
  const first = views[0] as TaskView;
  // A node can archive the task between the two requests, and only its record then has the spec.
  const spec = (await specOf(queue.store, first)) ?? (await findTasks(queue, [first.key])).tasks[0]?.spec;
  if (spec == null) throw new Error(`Cannot read the task "${id}". It may need a newer release of Synkti.`);
  const isArray = first.id !== id && first.key !== id;
  const arrays = new Map(isArray ? [[id, views.flatMap((view) => splitMemberId(view.id)?.index ?? [])]] : []);
  createResultsRoot();
  const followed = { ...queue, client: await session.client('s3'), tasks: [{ ...spec, id }], arrays };
  const { code, tasks, flaw = '' } = await finish(session, followed, cluster.spec);
  if (!isArray && tasks[0]?.state === 'failed') {
    writeError(session.suggest(`To see the details, and how to run a fix:\n  synkti tasks show ${id}\n`));
  }
  writeError(flaw);
  return code || Number(flaw !== '');
}
