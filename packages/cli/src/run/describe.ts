/** Plans the task of `synkti run`, and prints the plan. */

import type { Room } from '@synkti/aws/tasks/room';
import { wrap } from '@synkti/client/terminal';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import {
  Correctable,
  type Defaults,
  type OnDemandPrice,
  onDemandPriceText,
  outerRoot,
  planRun,
  type RunPlan,
  type RunRequest,
} from '@synkti/jobs/run';
import { repeatedFlagNotes } from '@synkti/jobs/submit';
import { traceRemedy, writeNotes } from '../notes.ts';
import { writeError } from '../terminal.ts';
import { refusalText, type Typed } from './advice.ts';

export const note = (text: string): void => writeNotes([{ text }]);

type Rows = Readonly<Record<string, string>>;

/** This is enough for the texts of an ordinary plan to take one line each. */
const WIDTH = 88;

function writeRows(rows: Rows): void {
  for (const [label, text] of Object.entries(rows)) writeError(`${wrap(text, WIDTH, label.padEnd(14)).join('\n')}\n`);
}

function settingsRows(defaults: Defaults | null): Rows {
  if (defaults === null) return {};
  const { source, used, overridden, isContinued } = defaults;
  if (isContinued) return { Settings: printable(`${source} is not used with --continue`) };
  return {
    ...(used.length > 0 && { Settings: printable(`from ${source}: ${used.join(', ')}`) }),
    ...(overridden.length > 0 && { Overridden: `in ${source}: ${overridden.join(', ')}` }),
  };
}

export const settingsJson = (defaults: Defaults | null): object =>
  defaults === null
    ? {}
    : { settings: { source: defaults.source, used: defaults.used, overridden: defaults.overridden } };

/** @throws UserError */
export const planCommand = (
  typed: Typed,
  request: RunRequest,
  defaults: Defaults | null,
  room?: Room,
): Promise<RunPlan> =>
  planRun({ ...request, isFlags: true, reportsLostFiles: true }, room).catch((error) => {
    if (!(error instanceof UserError)) throw error;
    // The error can be about a value that the user has not typed.
    writeRows(settingsRows(defaults));
    if (!(error instanceof Correctable)) throw error;
    traceRemedy(error.advice);
    throw new UserError(refusalText(typed, error.advice.text, error.advice.changes));
  });

/** @param named the words of the program, as far as this command has them */
export function writePlan(
  { choices, project, task }: RunPlan,
  place: string,
  named: readonly string[],
  defaults: Defaults | null,
  kept: readonly string[] = [],
  price: OnDemandPrice | null = null,
): void {
  const top = outerRoot(project);
  writeRows({
    Program: choices.program,
    ...(choices.replaced !== undefined && { Sweep: choices.replaced }),
    ...(top !== undefined && { Project: `only this folder of ${top}` }),
    ...(project.directory !== '.' && { Project: `${project.root}, in its folder ${project.directory}` }),
    'Runs on': place,
    Packages: choices.packages,
    Resources: choices.resources,
    ...(price !== null && { 'On-Demand': onDemandPriceText(price, task.expectedMs) }),
    Interruption: choices.interruption,
    ...(kept.length > 0 && { 'As before': kept.join(', ') }),
    ...settingsRows(defaults),
  });
  writeNotes(repeatedFlagNotes(process.argv.slice(0, process.argv.length - named.length)));
}
