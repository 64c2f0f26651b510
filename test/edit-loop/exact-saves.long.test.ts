/** Which files a task of `synkti run` gets back, by what its program does. */
import { existsSync } from 'node:fs';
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

/** The first execution waits for its interruption at `wait()`. */
const START = `import os, sys, time
def wait():
    if os.environ["SYNKTI_FENCING_TOKEN"] == "1":
        open(os.environ["LAB"] + "/waits", "w").close()
        time.sleep(600)
`;

async function interrupted(script: string, words: readonly string[], between = async (): Promise<unknown> => null) {
  lab.write({ 'a.py': START + script });
  const running = run('fit', ...words);
  await expect.poll(() => existsSync(join(lab.directory, 'waits'))).toBe(true);
  node.push({ type: 'leaving', deadlineMs: wallMs(Date.now() + 120_000), cause: 'interruption' });
  await expect.poll(() => node.inFlight).toBe(0);
  await lab.stopNode();
  await between();
  lab.startNode();
  return running;
}

/** Writes a buffered row directly after each save, and is interrupted in one step. */
const rows = (waitsAt: number): string => `import synkti
file, first = open("rows", "a"), synkti.checkpoint.load(0)
for step in range(first, 4):
    file.write(str(step))
    if step == ${waitsAt}: file.flush(); wait()
    synkti.checkpoint.save(step + 1)
file.close()
print(first, open("rows").read())`;

it.for([
  [0, []],
  [2, []],
  [0, ['--checkpoint', '.']],
  [2, ['--checkpoint', '.']],
] as const)(
  'gives a program that is interrupted in step %i with %j the files of its last save',
  async ([step, flags]) => {
    const { code, out, said } = await interrupted(rows(step), [...flags, 'a.py']);
    expect([code, out], said).toEqual([0, `${step} 0123\n`]);
    expect(said).not.toMatch(/at risk|behind|escued|not saved/);
  },
);

it.for([
  ['saves nothing', '', 'False []'],
  ['uses its checkpoint directory without the marker', 'open(folder + "/state", "w").write("1")', "False ['state']"],
] as const)('restores no other files of a program that %s', async ([, save, found]) => {
  const script = `folder = os.environ["SYNKTI_CHECKPOINT_DIR"]
found = os.path.exists("other"), os.listdir(folder)
open("other", "w").write("1"); ${save}
wait(); print(*found)`;
  expect((await interrupted(script, ['a.py'])).out).toBe(`${found}\n`);
});

it.for([
  ['its newest complete save', 'open("1.pt", "w").write("1")', "['7', '--from=1.pt'] ['1.pt', 'sent.pt']"],
  ['nothing, if it has none', '', "['7'] ['sent.pt']"],
] as const)('resumes a member of a sweep with %s', async ([, save, found]) => {
  lab.write({ 'sent.pt': '' });
  const script = `found = sys.argv[1:], sorted(name for name in os.listdir() if name.endswith(".pt"))
${save}
half = open("2.pt", "w"); half.write("2"); half.flush(); wait(); print(*found)`;
  const flags = ['--each', 'N=7', '--resume-from', '*.pt', '--resume-args', '--from={}'];
  expect((await interrupted(script, [...flags, 'a.py', '{N}'])).code).toBe(0);
  expect((await lab.synkti('tasks', 'logs', 'fit-0')).out).toContain(found);
});

it('continues with arguments from the save before a failure, and refuses commands that would ignore them', async () => {
  lab.write({ 'a.py': 'import sys\nopen("last.pt", "w").write("1")\nprint(sys.argv[1])', 'a.sh': 'python a.py' });
  const flags = ['--resume-from', 'last.pt', '--resume-args', '{}'];
  expect((await run('fit', ...flags, 'a.py')).code).toBe(1);
  expect(await run('more', '--continue', 'fit')).toMatchObject({ code: 0, out: 'last.pt\n' });
  for (const command of [['sh', '-c', 'python a.py'], ['a.sh']])
    expect(await run('no', ...flags, ...command)).toMatchObject({ code: 2, said: expect.stringContaining('"$@"') });
});

it("drops a project's settings for a resume with none", async () => {
  lab.write({ 'synkti.toml': 'resume-from = "last.pt"\nresume-args = "--resume"\n' });
  const command = ['--dry-run', 'sh', '-c', 'ls'];
  expect((await run('no', ...command)).code).toBe(2);
  expect((await run('yes', '--resume-from', 'none', '--resume-args', 'none', ...command)).code).toBe(0);
});

it('fails a task whose save exceeds a limit, and continues from the one before', async () => {
  const script = (depth: number): string => `import os, time, synkti
first = synkti.checkpoint.load(0)
synkti.checkpoint.save(1)
os.makedirs("d/" * ${depth})
synkti.checkpoint.save(2)
time.sleep(0 if first else 600)
print(first)`;
  lab.write({ 'a.py': script(70) });
  expect(await run('fit', 'a.py')).toMatchObject({ code: 1, said: expect.stringContaining('64 levels') });
  lab.write({ 'a.py': script(1) });
  expect(await run('more', '--continue', 'fit')).toMatchObject({ code: 0, out: '1\n' });
});

it('gives a resumed task its data without the objects that were added since', async () => {
  await lab.bucket.put('shards/a', 'a');
  const script = `import synkti
synkti.checkpoint.save(1); wait(); print(os.listdir(os.environ["SYNKTI_DATA_DIR"] + "/0"))`;
  const words = ['--data', `s3://${lab.bucket.store.bucket}/shards`, 'a.py'];
  expect(await interrupted(script, words, () => lab.bucket.put('shards/b', 'b'))).toMatchObject({
    code: 0,
    out: "['a']\n",
  });
});
