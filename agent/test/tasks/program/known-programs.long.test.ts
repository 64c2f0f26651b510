/** Real programs that catch SIGUSR1 for a purpose of their own. `.ci/release` installs them. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { COMPARED_PROGRAMS } from '@synkti/testing/programs';
import { describe, expect, it, type TestContext } from 'vitest';
import { trackProcessTree } from '../../../drivers/process-tree.ts';
import { startProcess } from '../../../tasks/program/program.ts';
import { eventually } from '../../wait.ts';
import { newRoot } from '../world.ts';
import { installSaver } from './shell-cases.ts';

const WAIT = 'file.create(Sys.getenv("READY")); Sys.sleep(1000)';
const FILES = {
  'plain.R': `# It needs no .RData.\n${WAIT}`,
  'load.R': 'if (file.exists(".RData")) load(".RData")',
  'my main.R': `source("load.R"); setwd("folder"); ${WAIT}`,
  'moves.R': `setwd("folder"); ${WAIT}`,
  'batch.R': `if (!exists("step")) step <- 0; ${WAIT}`,
  'inline.sh': `Rscript - <<'END'\ntry(load(".RData")); ${WAIT}\nEND`,
  Makefile: 'all: part ; @echo next\npart: ; @echo half > $@; saver USR1; echo next\nnested: ; @$(MAKE) -s; echo next',
};

async function start(script: string, { onTestFinished }: TestContext) {
  const cwd = newRoot();
  installSaver(cwd, cwd);
  mkdirSync(join(cwd, 'folder'));
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(cwd, name), `${text}\n`);
  const [logPath, ready] = [join(cwd, 'log'), join(cwd, 'ready')];
  const environment = { PATH: `${cwd}:${process.env.PATH}`, READY: ready, HOME: cwd };
  const command = ['sh', '-c', `echo $$ > root; ${script}`];
  const result = await startProcess({ command, cwd, environment, user: null, logPath, stateDir: cwd });
  if (!result.ok) throw new Error(result.error.reason);
  const program = result.value;
  onTestFinished(async () => {
    program.stop(0);
    await program.ended;
    rmSync(cwd, { recursive: true });
  });
  await eventually(() => existsSync(ready), Boolean);
  const read = (name: string): string => readFileSync(join(cwd, name), 'utf8');
  return { program, read, has: (name: string) => existsSync(join(cwd, name)) };
}

describe('SIGUSR1', { tags: ['compared-programs'], skip: COMPARED_PROGRAMS === null }, () => {
  it.for([
    'xargs',
    'dd of=copy',
    'xz',
    'tar --totals=USR1 -x',
    'make -f /dev/null --eval "all: ; @sleep 1000"',
    'parallel --will-cite sleep ::: 1000',
    'Rscript -',
  ])('does not reach %s, which catches it', async (command, context) => {
    const { program, read } = await start(`touch $READY; sleep 1000 | ${command}`, context);
    const tree = trackProcessTree(Number(read('root')));
    await eventually(tree.list, (members) => members.some(({ handles }) => handles.includes('SIGUSR1')));
    expect(await program.notify()).toBe('the program has no handler for SIGUSR1');
  });

  it.for([
    'exec make -s',
    'make -s nested; echo next',
    'exec parallel --will-cite -u -j 1 --joblog jobs ::: "saver USR1" "echo next"',
    'exec find Makefile plain.R -exec saver USR1 ";"',
    `exec Rscript -e 'system("saver USR1"); print("next")'`,
  ])('reaches the program below `%s`, and nothing follows', async (script, context) => {
    const { program, read, has } = await start(script, context);
    expect([await program.notify(), program.notifiedNames()]).toEqual([null, ['interpreter']]);
    expect(await program.ended).toMatchObject({ signal: 'SIGTERM' });
    expect(read('log')).toMatch(/^saving\nsaved\n/);
    expect(read('log')).not.toMatch(/next|saved\n[\s\S]*saving/);
    expect([has('part'), has('.RData')]).toEqual([false, false]);
    if (has('jobs')) expect(read('jobs')).not.toContain('saver');
  });

  it.for([
    ['Rscript plain.R', false],
    ['Rscript moves.R', false],
    ['R --no-save < plain.R', false],
    ['Rscript "my main.R"', true],
    ['R CMD BATCH batch.R', true],
    ['sh inline.sh', true],
  ] as const)('reaches `%s`: %s', async ([script, isSent], context) => {
    const { program, has } = await start(script, context);
    expect([(await program.notify()) === null, program.notifiedNames()]).toEqual([isSent, isSent ? ['R'] : []]);
    if (!isSent) program.stop(600_000);
    await program.ended;
    expect(has('.RData') || has('folder/.RData')).toBe(isSent);
  });
});
