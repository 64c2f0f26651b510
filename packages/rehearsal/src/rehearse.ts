/** `synkti rehearse` from its flags to its report: plays the runs that the flags ask for, and explains how they ended. */

import { availableParallelism } from 'node:os';
import type { Report } from '@synkti/client/checks';
import { completeCommands, withNpx, wrap, writeWhole } from '@synkti/client/terminal';
import { countText } from '@synkti/core/text/format';
import pc from 'picocolors';
import { openBoot } from './boot/network.ts';
import { findBundles } from './bundles.ts';
import { evaluateRehearsal, type RehearsalTimeline } from './checks/checks.ts';
import type { Flags } from './flags.ts';
import { type Comparison, comparisonText, outcomeOf } from './report/compare.ts';
import type { RunFigures } from './report/figures.ts';
import { AFTER_BUSY, nextStepText } from './report/next-step.ts';
import { openingText } from './report/opening.ts';
import { laterFailures, type ReportOptions, reportJson, reportText } from './report/report.ts';
import { exportLines, liveScreen, plainScreen, type Screen } from './report/screen.ts';
import type { HeldOpen } from './report/session.ts';
import type { RunEnd } from './run.ts';
import type { SameResultReport } from './same-result/report.ts';
import type { SameResultOptions } from './same-result/runs.ts';
import { crowdedHint, exitText, serviceHint } from './service/service-log.ts';
import { ignoringNotices, readSettings, type Settings } from './settings.ts';
import { otherProtocolHint } from './stack/protocols.ts';

const writeJson = (path: string, value: unknown): void =>
  writeWhole(path, `${JSON.stringify(value, null, 2)}\n`, '--json');

/** What a rehearsal needs from the command that runs it. */
export interface Terminal {
  readonly write: (text: string) => void;
  /** This is called when the run starts. Until then, Ctrl-C ends the process. */
  readonly onSignals: () => {
    readonly signal: AbortSignal;
    wait(): Promise<unknown>;
    /** Returns the uncaught error that has stopped the run, or null. */
    crash(): unknown;
    release(): void;
  };
  /** This returns the command that deploys the app in the current folder. */
  readonly deployCommand: () => string | undefined;
}

/** @returns the exit code. @throws UserError */
export async function rehearse(flags: Flags, { write, onSignals, deployCommand }: Terminal): Promise<number> {
  const bundles = findBundles();
  const live = process.stdout.isTTY === true && process.env.CI === undefined;
  const boot = flags.boot === undefined ? null : await openBoot(flags.boot);
  if (typeof boot === 'number') return boot;
  const settings = await readSettings(flags, bundles, (text) => write(`${text}\n`), boot);
  write(openingText(settings));
  const stop = onSignals();
  let printed: Report | null = null;
  const print = (timeline: RehearsalTimeline, figures: RunFigures, more: Additions = {}): boolean => {
    const { held, comparison, sameResult } = more;
    const report = sameResult?.report ?? evaluateRehearsal(timeline);
    const hasNotice = report.incidents.some(({ kind }) => kind === 'announced');
    const wasTooBusy = !report.passed && report.checks.every(({ state, tooBusy }) => state !== 'fail' || tooBusy);
    const next = wasTooBusy ? AFTER_BUSY : nextStepText(flags, settings, report.passed, hasNotice, deployCommand());
    const options: ReportOptions = {
      verbose: flags.verbose === true,
      next: held === undefined ? next : HELD_NEXT,
      ...(held === undefined ? {} : { access: heldText(held, settings) }),
      ...(comparison === undefined ? {} : { comparison: comparisonText(comparison) }),
      ...(sameResult === undefined ? {} : { sameResult }),
    };
    write(printed === null ? withNpx(reportText(report, figures, timeline, options)) : laterFailures(printed, report));
    printed = report;
    if (settings.json !== null) writeJson(settings.json, reportJson(report, figures, timeline, comparison, sameResult));
    return report.passed;
  };
  // The emulator and the SDK clients load slowly, so help texts and errors do not load them.
  const { run } = await import('./run.ts');
  const newScreen = (): Screen => (live ? liveScreen(process.stdout) : plainScreen(write));
  const play = (played: Settings): Promise<RunEnd> =>
    run({
      settings: played,
      bundles,
      screen: newScreen(),
      signal: stop.signal,
      keepsStack: true,
      hold: async (held, timeline, figures) => {
        print(timeline, figures, { held });
        await stop.wait();
      },
    });
  const unplayed = (end: Exclude<RunEnd, { readonly type: 'played' }>): number => {
    if (end.type === 'stopped') {
      if (stop.crash() !== null) throw stop.crash();
      write('\nCanceled. All processes have stopped.\n');
      return 130;
    }
    const { problem, text } = startProblem(end, settings);
    // The agent's log adds nothing to a failed health check that the text explains.
    const isExplained = end.type === 'never-healthy' && end.service.problem !== null && flags.verbose !== true;
    const logs = isExplained ? end.briefLogs : end.logs;
    write(`\n${logs.map((line) => `  ${line}\n`).join('')}${pc.red(text)}\n`);
    if (settings.json !== null) writeJson(settings.json, { format: 1, passed: false, problem, logs: end.logs });
    return 1;
  };
  try {
    if (settings.sameResult !== null) {
      const announce = (text: string, isFirst: boolean): void => write(`${isFirst ? '' : '\n'}${pc.bold(text)}\n`);
      const end = await compareRuns({ settings, bundles, signal: stop.signal, newScreen, announce }, print, () =>
        stop.wait(),
      );
      return typeof end === 'number' ? end : unplayed(end);
    }
    const end = await play(settings);
    if (end.type !== 'played') return unplayed(end);
    if (!settings.compares) return print(end.timeline, end.figures) ? 0 : 1;
    write(`\n${pc.bold('The same scenario follows, with a cluster that does not react to notices.')}\n`);
    const second = await play(ignoringNotices(settings));
    if (second.type !== 'played') {
      print(end.timeline, end.figures);
      write('\nThe comparison is missing, because its run did not end.');
      return unplayed(second);
    }
    const comparison = { reacting: outcomeOf(end.timeline), ignoring: outcomeOf(second.timeline) };
    const figures = { ...end.figures, wallMs: end.figures.wallMs + second.figures.wallMs };
    const brokenInvariants = [end, second].flatMap(({ timeline }) => timeline.brokenInvariants ?? []);
    return print({ ...end.timeline, brokenInvariants }, figures, { comparison }) ? 0 : 1;
  } finally {
    settings.stack?.remove();
    stop.release();
  }
}

interface Additions {
  readonly held?: HeldOpen;
  readonly comparison?: Comparison;
  readonly sameResult?: SameResultReport;
}

/** Plays `--same-result`. Returns the exit code, or the end of a run that was not played. */
async function compareRuns(
  options: Omit<SameResultOptions, 'hold'>,
  print: (timeline: RehearsalTimeline, figures: RunFigures, more: Additions) => boolean,
  waitForStop: () => Promise<unknown>,
): Promise<number | Exclude<RunEnd, { readonly type: 'played' }>> {
  const { runSameResult } = await import('./same-result/runs.ts');
  const show = (sameResult: SameResultReport, more: Additions = {}): boolean =>
    print(sameResult.timeline, sameResult.figures, { ...more, sameResult });
  const end = await runSameResult({
    ...options,
    hold: async (held, report) => {
      show(report, { held });
      await waitForStop();
    },
  });
  if (end.type !== 'compared') return end;
  return show(end.report) ? 0 : 1;
}

const HELD_NEXT = 'Next, use the commands above in another terminal. To stop, press Ctrl-C.';

const wrapLines = (text: string): string => text.replace(/^\S.*/gm, (line) => wrap(line, 80).join('\n'));

/** Explains why the cluster did not start: in a sentence for `--json`, and with advice for the terminal. */
function startProblem(
  end: Extract<RunEnd, { readonly logs: unknown }>,
  { workload, readiness, nodes, stack, timings, notPassed }: Settings,
): { readonly problem: string; readonly text: string } {
  if (end.type === 'not-deployed')
    return { problem: end.problem, text: wrapLines(`Cannot deploy the stack: ${end.problem}`) };
  const { healthy, afterMs, service } = end;
  const hasNoPath = stack?.cluster.workloads.find(({ name }) => name === workload.name)?.healthPath === null;
  const cannotBoot = end.logs.map((line) => /This node cannot boot: .*/.exec(line)?.[0]).findLast(Boolean);
  const must =
    cannotBoot ??
    {
      target: hasNoPath
        ? `The service on port ${workload.port} must pass its health checks.`
        : `GET ${workload.healthPath} on port ${workload.port} must return a status from 200 to 399.`,
      tasks: 'Each node must ask S3 for tasks.',
      tag: 'Each workload must keep running, and pass its health check if it has one.',
    }[readiness];
  const problem = `Only ${healthy} of ${countText(nodes, 'node was', 'nodes were')} healthy after ${Math.round(afterMs / 1_000)} s: ${must}`;
  if (cannotBoot !== undefined) return { problem, text: wrapLines(problem) };
  const hint =
    otherProtocolHint(stack?.untested ?? [], service.problem) ??
    crowdedHint(service, nodes, availableParallelism()) ??
    (readiness === 'tasks' ? '' : serviceHint(service, afterMs));
  const isCrashing = afterMs < timings.startMs;
  const text = isCrashing
    ? `The ${exitText(service)}. Its output is above. If it exits only until another program has started, add --wait 60s.`
    : `${problem}${hint}`;
  const variables = service.exits > 0 && notPassed !== null ? wrap(notPassed, 80) : [];
  return { problem, text: [...variables, ...wrap(text, 80)].join('\n') };
}

/** Commands that submit tasks to a cluster that stays up. */
const tasksHint = (cluster: string): string[] => [
  '',
  'To run your own tasks:',
  `  synkti submit --cluster ${cluster} -- sh -c 'sleep 5; echo done'`,
  `  synkti tasks --cluster ${cluster}`,
];

const ALARMS = "'MetricAlarms[].[StateValue,AlarmName]'";

function heldText({ cloud, url, spec, isDeleted }: HeldOpen, settings: Settings): string {
  const [targetGroupArn] = spec.workloads.flatMap((one) => one.targetGroupArns);
  const access = [
    '',
    pc.bold(`The ${isDeleted ? 'emulator' : 'cluster'} runs until you press Ctrl-C.`),
    `AWS endpoint: ${cloud.endpoint}`,
    ...(url === null || isDeleted ? [] : [`Service:      ${url}`]),
    ...(settings.keepLogs === null ? [`Logs:         ${cloud.runDir} (deleted at the end)`] : []),
    '',
    'To inspect it from another terminal:',
    ...exportLines(cloud, settings.boot !== null),
  ];
  if (isDeleted) return [...access, '  aws cloudformation describe-stacks'].join('\n');
  return [
    ...access,
    "  aws ec2 describe-instances --query 'Reservations[].Instances[].[InstanceId,State.Name,Placement.AvailabilityZone]' --output text",
    ...(targetGroupArn === undefined
      ? []
      : [`  aws elbv2 describe-target-health --target-group-arn ${targetGroupArn}`]),
    `  aws s3 ls --recursive s3://${spec.bucket}/`,
    `  aws ssm get-parameter --name /synkti/${spec.cluster}/spec`,
    ...(cloud.alarms.list().length === 0 ? [] : [`  aws cloudwatch describe-alarms --query ${ALARMS} --output text`]),
    ...(spec.workloads.every(({ kind }) => kind !== 'tasks')
      ? []
      : tasksHint(spec.cluster).map((line) => completeCommands(line, { endpoint: cloud.endpoint }))),
  ].join('\n');
}
