/** What the rules of diagnose.ts know about a run, before it starts and after it has failed. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Advice, Changes } from '@synkti/client/terminal';
import type { Findings } from '@synkti/core/tasks/queue/reports/tail-facts';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { ListedData } from '../../tasks/data/local-data.ts';
import type { RunOptions } from '../../tasks/submit/run-options.ts';
import { fitOf } from '../dependencies/comparison.ts';
import type { Source } from '../inputs/code-text.ts';
import type { PackagePlan, PackageRequest } from '../packages.ts';
import type { Project } from '../project.ts';
import type { Draft } from '../stages/draft.ts';

/** A variable or a path that the task does not get: see inputs/left-out.ts. */
export interface LeftOut {
  /** The names for the task, each as `kind:name`. A path starts at the project's root, or with `~/` or `/`. */
  readonly names: readonly string[];
  /** The value of `--without` that answers it. */
  readonly without: string;
  /** The file that reads it for certain, and else one that names it. The command is an empty text. */
  readonly reader?: string | undefined;
  readonly namedIn?: string | undefined;
  /** True if it is probably the result of an earlier run. */
  readonly isOutput?: boolean;
  /** @param start the subject and the verb of its sentence */
  readonly refusal: (start: string) => Advice | undefined;
}

export interface RunFacts {
  readonly project: Project;
  readonly task: TaskSpec;
  /** The options of `run` and the facts about the command that decide which packages the task gets. */
  readonly wanted: PackageRequest & RunOptions;
  /** The entries of `data` as the user wrote them. */
  readonly data: readonly string[];
  readonly dataPlaces: readonly string[];
  readonly packages: PackagePlan;
  /** The command, and the files that it runs or reads. */
  readonly sources: readonly Source[];
  readonly leftOut: readonly LeftOut[];
}

export interface ReplannableRun extends RunFacts {
  readonly advice: readonly Advice[];
  readonly replan: (changes: Omit<Changes, 'env' | 'command'>) => Promise<ReplannableRun>;
}

export interface PlannedRun extends RunFacts {
  readonly draft: Draft;
  /** The program and its arguments. */
  readonly command: readonly string[];
  readonly localData: readonly ListedData[];
}

/** Looks for one kind of problem before a run. It never changes the run, but its advice can be a refusal. */
export type PreflightCheck = (planned: PlannedRun) => Advice | readonly Advice[] | null;

export interface FailedRun extends RunFacts {
  /** The end of the log, without colors. */
  readonly tail: string;
  /** What the node has found out. */
  readonly findings: Findings;
}

/** Explains one kind of failure. It returns null if the failure is not of its kind. */
export type FailureRule = (failure: FailedRun) => Advice | null;

/** Returns the first group of the last match. An earlier error is often one that the program has handled. */
export const lastMatch = (tail: string, pattern: RegExp): string | undefined =>
  [...tail.matchAll(pattern)]
    .at(-1)
    ?.slice(1)
    .find((group) => group !== undefined);

/**
 * True if options such as `--with` and `--active` apply to the task, because it has neither an image nor a setup of the
 * user.
 */
export const takesPackages = ({ task, wanted }: RunFacts): boolean => task.work.kind === 'process' && !wanted.hasSetup;

/**
 * True if `--active` is worth proposing: the task could use it but does not yet, and the user's active environment has
 * this program and the project's dependencies.
 */
export function couldUseActive({ packages: { comparison } }: RunFacts, program = 'python'): boolean {
  const prefix = comparison?.environment?.prefix;
  // Nothing but that environment may know where a missing program comes from.
  const fits = (fit: string): boolean => fit === 'all' || (fit === 'imports' && program !== 'python');
  return !!prefix && fits(fitOf(comparison)) && existsSync(join(prefix, 'bin', program));
}
