/**
 * Pastes each command that `synkti run` suggests into a shell, and compares the result with that of a plain run. It interrupts
 * the node of each task that has checkpoints. It needs a build, PyPI, conda-forge, npm, and the programs that `.ci/release advice`
 * installs. The arguments select rows of packages/client/src/advice/remedies.ts.
 */
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '@synkti/core/text/error-message';
import { shellWord } from '@synkti/core/text/split-command';
import { check, journey, ROOT, say, type User } from '../integ/journeys/shell.ts';
import { HOLD, type Scenario } from './scenario.ts';
import { TRIALS } from './table.ts';

const STOP = 'synkti down --local --yes';
const GIT_SETTINGS = '[user]\nname = a\nemail = a@example.com\n[protocol "file"]\nallow = always\n';

/** Returns the commands that follow the last advice of this kind. Each block of them comes after a line with a colon. */
function suggestedCommands(said: string, remedy: string, { pastes }: Scenario): string[] {
  const rest = said.slice(said.lastIndexOf(`remedy ${remedy}\n`));
  const blocks = [...rest.matchAll(/:\n((?: {2,4}[a-z(].*\n)+)/g)].map(([, block = '']) => block.trim().split(/\n +/));
  if (pastes !== undefined) return [...new Set(blocks.flat().filter((line) => pastes.test(line)))];
  // A refusal ends with the command that goes without the inputs.
  const likely = /To (?:send|fix) all .*:\n +(synkti run .*)/.exec(rest)?.[1];
  if (likely !== undefined) return [likely];
  return blocks.findLast(([line]) => line?.startsWith('synkti run')) ?? blocks[0] ?? [];
}

/** Returns the agent among the ancestors of a task's process. */
function agentOf(pid: number): number {
  if (readFileSync(`/proc/${pid}/cmdline`, 'latin1').includes('dist/agent.mjs')) return pid;
  return agentOf(Number(/^PPid:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1]));
}

async function follow(user: User, name: string, remedy: string, scenario: Scenario): Promise<void> {
  const {
    files = {},
    prepare,
    shell = ':',
    plain = 'python3 main.py',
    command = 'synkti run --local main.py',
  } = scenario;
  const [cwd, hold, out] = ['project', 'hold', 'out'].map((one) => join(user.folder, name, one)) as [
    string,
    string,
    string,
  ];
  mkdirSync(cwd, { recursive: true });
  for (const [path, text] of Object.entries(files))
    user.write(join(name, 'project', path), text.replace(HOLD, Buffer.from(hold).toString('hex')));
  /** A pipe takes the output, as a terminal would, so that it has the output of each execution. */
  const typed = (line: string): string => `set -o pipefail; ${shell}\n{ ${line}\n} | cat > ${out}`;
  const printed = (): string => readFileSync(out, 'utf8');
  if (prepare !== undefined) user.shell(`set -e; ${prepare}`, { cwd });
  user.shell(typed(plain), { cwd });
  const expected = printed();
  check(expected !== '', `${name}: the plain run has a result`);

  const said = user.shell(typed(`SYNKTI_DEBUG=1 ${command}`), { cwd, codes: null });
  check(said.includes(`remedy ${remedy}\n`), `${name}: the advice is given`, said);
  check(scenario.mayWork === true || printed() !== expected, `${name}: the advice is needed`, said);
  const commands = suggestedCommands(said, remedy, scenario);
  check(commands.length > 0, `${name}: the advice has a command`, said);
  const isRun = scenario.result === undefined && commands.at(-1)?.startsWith('synkti run');
  const last = (isRun ? commands.pop() : scenario.result) ?? command;
  for (const line of commands) user.shell(typed(line), { cwd });

  writeFileSync(hold, '');
  const { child, ended } = user.start(`bash -c ${shellWord(typed(last))}`, cwd);
  child.stdin.end();
  while (child.exitCode === null && !readFileSync(hold, 'utf8').endsWith('\n')) await sleep(100);
  const pid = Number(readFileSync(hold, 'utf8'));
  rmSync(hold);
  // The agent drains as it does after a notice, and the local cluster replaces its node.
  if (pid > 0) process.kill(agentOf(pid), 'SIGTERM');
  const { code, output } = await ended;
  check(
    code === 0 && printed() === expected,
    `${name}: the result is that of the plain run`,
    output + printed() + expected,
  );
  if (Object.values(files).some((text) => text.includes(HOLD)))
    check(/from its checkpoint, execution 2|done in 2 executions/.test(output), `${name}: it was interrupted`, output);
}

await journey(async (user) => {
  user.write('home/.gitconfig', GIT_SETTINGS);
  user.write('bin/synkti', `#!/bin/sh\nexec ${process.execPath} ${join(ROOT, 'dist/synkti.mjs')} "$@"\n`);
  chmodSync(join(user.folder, 'bin/synkti'), 0o755);
  if (existsSync(join(homedir(), '.npmrc'))) user.write('home/.npmrc', readFileSync(join(homedir(), '.npmrc')));
  Object.assign(user.environment, {
    HOME: join(user.folder, 'home'),
    PATH: `${join(user.folder, 'bin')}:${process.env.PATH}`,
    RUSTUP_HOME: process.env.RUSTUP_HOME ?? join(homedir(), '.rustup'),
  });
  const wanted = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(TRIALS);
  const failed: string[] = [];
  for (const [remedy, trials] of Object.entries(TRIALS).filter(([one]) => wanted.includes(one))) {
    for (const [index, trial] of trials.entries()) {
      if ('title' in trial) continue;
      const name = `${remedy}-${index + 1}`;
      if (trial.hasOwnCluster) user.shell(STOP, { codes: null });
      await follow(user, name, remedy, trial).catch((error) => {
        say(`FAIL  ${name}: ${messageOf(error)}`);
        failed.push(name);
      });
      if (trial.hasOwnCluster) user.shell(STOP, { codes: null });
    }
  }
  user.shell(STOP, { codes: null });
  check(failed.length === 0, `no scenario fails${failed.map((name) => `, but ${name} did`).join('')}`);
});
