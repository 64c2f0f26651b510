/** Programs that do more to their files than renaming them, with the real worker and the emulator's S3. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import { createPacker } from '@synkti/jobs/submit';
import { PYTHON } from '@synkti/testing/programs';
import { describe, it, type TestContext } from 'vitest';
import { openCluster } from '../live-cluster.ts';

/**
 * Without reflinks, a snapshot must fit between two events of the program, such as markers or restarts of a write-ahead
 * log. After five seconds, `rest` therefore gets ever longer, until that is possible on any machine.
 */
const LIB = `import glob, mmap, os, signal, sqlite3, sys, threading, time
D, OUT = os.environ.get("SYNKTI_CHECKPOINT_DIR"), os.environ.get("SYNKTI_OUTPUT_DIR")
N = int(os.environ["SYNKTI_FENCING_TOKEN"])
STARTED = time.monotonic()
if D: os.chdir(D)
def put(path, text):
    with open(path + ".new", "w") as file: file.write(str(text))
    os.replace(path + ".new", path)
def get(path): return open(path).read() if os.path.exists(path) else "nothing"
def mark(progress=""): put(os.environ["SYNKTI_CHECKPOINT_MARKER"], progress)
def say(*words): print(*words, file=open(os.environ["DIARY"], "a"), flush=True)
def rest(seconds): time.sleep(seconds * max(1, (time.monotonic() - STARTED) / 5))
def told(): return os.path.exists(os.environ["DIARY"] + ".go")
`;
const EACH_MARKER = { folder: 'state', interval: 'none' };

async function run({ expect, onTestFinished }: TestContext, script: string, fields: object) {
  const cluster = await openCluster();
  onTestFinished(() => cluster.close());
  const submit = (more = {}) => cluster.submit({ command: [PYTHON, '-c', LIB + script], ...fields }, more);
  return {
    cluster,
    submit,
    tell: () => writeFileSync(`${cluster.diaryPath}.go`, ''),
    savedTimes: (node: ReturnType<typeof cluster.start>, count: number) =>
      expect.poll(() => node.logged('checkpoint-saved').length).toBeGreaterThanOrEqual(count),
    async ended() {
      let lease = await cluster.lease();
      const state = async () => {
        lease = (await cluster.lease()) ?? lease;
        return lease?.state;
      };
      await expect.poll(state).toMatch(/done|failed/);
      return lease;
    },
    outputs: () => cluster.bucket.keys('tasks/outputs/').map((key) => key.split('/').slice(4).join('/')),
  };
}

/** Interrupts the first execution after some saves, and returns the last line that the second one said. */
async function afterInterruption(context: TestContext, script: string, checkpoint: object, saves = 2): Promise<string> {
  const { cluster, submit, savedTimes, ended } = await run(context, script, { checkpoint, retries: 0 });
  await submit();
  const node = cluster.start();
  await context.expect.poll(cluster.diary).toContain('ready');
  // A program that starts slowly is saved before it has written anything.
  await savedTimes(node, node.logged('checkpoint-saved').length + saves);
  node.interrupt();
  await context.expect.poll(cluster.lease).toMatchObject({ state: 'free' });
  cluster.start();
  context.expect(await ended()).toMatchObject({ state: 'done' });
  return cluster.diary().at(-1) ?? '';
}

describe.skipIf(PYTHON === null).concurrent('a checkpoint', { tags: 'python' }, () => {
  it.for([
    ['with', 'mark()'],
    ['without', ''],
  ])('has the current content of a mapped file, %s a marker', async ([, mark], context) => {
    const script = `if N > 1:
    rows = open("rows", "rb").read()[:int(get("position"))]
    say(len(rows) > 0 and all(rows)); sys.exit()
put("rows", "\\0" * 4000)
rows = mmap.mmap(os.open("rows", os.O_RDWR), 0)
for row in range(4000):
    rows[row] = 1; put("position", row + 1); ${mark}
    if row == 0: say("ready")
    rest(0.05)`;
    context.expect(await afterInterruption(context, script, { folder: 'state', interval: '1s' })).toBe('True');
  });

  it('has the marked state if a log grows after each marker, and a file is from the future', async (context) => {
    const script = `if N > 1: say(get("step")); sys.exit()
put("vocabulary", "x"); os.utime("vocabulary", (0, time.time() + 3600))
log = open("log", "a", buffering=1); say("ready")
for step in range(10**6):
    put("step", step); mark()
    for _ in range(40): print("line", file=log); rest(0.01)`;
    context.expect(Number(await afterInterruption(context, script, EACH_MARKER))).toBeGreaterThanOrEqual(1);
  });

  it.for([
    ['DELETE', 'mark()'],
    ['WAL', 'mark()'],
    ['DELETE', 'pass'],
  ])('has an intact SQLite database that is always written, in mode %s with %s', async ([mode, mark], context) => {
    const script = `db = sqlite3.connect("db")
if N > 1:
    count, total = db.execute("select count(*), sum(amount) from moves").fetchone()
    say(db.execute("pragma integrity_check").fetchone()[0], total, count > 0); sys.exit()
db.execute("pragma journal_mode=${mode}"); db.execute("pragma synchronous=off")
db.execute("create table moves (amount, padding)")
for step in range(10**9):
    with db: db.executemany("insert into moves values (?, randomblob(300))", [(7,), (-7,)])
    if step % 350 == 0: ${mark}; say("ready")
    rest(0.001)`;
    // Without fsync, the transactions of a rollback journal are shorter than a copy of the growing database.
    const checkpoint = { folder: 'state', interval: '1s', pause: mode === 'DELETE' };
    context.expect(await afterInterruption(context, script, checkpoint)).toBe('ok 0 True');
  });

  it.for([
    ['renaming', 'put(name, step)'],
    ['rewriting', 'open(name, "w").write(str(step))'],
  ])('has two files of the same step if a quick loop changes them by %s', async ([, write], context) => {
    const script = `if N > 1: say(get("a") == get("b") != "nothing"); sys.exit()
say("ready")
for step in range(10**9):
    for name in "ab": ${write}; time.sleep(0.002)
    mark(); time.sleep(0.02)`;
    // Without a pause, only an idle machine takes a snapshot within 20 ms.
    context.expect(await afterInterruption(context, script, { ...EACH_MARKER, pause: true }, 4)).toBe('True');
  });

  it.for([
    ['replaces', '"a"', '"b"', 'get("a") == get("b")'],
    ['replaces after a line in its log', '(print(file=open("log", "a")), "a")[1]', '"b"', 'get("a") == get("b")'],
    ['creates', 'f"a{step}"', 'f"b{step}"', 'len(glob.glob("a*")) == len(glob.glob("b*")) > 0'],
  ])(
    'lacks the first file of the next state, which the task %s directly after its marker',
    async ([, a, b, check], context) => {
      const script = `if N > 1: say(${check}); sys.exit()
say("ready")
for step in range(10**9):
    put(${a}, step); time.sleep(1); put(${b}, step); mark()`;
      context.expect(await afterInterruption(context, script, EACH_MARKER)).toBe('True');
    },
  );

  it.for([
    ['a log', 'print(item, file=log, flush=True)', 'get("log").split()'],
    [
      'a database in WAL mode',
      'db.execute("insert into done values (?)", (item,))',
      '[n for n, in db.execute("select * from done")]',
    ],
  ])('has each file that %s lists as finished', async ([, record, finished], context) => {
    const script = `db = sqlite3.connect("db", isolation_level=None); log = open("log", "a")
if N > 1: say(all(os.path.exists(f"result-{item}") for item in ${finished})); sys.exit()
db.execute("pragma journal_mode=wal"); db.execute("pragma synchronous=off"); db.execute("create table done (item)")
say("ready")
for item in range(10**9):
    put(f"result-{item}", item); ${record}; time.sleep(0.6); mark()`;
    context.expect(await afterInterruption(context, script, EACH_MARKER)).toBe('True');
  });

  it.for([
    [false, 'False'],
    [true, 'True'],
  ] as const)('stops a task that writes all the time only on request: %s', async ([pause, wasStopped], context) => {
    // A program that gets no processor during a snapshot needs no pause, so it is ready only after its first one.
    const script = `if N > 1: say(os.path.exists("stopped")); sys.exit()
signal.signal(signal.SIGCONT, lambda *_: (open("stopped", "w").close(), say("ready")))
log = open("log", "a", buffering=1); ${pause ? '' : 'say("ready")'}
while True: print("line", file=log); time.sleep(0.001)`;
    const checkpoint = { folder: 'state', interval: '1s', notify: 'none', pause };
    context.expect(await afterInterruption(context, script, checkpoint)).toBe(wasStopped);
  });

  it('has a growing file whose name is that of a draft', async (context) => {
    const script = `if N > 1: say(len(get("rows.tmp")) >= int(get("position"))); sys.exit()
rows = open("rows.tmp", "a"); say("ready")
for row in range(1, 10**9):
    print(file=rows, flush=True)
    if row % 100 == 0: put("position", row); mark()
    rest(0.003)`;
    context.expect(await afterInterruption(context, script, EACH_MARKER)).toBe('True');
  });

  it('restores times, hard links, symbolic links, and odd names', async (context) => {
    const script = `def state():
    paths = sorted(glob.glob(b"**", recursive=True))
    return ascii([(p, os.readlink(p) if os.path.islink(p) else os.stat(p).st_mtime_ns // 1000, os.stat(p).st_nlink) for p in paths])
if N == 1:
    for name in ("epoch-9", "epoch-10", "a\\\\b", "caf\\udce9"):
        os.mkdir(name); put(name + "/model\\n", name.encode(errors="replace")); time.sleep(0.02)
    os.link("epoch-10/model\\n", "best"); os.symlink("caf\\udce9/model\\n", "last"); os.symlink("a\\\\b", "folder")
    mark()
say(state()); sys.exit(N == 1)`;
    const { cluster, submit, ended } = await run(context, script, { checkpoint: 'state' });
    await submit();
    cluster.start();
    await ended();
    const [before, after] = cluster.diary();
    context.expect(after).toBe(before);
    context.expect(after).toContain("b'caf\\xe9/model\\n'");
  });

  it('that is blocked when the task fails says so at the end of the log', async (context) => {
    const script = 'os.symlink("/tmp", "cache"); mark(); sys.exit(1)';
    const { cluster, submit, ended } = await run(context, script, { checkpoint: 'state', retries: 0 });
    await submit();
    cluster.start();
    context.expect((await ended())?.tail).toMatch(/is not saved: .* link to a file outside: "cache"/);
  });

  it('that is blocked says so in the lease, the log, and a report', async (context) => {
    const script = `put("step", 1); os.symlink("/etc/hostname", "host"); mark()
while not told(): time.sleep(0.05)`;
    const { cluster, submit, tell, ended } = await run(context, script, { checkpoint: EACH_MARKER });
    await submit();
    cluster.start();
    await context.expect.poll(cluster.lease).toMatchObject({ saveProblem: context.expect.stringContaining('"host"') });
    await context.expect.poll(() => cluster.bucket.keys('tasks/unsaved/')).toHaveLength(1);
    tell();
    context.expect((await ended())?.tail).toMatch(/^synkti: The checkpoint is not saved: .* outside: "host"/);
  });
});

describe.skipIf(PYTHON === null).concurrent('an output', { tags: 'python' }, () => {
  it('keeps files with odd names, and says under which names', async (context) => {
    const script = `say("ran")
for name in ("a\\\\b", "a%5Cb", "c\\n", "caf\\udce9"): put(OUT + "/" + name, "x")`;
    const { cluster, submit, ended, outputs } = await run(context, script, { output: 'out' });
    await submit();
    cluster.start();
    context.expect((await ended())?.tail).toContain('"a%5Cb~2", "c%0A", "caf%E9"');
    context.expect([cluster.diary(), outputs().sort()]).toEqual([['ran'], ['a%5Cb', 'a%5Cb~2', 'c%0A', 'caf%E9']]);
  });

  it('that can never be uploaded fails the task at once, which keeps its last state', async (context) => {
    const script = 'say("ran"); put("model", "weights"); os.makedirs(OUT + "/d" * 70)';
    const { cluster, submit, ended } = await run(context, script, { output: 'out', checkpoint: 'state' });
    await submit();
    cluster.start();
    const tail = context.expect.stringContaining('more than 64 levels');
    context.expect(await ended()).toMatchObject({ state: 'failed', failures: 1, checkpoint: { bytes: 7 }, tail });
  });

  it.for(['model', 'state', 'state/model'])(
    'in %s is the whole folder, and names the files that the task did not write',
    async (output, context) => {
      const script = `if N == 1: open(OUT + "/changed", "r+").write("new"); put(OUT + "/early", 1); mark(); sys.exit(1)
say(get(OUT + "/old") + str(os.path.getmtime(OUT + "/old") > 1e9)); put(OUT + "/same", "old")
put(OUT + "/touched", "new"); os.utime(OUT + "/touched", (0, os.path.getmtime(OUT + "/old")))`;
      const { cluster, submit, ended, outputs } = await run(context, script, { output, checkpoint: 'state' });
      const project = join(cluster.root, 'project');
      mkdirSync(join(project, output), { recursive: true });
      for (const name of ['old', 'changed', 'same', 'touched']) writeFileSync(join(project, output, name), 'old');
      const packer = createPacker();
      const packed = packer.pack(project);
      for (const { sha256, body } of packer.folders) {
        await cluster.bucket.transfer.put(workdirKey(sha256), body, { signal: context.signal });
      }
      await submit({ workdir: packed.ok ? packed.value : undefined });
      cluster.start();
      // Outside of the checkpoint folder, the changes of the first execution are lost.
      const paths = output === 'model' ? ['changed', 'old'] : ['old'];
      context.expect((await ended())?.output?.unchanged).toEqual({ files: paths.length, paths });
      context
        .expect(outputs().sort())
        .toEqual(['changed', ...(output === 'model' ? [] : ['early']), 'old', 'same', 'touched']);
      context.expect(cluster.diary()).toEqual(['oldTrue']);
    },
  );

  it('has the files behind links into the checkpoint folder', async (context) => {
    const script = `os.mkdir("step-9"); put("step-9/model", "weights"); os.symlink("step-9", "latest")
os.symlink("../state/latest/model", OUT + "/relative"); os.symlink(D + "/step-9/model", OUT + "/absolute")`;
    const { cluster, submit, ended } = await run(context, script, { output: 'out', checkpoint: 'state' });
    await submit();
    cluster.start();
    context.expect((await ended())?.output).toEqual({ fencingToken: 1, files: 2, bytes: 14 });
  });

  it('that lacks a link to a folder keeps the last state of the checkpoint folder', async (context) => {
    const script = `mark(); time.sleep(0.3); os.mkdir("final"); put("final/model", "weights"); os.symlink("/tmp", "cache")
os.symlink("../state/final", OUT + "/model"); put(OUT + "/metrics", "{}")`;
    const { cluster, submit, ended } = await run(context, script, { output: 'out', checkpoint: 'state' });
    await submit();
    cluster.start();
    const lease = await ended();
    context.expect(lease).toMatchObject({ state: 'done', output: { files: 1, omitted: 1 }, checkpoint: { bytes: 7 } });
    context.expect(lease?.tail).toContain('synkti tasks get job --checkpoint');
  });
});
