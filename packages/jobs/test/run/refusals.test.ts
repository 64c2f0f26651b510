/** What stops a run before the upload, and what must not. */
import { homedir } from 'node:os';
import { join } from 'node:path';
import { refuse } from '@synkti/cli/test/internals';
import { joinChanges } from '@synkti/client/terminal';
import { expect, it, onTestFinished, vi } from 'vitest';
import { planRun } from '../../src/run/plan.ts';
import { privateIndexAdvice } from '../../src/run/private-index.ts';
import { findRefusals, goingWithout, refuseInPython } from '../../src/run/refusals.ts';
import { openAdvice } from '../../src/run/waivers.ts';
import { adviseOnFiles } from '../../src/tasks/submit/advice.ts';
import { type Files, folderWith, projectWith, WANTED } from './planned.ts';

interface Run {
  readonly command?: readonly string[];
  readonly fields?: object;
  readonly inside?: string;
  readonly isLocal?: boolean;
}

async function planIn(root: string, { command = ['a.py'], fields = {}, inside = '.', isLocal = true }: Run = {}) {
  const plan = await planRun({ folder: join(root, inside), command, fields: { ...fields }, isFlags: true });
  const advice = openAdvice([...adviseOnFiles(plan.submission), ...plan.advice], plan, isLocal);
  const refusals = (await findRefusals(advice, plan, isLocal)).filter(({ refusal }) => refusal);
  return { plan, advice, refusals, names: refusals.map(({ refusal }) => refusal?.without) };
}

/** Returns what stops the run, without what its message only mentions. */
const refused = async (files: Files, run?: Run) =>
  (await planIn(folderWith({ 'a.py': '', ...files }), run)).advice.flatMap(({ refusal }) => refusal?.without ?? []);

function inShell(variables: Record<string, string>): void {
  const env = { PATH: process.env.PATH, HOME: homedir(), ...variables };
  const spy = vi.spyOn(process, 'env', 'get').mockReturnValue(env);
  onTestFinished(() => spy.mockRestore());
}

const IGNORED = { '.gitignore': 'data/\nresults/', 'data/a.txt': '', 'results/r.json': '' };

it.each([
  ['glob.glob("data/*.txt")', ['data/']],
  ['glob.glob(f"{folder}/*.txt")', []],
  ['r.setdefault("data", [])\nf.create_dataset("data", x)\nadd_parser("data")', []],
  ['"""Reads data/a.txt."""\ndata = results = x["data"]  # see data/\nprint("results")', []],
  ['os.makedirs("results", exist_ok=True)\nopen(f"results/{n}.json", "w")', []],
  ['if not os.path.exists("./results"):\n  os.makedirs("./results")\nnp.save(f"./results/{n}", x)', []],
  ['OUT = Path("results")\nOUT.mkdir()\n(OUT / "r.json").write_text("1")', []],
  ['p.add_argument("--out", default="results")\nplt.savefig(os.path.join(args.out, "a.png"))', []],
  ['torch.save(m, "results/r.json")\ntorch.load("results/r.json")', []],
  ['Trainer(\n  output_dir="results",\n  load_best=True)', []],
  ['assert isdir("results")\nos.mkdir("results")', []],
  ['MNIST("data", download=True)', []],
  ['open("data/none.txt")', []],
])('with ignored data and old results, %j is refused for %j', async (code, names) => {
  expect(await refused({ ...IGNORED, 'a.py': code })).toEqual(names);
});

it.each([
  [['a.py', '--out', 'results'], {}, []],
  [['wc', 'results'], {}, ['results/']],
  [['make'], { '.gitignore': 'Makefile', Makefile: '' }, ['Makefile']],
  [['a.py'], { 'a.py': 'import cv2\ncv2.imread(p)\np = "data"\nout = "results"' }, ['data/']],
  [['Rscript', 'a.R'], { 'a.R': 'x["data"]\nwrite.csv(f(x), file.path("results", n))' }, []],
  [['Rscript', 'a.R'], { 'a.R': 'out <- "results"\nlist.files(out)' }, ['results/']],
  [['sh', 'a.sh'], { 'a.sh': '[ -d results ] || mkdir results\ncat data/* > results/r.json' }, ['data/']],
  [['tool', 'c.yaml'], { 'c.yaml': 'data: x\ninput: data/a.txt\nlog_dir: results' }, ['data/']],
  [['a.py'], { 'a.py': '# then run plot', 'plot.py': 'glob("results/*")', Makefile: 'a: data/a.txt' }, []],
  [['a.py'], { 'a.py': 'from lib import plot', 'lib/plot.py': 'glob("results/*")' }, ['results/']],
  [['sh', '-e', 'tool'], { tool: 'cat data/* | wc -l' }, ['data/']],
  [['wc', 'tool'], { tool: 'cat data/* | wc -l' }, []],
  [['make'], { Makefile: 'a: data/a.txt' }, ['data/']],
  [['true'], { 'a.py': 'glob("data/*")' }, []],
])('finds the files that %j runs among %j', async (command, files, names) => {
  expect(await refused({ ...IGNORED, ...files }, { command })).toEqual(names);
});

it('refuses ignored files beside sent ones, an ignored module, and credentials', async () => {
  const code = 'import local\nlistdir("in")\nopen("credentials.json")\nglob("*.npy")\nsavefig(f"{n}.png")';
  const files = ['in/a', 'in/b.csv', 'local.py', 'credentials.json', 'a.png', ...[1, 2, 3, 4].map((n) => `${n}.npy`)];
  const all = Object.fromEntries(files.map((path) => [path, '']));
  const names = await refused({ ...all, 'a.py': code, '.gitignore': '*.csv\n*.npy\n*.png\nlocal.py' });
  expect(names).toEqual(['credentials.json', 'in/b.csv', 'local.py']);
});

it.each([
  ['os.environ.get("LR", 1)', true],
  ['"LR" in os.environ', true],
  ['os.environ["LR"] = "1"', false],
  ['# os.getenv("LR")', false],
  ['def f(lr, keys): return [os.environ.get(key) for key in keys]', false],
])('tells whether %j reads a variable', async (code, isRead) => {
  inShell({ LR: '0.5' });
  expect(await refused({ 'a.py': code })).toEqual(isRead ? ['LR'] : []);
});

it('takes no lowercase name, and no variable that a script sets, for one of the shell', async () => {
  inShell({ CONTAINER_NAME: 'laptop', N: '1', M: '1' });
  const root = folderWith({ 'a.py': 'def f(container_name, all): return [os.environ.get(key) for key in all]' });
  expect((await planIn(root)).advice).toEqual([]);
  expect(await refused({ 'a.sh': 'N=2\nM=$((M + $N))\necho $M' }, { command: ['sh', 'a.sh'] })).toContain('M');
  expect(await refused({ 'a.pl': 'print $ENV{N};' }, { command: ['perl', 'a.pl'] })).toEqual(['N']);
  expect(await refused({ 'a.sh': 'N=2\necho $N' }, { command: ['sh', 'a.sh'] })).toEqual([]);
});

it.each([
  ['load_dotenv()', {}, ['.env']],
  ['class S(BaseSettings):\n  model_config = Config(env_file=".env")', {}, ['.env']],
  ['load_dotenv()', { env: { SEED: '1' } }, []],
  ['dotenv_values()', { env: { SEED: '1' } }, ['.env']],
  ['self.env = gym.make(name)', {}, []],
])('with a .env, %j and %j are refused for %j', async (code, fields, names) => {
  expect(await refused({ 'a.py': code, '.env': 'SEED=7' }, { fields })).toEqual(names);
});

it.each([
  'PRIVATE_KEY="-----BEGIN\nSecretTailAbc123==\n-----END"\nLR=0.1 # see https://x.org/a?b',
  'PRIVATE_KEY=-----BEGIN\nSecretLine\nSecretTailAbc123==\n-----END\nLR=0.1',
])('shows no part of a value of the .env %j', async (text) => {
  const { refusals } = await planIn(folderWith({ 'a.py': 'load_dotenv()', '.env': text }));
  expect(refusals).toMatchObject([
    {
      text: expect.stringMatching(/It sets PRIVATE_KEY, LR.$/),
      commands: [['synkti', 'secrets', 'set', 'PRIVATE_KEY']],
    },
  ]);
});

it.each([
  [{ env: { API_TOKEN: 'long-enough' } }, ['secret:API_TOKEN']],
  [{ env: { API_TOKEN: 'short', MODE: 'long-enough' } }, []],
  [{ env: { API_TOKEN: 'long-enough' }, without: 'secret:API_TOKEN' }, []],
])('with %j, refuses %j', async (fields, names) => {
  expect(await refused({}, { fields })).toEqual(names);
});

it.each([
  ['env.sh', 'export API_TOKEN=a1b2_c3.d4e5', true],
  ['terraform.tfvars', 'db_password = "a1b2c3d4"', true],
  ['env.sh', 'export API_TOKEN=$(cat file)\nHF_TOKEN=your_token_here\nPASSWORD=short', false],
  ['main.tf', 'password = var.db_password', false],
])('tells whether %s with %j needs a decision', async (path, text, isAsked) => {
  const said = await refused({ [path]: text }).catch(String);
  expect(said).toEqual(isAsked ? expect.stringContaining(`!/${path}`) : []);
});

it('takes the folder of --resume-from for output', async () => {
  const fields = { checkpoint: { resumeFrom: 'results/*/a', resumeArgs: ['{}'] } };
  expect(await refused({ ...IGNORED, 'a.py': 'glob("results/*")' }, { fields })).toEqual([]);
});

it('needs only one refusal, whichever way the user takes', async () => {
  inShell({ CORPUS: 'texts', API_TOKEN: 'sesame' });
  const root = folderWith({
    '.git/HEAD': '',
    '.gitignore': 'data/\ntexts/\nlocal.yaml\nweights/\n.env',
    '.env': 'SEED=7',
    'data/a': '',
    's/texts/a': '',
    's/weights/a': '',
    's/local.yaml': 'start: weights/a',
    's/a.py': 'load_dotenv(); open("local.yaml"); glob("../data/*"); listdir(getenv("CORPUS")); getenv("API_TOKEN")',
  });
  const { plan, advice, refusals, names } = await planIn(root, { inside: 's' });
  expect(names.toSorted()).toEqual(['../.env', '../data', 'API_TOKEN', 'CORPUS', 'local.yaml', 'texts/', 'weights/']);
  expect((await planIn(root, { inside: 's', fields: goingWithout(refusals, plan) })).names).toEqual([]);
  const { project, data } = joinChanges(refusals) ?? {};
  const fields = { project, data, env: { CORPUS: 'texts' }, secrets: { API_TOKEN: null } };
  expect((await planIn(root, { inside: 's', fields })).names).toEqual([]);
  const typed = { flags: {}, command: ['a.py'], kept: [] };
  const said = String(await refuse(typed, plan, advice, true).catch((error) => error));
  expect(said).toMatch(/synkti secrets set API_TOKEN\n.*--secret API_TOKEN\n.*--without API_TOKEN\n/);
  expect(said).not.toContain('sesame');
  await expect(refuseInPython(advice, plan, true)).rejects.toThrow('secrets={"API_TOKEN": None}');
});

it('refuses an absolute path only for AWS', async () => {
  const other = folderWith({ a: '' });
  const files = { 'a.py': `glob("${other}/*")` };
  expect([await refused(files), await refused(files, { isLocal: false })]).toEqual([[], [other]]);
  expect(await refused(files, { isLocal: false, fields: { without: [`${other}/*`] } })).toEqual([]);
});

it.each([
  [['a.py', 'lr={LR},wd=0'], ['{LR}']],
  [['a.py', 'lr={LR}', '{OTHER}/x'], []],
  [['a.py', '$LR'], ['shell']],
])('refuses the sweep %j for %j', async (command, names) => {
  expect(await refused({}, { command, fields: { each: { LR: ['1'] } } })).toEqual(names);
});

it.each([
  ['python a.py > rows.csv', ['rows.csv']],
  ['python a.py >> rows.csv', []],
  ['python a.py > train.log', []],
  ['date > start; python a.py', []],
])('refuses %j with a checkpoint for %j', async (line, names) => {
  expect(await refused({}, { command: ['sh', '-c', line], fields: { checkpoint: '.' } })).toEqual(names);
});

it.each([
  ['https://me:sesame@own.example/simple', {}, [], 1],
  ['https://own.example/simple', {}, ['PIP_EXTRA_INDEX_URL'], 0],
  ['https://own.example/simple', { 'requirements.txt': '-i https://own.example/simple' }, [], 0],
  ['https://download.pytorch.org/whl/cpu', {}, [], 0],
])('refuses --active with the index %s, the files %j, and the secrets %j %i times', (url, files, provided, count) => {
  const plan = { project: projectWith(files), wanted: { ...WANTED, active: true } } as never;
  const advice = privateIndexAdvice(plan, provided, { variables: { PIP_INDEX_URL: url }, uv: {} });
  expect(advice.filter(({ refusal }) => refusal)).toHaveLength(count);
  expect(JSON.stringify(advice)).not.toContain('sesame');
});
