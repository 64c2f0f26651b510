/** The table of all advice on a run: what its code suggests before it starts, and what its log says after a failure. */

import { stripVTControlCharacters } from 'node:util';
import { type Advice, joinChanges } from '@synkti/client/terminal';
import { findingsInTail } from '@synkti/core/stored/tasks/tails';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import { factsOf } from '@synkti/core/tasks/queue/reports/tail-facts';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { failureCause, splitNodeLines } from '../../tasks/reports/failure.ts';
import { certainRefusals } from '../inputs/left-out.ts';
import { layerAdvice } from '../results-from.ts';
import { openAdvice } from '../waivers.ts';
import { checkErasedLog, checkLateFlags, checkUnreadSweepValues, checkUnreplacedBraces } from './arguments.ts';
import { checkUnmarkedSaves, checkUnsentCheckpoint } from './checkpoints.ts';
import { checkLockedCpuBuild } from './cpu-build.ts';
import {
  checkEmptySubmodules,
  checkLfsPointers,
  checkUnsentRepository,
  explainEmptySubmodule,
  explainMissingRepository,
} from './git.ts';
import { checkNativeVariables, explainMiss, explainUnsetVariable } from './missed.ts';
import { checkShadowedPackages, explainMissingModule } from './modules.ts';
import { explainMissingPath, explainReadOnlyData } from './paths.ts';
import { checkUnlistedLanguage, explainMissingProgram } from './programs.ts';
import {
  couldUseActive,
  type FailureRule,
  lastMatch,
  type PlannedRun,
  type PreflightCheck,
  type ReplannableRun,
  takesPackages,
  USE_ACTIVE,
} from './rule.ts';
import { checkFilesAbove, checkStoredPaths, checkUnsentCredentials } from './unsent.ts';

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
        changes: USE_ACTIVE,
      }
    : null;

/**
 * Proposes the options that may fix a failed setup. node-scripts/run/install.py has reported the cause and logged the possible fixes, so
 * this picks the one that fits this machine.
 */
const explainFailedInstallation: FailureRule = (failure) => {
  const { tail, wanted } = failure;
  const { problem, python } = failure.findings.installer ?? {};
  const useActive = { remedy: 'active-after-installation', changes: USE_ACTIVE } as const;
  // No environment has a listed package that can't be installed, so it must do that this one has the program's imports.
  if (
    (problem === 'packages' || problem === 'build') &&
    couldUseActive({ ...failure, activeFit: failure.activeFit === 'none' ? 'none' : 'all' })
  ) {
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
    const canSwitch =
      problem === 'build' && takesPackages(failure) && !wanted.active && wanted.requirements === undefined;
    return canSwitch ? { ...useActive, text } : null;
  }
  const others = wanted.with.filter((one) => !/^conda:python\b(?!-)/.test(one));
  return {
    text: 'The listed packages need another Python.',
    remedy: 'python-with-wheels',
    changes: { with: [...others, `conda:python=${python}`] },
  };
};

interface AdviceTopic {
  readonly before?: readonly PreflightCheck[];
  readonly after?: FailureRule;
}

/**
 * The checks and the rule of each topic. All checks before a run apply. After a failure, the first rule that matches
 * does, so the more certain ones come first.
 */
const ADVICE_TOPICS: Readonly<Record<string, AdviceTopic>> = {
  inputs: { before: [checkUnsentCredentials, ({ leftOut }) => certainRefusals(leftOut), checkNativeVariables] },
  checkpoints: { before: [checkUnsentCheckpoint, checkUnmarkedSaves, (run) => layerAdvice(run.draft.results, run)] },
  arguments: { before: [checkLateFlags, checkUnreplacedBraces, checkUnreadSweepValues, checkErasedLog] },
  unfetchedFiles: { before: [checkEmptySubmodules, checkLfsPointers], after: explainEmptySubmodule },
  packages: {
    before: [({ draft }) => draft.packages.advice, checkShadowedPackages, checkLockedCpuBuild],
    after: explainMissingModule,
  },
  programs: { before: [checkUnlistedLanguage], after: explainMissingProgram },
  awsAccess: { after: explainMissingAwsAccess },
  paths: { before: [checkFilesAbove, checkStoredPaths], after: explainMissingPath },
  repository: {
    before: [checkUnsentRepository, ({ draft }) => draft.repository?.advice ?? null],
    after: explainMissingRepository,
  },
  versions: { after: explainVersionMismatch },
};

/** Runs all checks on a planned run, and returns their advice. */
export function adviseBeforeRun(run: Omit<PlannedRun, 'command' | 'files' | 'code'>): Advice[] {
  const paths = new Set(run.sources.map(({ path }) => path));
  const files = run.project.scan.files.filter(({ path }) => paths.has(path));
  const planned = { ...run, command: run.draft.program.command, files, code: run.project.code(files) };
  return Object.values(ADVICE_TOPICS).flatMap(({ before = [] }) => before.flatMap((check) => check(planned) ?? []));
}

/**
 * Returns advice on why a task has failed, from the log in its lease. Returns null if the failure looks like the
 * program's own.
 */
export async function diagnose(run: ReplannableRun, lease: Lease): Promise<Advice | null> {
  const log = stripVTControlCharacters(excerptOf(lease));
  const missed = explainMiss({ ...run, tail: log, findings: {} });
  if (missed !== null) return missed;
  if (failureCause(lease) === 'out of memory') {
    return {
      text: 'The task has run out of memory.',
      remedy: 'more-memory',
      changes: { memory: `${Math.ceil(run.task.memoryMiB / 512)}GiB` },
    };
  }
  // What a program has printed before its first traceback did not end it.
  const tail = log.slice(Math.max(0, log.indexOf('Traceback (most recent call last)')));
  const failure = { ...run, tail, findings: factsOf(lease) ?? findingsInTail(tail) };
  // The advice before a run would add the data that this correction removes.
  const dataAdvice = await explainReadOnlyData(failure);
  if (dataAdvice !== null) return dataAdvice;
  const variables = explainUnsetVariable(failure);
  const rules = Object.values(ADVICE_TOPICS).flatMap(({ after }) => after ?? []);
  for (const rule of splitNodeLines(lease).isOfSetup ? [explainFailedInstallation] : rules) {
    const correction = await rule(failure);
    if (correction === null) continue;
    // A variable can select the packages that a library needs, so it comes before any installation for a library.
    const { data, project, git } = correction.changes ?? {};
    const isOwnError = lastMatch(tail, /^ +File "(.*)"/gm)?.includes('-packages/') === false;
    const first = (isOwnError || (data ?? project ?? git) ? null : variables) ?? correction;
    return withEarlyAdvice(run, first).catch(() => first);
  }
  if (variables !== null) return variables;
  // Advice that the last lines do not repeat is about a failure, and the log may have pushed it out of sight.
  const earlyAdvice = run.advice.filter(
    ({ changes, isRepeated, refusal, versions }) => changes && !changes.project && !isRepeated && !refusal && !versions,
  );
  const [first] = earlyAdvice;
  if (first?.remedy === undefined) return null;
  return { text: `The cause may be that ${first.text}`, remedy: first.remedy, changes: joinChanges(earlyAdvice) };
}

/**
 * Adds the advice that the corrected command would get before it runs. A program stops at the first thing that it misses,
 * so a user would otherwise wait for one failure after the other. @throws UserError
 */
async function withEarlyAdvice(run: ReplannableRun, correction: Advice): Promise<Advice> {
  if (correction.changes === undefined) return correction;
  // A wider project can have dependency files that no task has tried, while the user's environment is known to work.
  const keepsActive = correction.changes.project !== undefined && run.advice.some((one) => one.changes?.active);
  const [text, changes] = [correction.text, { ...correction.changes, ...(keepsActive && USE_ACTIVE) }];
  const { env = [], command: _, ...options } = changes;
  const early = openAdvice((await run.replan(options)).advice, run, false).filter((one) =>
    Object.entries(one.changes ?? {}).some(([name, value]) => name !== 'env' || String(value) !== String(env)),
  );
  const more = joinChanges(early);
  const shown = new Set([correction, ...run.advice].map((one) => one.remedy));
  const joined = {
    ...correction,
    text: [text, ...early.flatMap((one) => (shown.has(one.remedy) ? [] : `Also, ${one.text}`))].join(' '),
    changes: { ...changes, ...more, ...(more?.env && { env: [...new Set([...env, ...more.env])] }) },
  };
  // A wider project has other files, and so other advice.
  const isWider = more?.project !== undefined && more.project !== changes.project;
  return isWider ? withEarlyAdvice(run, joined) : joined;
}
