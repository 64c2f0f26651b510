/** Runs each command that the page of a real local cluster offers. ui-page.long.test.ts has those for nodes in AWS. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, it, onTestFinished } from 'vitest';
import type { Picture } from '../src/picture.ts';
import type { TaskDetails } from '../src/task-cards.ts';
import { runOffered, SYNKTI } from './offered.ts';

/** The first member is done, the second fails after a long log, and the others run. */
const SCRIPT = `echo {\\"loss\\": $N} > $SYNKTI_RESULT_FILE; echo 1 > out/a; case $N in 0) ;; 1) seq 60000; exit 1;; *) exec sleep 600;; esac`;

it('offers only commands that work', async () => {
  const home = mkdtempSync(join(tmpdir(), 'synkti-page-'));
  const options = { cwd: home, env: { PATH: process.env.PATH, HOME: home, TMPDIR: tmpdir() } };
  const ran = new Set<string>();
  const run = async (text: string): Promise<void> => {
    expect(await runOffered(text, options), text).toMatchObject({ code: 0 });
    ran.add(text.replace(/^synkti ((?:tasks )?\w+).*/, '$1'));
  };
  const ui = spawn(process.execPath, [SYNKTI, 'ui', '--local', '--json', '--every', '2s'], options);
  onTestFinished(async () => {
    ui.kill();
    await runOffered('synkti down --local', options);
    rmSync(home, { recursive: true, force: true });
  });
  const { origin, hash } = new URL(JSON.parse((await once(createInterface(ui.stdout), 'line'))[0]).url);
  const ask = (path: string) => fetch(origin + path, { headers: { 'x-synkti-token': hash.slice(1) } });
  const details = async (id: string) =>
    (await (await ask(`/task?query=${JSON.stringify({ id, execution: null })}`)).json()) as TaskDetails;
  const runAll = async (commands: TaskDetails['commands'] = []): Promise<void> => {
    for (const { text } of commands) await run(text);
  };
  await run(
    `synkti submit --local --id s --each N=0,1,2,3 --retries 0 --memory 64MiB --output out -- sh -c '${SCRIPT}'`,
  );

  // The server polls only while this stream is open.
  const events = (await ask('/events')).body?.pipeThrough(new TextDecoderStream()).getReader();
  let first = '';
  while (!first.includes('\n\n')) first += (await events?.read())?.value;
  const { nodes, parts } = JSON.parse(/^data: (.*)/m.exec(first)?.[1] ?? '') as Picture;
  expect(JSON.stringify([parts.head, parts.zones, nodes.map(({ label }) => label)])).not.toMatch(/us-east| spot/);
  await runAll(parts.head.commands.map((one) => ({ ...one, text: one.text.replace('{id}', nodes[0]?.id ?? '') })));

  const runs = async () => (await details('s')).curves?.runs.map(({ state, text }) => `${state} ${text}`);
  await expect
    .poll(runs)
    .toEqual(['done', 'failed', 'running', 'running'].map((state, n) => `${state} N=${n} · loss=${n}`));
  await expect.poll(async () => (await details('s-1')).commands).toHaveLength(3);
  const [sweep, done, failed] = [await details('s'), await details('s-0'), await details('s-1')];
  await runAll(sweep.curves.runs[2]?.commands);
  await expect.poll(runs).toEqual(expect.arrayContaining(['canceled N=2 · loss=2', 'running N=3 · loss=3']));
  await runAll([...done.commands, ...sweep.commands, ...failed.commands]);
  await expect.poll(async () => (await details('s')).commands.at(-1)?.text).toMatch(/retry/);
  await runAll((await details('s')).commands.slice(1));
  const verbs = ['cancel', 'get', 'logs', 'retry', 'show'].map((verb) => `tasks ${verb}`);
  expect([...ran].sort()).toEqual(['logs', 'submit', ...verbs]);
  await events?.cancel();
});
