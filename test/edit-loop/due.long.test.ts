/** `synkti.checkpoint.due` with a real node, and the question of `--results-from` about a state. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TasksHost } from '@synkti/agent/tasks/host';
import { wallMs } from '@synkti/core/time';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type Lab, openLab } from './lab.ts';

let lab: Lab;
let node: TasksHost;
beforeEach(async () => {
  for (const name of ['VIRTUAL_ENV', 'CONDA_PREFIX', 'PYTHONPATH']) vi.stubEnv(name, undefined);
  lab = await openLab();
  node = lab.startNode();
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await lab.close();
});

const run = (id: string, ...words: string[]) => lab.synkti('run', '--id', id, '--workdir', 'job', ...words);
const noted = (name: string): string => readFileSync(join(lab.directory, name), 'utf8');

/** The first execution runs until it is stopped, and notes its saves outside the task. Later ones make no step. */
const START = `import itertools, os, random, time
from synkti.checkpoint import due, generators, load, save
rank = os.environ.get("RANK", "")
def note(name, text=""):
    with open(os.environ["LAB"] + "/" + name + rank, "a") as file: file.write(str(text))
def steps():
    for step in itertools.count(1) if os.environ["SYNKTI_FENCING_TOKEN"] == "1" else []:
        # Ranks wait for each other at each step, as they do for their gradients.
        note(f"step{step}-")
        while rank and not os.path.exists(f"{os.environ['LAB']}/step{step}-{1 - int(rank)}"): time.sleep(0.005)
        if step == 3: note("runs")
        time.sleep(0.05 if rank == "1" else 0.02)
        yield step
`;

async function interrupted(script: string, words: readonly string[], running = 'runs') {
  lab.write({ 'a.py': START + script });
  const ended = run('fit', ...words);
  await expect.poll(() => existsSync(join(lab.directory, running))).toBe(true);
  node.push({ type: 'leaving', deadlineMs: wallMs(Date.now() + 120_000), cause: 'interruption' });
  await expect.poll(() => node.inFlight).toBe(0);
  await lab.stopNode();
  lab.startNode();
  return ended;
}

const TWO_KEYS = `print(load(0, key=1), load(0, key=2))
for step in steps():
    if due():
        note("saves", step)
        save(step, key=1)
        save(type("Slow", (), {"__reduce__": lambda _: time.sleep(0.3) or (int, (step,))})(), key=2)
`;

// Without a notification, the node makes the same stop as at a cancellation or a time limit.
it.for([[[]], [['--notify', 'none']]] as const)('saves all keys once at a notice with %j', async ([flags]) => {
  const { code, out, said } = await interrupted(TWO_KEYS, [...flags, 'a.py']);
  expect([code, out], said).toEqual([0, `0 0\n${noted('saves')} ${noted('saves')}\n`]);
});

const RANKS = ['sh', '-c', 'RANK=1 python3 a.py & RANK=0 python3 a.py; wait $!'];

it('gives each rank the same step, and its own generators', async () => {
  const script = `random.seed(rank)
note("loaded", load((0, generators))[0] or "")
for step in steps():
    if due():
        note("saves", step)
        save((step, generators))
        note("expected", random.random())
note("drawn", random.random())
`;
  const { code, said } = await interrupted(script, RANKS, 'runs1');
  expect(code, said).toBe(0);
  expect(['saves1', 'loaded0', 'loaded1'].map(noted)).toEqual(Array(3).fill(noted('saves0')));
  expect(['drawn0', 'drawn1'].map(noted)).toEqual(['expected0', 'expected1'].map(noted));
  expect(noted('drawn0')).not.toBe(noted('drawn1'));
});

it.for(['rank == "0" and due()', 'due() and rank == "0"'])('does not wait for another rank after %s', async (asks) => {
  const script = `note("loaded", load(0) or "")
for step in steps():
    if ${asks}:
        note("saves", step)
        save(step)
`;
  const { code, said } = await interrupted(script, RANKS, 'runs1');
  expect([code, noted('loaded1')], said).toEqual([0, noted('saves0')]);
});

it('asks before it gives a state to another computation', async () => {
  lab.write({
    'a.py': 'import synkti.checkpoint as c\nn = c.load(0); print(n); c.save(n + 1)',
    'other/plain.py': 'print(1)',
  });
  await run('one', '--env', 'RATE=s3cret', 'a.py', '1');
  const next = (id: string, ...words: string[]) => run(id, '--results-from', 'one', ...words);
  for (const [words, what] of [
    [['--env', 'RATE=s3cret', 'a.py', '5'], 'their arguments .it has: python a.py 1.'],
    [['--each', 'RATE=1,2', 'a.py', '1'], 'RATE'],
    [['a.py', '1'], 'RATE'],
  ] as const) {
    const { code, said } = await next('refused', ...words);
    expect([code, said]).toEqual([2, expect.stringMatching(`differ in ${what}\\..*state-check.*saved-state`)]);
    expect(said).not.toContain('s3cret');
  }
  expect((await next('same', '--env', 'RATE=s3cret', 'python', 'a.py', '1')).out).toBe('1\n');
  expect((await next('taken', '--without', 'state-check', 'a.py', '5')).out).toBe('1\n');
  expect((await next('declined', '--without', 'saved-state', 'a.py', '5')).out).toBe('0\n');
  await run('plain', 'other/plain.py', '1');
  expect((await run('stateless', '--results-from', 'plain', 'other/plain.py', '2')).code).toBe(0);
});

it('shows how to finish after a second load', async () => {
  const start = 'import synkti.checkpoint as c\nfor n in range(c.load(0), 3): print(n); c.save(n + 1)\n';
  lab.write({ 'a.py': `${start}c.load(3)` });
  expect((await run('fit', 'a.py')).said).toContain('add --continue fit to your command');
  lab.write({ 'a.py': `${start}print("end")` });
  expect((await run('again', '--continue', 'fit', 'a.py')).out).toBe('end\n');
});
