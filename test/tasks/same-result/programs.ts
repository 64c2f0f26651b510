/**
 * Reads the compared programs. Each is one script for Bash in programs/, so adding a program takes one file.
 *
 * A script prints its result, and can write more to `out/`. Its standard error goes to the log, and is not compared.
 * In the middle of its work, it creates the file `$BUSY`, and it does not end before the file `$RELEASED` exists. The
 * saves and the interruption happen between the two, however slow the machine is. These helpers do that:
 *
 *     ... | hold | ...    passes on its input, but stops reading until the release, so that the pipes before it fill up
 *     again COMMAND       repeats a command until the release, and prints each distinct output
 *     midway              waits for the release. Python has `from midway import midway, is_released`.
 *
 * A line such as `# Traits: quick continues` says what else must hold for the program. A program that must fail has a
 * line such as `# Exit code: 3`.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { contents } from '@synkti/agent/test/tasks/world';

const TRAITS = [
  /** Each change runs it, so it needs only Node.js, Bash 3, and the tools that Linux and macOS share. */
  'quick',
  /** With `suspend`, it must continue where it was. Other programs may start over, if the task says why. */
  'continues',
  /** docs/suspend.md warns that an image changes its result, so it runs only with ordinary checkpoints. */
  'documented-hazard',
  /** It keeps its state in `$STATE`. After a checkpoint, it must log `resumes at N` with a number above 0. */
  'resumes',
  /** Its checkpoint folder is the working folder. Only ordinary checkpoints have such a folder. */
  'saves-beside',
  /** It also logs its result, with which the log of the task must end. */
  'logs-result',
  /** It also writes its result to `$SYNKTI_RESULT_FILE`. */
  'writes-result',
  /** It saves at SIGUSR1. No process of another program may get that signal. */
  'notified',
  /** Its runtime catches SIGUSR1 without saving, so a drain would wait in vain. It runs with `notify: none`. */
  'catches-signal',
  /** It finds `DATA` in `data/`, and a secret in `$TOKEN`. The task gets them as local data, and as a secret of the cluster. */
  'has-inputs',
] as const;

export interface Program {
  readonly name: string;
  readonly traits: readonly (typeof TRAITS)[number][];
  readonly exitCode: number;
  /** The working folder, with the helpers. */
  readonly files: Readonly<Record<string, string>>;
}

export const COMMAND = ['bash', 'helpers/run'];

/** The large file has two pieces, which differ. */
export const DATA: Readonly<Record<string, string>> = {
  large: `${'first piece\n'.repeat(700_000)}${'second piece\n'.repeat(9)}`,
  empty: '',
  'a name with spaces': 'the same bytes',
  'deep/er/twin': 'the same bytes',
  tool: '#!/bin/sh\necho "a program in the data"\n',
  ...Object.fromEntries([1, 2, 3, 4, 5].map((row) => [`rows/${row}`, `row ${row}\n`])),
};

const FOLDER = join(import.meta.dirname, 'programs');
const HELPERS = contents(import.meta.dirname, 'helpers');

function readProgram(file: string): Program {
  const script = readFileSync(join(FOLDER, file), 'utf8');
  const traits = (/^# Traits: (.*)/m.exec(script)?.[1]?.split(' ') ?? []).map((word) => {
    const trait = TRAITS.find((known) => known === word);
    if (trait === undefined) throw new Error(`${file} has the unknown trait "${word}". Use: ${TRAITS.join(', ')}`);
    return trait;
  });
  const exitCode = Number(/^# Exit code: (\d+)/m.exec(script)?.[1] ?? 0);
  return { name: basename(file, '.sh'), traits, exitCode, files: { ...HELPERS, 'program.sh': script } };
}

export const PROGRAMS: readonly Program[] = readdirSync(FOLDER).sort().map(readProgram);
