/** `synkti verify-aws --end-to-end`: plan, consent, test, and report. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deniedSentence } from '@synkti/aws/failure';
import { completeCommands, requireWritable, wrap, writeWhole } from '@synkti/client/terminal';
import { isRehearsal } from '@synkti/client/up';
import { messageOf } from '@synkti/core/text/error-message';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { MINUTE_MS } from '@synkti/core/units';
import { masked, zipArchive } from '@synkti/diagnostics/archive';
import {
  findRuns,
  NEVER,
  planTest,
  removeRun,
  runOf,
  runTest,
  type Step,
  type TestPlan,
  type TestReport,
  TestRun,
  Waiter,
} from '@synkti/diagnostics/end-to-end';
import { confirm } from '../actions/confirm.ts';
import { ownPackage } from '../init/own-package.ts';
import { type CommandSession, printResult, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { terminalWidth } from '../table.ts';
import { writeError, writeOut } from '../terminal.ts';
import { findCdk } from '../up/cdk.ts';
import { checkText, planText, STAYS, summaryText } from './end-to-end-text.ts';
import { openPrograms } from './programs.ts';
import type { VerifyFlags } from './verify.ts';

export interface EndToEndFlags extends Omit<VerifyFlags, 'cleanUp'> {
  /** A text selects one run. */
  readonly cleanUp?: boolean | string;
  readonly gpus?: string;
}

const cleanUpCommand = (run: string): string => `  synkti verify-aws --end-to-end --clean-up ${run}`;
/** The checks end this long before the timer's deadline, so that their evidence is still there. */
const MARGIN_MS = 20 * MINUTE_MS;

/** @returns the exit code */
export function endToEnd(flags: EndToEndFlags, steps: readonly Step[]): Promise<number> {
  const run = typeof flags.cleanUp === 'string' ? flags.cleanUp : runOf(randomBytes(2).toString('hex'));
  if (!/^[\da-f]{6}$/.test(run))
    throw new UserError(
      '--clean-up needs the ID of a run, which is the six characters after "synkti-e2e-" in the names of its stacks.',
    );
  const words = {
    first: 'stopping. Collecting the evidence and deleting everything takes some minutes.',
    second: completeCommands(
      `stopped immediately. The timer deletes the rest later. To do that now, run:\n${cleanUpCommand(flags.cleanUp === true ? '' : run).trimEnd()}`,
      flags,
    ),
  };
  const work = (session: CommandSession, signal: AbortSignal): Promise<number> =>
    (flags.cleanUp === undefined ? planAndRun(session, flags, run, steps, signal) : cleanUp(session, flags)).catch(
      (error: unknown) => {
        const denied = deniedSentence(error);
        if (denied === null) throw error;
        const advice =
          'To print all permissions that the command needs, run:\n  synkti verify-aws --end-to-end --permissions';
        throw new UserError(`${denied} ${advice}`, { cause: error });
      },
    );
  return stoppable((signal) => withSession(flags, (session) => work(session, signal)), words);
}

/** With `--json`, stdout has only the result. */
const say = ({ json }: CommandSession, text: string): void => (json ? writeError : writeOut)(`${text}\n`);

const patienceOf = async (session: CommandSession): Promise<number> => ((await isRehearsal(session)) ? 0.25 : 1);

async function cleanUp(session: CommandSession, { dryRun, cleanUp: wanted }: EndToEndFlags): Promise<number> {
  const runs = (await findRuns(session)).filter((run) => wanted === true || run === wanted);
  const waiter = new Waiter(session, await patienceOf(session), NEVER);
  for (const run of runs) {
    say(session, `${dryRun === true ? 'Would remove' : 'Removing'} the run ${run} in ${session.region}.`);
    if (dryRun !== true) await removeRun(waiter, run);
  }
  const isDone = dryRun !== true || runs.length === 0;
  printResult(session, { region: session.region, runs }, () =>
    isDone ? `${wanted === true ? 'No run' : `Nothing of the run ${wanted}`} is left in ${session.region}.\n` : '',
  );
  return 0;
}

async function planAndRun(
  session: CommandSession,
  flags: EndToEndFlags,
  run: string,
  steps: readonly Step[],
  signal: AbortSignal,
): Promise<number> {
  requireWritable(flags.output, '--output');
  const request = { run, release: ownPackage().version, steps, gpus: flags.gpus };
  const plan = await planTest(session, request);
  say(session, planText(plan, await findRuns(session), terminalWidth()));
  if (flags.dryRun === true) {
    const { job: _, ...shown } = plan;
    printResult(session, shown, () => '');
    return 0;
  }
  if (steps.every((step) => plan.obstacles[step] !== undefined)) {
    say(session, 'Nothing was done, because this account can run none of the steps.');
    return 3;
  }
  const question = plan.bootstrap === 'ready' ? 'Run the test?' : 'Bootstrap the Region, and run the test?';
  if (flags.yes !== true && !(await confirm(session, question, signal))) {
    say(session, 'Nothing was done.');
    return signal.aborted ? 130 : 1;
  }
  const report = await carryOut(session, plan, flags.output, signal);
  const isClean = report.checks.findLast(({ step }) => step === 'deletion')?.verdict === 'passed';
  const lines = [
    '',
    summaryText(report, terminalWidth()),
    ...(isClean
      ? wrap(`These stay on purpose: ${STAYS}`, terminalWidth())
      : ['To remove what is left, run:', session.suggest(cleanUpCommand(run))]),
    ...wrap(
      `The evidence is in ${flags.output}, with account IDs masked. Please attach it to an issue, whatever the result.`,
      terminalWidth(),
    ),
  ];
  printResult(session, { ...report, archive: flags.output }, () => `${lines.join('\n')}\n`);
  const verdicts = Object.values(report.steps);
  return signal.aborted ? 130 : verdicts.includes('failed') ? 1 : verdicts.includes('skipped') ? 3 : 0;
}

async function carryOut(
  session: CommandSession,
  plan: TestPlan,
  archive: string,
  signal: AbortSignal,
): Promise<TestReport> {
  const own = ownPackage();
  const modules = await findCdk(own, signal);
  signal.throwIfAborted();
  const deadline = new Date(Date.now() + plan.limitMinutes * MINUTE_MS);
  const stop = new AbortController();
  // This compares the time of day, because timers stand still while a laptop sleeps.
  const watch = setInterval(() => {
    if (Date.now() > deadline.getTime() - MARGIN_MS) stop.abort('the test has run out of time');
  }, 1_000);
  signal.addEventListener('abort', () => stop.abort('the test was canceled'));
  const folder = mkdtempSync(join(tmpdir(), 'synkti-end-to-end-'));
  const test: TestRun = new TestRun({
    session,
    plan,
    programs: openPrograms({ session, plan, own, modules, folder }),
    signal: stop.signal,
    patience: await patienceOf(session),
    onStart: (text) => say(session, session.colors.dim(`${new Date().toTimeString().slice(0, 8)} ${text} ...`)),
    onResult: (result) =>
      say(session, checkText({ ...result, detail: printable(masked(result.detail)) }, terminalWidth())),
  });
  const save = (report: TestReport): void => {
    const text = [
      planText(plan, [], 120),
      ...report.checks.map((check) => checkText(check, 120)),
      summaryText(report, 120),
    ];
    const files = {
      'report.txt': `${text.join('\n')}\n`,
      'report.json': { format: 1, ...report },
      'commands.log': test.programs.transcript.join('\n'),
      ...test.files,
    };
    try {
      writeWhole(archive, [zipArchive(files)], '--output');
    } catch (error) {
      // The deletion must go on.
      writeError(`synkti: ${messageOf(error)}\n`);
    }
  };
  try {
    return await runTest(test, deadline, save);
  } finally {
    clearInterval(watch);
    rmSync(folder, { recursive: true, force: true });
  }
}
