/** Where a missing input stops a Python program: before the upload, in the task, or not at all. */
import { existsSync, readFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { planRun } from '../../src/run/plan.ts';
import { openAdvice } from '../../src/run/waivers.ts';
import { runPlanned } from './observed.ts';
import { environmentWith, type Files, folderWith } from './planned.ts';

const PRELUDE = 'import glob, os, shutil, sqlite3, subprocess, sys\nfrom os.path import *\nfrom pathlib import Path\n';
const IGNORED = {
  '.gitignore': 'data/\nresults/\n*.db\n.cache/',
  'data/a.txt': '',
  'results/r.json': '',
  'a.db': '',
  '.cache/x': '',
};
/** A package outside the project, as far as the observer can tell. */
const library = (name: string, code: string): Files => ({ [`site-packages/${name}.py`]: `import os\n${code}` });

function inShell(variables: Record<string, string>): void {
  const env = { PATH: process.env.PATH, HOME: homedir(), ...variables };
  const spy = vi.spyOn(process, 'env', 'get').mockReturnValue(env);
  onTestFinished(() => spy.mockRestore());
}

async function planOf(code: string, files: Files, { command = ['a.py'], fields = {}, inside = '.' } = {}) {
  const script = `${PRELUDE}sys.path.append("site-packages")\n${code}`;
  const root = folderWith({ ...files, [join(inside, 'a.py')]: script });
  return planRun({ folder: join(root, inside), command, fields, isFlags: true });
}

async function outcome(...given: Parameters<typeof planOf>): Promise<string> {
  const plan = await planOf(...given);
  const refused = openAdvice(plan.advice, plan, true).flatMap(({ refusal }) => refusal?.without ?? []);
  if (refused.length > 0) return `before: ${refused}`;
  const { missed, status, stderr } = runPlanned(plan);
  return missed ? `task: ${missed}` : status === 0 ? 'runs' : stderr.slice(-300);
}

it.each([
  ['glob.glob("data/*.txt")', 'before: data/'],
  ['print(f"{glob.glob(\'data/*.txt\')}")', 'before: data/'],
  ['open(join("data", "a.txt")).read()', 'before: data/'],
  ['for p in (Path(__file__).parent / "data").iterdir(): pass', 'task: data/'],
  ['root = "."\nlist(os.walk(f"{root}/data"))', 'task: data/'],
  ['glob.glob("**/*.txt", recursive=True)', 'task: data/'],
  ['list(Path().rglob("*.js" + "on"))', 'task: results/'],
  ['glob.glob("*.py"), list(Path().glob("*.txt")), glob.glob("**/*.csv", recursive=True)', 'runs'],
  ['folder = "results"\ntry: os.listdir(folder)\nexcept OSError: pass', 'task: results/'],
  ['OUT = "results"\nos.makedirs(OUT)\nif exists(join(OUT, "r.json")): pass', 'task: results/'],
  ['if Path("results").is_dir(): x = 1\nos.makedirs("results")', 'task: results/'],
  ['os.access("results/r.json", os.R_OK)', 'task: results/'],
  ['try: open("results/r.json")\nexcept OSError: open("results/r.json", "w")', 'task: results/'],
  ['os.system("cat data/a.txt > results/r.json")', 'task: data/'],
  ['subprocess.run(["cat", "data/a.txt"])', 'task: data/'],
  ['name = "a.db"\nsqlite3.connect(name)', 'task: a.db'],
  ['try: sqlite3.connect("sqlite:///a.db"[10:])\nexcept Exception: pass', 'task: a.db'],
  ['glob.glob("*.db")', 'task: a.db'],
  ['os.listdir()', 'task: a.db'],
  ['exists(".cache/x")', 'task: .cache/'],
  ['import multiprocessing as m\nm.get_context("fork").Pool(1).map(exists, ["data"])', 'task: data/'],
  [
    'import multiprocessing as m\ndef f(p): return exists(p)\nm.get_context("fork").Pool(1).map(f, ["data"])',
    'task: data/',
  ],
  ['import cv2\npath = "data/a.txt"\ncv2.imread(path)', 'before: data/'],
  ['"""Reads data/a.txt."""\nx = {}\nx.setdefault("data", [])\ndata = x["data"]\nprint("results")', 'runs'],
  ['import argparse\nargparse.ArgumentParser().add_subparsers().add_parser("data")', 'runs'],
  ['os.makedirs("results/a", exist_ok=True)\nopen(f"results/{1}.json", "w")', 'runs'],
  ['if not exists("./results"):\n  print("new")\n  os.makedirs("./results")', 'runs'],
  ['if exists("results"): shutil.rmtree("results")\nos.mkdir("results")\nd = "results"\nos.listdir(d)', 'runs'],
  [
    'o = Path("results").resolve()\nif not o.exists(): o.mkdir()\n(o / "r.json").write_text("1")\nlist(o.iterdir())',
    'runs',
  ],
  ['os.mkdir("results")\nshutil.copy("a.py", "results/r.json")\nopen("results/r.json")', 'runs'],
  ['exists("data/none.txt")', 'runs'],
  ['import pickle\npickle.dumps(os.stat)\nassert os.stat in os.supports_fd\nos.stat(0), open(0)', 'runs'],
])('with ignored data and old results, %j gives "%s"', async (code, wanted) => {
  expect(await outcome(code, IGNORED)).toBe(wanted);
});

it.each([
  ['sqlite3.connect(":memory:").execute("attach database \'a.db\' as r")', 'before: a.db'],
  ['sqlite3.connect(":memory:").execute("attach ? as r", ["a.db"])', 'before: a.db'],
  ['if 0: raise OSError("delete \'a.db\' first")', 'runs'],
  ['f = open("a.db", "a+")\nf.seek(0)\nf.read()', 'task: a.db'],
  ['open("a.db", "a").close()\nopen("a.db").read()', 'task: a.db'],
  ['p = Path("a.db")\np.touch()\np.read_text()', 'task: a.db'],
  ['for _ in "12": open("a.db", "a").write("x")\ngetsize("a.db")', 'runs'],
  ['for mode in "awar": open("a.db", mode).close()', 'runs'],
])('tells a read from a write in %j', async (code, wanted) => {
  expect(await outcome(code, IGNORED)).toBe(wanted);
});

it.each([
  [
    'import json\nkeys = json.load(open("c.json"))\n[k for k in os.environ if k in keys]',
    { 'c.json': '{"LR": 0.1}' },
    'before: LR',
  ],
  ['subprocess.run(["make", "-s"])', { Makefile: 'LR ?= 0.1\nall:\n\techo $(LR)' }, 'before: LR'],
  ['shutil.copytree("t", "u")', { 't/a': '', 't/.env': '# A=1' }, 'task: t/.env'],
])('follows %j into other files', async (code, files, wanted) => {
  inShell({ LR: '0.5' });
  expect(await outcome(code, files)).toBe(wanted);
});

it('tells the node of a miss in a child with its own environment', async () => {
  const code = 'subprocess.run([sys.executable, "-c", "import os; os.path.exists(\'da\' + \'ta\')"], env={})';
  const { marker } = runPlanned(await planOf(code, IGNORED));
  expect(readFileSync(join(marker, 'problem'), 'utf8')).toContain('uses data, which was not sent');
});

it.each([
  'env = dict(os.environ)\n{k: env.get(k.upper()) for k in {"lr": 1}}',
  'env = {**os.environ}\nenv.get("lr".upper())',
  '({"LR": "0.1"} | dict(os.environ))',
  '{k.lower(): v for k, v in os.environ.items()}.get("lr")',
])('tells that %j reads a copy of the variables', async (code) => {
  inShell({ LR: '0.5' });
  expect(await outcome(code, {})).toBe('before: LR');
});

it('tells that a parent of the script lies outside the project', async () => {
  const code = 'p = Path(__file__).resolve().parent.parent / "shared.json"\np.exists()';
  expect(await outcome(code, { 'shared.json': '' }, { inside: 's' })).toBe('task: ../shared.json');
});

it('tells of a listing, and suggests no variable for a key or a mode', async () => {
  inShell({ LR: '0.5', W: '1' });
  const plan = await planOf('x = {"lr": 1}\nopen("out", "w")\nos.listdir()', { '.gitignore': 'sets/', 'sets/a': '' });
  const advice = await runPlanned(plan).advice();
  expect(advice?.text).toContain('a.py lists the folder that has sets/');
  expect(advice?.changes).toEqual({ data: [join(plan.project.root, 'sets')] });
});

it('tells how to pass the variables of a .env with a credential', async () => {
  const plan = await planOf('load_dotenv()', { '.env': 'API_TOKEN=open-sesame\nSEED=7' });
  expect(plan.advice.find(({ refusal }) => refusal)?.changes).toEqual({ secret: ['API_TOKEN'], env: ['SEED'] });
});

it.each([
  ['def save(p): os.path.exists(p)', 'save("results/r.json")', 'runs'],
  ['def fetch(p): os.path.exists(p)', 'fetch("data/a.txt")', 'task: data/'],
  ['def scan(): os.listdir("."), os.path.exists(".cache")', 'scan()', 'runs'],
])('judges the library %j', async (code, call, wanted) => {
  expect(await outcome(`import lib\nlib.${call}`, { ...IGNORED, ...library('lib', code) })).toBe(wanted);
});

it.each([
  ['os.environ.get("LR", 1)', 'before: LR'],
  ['"LR" in os.environ', 'before: LR'],
  ['dict(os.environ).get("LR")', 'before: LR'],
  ['[k for k in os.environ if k.startswith("APP_")]', 'before: APP_SEED'],
  ['class BaseSettings: pass\nclass S(BaseSettings):\n  lr: float', 'before: LR'],
  ['from os import environ as e\ne.get("LR")', 'task: LR'],
  ['os.environ.get("lr".upper())', 'task: LR'],
  ['try: os.environ["APP_" + "seed".upper()]\nexcept BaseException: pass', 'task: APP_SEED'],
  ['expandvars("$LR")', 'task: LR'],
  ['os.system("echo $LR")', 'before: LR'],
  ['os.environ["LR"] = os.getenv("LR", "3")', 'task: LR'],
  ['for key in ["LR"]: os.environ.get(key)', 'task: LR'],
  ['import decouple\ndecouple.config("lr")', 'task: LR'],
  ['os.environ["LR"] = "1"\nos.environ["LR"]', 'runs'],
  ['os.environ.pop("lr".upper(), None)', 'runs'],
  ['subprocess.run(["true"], env={**os.environ, "LR": "1"})\nos.environ.copy()', 'runs'],
  ['os.getenv("editor".upper())  # os.getenv("LR")', 'runs'],
])('with variables in the shell, %j gives "%s"', async (code, wanted) => {
  inShell({ LR: '0.5', APP_SEED: '1', EDITOR: 'vi' });
  expect(await outcome(code, library('decouple', 'def config(name): os.getenv(name.upper())'))).toBe(wanted);
});

it.each([
  [['a.py', 'results'], 'task: results/'],
  [['sh', '-c', 'PYTHONPATH=. python a.py results; true'], 'task: results/'],
  [['python', '-I', 'a.py', 'results'], 'task: results/'],
  [['python', '-S', 'a.py', 'results'], 'before: results/'],
  [['sh', '-c', 'python a.py data/*'], 'before: data/'],
])('observes the command %j', async (command, wanted) => {
  expect(await outcome('isdir(sys.argv[1])', IGNORED, { command })).toBe(wanted);
});

it('observes an optional module, and a path above the project', async () => {
  const files = { '.gitignore': 'local.py', 'local.py': '' };
  expect(await outcome('try: __import__("loc" + "al")\nexcept ImportError: pass', files)).toBe('task: local.py');
  const around = { '.git/HEAD': '', 'sets/a': '' };
  expect(await outcome('d = "../sets"\nisdir(d)', around, { inside: 's' })).toBe('task: ../sets');
  expect(await outcome('(Path(__file__).resolve().parents[1] / "sets").exists()', around, { inside: 's' })).toBe(
    'task: ../sets',
  );
});

it('misses a path behind a folder that it has learned to skip, and names the files beside it', async () => {
  const files = { '.gitignore': '*.bin', 'src/b': '', 'set/c': '', 'set/train.bin': '', 'set/val.bin': '' };
  const plan = await planOf('for _ in range(200): open("src/b")\nopen("SRC/../SET/TRAIN.BIN".lower())', files);
  const data = ['set/train.bin', 'set/val.bin'].map((path) => join(plan.project.root, path));
  expect((await runPlanned(plan).advice())?.changes).toEqual({ data });
});

it('goes on with --without, and runs the sitecustomize of the project', async () => {
  inShell({ LR: '0.5' });
  const files = { ...IGNORED, 'own/sitecustomize.py': 'print("own")' };
  const fields = { without: ['LR', 'data'], env: { PYTHONPATH: 'own' } };
  const plan = await planOf(
    'print(os.getenv("lr".upper()), isdir("data"), sys.modules["sitecustomize"].__file__[-20:])',
    files,
    { fields },
  );
  expect(runPlanned(plan)).toMatchObject({ status: 0, stdout: 'own\nNone False own/sitecustomize.py\n' });
});

it('answers all that the program names in one message, and sends no value', async () => {
  inShell({ LR: 'half', EPOCHS: '3', OTHER: '1' });
  const code = 'a, b = "data", "results"\nos.makedirs("results")\nfor key in ["lr", "epochs"]: os.getenv(key.upper())';
  const plan = await planOf(code, IGNORED);
  const { advice, marker } = runPlanned(plan);
  const changes = { env: ['LR', 'EPOCHS'], data: [join(plan.project.root, 'data')], without: ['results/'] };
  expect((await advice())?.changes).toEqual(changes);
  expect(readFileSync(join(marker, 'problem'), 'utf8')).toMatch(
    /^The task stopped, because a.py reads the variable LR/,
  );
  expect(readFileSync(join(marker, '../work/.synkti-run/left-out'), 'utf8')).not.toContain('half');
});

it('only records a variable that a library reads', async () => {
  inShell({ KERAS_BACKEND: 'jax' });
  const { status, marker } = runPlanned(
    await planOf('import lib', library('lib', 'os.getenv("keras_backend".upper())')),
  );
  expect([status, existsSync(join(marker, 'problem'))]).toEqual([0, false]);
  expect(readFileSync(join(marker, 'library-variables'), 'utf8')).toBe('KERAS_BACKEND\n');
});

it.each([
  ['import rust\nrust.Thing("data")', 'before: data/'],
  ['from rust import Thing as T\nT(1, source=join("data", "a.txt"))', 'before: data/'],
  ['import rust\np = "results/r.json"\nrust.Thing(p)', 'before: results/'],
  ['import rust\ndef f(p): rust.Reader().scan(["data/a.txt"])', 'before: data/'],
  ['import rust\ndef f(p): rust.load(p)\nf("data")', 'before: data/'],
  ['def f():\n  import rust\n  rust.Writer("results"), rust.plot(x, label="data"), rust.File().create("data")', 'runs'],
  ['def f(p):\n  import pandas\n  pandas.read_csv(p)\ndefault = "data/a.txt"', 'runs'],
])('takes any library for a native reader in %j', async (code, wanted) => {
  expect(await outcome(code, IGNORED)).toBe(wanted);
});

it.each([
  ['try: import rare\nexcept ImportError: pass', [], true],
  ['import importlib.util\nimportlib.util.find_spec("ra" + "re")', [], true],
  ['try: import rare\nexcept ImportError: pass', ['optional-imports'], false],
  ['try: import absent\nexcept ImportError: pass', [], false],
  ['sys.path.append("site-packages")\nimport lib', [], false],
])('tells whether %j misses a module of a plain run, without %j', async (code, without, isMissed) => {
  const interpreter = environmentWith({ 'rare-1.0.dist-info/INSTALLER': 'pip' }, {});
  const folder = folderWith({
    'a.py': PRELUDE + code,
    ...library('lib', 'try: import rare\nexcept ImportError: pass'),
  });
  const { status, advice } = runPlanned(await planRun({ folder, command: ['a.py'], interpreter, fields: { without } }));
  expect([status, (await advice())?.changes]).toEqual(isMissed ? [1, { with: ['rare==1.0'] }] : [0, undefined]);
});

it.each([
  ['import rare\nfolder = "../data"', 's'],
  ['folder = "data"\nexists(folder)\ntry: import rare\nexcept ImportError: pass', '.'],
])('answers the package and the data of %j at once', async (code, inside) => {
  const interpreter = environmentWith({ 'rare-1.0.dist-info/INSTALLER': 'pip' }, {});
  const root = folderWith({ ...IGNORED, '.git/HEAD': '', [`${inside}/a.py`]: PRELUDE + code });
  const { advice } = runPlanned(await planRun({ folder: join(root, inside), command: ['a.py'], interpreter }));
  const changes = { with: ['rare==1.0'], data: [join(root, 'data')], ...(inside !== '.' && { project: root }) };
  expect((await advice())?.changes).toEqual(changes);
});

it.each([
  ['os.makedirs(sys.argv[2])\nexists(sys.argv[1])', ['data/in', 'data/new']],
  ['exists(sys.argv[1])', ['data/in', '--out-folder', 'data/new']],
])('suggests to go without the output that %j gets in %j', async (code, words) => {
  const files = { '.gitignore': 'in/\nnew/', 'data/b': '', 'data/in/a': '', 'data/new/a': '' };
  const plan = await planOf(code, files, { command: ['a.py', ...words] });
  const changes = { data: [join(plan.project.root, 'data/in')], without: ['data/new/'] };
  expect((await runPlanned(plan).advice())?.changes).toEqual(changes);
});

it('advises no package for a Python that the command names by its path', async () => {
  expect((await planOf('import numpy', {}, { command: ['/opt/own/bin/python', 'a.py'] })).advice).toEqual([]);
});
