/** `synkti run --rehearse`: runs the command on this machine with and without interruptions, and compares the results. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { callersPython, pathWith, userVariables } from '@synkti/client/local';
import { asNotes, wrap } from '@synkti/client/terminal';
import { clusterSecretsOf } from '@synkti/core/tasks/cluster-secrets';
import { taskValues, valuesText } from '@synkti/core/tasks/queue/arrays/each';
import { memberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { readableLog } from '@synkti/jobs/reports';
import {
  applyDefaults,
  createResultFolder,
  type Defaults,
  diagnose,
  openAdvice,
  pythonAdvice,
  type RunPlan,
  textsAt,
} from '@synkti/jobs/run';
import { adviseOnFiles, lineOfFlags, type TaskFlags } from '@synkti/jobs/submit';
import type { Flags } from '@synkti/rehearsal';
import {
  findBundles,
  plainScreen,
  prepareImages,
  readExclusions,
  referenceOf,
  rehearsedFlags,
  runSameResult,
  secretFromShell,
  settingsOfCommand,
  type Verdict,
  verdictOf,
} from '@synkti/rehearsal/command';
import { colorsOf, type SessionFlags } from '../flags.ts';
import { wrapText } from '../notes.ts';
import { stoppable } from '../signals.ts';
import { writeLine } from '../tasks/submit.ts';
import { writeError, writeOut } from '../terminal.ts';
import { correctedCommand, refuse, type Typed, terminalText, writeAdvice } from './advice.ts';
import { note, planCommand, settingsJson, writePlan } from './describe.ts';
import { readInput } from './input.ts';

type RehearseFlags = TaskFlags & SessionFlags & Pick<Flags, 'exclude' | 'taskLimit'>;

const TAIL_LINES = 12;
const OUTCOMES = {
  passed: ['Passed', 'green'],
  failed: ['Failed', 'red'],
  unproven: ['Not proven', 'yellow'],
} as const;

/** @returns the exit code. @throws UserError */
export async function rehearse(command: readonly string[], given: RehearseFlags): Promise<number> {
  const { flags: all, defaults } = applyDefaults(given, note);
  refuseShellSecrets(defaults);
  const { flags, notes } = rehearsedFlags(all, process.env);
  const stdin = readInput();
  const typed = { command, kept: [], flags: given, input: stdin?.path };
  const request = { command, fields: lineOfFlags(flags, true), folder: String(flags.workdir ?? '.'), stdin };
  const plan = await planCommand(typed, request, defaults);
  const python = await callersPython();
  const folder = mkdtempSync(join(tmpdir(), 'synkti-rehearse-'));
  // A second Ctrl-C ends the process without a `finally`.
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }));
  const bundles = findBundles();
  const settings = await settingsOfCommand(
    plan.submission,
    given,
    { folder, variables: userVariables(join(folder, 'settings')) },
    bundles,
  );
  writePlan(plan, 'this machine, as a rehearsal', command, defaults);
  const found = [
    ...asNotes([...notes, ...taskNotes(plan)]),
    ...adviseOnFiles(plan.submission),
    ...plan.advice,
    ...pythonAdvice(python?.version, plan.packages.expectedPython),
  ];
  const open = openAdvice(found, plan, true);
  await refuse(typed, plan, open, true);
  writeAdvice(typed, open);
  writeLine(
    `The program will run three times, and more often if something differs, each time in a copy of your files. Side effects, such as sending mail, happen each time. The first run installs the packages.`,
  );
  if (given.dryRun === true) {
    if (given.json) writeOut(`${JSON.stringify({ format: 1, ...plan.choices, ...settingsJson(defaults) }, null, 2)}\n`);
    writeLine('This was a dry run, so nothing was started.');
    return 0;
  }
  if (plan.task.work.kind === 'container') prepareImages([plan.task.work.image], writeLine);
  const path = process.env.PATH;
  process.env.PATH = pathWith(python, join(folder, 'bin'), path);
  const end = await stoppable((signal) =>
    runSameResult({
      settings,
      bundles,
      signal,
      newScreen: () => plainScreen(process.env.SYNKTI_DEBUG === undefined ? () => {} : writeError),
      announce: writeLine,
      hold: async () => {},
      chooseFolder: () => createResultFolder(`${plan.task.id}_rehearsal`),
    }),
  ).finally(() => Object.assign(process.env, { PATH: path }));
  if (end.type === 'stopped') {
    writeLine('Canceled. All processes have stopped.');
    return 130;
  }
  if (end.type !== 'compared') {
    const problem = end.type === 'not-deployed' ? end.problem : 'they did not become ready.';
    writeError(`${[...end.logs, `synkti: Cannot start the nodes of the rehearsal: ${problem}`].join('\n')}\n`);
    return 1;
  }
  const { facts, report } = end.report;
  const verdict = verdictOf({
    ...facts,
    checks: report.checks,
    outsideFiles: end.outsideFiles,
    isExcluded: readExclusions(given.exclude),
  });
  for (const text of end.notes) note(text);
  const lease = referenceOf(facts)?.lease;
  const advice =
    lease?.state === 'failed' && verdict.fix === null
      ? await failureLines(typed, plan, lease)
      : fixLines(typed, verdict);
  const passed = verdict.outcome === 'passed';
  const { outcome, headline, notCompared } = verdict;
  const json = { format: 1, passed, outcome, headline, advice: advice.join('\n'), notCompared, ...end.report.json };
  const rows = [...verdict.rows, ...(end.folder === null ? [] : [['Both versions', end.folder] as const])];
  writeOut(`${given.json ? JSON.stringify(json, null, 2) : verdictText({ ...verdict, rows }, advice, given)}\n`);
  return passed ? 0 : 1;
}

/** @throws UserError */
function refuseShellSecrets(defaults: Defaults | null): void {
  const flags = textsAt(defaults?.flags, 'secret').map((name) => `--secret ${name}`);
  if (flags.length === 0) return;
  throw new UserError(
    `A rehearsal takes secrets from your shell, which ${defaults?.source} is not allowed to read.\nTo pass them yourself, add ${flags.join(' ')}`,
  );
}

function taskNotes({ task, submission }: RunPlan): string[] {
  const [index] = submission.arrays.get(task.id) ?? [];
  const member = valuesText(taskValues(task, memberId(task.id, index ?? 0)));
  return [
    ...(index === undefined
      ? []
      : [`only one task is rehearsed, the one with ${member === '' ? `the index ${index}` : member}.`]),
    ...clusterSecretsOf([task]).map((name) => `${secretFromShell(name, process.env).note}.`),
  ];
}

function verdictText({ outcome, headline, rows }: Verdict, advice: readonly string[], flags: SessionFlags): string {
  const [word, color] = OUTCOMES[outcome];
  return [
    ...(rows.length === 0 ? [] : ['', ...rows.flatMap(([label, text]) => wrap(text, 80, label.padEnd(15)))]),
    '',
    wrap(`${word}: ${headline}`, 80).join('\n').replace(word, colorsOf(flags)[color](word)),
    ...advice,
  ].join('\n');
}

function fixLines(typed: Typed, { fix }: Verdict): string[] {
  if (fix === null) return [];
  const { exclude } = fix.flags ?? {};
  const flags = fix.flags && { ...fix.flags, ...(exclude && { exclude: [typed.flags.exclude ?? [], exclude].flat() }) };
  return [...wrap(fix.text, 80), ...(flags === undefined ? [] : [correctedCommand(typed, {}, flags)])];
}

async function failureLines(typed: Typed, plan: RunPlan, lease: Lease): Promise<string[]> {
  const tail = readableLog(excerptOf(lease)).trimEnd().split('\n').slice(-TAIL_LINES);
  const found = await diagnose(plan, lease).catch(() => null);
  const local = {
    ...typed,
    flags: {
      ...rehearsedFlags(typed.flags).flags,
      env: typed.flags.env,
      rehearse: undefined,
      exclude: undefined,
      taskLimit: undefined,
    },
  };
  return [
    ...tail.map((line) => `  | ${line}`),
    ...wrapText(found ? terminalText(typed, found) : 'Fix that error first. To see the whole log:')
      .trimEnd()
      .split('\n'),
    ...(found === null ? [correctedCommand(local, {}, { local: true })] : []),
    ...(found?.changes ? ['Run this instead:', correctedCommand(typed, found.changes)] : []),
  ];
}
