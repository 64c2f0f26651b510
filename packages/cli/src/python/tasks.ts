/** What `synkti.submit` and `synkti.Task` ask for. */

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inParallel } from '@synkti/aws/parallel';
import { pick } from '@synkti/aws/tasks/ids';
import { resultIn } from '@synkti/aws/tasks/result';
import { roomOf, tasksOf } from '@synkti/aws/tasks/room';
import { isFinal, isStuck, type TaskView } from '@synkti/aws/tasks/view';
import { whyBlocked } from '@synkti/client/view';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { cancelNamed } from '@synkti/jobs';
import { type GetResult, getWithRescued, leftBehindNote } from '@synkti/jobs/download';
import {
  type ExecResult,
  execInTask,
  getLiveFiles,
  type InspectedQueue,
  type LiveOptions,
  openInspection,
} from '@synkti/jobs/inspect';
import {
  costOf,
  failureCause,
  pauseWarnings,
  readCurves,
  readLog,
  readResultText,
  seriesJson,
} from '@synkti/jobs/reports';
import {
  adviseOnRun,
  chooseDefaultDownload,
  planRun,
  type RunPlan,
  type RunRequest,
  refuseInPython,
  runsHere,
} from '@synkti/jobs/run';
import {
  type AcceptedSubmission,
  adviseOnQueue,
  checkAndSubmit,
  checkTasks,
  lineOfFlags,
  type Submission,
  submitTasks,
} from '@synkti/jobs/submit';
import { differencesText } from '../tasks/continued.ts';
import { endText } from '../tasks/follow.ts';
import { byIndex } from '../tasks/list.ts';
import { leftOutNote } from '../tasks/stored-files.ts';
import { firstNotes } from '../tasks/wait.ts';
import type { Context } from './places.ts';

interface Named {
  readonly id: string;
}

/** A task gets the defaults of its fields, and not those of `synkti run`. */
const PLAIN = { cpus: null, memory: null, retries: null, output: null };

export const TASK_METHODS = {
  async submit(
    context: Context,
    request: Omit<RunRequest, 'folder'> & { readonly folder: string | null },
  ): Promise<string> {
    const empty = await mkdtemp(join(tmpdir(), 'synkti-'));
    try {
      const fields = { ...PLAIN, ...request.fields };
      const { submission, task, choices } = await plan(context, {
        ...request,
        fields,
        folder: request.folder ?? empty,
      });
      if (task.workdir?.setup !== undefined) context.note(`Packages: ${choices.packages}.`);
      const accepted = await put(context, submission);
      for (const text of [...(accepted.continued ?? []), differencesText(accepted.comparisons)]) context.note(text);
      context.advise(await adviseOnQueue(accepted, submission));
      return task.id;
    } finally {
      await rm(empty, { recursive: true });
    }
  },

  async states(context: Context, { id, waits }: Named & { readonly waits: boolean }): Promise<readonly TaskState[]> {
    const { tasks, nowMs } = await find(context, id);
    if (waits) context.note((await context.whyWaiting(tasks, nowMs)) ?? '');
    if (waits) await context.reportIdle(tasks, nowMs, context.note);
    if (tasks.every((task) => isFinal(task.state) || isStuck(task))) {
      if (waits) context.note((await firstNotes(context.store, tasks).catch(() => '')).replace(/^synkti: /gm, ''));
      context.note(await leftBehindNote(context.store, tasks));
      for (const text of pauseWarnings(tasks)) context.note(text);
    }
    return tasks.map((task) => stateOf(context, task));
  },

  /** Python parses the text itself, which keeps NaN and long integers. */
  results: async (context: Context, { id }: Named): Promise<readonly (string | null)[]> =>
    inParallel((await find(context, id)).tasks, async (task) => {
      const text = await readResultText(context.store, task);
      const { result, resultProblem } = resultIn(text, task.lease ?? {});
      if (resultProblem !== undefined) context.note(`${task.id} has no result: ${resultProblem}.`);
      return result === null ? null : (text ?? '').trim();
    }),

  series: async (context: Context, { id }: Named): Promise<object> =>
    seriesJson(await readCurves(context.store, (await find(context, id)).tasks[0] as TaskView)),

  logs: async (context: Context, { id }: Named): Promise<readonly (readonly [id: string, log: string])[]> =>
    inParallel((await find(context, id)).tasks, async (task) => [task.id, await readLog(context.store, task)] as const),

  async cost(context: Context, { id }: Named): Promise<number> {
    const { tasks, nowMs } = await find(context, id);
    const attempts = tasks.flatMap(({ lease }) => lease?.attempts ?? []);
    const { usd, without } = await costOf(context.session, attempts, nowMs);
    if (without !== null) context.note(`The cost of ${id} does not include these executions: ${without}.`);
    return usd;
  },

  async download(
    context: Context,
    { id, ...asked }: Named & Pick<GetResult, 'folder' | 'what'> & { readonly force: boolean },
  ): Promise<void> {
    const { session, signal } = context;
    const options = { ...(await context.queue()), client: await session.client('s3'), signal, onProgress: () => {} };
    const wanted = { ...asked, what: asked.what === 'output' ? await chooseDefaultDownload(options, id) : asked.what };
    const waiting = { leaseMs: tasksOf(context.cluster.spec).leaseMs, onWait: context.note };
    const { got, rescued } = await getWithRescued({ ...options, ...wanted, waiting, name: id }).catch((error) => {
      throw error instanceof UserError ? new UserError(withKeywords(error.message)) : error;
    });
    const { missing, hiddenNote } = got;
    context.note(rescued.text + leftOutNote(got.kept, got.tasks.length > 1).replace(/^synkti: /gm, ''));
    if (hiddenNote !== null) context.note(hiddenNote);
    if (missing.length === 0) return;
    throw new Error(
      `Could not download the ${wanted.what} of ${several(missing.map((one) => one.id))}. ${withKeywords(missing[0]?.why ?? '')}`,
    );
  },

  async downloadLive(
    context: Context,
    { id, ...wanted }: Named & Pick<LiveOptions, 'path' | 'folder' | 'follows' | 'force'>,
  ): Promise<void> {
    const options = { ...wanted, note: context.note, explain: context.session.explain };
    const { conflicts } = await getLiveFiles(await inspect(context), id, options);
    if (conflicts.size === 0) return;
    throw new UserError(
      `${wanted.folder} already contains different versions of ${several([...conflicts])}. Pass force=True to overwrite them, or choose another folder.`,
    );
  },

  async exec(
    context: Context,
    { id, ...command }: Named & { readonly words: readonly string[]; readonly timeoutMs: number },
  ): Promise<ExecResult & { readonly output: readonly string[] }> {
    const chunks = { stdout: [] as Uint8Array[], stderr: [] as Uint8Array[] };
    const end = await execInTask(await inspect(context), id, {
      ...command,
      onOutput: (stream, bytes) => void chunks[stream].push(bytes),
    });
    return { ...end, output: [chunks.stdout, chunks.stderr].map((all) => Buffer.concat(all).toString()) };
  },

  async cancel(
    { queue }: Pick<Context, 'queue'>,
    { id, keepFiles }: Named & { readonly keepFiles?: boolean },
  ): Promise<boolean> {
    const { ends } = await cancelNamed(await queue(), [id], { ignoreUnknown: true, keepFiles });
    return ends.some(({ end }) => end.type === 'canceled');
  },
};

/** Replaces the flags in the advice of `tasks get` with Python's keywords. Whole commands remain for the shell. */
const withKeywords = (text: string): string =>
  text
    .replace(
      /(?<=\b(?:add|use|with|out) )--(checkpoint|force|kept)(?: or --failed)?(?=[.,]| instead)/g,
      (_, flag: string) => `${flag}=True`,
    )
    .replace('--output FOLDER', 'output="FOLDER"');

const inspect = async ({ queue, session, cluster, signal }: Context): Promise<InspectedQueue> =>
  openInspection({ ...(await queue()), session, spec: cluster.spec }, signal);

/** @throws UserError */
async function find({ read, cluster }: Context, id: string): Promise<{ tasks: readonly TaskView[]; nowMs: number }> {
  const { tasks, otherIds, nowMs } = await read([id]);
  return { tasks: [...pick([id], tasks, cluster.name, otherIds)].sort(byIndex), nowMs };
}

export interface TaskState extends Pick<TaskView, 'id' | 'state' | 'array' | 'values'> {
  readonly exitCode: number | null;
  readonly cause: string | null;
  /** Why the task will not be done. It is null if it is done, or still can be. */
  readonly failure: string | null;
}

const TAIL_LINES = 20;

export function stateOf({ suggest }: Context, task: TaskView): TaskState {
  const { id, state, array, values = {}, lease, blocked } = task;
  const tail = excerptOf(lease).trimEnd().split('\n').slice(-TAIL_LINES).join('\n');
  const ended = state === 'failed' || state === 'canceled' ? `${suggest(endText(task))}${tail}`.trimEnd() : null;
  const failure = blocked && isStuck(task) ? suggest(`${id} cannot start. ${whyBlocked(blocked).text}`) : ended;
  return {
    id,
    state,
    array,
    values,
    exitCode: lease?.attempts.at(-1)?.exitCode ?? null,
    cause: failureCause(lease),
    failure,
  };
}

/** Plans a task as `synkti run` does, and passes on its notes. @throws UserError */
export async function plan(
  { session, cluster, advise, target, queue }: Context,
  request: RunRequest,
  provided: readonly string[] = [],
): Promise<RunPlan> {
  const gpus = request.fields?.gpus;
  const fields = { ...request.fields, ...(typeof gpus === 'string' && { gpus: lineOfFlags({ gpus }).gpus }) };
  const room = await roomOf(session, cluster.spec);
  const planned = await planRun(
    { ...request, fields, interpreter: target.python, queue },
    { ...room, variables: [...(room.variables ?? []), ...provided] },
  );
  const advice = await adviseOnRun(cluster, room, planned);
  await refuseInPython(advice, planned, runsHere(session));
  advise(advice);
  return planned;
}

/** Submits all tasks or none. @throws UserError, AwsFailure */
export async function put(
  { session, cluster, signal, note }: Context,
  submission: Submission,
): Promise<AcceptedSubmission> {
  const { accepted, end } = await checkAndSubmit(
    () => checkTasks(session, { cluster: cluster.name }, submission, { signal, onWait: note }),
    (checked) => submitTasks(checked, { signal }),
  );
  if (end.type === 'put') return accepted;
  if (end.duplicates.length > 0) {
    throw new UserError(
      `Another program submitted the same IDs at the same time (${several(end.duplicates)}). Choose different IDs.`,
    );
  }
  const error = end.why === 'failed' ? session.explain(end.error) : new Error('Canceled.');
  const left = [...end.standing, ...end.unsure];
  if (left.length > 0) error.message += `\n${several(left)} may have been submitted. To check, run:\n  synkti tasks`;
  throw error;
}
