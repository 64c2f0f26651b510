/** Scripts around a program that saves at a signal. They run as processes and in containers. */
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { Program } from '../../../tasks/program/program.ts';
import { eventually } from '../../wait.ts';

/** Its child stands for a data loader, which the save needs. */
const SAVER = `sleep 1000 & loader=$!
save() { echo saving; sleep 0.15; kill $loader && echo saved; exit 0; }
trap save "$@"
touch "$READY"
while :; do sleep 0.05; done`;

/**
 * Creates the program `saver SIGNAL...`, which saves and exits at these signals. It is Bash under another name, so that
 * it does not count as a shell.
 *
 * @param visible the path of the folder for the program
 */
export function installSaver(folder: string, visible: string, bash = '/bin/bash'): void {
  symlinkSync(bash, join(folder, 'interpreter'));
  writeFileSync(join(folder, 'saver'), `#!${visible}/interpreter\n${SAVER}\n`, { mode: 0o755 });
}

export interface Started {
  readonly program: Program;
  isReady(): boolean;
  /** Call it after the end. */
  output(): string;
}

interface ShellCase {
  readonly name: string;
  readonly script: string;
  /** `notify`: only SIGUSR1 is sent. `refused`: it is not sent, and SIGTERM follows. */
  readonly act: 'stop' | 'notify' | 'refused';
  readonly output?: string;
}

const SAVED = 'saving\nsaved\n';

export const SHELL_CASES: readonly ShellCase[] = [
  { name: 'a list of commands', script: 'saver TERM && echo next', act: 'refused' },
  { name: 'three shells', script: `sh -c "sh -c 'saver TERM; echo next'; echo next"; echo next`, act: 'stop' },
  { name: 'a pipe', script: 'saver TERM 2>&1 | cat; echo next', act: 'stop' },
  { name: 'a pipe to a loop', script: 'saver TERM | while read l; do echo $l; done; echo next', act: 'stop' },
  { name: 'a launcher without handlers', script: 'flock $READY.lock saver TERM; echo next', act: 'stop' },
  { name: 'a launcher that signals its whole group', script: 'timeout 1000 saver TERM; echo next', act: 'stop' },
  { name: 'a shell below a launcher', script: `timeout 1000 sh -c 'saver USR1; echo next'; echo next`, act: 'notify' },
  {
    name: 'a trap that cleans up',
    script: 'trap "echo cleanup; exit 1" TERM; saver TERM; echo next',
    act: 'stop',
    output: `${SAVED}cleanup\n`,
  },
  {
    name: 'a trap that forwards and does not wait',
    script: `trap 'kill $! 2>/dev/null; exit' TERM; saver TERM & wait`,
    act: 'stop',
  },
  { name: 'a trap that translates', script: `trap 'kill -USR2 $!; wait; exit' TERM; saver USR2 & wait`, act: 'stop' },
  { name: 'an exit after SIGUSR1', script: 'saver USR1 | cat && echo next', act: 'notify' },
  { name: 'SIGUSR1 below a launcher', script: 'flock $READY.lock saver USR1; echo next', act: 'notify' },
  { name: 'SIGUSR1 below xargs', script: 'seq 3 | xargs -I {} saver USR1; echo next', act: 'notify' },
  {
    name: 'xargs as the first process',
    script: `seq 3 > $READY.list; exec xargs -a $READY.list -n 1 sh -c 'saver USR1; echo next'`,
    act: 'notify',
  },
  { name: 'xargs above a handler for SIGTERM', script: 'seq 3 | xargs -I {} saver TERM; echo next', act: 'refused' },
  {
    name: 'a trap above xargs',
    script: `trap "echo cleanup; exit 1" TERM; exec 2> /dev/null; seq 3 | xargs -n 1 sh -c 'saver USR1; echo next'`,
    act: 'notify',
    output: `${SAVED}cleanup\n`,
  },
  { name: 'SIGUSR1 below a trap for it', script: 'trap : USR1; saver USR1; exit 0', act: 'notify' },
];

export async function expectSave({ program, isReady, output }: Started, one: ShellCase): Promise<void> {
  await eventually(isReady, (ready) => ready);
  if (one.act === 'refused') expect(await program.notify()).toBe('the program has no handler for SIGUSR1');
  if (one.act === 'notify') expect(await program.notify()).toBeNull();
  else program.stop(600_000);
  const end = await program.ended;
  expect(output()).toBe(one.output ?? SAVED);
  // The worker counts this as an interruption, whereas exit code 0 would complete the task.
  if (!one.script.includes('trap') || one.act === 'notify') expect(end).toMatchObject({ signal: 'SIGTERM' });
}
