/** The table of all advice on a run: what its code suggests before it starts, and what its log says after a failure. */

import { stripVTControlCharacters } from 'node:util';
import { type Advice, type Changes, joinChanges } from '@synkti/client/terminal';
import { findingsInTail } from '@synkti/core/stored/tasks/tails';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import { factsOf } from '@synkti/core/tasks/queue/reports/tail-facts';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { failureCause, splitNodeLines } from '../../tasks/reports/failure.ts';
import { formatChanges } from '../correction.ts';
import { changesForActive, fitOf } from '../dependencies/comparison.ts';
import { certainRefusals, withObservedOutput } from '../inputs/left-out.ts';
import { likelyChanges, refusalsText, withNextAdvice } from '../refusals.ts';
import { layerAdvice } from '../results-from.ts';
import { checkErasedLog, checkLateFlags, checkUnreadSweepValues, checkUnreplacedBraces } from './arguments.ts';
import { checkUnmarkedSaves, checkUnsentCheckpoint } from './checkpoints.ts';
import { checkLockedCpuBuild } from './cpu-build.ts';
import { checkEmptySubmodules, checkLfsPointers, checkUnsentRepository, explainMissingRepository } from './git.ts';
import { checkNativeVariables, explainMiss, explainUnsetVariable } from './missed.ts';
import { checkShadowedPackages, explainMissingModule } from './modules.ts';
import { checkStoredPaths, checkUnsentCredentials, explainMissingPath, explainReadOnlyData } from './paths.ts';
import { checkUnlistedLanguage, explainMissingProgram } from './programs.ts';
import {
  couldUseActive,
  type FailureRule,
  lastMatch,
  type PlannedRun,
  type PreflightCheck,
  type ReplannableRun,
  takesPackages,
} from './rule.ts';

/** Matches the errors of boto3, the AWS CLI, s3fs, and pyarrow about missing credentials or permissions. */
const NO_AWS_ACCESS =
  /Unable to locate credentials|An error occurred \((AccessDenied\w*|403)\) when calling|is not authorized to perform|AWS Error ACCESS_DENIED|^PermissionError: (Forbidden|Access Denied)$/m;

const explainMissingAwsAccess: FailureRule = ({ tail }) =>
  NO_AWS_ACCESS.test(tail)
    ? {
        text: 'The task lacks access to AWS, because tasks do not use your own credentials. Give the cluster access with the flags --read-bucket, --write-bucket, or --policy of the up command, or with the option role in a CDK app. For the local cluster, pass access keys with --secret.',
      }
    : null;

/** Matches the errors that a program usually gets from a library that has changed. */
const VERSION_MISMATCH =
  /^(ImportError|AttributeError|TypeError: .*(keyword|positional) argument|ValueError: numpy\.dtype size|\S*InvalidParameterError)/m;

const explainVersionMismatch: FailureRule = (failure) =>
  VERSION_MISMATCH.test(failure.tail) && couldUseActive(failure)
    ? {
        text: "If the program works here, the task's packages may differ from those of your active environment.",
        remedy: 'active-after-error',
        changes: changesForActive(failure.wanted),
      }
    : null;

/**
 * Proposes the options that may fix a failed setup. node-scripts/run/install.py has reported the cause and logged the possible fixes, so
 * this picks the one that fits this machine.
 */
const explainFailedInstallation: FailureRule = (failure) => {
  const { tail, wanted } = failure;
  const { comparison } = failure.packages;
  const { problem, python } = failure.findings.installer ?? {};
  const useActive = { remedy: 'active-after-installation', changes: changesForActive(wanted) } as const;
  // No environment has a listed package that can't be installed, so it must do that this one has the program's imports.
  const canSwitch = takesPackages(failure) && !wanted.active && wanted.requirements === undefined;
  const fits = comparison?.environment?.prefix && fitOf(comparison) !== 'none';
  if ((problem === 'packages' || problem === 'build') && canSwitch && fits) {
    return { ...useActive, text: 'The packages of your active environment can take the place of the listed ones.' };
  }
  if (
    /\bnp[mx]: (command )?not found/.test(tail) &&
    failure.task.work.kind === 'process' &&
    !wanted.with.includes('conda:nodejs')
  ) {
    return {
      text: 'The setup needs Node.js.',
      remedy: 'add-node',
      changes: { with: [...wanted.with, 'conda:nodejs'] },
    };
  }
  if (python === undefined) {
    const text =
      'List another version. Or, if the program works in one of your environments, activate it before you run this command.';
    return problem === 'build' && canSwitch ? { ...useActive, text } : null;
  }
  const others = wanted.with.filter((one) => !/^conda:python\b(?!-)/.test(one));
  return {
    text: 'The listed packages need another Python.',
    remedy: 'python-with-wheels',
    changes: { with: [...others, `conda:python=${python}`] },
  };
};

/** All of these apply before a run. */
const CHECKS: readonly PreflightCheck[] = [
  checkUnsentCredentials,
  ({ leftOut }) => certainRefusals(leftOut),
  checkNativeVariables,
  checkUnsentCheckpoint,
  checkUnmarkedSaves,
  (run) => layerAdvice(run.draft.results, run),
  checkLateFlags,
  checkUnreplacedBraces,
  checkUnreadSweepValues,
  checkErasedLog,
  checkEmptySubmodules,
  checkLfsPointers,
  ({ packages }) => packages.advice,
  checkShadowedPackages,
  checkLockedCpuBuild,
  checkUnlistedLanguage,
  checkStoredPaths,
  checkUnsentRepository,
];

/** After a failure, the first rule that matches applies, so the more certain ones come first. */
const RULES: readonly FailureRule[] = [
  explainMissingModule,
  explainMissingProgram,
  explainMissingAwsAccess,
  explainMissingPath,
  explainMissingRepository,
  explainVersionMismatch,
];

/** Runs all checks on a planned run, and returns their advice. */
export const adviseBeforeRun = (run: Omit<PlannedRun, 'command'>): Advice[] =>
  CHECKS.flatMap((check) => check({ ...run, command: run.draft.program.command }) ?? []);

/**
 * Returns advice on why a task has failed, from the log in its lease. Returns null if the failure looks like the
 * program's own.
 */
export async function diagnose(run: ReplannableRun, lease: Lease): Promise<Advice | null> {
  const log = stripVTControlCharacters(excerptOf(lease));
  const missed = explainMiss({ ...run, tail: log, findings: {} });
  if (missed !== null) return asOneAnswer({ ...run, leftOut: withObservedOutput(run.leftOut, log) }, missed);
  if (failureCause(lease) === 'out of memory') {
    return {
      text: 'The task has run out of memory.',
      remedy: 'more-memory',
      changes: { memory: `${Math.ceil(run.task.memoryMiB / 512)}GiB` },
    };
  }
  // What a program has printed before its first traceback did not end it, unless that is about a failed child.
  const start = log.includes('CalledProcessError') ? 0 : log.indexOf('Traceback (most recent call last)');
  const tail = log.slice(Math.max(0, start));
  const failure = { ...run, tail, findings: factsOf(lease) ?? findingsInTail(tail) };
  // The advice before a run would add the data that this correction removes.
  const dataAdvice = explainReadOnlyData(failure);
  if (dataAdvice !== null) return dataAdvice;
  const variables = explainUnsetVariable(failure);
  for (const rule of splitNodeLines(lease).isOfSetup ? [explainFailedInstallation] : RULES) {
    const correction = rule(failure);
    if (correction === null) continue;
    // A variable can select the packages that a library needs, so it comes before any installation for a library.
    const { data, project, git } = correction.changes ?? {};
    const isOwnError = lastMatch(tail, /^ +File "(.*)"/gm)?.includes('-packages/') === false;
    return asOneAnswer(run, (isOwnError || (data ?? project ?? git) ? null : variables) ?? correction);
  }
  if (variables !== null) return asOneAnswer(run, variables);
  // Advice that the last lines do not repeat is about a failure, and the log may have pushed it out of sight.
  const earlyAdvice = run.advice.filter(
    ({ changes, isRepeated, refusal, versions }) => changes && !changes.project && !isRepeated && !refusal && !versions,
  );
  const [first] = earlyAdvice;
  if (first?.remedy === undefined) return null;
  return { text: `The cause may be that ${first.text}`, remedy: first.remedy, changes: joinChanges(earlyAdvice) };
}

/** Joins a correction with all that the corrected command could stop for, so that the user waits for no second failure. */
async function asOneAnswer(run: ReplannableRun, found: Advice): Promise<Advice> {
  if (found.changes === undefined && found.refusal === undefined) return found;
  const all = await withNextAdvice([found], run, true);
  const { true: refusals = [], false: notes = [] } = Object.groupBy(all, ({ refusal }) => `${refusal !== undefined}`);
  const unseen = notes.filter((one) => one.text !== found.text && !run.advice.includes(one));
  const first = found.refusal ? 'The task missed an input.' : [found.text, found.fix ?? []].flat().join(' ');
  const start = [first.replace(/^the /, 'The '), ...unseen.map(({ text }) => `Also, ${text}`)].join(' ');
  const format = (changes: Changes): string => formatChanges(changes, run.wanted.isFlags);
  const text = refusals.length === 0 ? start : `${refusalsText(refusals, run, format, start)}\n`;
  const likely = likelyChanges(refusals, run);
  const changes = found.refusal && !likely ? undefined : joinChanges([...notes, { changes: likely }]);
  if (changes === undefined) return { text };
  const answer = { text, changes, remedy: 'answer-miss' } as const;
  return found.refusal || !found.remedy ? answer : { ...answer, remedy: found.remedy, commands: found.commands };
}
