/**
 * The scripts in marked/, which use the marker with the Trainer of Hugging Face and with Lightning, go through two interruptions and a
 * node failure. Their models must equal those of undisturbed runs. Run it with `node test/integ/journeys/frameworks.ts`
 * after `npm run build`. It needs a Python with torch, transformers, accelerate, and lightning: `PYTHON`, or `python3`.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, ROOT, type User } from './shell.ts';

/** Only a Python that a task names by its path has the packages of this machine. */
const PYTHON =
  process.env.PYTHON ??
  execFileSync('python3', ['-c', 'import sys; print(sys.executable)'], { encoding: 'utf8' }).trim();
const TASKS = { trainer: 'hf_trainer.py', lightning: 'lightning_trainer.py' } as const;
const IDS = Object.keys(TASKS);
const ACTIONS = ['interrupt', 'interrupt', 'kill'] as const;
/** Each disturbed execution runs at least this many steps, which is more than both scripts do between two saves. */
const STEPS = 15;

/** The pauses keep a task from ending before the last action, however busy the machine is. */
const commandOf = (script: string): string =>
  `echo execution $SYNKTI_FENCING_TOKEN; if [ $SYNKTI_FENCING_TOKEN -gt ${ACTIONS.length} ]; then export STEP_SECONDS=0; fi; ${PYTHON} ${script} && echo trained`;

const COMPARE = `import torch
from safetensors.torch import load_file

for name, file, load in ("trainer", "model.safetensors", load_file), ("lightning", "model.pt", torch.load):
    got, expected = (load(f"{folder}/{name}/{file}") for folder in ("fetched", "undisturbed"))
    equal = got.keys() == expected.keys() and all(torch.equal(got[key], expected[key]) for key in expected)
    print(name, "has", len(got), "equal" if equal else "different", "tensors")
`;

await journey(async (user) => {
  user.install();
  user.environment.SYNKTI_CLUSTER = 'rehearsal';
  const lines = Object.entries(TASKS).map(([id, script]) => {
    user.write(`scripts/${script}`, readFileSync(join(ROOT, 'test/integ/journeys/marked', script)));
    const task = { id, workdir: 'scripts', command: ['sh', '-c', commandOf(script)], output: 'model', retries: 0 };
    const env = { OMP_NUM_THREADS: '1', STEP_SECONDS: '0.3' };
    return `${JSON.stringify({ ...task, env, checkpoint: { folder: 'ckpt', interval: '1s' } })}\n`;
  });
  user.write('tasks.jsonl', lines.join(''));
  await trainUndisturbed(user);

  const rehearsal = user.start(
    'synkti rehearse --task-file tasks.jsonl --nodes 1 --notice 20s --task-limit 20m --ui --keep --verbose',
  );
  try {
    const shown = await rehearsal.shows(/the node polls for tasks/);
    user.environment.AWS_ENDPOINT_URL = /AWS endpoint: (\S+)/.exec(shown)?.[1];
    const page = new URL(/page: (\S+)/.exec(shown)?.[1] ?? '');
    await disturb(user, page);
    await act(page, { act: 'end' });
    const report = await rehearsal.shows(/The cluster runs until you press Ctrl-C/);
    for (const text of [
      'Every task succeeds: 2 of 2 tasks',
      'and the node uploads it 4 of 4 stops',
      'continues after an interruption 6 of 6 restarts',
      'The output of every task is in the bucket: 2 of 2 outputs',
    ]) {
      check(report.replace(/:?\s+/g, ' ').includes(text.replace(':', '')), `the report says: ${text}`, report);
    }
    for (const id of IDS) user.shell(`synkti tasks get ${id} fetched/${id}`);
  } finally {
    rehearsal.child.kill('SIGINT');
    await rehearsal.ended;
  }
  user.write('compare.py', COMPARE);
  const compared = user.shell(`${PYTHON} compare.py`);
  for (const id of IDS) {
    const equal = new RegExp(`^${id} has [1-9]\\d* equal tensors$`, 'm');
    check(equal.test(compared), `${id}: the weights equal those of an undisturbed run`, compared);
  }
});

/** Runs the scripts without Synkti. */
async function trainUndisturbed(user: User): Promise<void> {
  const runs = Object.entries(TASKS).map(([id, script]) => {
    const folder = join(user.folder, 'undisturbed', id);
    mkdirSync(join(folder, 'ckpt'), { recursive: true });
    const places = `SYNKTI_CHECKPOINT_DIR=${folder}/ckpt SYNKTI_CHECKPOINT_MARKER=${folder}/marker SYNKTI_OUTPUT_DIR=${folder}`;
    return user.start(`env ${places} OMP_NUM_THREADS=1 STEP_SECONDS=0 ${PYTHON} scripts/${script}`).ended;
  });
  for (const { code, output } of await Promise.all(runs)) check(code === 0, 'the script runs without Synkti', output);
}

/** Acts on the node whenever both tasks have made progress on it, and checks at which steps they continue. */
async function disturb(user: User, page: URL): Promise<void> {
  const logs = IDS.map((id) => ({ id, log: user.start(`synkti tasks logs -f ${id}`) }));
  try {
    for (const [index, action] of ACTIONS.entries()) {
      const progress = new RegExp(`^execution ${index + 1}$(?:(?:\\n(?!step )[^\\n]*)*\\nstep \\d+$){${STEPS}}`, 'm');
      await Promise.all(logs.map(({ log }) => log.shows(progress)));
      const state = user.shell(`synkti tasks show ${IDS[0]} --json`);
      await act(page, { act: action, node: [...state.matchAll(/"instanceId": "(i-[0-9a-f]+)"/g)].at(-1)?.[1] });
    }
    for (const { id, log } of logs) {
      const { code, output } = await log.ended;
      check(code === 0 && /^trained$/m.test(output), `${id}: the task is done`, output);
      const executions = output.split(/^execution \d+$/m).slice(1);
      const starts = executions.map((text) => Number(/^step (\d+)$/m.exec(text)?.[1]));
      const isRising = starts.every((step, index) => step > (starts[index - 1] ?? 0));
      const isRight = starts.length === ACTIONS.length + 1 && isRising;
      check(isRight, `${id}: each execution starts later than the one before: ${starts.join(', ')}`, output);
    }
  } finally {
    for (const { log } of logs) log.child.kill();
  }
}

/** Does what a key on the live page does. */
async function act(page: URL, action: object): Promise<void> {
  const headers = { origin: page.origin, 'content-type': 'application/json', 'x-synkti-token': page.hash.slice(1) };
  const response = await fetch(`${page.origin}/act`, { method: 'POST', headers, body: JSON.stringify(action) });
  check(response.ok, await response.text());
}
