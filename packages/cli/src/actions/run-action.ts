/**
 * Runs every voluntary disruption in the same steps: read, plan, check the safety, show, confirm, act, and watch.
 * After Ctrl-C, it reports the completed steps and how to continue.
 */

import { pause } from '@synkti/aws/pause';
import { type Cluster, openCluster } from '@synkti/client';
import type { ActionContext, ActionPlan, Progress } from '@synkti/client/change';
import { wrap, wrapAroundCommands } from '@synkti/client/terminal';
import type { ClusterView } from '@synkti/client/view';
import { UserError } from '@synkti/core/text/user-error';
import { readDuration, showDuration } from '@synkti/core/text/values';
import type { Command } from 'commander';
import { addClusterOptions, type ClusterFlags, type Colors } from '../flags.ts';
import { type CommandSession, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { terminalWidth } from '../table.ts';
import { writeError, writeOut } from '../terminal.ts';
import { confirm } from './confirm.ts';

export interface ActionFlags extends ClusterFlags {
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly force?: boolean;
  /** False for `--no-wait`. */
  readonly wait?: boolean;
  readonly timeout?: string;
}

const POLL_INTERVAL_MS = 2_000;

export function addActionOptions(command: Command, { waits = true, hasTimeout = true } = {}): Command {
  command
    .option('--dry-run', 'Show the plan and the safety check, and change nothing.')
    .option('-y, --yes', 'Do not ask for confirmation.')
    .option('--force', 'Continue even if the safety check fails.');
  if (waits) {
    command.option('--no-wait', 'Return without waiting for completion.');
    if (hasTimeout) command.option('--timeout <time>', 'Longest time to wait for completion.', '15m');
    else command.option('--timeout <time>', 'Longest time to wait for completion (default: while it advances).');
  }
  return addClusterOptions(command);
}

type PlanOf = (cluster: Cluster, view: ClusterView) => ActionPlan | Promise<ActionPlan>;

export async function runAction(name: string, flags: ActionFlags, planOf: PlanOf): Promise<void> {
  const timeoutMs = readDuration(flags.timeout ?? '15m', '--timeout', 1_000, 86_400_000);
  process.exitCode = await stoppable((signal) =>
    withSession(flags, (session) => act(name, flags, session, planOf, signal, timeoutMs)),
  );
}

async function act(
  name: string,
  flags: ActionFlags,
  session: CommandSession,
  planOf: PlanOf,
  signal: AbortSignal,
  timeoutMs: number,
): Promise<number> {
  const cluster = await openCluster(flags, session);
  const plan = withSuggestions(await planOf(cluster, await cluster.readView()), session.suggest);
  // An open cluster keeps the spec that it has read. Opening it again lets the watch see changes, by this action too.
  const readView = async (): Promise<ClusterView> => (await openCluster(flags, session)).readView();
  const say = (text: string): void => void (session.json || writeOut(`${session.suggest(text)}\n`));
  const context: ActionContext = { signal, timeoutMs, say, readView };
  const did: string[] = [];
  const end = (code: number, more: object = {}): number => {
    if (session.json) {
      const facts = { format: 1, command: name, cluster: cluster.name, region: session.region };
      const all = { ...facts, ...planJson(plan), did, ...NOT_SO, dryRun: flags.dryRun === true, ...more };
      writeOut(`${JSON.stringify(all, null, 2)}\n`);
    }
    return code;
  };
  say(planText(plan, session.colors, terminalWidth()));
  if (plan.nothing !== null) return end(0);
  if (flags.dryRun === true) {
    say('Dry run: nothing was changed.');
    return end(plan.safety.safe ? 0 : 1);
  }
  if (!plan.safety.safe && flags.force !== true) {
    say('Nothing was changed, because the safety check failed. Fix the problem, or use --force.');
    return end(1, { refused: true });
  }
  if (flags.yes !== true && !(await confirm(session, `${plan.title}?`, signal))) {
    say('Nothing was changed.');
    return end(signal.aborted ? 130 : 1, { declined: !signal.aborted, interrupted: signal.aborted });
  }
  if (signal.aborted) {
    say('Canceled. Nothing was changed.');
    return end(130, { interrupted: true });
  }
  try {
    const result = await plan.carryOut((text) => {
      did.push(text);
      say(session.colors.green(text));
    }, context);
    if (result !== undefined) return end(result.code, result.facts);
  } catch (error) {
    const failure = session.explain(error);
    // Report completed steps before the error, because the action may be half done.
    if (did.length > 0) writeError(`Completed before the error: ${did.join(' ')}\n`);
    throw failure;
  }
  if (plan.progress === undefined || flags.wait === false) return end(0);
  let facts: object | undefined;
  const progress = async (): Promise<Progress> => {
    const now = plan.progress?.(await readView()) ?? { done: true, text: '' };
    facts = now.facts;
    return now;
  };
  const patienceMs = flags.timeout === undefined ? plan.patienceMs : undefined;
  const watched = await watch(progress, session, context, patienceMs);
  const goOn = 'To check its progress:\n  synkti status --watch';
  if (watched.end === 'interrupted') say(`Stopped watching. The action continues. ${goOn}`);
  const late =
    patienceMs === undefined
      ? `Not complete after ${showDuration(timeoutMs)}`
      : `No progress for ${showDuration(patienceMs)}`;
  if (watched.end === 'timeout') say(`${late}. The action continues. ${goOn}`);
  const code = { done: 0, failed: 1, timeout: 1, interrupted: 130 }[watched.end];
  const interrupted = watched.end === 'interrupted';
  return end(code, { ...facts, interrupted, watched: { ...watched, tookMs: Math.round(watched.tookMs) } });
}

/** Completes the suggested commands before the text is wrapped, because the added flags change its line breaks. */
const withSuggestions = (plan: ActionPlan, suggest: CommandSession['suggest']): ActionPlan => ({
  ...plan,
  safety: { ...plan.safety, why: suggest(plan.safety.why) },
  notes: plan.notes.map(suggest),
  undo: suggest(plan.undo),
  nothing: plan.nothing === null ? null : suggest(plan.nothing),
});

/** The defaults of the JSON fields that describe the result, so that a script finds them after every outcome. */
const NOT_SO = { refused: false, declined: false, interrupted: false, watched: null };

/** Omits the steps and the undo hint when there is nothing to do. Exported for its tests. */
export function planJson({ title, steps, safety, undo, notes, nothing }: ActionPlan): object {
  const idle = nothing !== null;
  const plan = { title, steps: idle ? [] : steps, safe: safety.safe, why: safety.why };
  return { ...plan, undo: idle ? null : undo, notes: idle ? [] : notes, nothing };
}

interface Watched {
  readonly end: 'done' | 'failed' | 'timeout' | 'interrupted';
  readonly tookMs: number;
  /** The state at the end. */
  readonly state: string;
}

async function watch(
  progress: () => Promise<Progress>,
  session: CommandSession,
  { signal, timeoutMs, say }: ActionContext,
  patienceMs: number | undefined,
): Promise<Watched> {
  const began = performance.now();
  let limitMs = patienceMs ?? timeoutMs;
  let step = 0;
  let state = '';
  for (;;) {
    const tookMs = performance.now() - began;
    if (signal.aborted) return { end: 'interrupted', tookMs, state };
    if (tookMs > limitMs) return { end: 'timeout', tookMs, state };
    let now: Progress;
    try {
      now = await progress();
    } catch (error) {
      const failure = session.explain(error);
      if (failure instanceof UserError) throw failure;
      // The action continues without this command, so a temporary problem of AWS must not report it as failed.
      now = { done: false, text: failure.message };
    }
    const news = session.suggest(now.done || now.hasFailed === true ? now.text : newsIn(now.text, state));
    if (now.text !== state && news !== '') say(progressText(news, tookMs, session.colors));
    state = now.text;
    if (now.done) return { end: 'done', tookMs: performance.now() - began, state };
    if (now.hasFailed === true) return { end: 'failed', tookMs: performance.now() - began, state };
    // A rollout takes longer with each node and with its bake time, so a fixed limit would give up on a healthy one.
    if (patienceMs !== undefined && (now.isHeld === true || (now.step ?? 0) > step)) limitMs = tookMs + patienceMs;
    step = Math.max(step, now.step ?? 0);
    await pause(POLL_INTERVAL_MS, signal);
  }
}

/** Keeps the first sentence, which has the numbers, and those that the last state lacked. Exported for its tests. */
export function newsIn(text: string, before: string): string {
  const sentencesOf = (whole: string): string[] => whole.split(/(?<=\.) (?=[A-Z])/);
  const [sentences, known] = [sentencesOf(text), sentencesOf(before)];
  if (sentences.every((sentence) => known.includes(sentence))) return '';
  return sentences.filter((sentence, i) => i === 0 || !known.includes(sentence)).join(' ');
}

/** A program that reads the output gets one line for each change. Further lines of the text are those of a log. */
function progressText(text: string, tookMs: number, colors: Colors): string {
  const head = `${Math.round(tookMs / 1_000)} s`.padStart(6).concat('  ');
  const [first = '', ...log] = text.split('\n');
  const lines = process.stdout.isTTY ? wrapAroundCommands(first, terminalWidth(), head) : [head + first];
  return colors.dim(head.trimEnd()) + [...lines, ...log].join('\n').slice(head.trimEnd().length);
}

/** Formats the plan and the result of the safety check. Exported for its tests. */
export function planText(plan: ActionPlan, colors: Colors, width: number): string {
  if (plan.nothing !== null) return wrapAroundCommands(plan.nothing, width).join('\n');
  const { safe, why } = plan.safety;
  const head = safe ? 'Safe:     ' : 'Not safe: ';
  const report = wrapAroundCommands(why, width, head);
  const paint = safe ? colors.green : colors.red;
  return [
    colors.bold(`${plan.title}:`),
    ...plan.steps.flatMap((step, i) => wrap(step, width, `  ${i + 1}. `)),
    ...report.map((line, i) => (i === 0 ? paint(head) + line.slice(head.length) : line)),
    ...plan.notes.flatMap((note) => wrapAroundCommands(note, width, 'Note:     ')),
    ...wrapAroundCommands(plan.undo, width, 'Undo:     '),
  ].join('\n');
}
