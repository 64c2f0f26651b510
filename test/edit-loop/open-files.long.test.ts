/** What an interruption does to the files that a program has open. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { TasksHost } from '@synkti/agent/tasks/host';
import { wallMs } from '@synkti/core/time';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { filesIn, type Lab, MARK, openLab } from './lab.ts';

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
const results = (name: string) => filesIn(join(lab.directory, 'synkti-results', name));

/** The first execution waits for its interruption at `wait()`. `steps` yields four, and saves after each. */
const START = `import gzip, os, sqlite3, subprocess, sys, time, synkti
def wait():
    if os.environ["SYNKTI_FENCING_TOKEN"] == "1" and os.environ["SYNKTI_TASK_ID"] == "fit":
        open(os.environ["LAB"] + "/waits", "w").close()
        time.sleep(600)
def steps():
    first = synkti.checkpoint.load(0)
    print("from", first, file=sys.stderr)
    for step in range(first, 4):
        if step == 2: wait()
        yield step
        synkti.checkpoint.save(step + 1)
`;

async function interrupted(script: string, ...words: readonly string[]) {
  lab.write({ 'a.py': START + script });
  const running = run('fit', ...(words.length > 0 ? words : ['a.py']));
  let ended: string | undefined;
  void running.then(({ said }) => (ended = said));
  await expect.poll(() => existsSync(join(lab.directory, 'waits')) || ended !== undefined).toBe(true);
  expect(ended).toBeUndefined();
  node.push({ type: 'leaving', deadlineMs: wallMs(Date.now() + 120_000), cause: 'interruption' });
  await expect.poll(() => node.inFlight).toBe(0);
  await lab.stopNode();
  lab.startNode();
  return running;
}

const ROWS = '0\n1\n2\n3\n';
const DATABASE = (mode: string, commit: string): string => `db = sqlite3.connect("db")
db.execute("pragma journal_mode=${mode}"); db.execute("create table if not exists t(i)")
for step in steps(): db.execute("insert into t values(?)", (step,)); ${commit}
open("rows", "w").writelines(f"{i}\\n" for i, in db.execute("select i from t"))`;
const CHILD = (
  command: string,
): string => `child = subprocess.Popen("${command}".split(), stdin=subprocess.PIPE, stdout=open("rows", "a"), text=True)
for step in steps(): print(step, file=child.stdin)
child.communicate()`;
const GZIP = `with gzip.open("packed", "at") as file:
    for step in steps(): print(step, file=file, flush=True)
open("rows", "wb").write(gzip.open("packed").read())`;

describe.skipIf(process.platform !== 'linux')('a save', () => {
  it.for([
    ['a compressor', GZIP, '"packed" is incomplete until its writer is closed'],
    ['a filter', CHILD('sort'), 'sort reads a pipe, and can hold data back from "rows"'],
    ['a compressor of a temporary file', GZIP.replaceAll('packed', 'a.tmp'), '"a.tmp" is incomplete'],
    ['a compressor of a table', GZIP.replaceAll('packed', 'log_returns.csv.gz'), '"log_returns.csv.gz" is incomplete'],
    ['a transaction', DATABASE('delete', ''), '"db" has an open transaction'],
    ['a transaction with a write-ahead log', DATABASE('wal', ''), '"db" has an open transaction'],
    [
      'native code',
      `import ctypes
c = ctypes.CDLL(None); c.fopen.restype = ctypes.c_void_p; file = ctypes.c_void_p(c.fopen(b"rows", b"a"))
for step in steps(): c.fputs(b"%d\\n" % step, file)`,
      'a library has "rows" open',
    ],
  ] as const)('is no checkpoint while %s holds data back', async ([, script, problem]) => {
    const { code, said } = await interrupted(script);
    expect([code, results('fit').rows], said).toEqual([0, ROWS]);
    expect(said).toContain(`A save is no checkpoint, because ${problem}`);
    expect(said).toContain('starts from the beginning, because the last save is no checkpoint');
  });

  it.for([
    ['a relay', CHILD('cat'), []],
    [
      'a memory map',
      `import mmap
if not os.path.exists("rows"): open("rows", "w").write("-\\n" * 4)
rows = mmap.mmap(os.open("rows", os.O_RDWR), 0)
for step in steps(): rows[2 * step] = 48 + step`,
      [],
    ],
    [
      '`tee -a`, beside idle workers',
      'import multiprocessing\npool = multiprocessing.get_context("fork").Pool(1)\nfor step in steps(): print(step)',
      ['sh', '-c', 'python a.py | tee -a rows'],
    ],
    ['a database between its transactions', DATABASE('wal', 'db.commit()'), []],
    [
      'a file that it writes whole, and logs that it empties',
      `import logging; logging.basicConfig(filename="told.txt", filemode="w"); file = open("rows", "w")
for step in steps():
    file.seek(0); file.write(f"step {step}"); logging.warning(time.time()); print(time.time())
file.seek(0); file.write("0\\n1\\n2\\n3\\n")`,
      ['sh', '-c', 'python a.py 2>&1 | tee said.txt > train.log; cat said.txt'],
    ],
  ] as const)('counts with %s', async ([, script, words]) => {
    const { code, said } = await interrupted(script, ...words);
    expect([code, results('fit').rows], said).toEqual([0, ROWS]);
    expect(said).toContain('from 2');
  });

  it('is no checkpoint if the stop has ended the filter', async () => {
    const script = `import signal
def stop(*_): child.kill(); child.wait(); synkti.checkpoint.save(2); os._exit(143)
signal.signal(signal.SIGTERM, stop)
${CHILD('sort')}`;
    const { code, said } = await interrupted(script);
    expect([code, results('fit').rows], said).toEqual([0, ROWS]);
  });

  it('fails a task after three intervals without a checkpoint, and keeps its files', async () => {
    lab.write({
      'a.py': `${START}file = gzip.open("rows.gz", "a")\nwhile True: synkti.checkpoint.save(1); time.sleep(0.2)`,
    });
    const { code, said } = await run('fit', '--checkpoint-interval', '1s', 'a.py');
    expect([code, said]).toEqual([1, expect.stringContaining('its saves are no checkpoints: "rows.gz"')]);
    expect(Object.keys(results('fit'))).toContain('rows.gz');
  });

  it('is judged in the same way after a marker', async () => {
    const script = `n=$(cat n 2>/dev/null || echo 0)
for i in $(seq $n 3); do
  [ $i != 2 ] || python a.py >/dev/null
  echo $i; echo $((i + 1)) > n; ${MARK}; sleep 0.3
done | sort >> rows`;
    const { code, said } = await interrupted('wait()', 'sh', '-c', script);
    expect([code, results('fit').rows, said]).toEqual([0, ROWS, expect.stringContaining('sort reads a pipe')]);
  });
});

it.skipIf(process.platform !== 'linux')(
  'fails a program that empties its restored rows, and continues with them',
  async () => {
    const script = (mode: string): string =>
      `file = open("rows", "${mode}")\nfor step in steps(): print(step, file=file)`;
    const { code, said } = await interrupted(script('w'));
    expect([code, said]).toEqual([1, expect.stringContaining('The resumed program emptied "rows"')]);
    lab.write({ 'a.py': START + script('a') });
    expect([(await run('more', '--continue', 'fit')).code, results('more').rows]).toEqual([0, ROWS]);
  },
);

it.skipIf(process.platform !== 'linux')('does not take an emptied table for a log', async () => {
  const named = await interrupted('file = open("log_returns.csv", "w")\nfor step in steps(): print(step, file=file)');
  expect([named.code, named.said]).toEqual([1, expect.stringContaining('emptied "log_returns.csv"')]);
  lab.write({ 'a.py': `${START}for step in steps(): print(step)` });
  const redirected = await run('other', 'sh', '-c', 'python a.py > r.csv 2>&1');
  expect([redirected.code, redirected.said]).toEqual([1, expect.stringMatching(/r\.csv.*>>/)]);
});

it.skipIf(process.platform !== 'linux').for([
  ['writes an empty file again', 'False', 0, 'Results:'],
  ['names a half-written file in a subdirectory', 'True', 1, 'never wrote them again: "out/0/rows"'],
] as const)('without a save, %s', async ([, flushes, expected, text]) => {
  const script = `own = open(f"metrics-{time.time_ns()}", "w"); print(1, file=own, flush=True)
if not os.path.exists("out/0/rows"):
    os.makedirs("out/0", exist_ok=True)
    with open("out/0/rows", "w") as file: print(0, file=file, flush=${flushes}); wait(); print(1, file=file)`;
  const { code, said } = await interrupted(script, '--checkpoint', '.', 'a.py');
  expect([code, said]).toEqual([expected, expect.stringContaining(text)]);
  if (code === 0) expect(results('fit')['out/0/rows']).toBe('0\n1\n');
  else expect(said).not.toContain('"metrics-');
});

it.skipIf(process.platform !== 'linux')('lets a program abandon a draft with a random name', async () => {
  const script = `import tempfile
with tempfile.NamedTemporaryFile("w", dir=".", prefix="rows.csv.", delete=False) as file: print(0, file=file, flush=True); wait()
os.replace(file.name, "rows.csv")`;
  const { code, said } = await interrupted(script, '--checkpoint', '.', 'a.py');
  expect([code, results('fit')['rows.csv']], said).toEqual([0, '0\n']);
});

it('restores the result and the small files of the home directory, and names the rest', async () => {
  const { code, said } = await interrupted(`home = os.path.expanduser("~/synkti-test-")
file = open(home + "rows", "a")
open(home + "large", "w").truncate(9 << 20)
for step in steps():
    print(step, file=file)
    if step == 0: synkti.report(best=41)
file.close(); os.remove(home + "large"); os.rename(home + "rows", "rows")
subprocess.Popen(["sleep", "600"])`);
  expect([code, results('fit').rows], said).toEqual([0, ROWS]);
  for (const text of ['The checkpoint lacks "~/synkti-test-large"', 'from 2', 'killed them: "sleep"'])
    expect(said).toContain(text);
  expect(JSON.parse((await lab.synkti('tasks', 'show', 'fit', '--json')).out)).toMatchObject({
    result: { best: 41 },
  });
});

it('says so if it resumes from an earlier save than the last', async () => {
  const { said } = await interrupted(`if synkti.checkpoint.load(0) == 0:
    for count in range(1, 400): synkti.checkpoint.save(count)
    wait()`);
  expect(said).toContain('starts from an earlier save, because the last save is no checkpoint: the node skipped it');
});
