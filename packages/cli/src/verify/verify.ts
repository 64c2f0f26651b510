/** One run: plan, consent, stack, experiments, report, cleanup. */

import { writeFileSync } from 'node:fs';
import { deniedSentence } from '@synkti/aws/failure';
import { completeCommands, wrap } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { countText, timeText } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import {
  cleanUp,
  EXPERIMENTS,
  type Experiment,
  type ExperimentName,
  type ExperimentResult,
  estimate,
  findOwnStack,
  type Line,
  linesOf,
  paceOf,
  type Report,
  readEnvironment,
  reportOf,
  runExperiments,
  STACK,
  Stopped,
  TAG,
  type VerifyEnvironment,
  withCommand,
} from '@synkti/diagnostics/experiments';
import { confirm } from '../actions/confirm.ts';
import type { Colors, SessionFlags } from '../flags.ts';
import { type CommandSession, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { terminalWidth } from '../table.ts';
import { writeError, writeOut } from '../terminal.ts';

export interface VerifyFlags extends SessionFlags {
  readonly yes?: boolean;
  readonly dryRun?: boolean;
  readonly cleanUp?: boolean;
  readonly output: string;
}

const SIGNALS = {
  first: 'stopping, and removing everything that was created. This takes some minutes.',
  second: 'stopped immediately. To remove the rest, run:\n  synkti verify-aws --clean-up',
};

/** @returns the exit code. @throws UserError, AwsFailure */
export const verifyAws = (flags: VerifyFlags, names: readonly ExperimentName[]): Promise<number> =>
  stoppable(
    (signal) =>
      withSession(flags, (session) =>
        run(session, flags, names, signal).catch((error: unknown) => {
          const denied = deniedSentence(error);
          throw denied === null ? error : new UserError(withCommand(denied), { cause: error });
        }),
      ),
    { ...SIGNALS, second: completeCommands(SIGNALS.second, flags) },
  );

async function run(
  session: CommandSession,
  flags: VerifyFlags,
  names: readonly ExperimentName[],
  signal: AbortSignal,
): Promise<number> {
  const say = (text: string): void => void (session.json || writeOut(`${text}\n`));
  const pace = paceOf(session);
  if (flags.cleanUp === true) {
    say(`Removing everything that synkti verify-aws created in ${session.region}.`);
    await cleanUp(session, pace);
    say('Nothing is left.');
    return 0;
  }
  const place = await readEnvironment(session, names);
  const leftBehind = await findOwnStack(session);
  say(planText({ names, place, leftBehindAt: leftBehind?.CreationTime ?? null }));
  if (flags.dryRun === true) return 0;
  if (flags.yes !== true && !(await confirm(session, 'Run the experiments?', signal))) {
    say('Nothing was done.');
    return signal.aborted ? 130 : 1;
  }
  if (leftBehind !== null) await cleanUp(session, pace);
  const startedAt = new Date().toISOString();
  const results: ExperimentResult[] = [];
  const onResult = (result: ExperimentResult): void => {
    results.push(result);
    say(linesText(result, session.colors));
  };
  // The error is held back, so that the results are saved and nothing that costs money is left after a failure.
  let failure: { readonly error: unknown } | null = null;
  try {
    await runExperiments(session, { names, place, pace, signal, say, onResult });
  } catch (error) {
    failure = { error };
  }
  const report = reportOf(session.region, startedAt, results);
  if (results.length > 0) write(flags.output, report);
  say('Removing everything that was created.');
  try {
    await cleanUp(session, pace);
  } catch (error) {
    if (failure === null) throw error;
    // Both matter: the first error says why the run ended, this one what is left.
    writeError(`synkti: ${session.suggest(session.explain(error).message)}\n`);
  }
  if (signal.aborted || failure?.error instanceof Stopped) return 130;
  if (failure !== null) throw failure.error;
  if (session.json) writeOut(`${JSON.stringify(report, null, 2)}\n`);
  say(
    `Nothing is left. For rehearsals with these answers: synkti rehearse --aws-behavior ${shellWord(String(flags.output))}`,
  );
  return results.flatMap(linesOf).some(({ result }) => result === 'unclear') ? 1 : 0;
}

/** Does not throw, because the cleanup follows, and an unwritable path must not leave instances running. */
function write(path: string, report: Report): void {
  try {
    writeFileSync(path, `${JSON.stringify(report, null, 2)}\n`);
  } catch (error) {
    writeError(`synkti: Cannot write ${path}: ${messageOf(error)}. Use --output with another path.\n`);
  }
}

interface Plan {
  readonly names: readonly ExperimentName[];
  readonly place: VerifyEnvironment;
  /** When a run created the stack that still exists; null: there is none. */
  readonly leftBehindAt: Date | null;
}

/** What will happen, before it does. */
export function planText({ names, place, leftBehindAt }: Plan, width = terminalWidth()): string {
  const { usd, minutes } = estimate(names);
  const lines = (text: string, head = ''): string[] => wrap(text, width, head);
  return [
    ...lines(`${countText(names.length, 'experiment')} in account ${place.account}, ${place.region}:`),
    ...names.flatMap((name) => {
      const { question, proves, leavesOpen }: Experiment = EXPERIMENTS[name];
      return [
        ...lines(question, `  ${name.padEnd(11)} `),
        ...lines(`Proves: ${proves}.`, ' '.repeat(14)),
        ...lines(`Leaves open: ${leavesOpen}.`, ' '.repeat(14)),
      ];
    }),
    ...lines(`about $${(Math.ceil(usd * 100) / 100).toFixed(2)} (list prices of us-east-1)`, 'Cost:     '),
    ...lines(`about ${countText(minutes, 'minute')}`, 'Duration: '),
    ...lines(
      `one stack, ${STACK}, and small instances with the tag ${TAG}. The command deletes both at the end, also after Ctrl-C. It changes nothing else.`,
      'Creates:  ',
    ),
    ...(leftBehindAt === null
      ? []
      : lines(
          `the resources of a run from ${timeText(leftBehindAt.getTime())} UTC. If that run is still active, wait until it ends.`,
          'Deletes:  ',
        )),
  ].join('\n');
}

const HEADS = { holds: 'HOLDS   ', differs: 'DIFFERS ', unclear: 'UNCLEAR ', measured: 'MEASURED' } as const;

function linesText(result: ExperimentResult, colors: Colors): string {
  const paint: Readonly<Record<Line['result'], (text: string) => string>> = {
    holds: colors.green,
    differs: colors.yellow,
    unclear: colors.red,
    measured: colors.dim,
  };
  return linesOf(result)
    .map(({ result: kind, text }) => `  ${paint[kind](HEADS[kind])}  ${text}`)
    .join('\n');
}
