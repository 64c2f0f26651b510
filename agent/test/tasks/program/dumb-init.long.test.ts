/** `dumb-init --rewrite` gives a program the signal on which it saves, also with shells around it. */
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DUMB_INIT } from '@synkti/testing/programs';
import { it, onTestFinished } from 'vitest';
import { startProcess } from '../../../tasks/program/program.ts';
import { newRoot } from '../world.ts';
import { expectSave, installSaver } from './shell-cases.ts';

it.skipIf(DUMB_INIT === null).each([
  ['dumb-init --rewrite 15:3 saver QUIT; echo next', 'stop'],
  ["dumb-init -c -r15:12 sh -c 'saver USR2; echo next'; echo next", 'stop'],
  ['dumb-init -r 15:12 dumb-init --rewrite=12:3 saver QUIT; echo next', 'stop'],
  ['dumb-init --rewrite 1:3 saver TERM; echo next', 'stop'],
  ['dumb-init --rewrite 15:3 saver QUIT; echo next', 'refused'],
  ['dumb-init --rewrite 10:12 saver USR2; echo next', 'notify'],
] as const)('%s saves', { tags: ['dumb-init'] }, async (script, act) => {
  const cwd = newRoot();
  installSaver(cwd, cwd);
  const [logPath, ready] = [join(cwd, 'log'), join(cwd, 'ready')];
  const environment = { PATH: `${cwd}:${process.env.PATH}`, READY: ready };
  const result = await startProcess({
    command: ['sh', '-c', script],
    cwd,
    environment,
    user: null,
    logPath,
    stateDir: cwd,
  });
  if (!result.ok) throw new Error(result.error.reason);
  const program = result.value;
  onTestFinished(async () => {
    program.stop(0);
    await program.ended;
    rmSync(cwd, { recursive: true });
  });
  const started = { program, isReady: () => existsSync(ready), output: () => readFileSync(logPath, 'utf8') };
  await expectSave(started, { name: script, script, act });
});
