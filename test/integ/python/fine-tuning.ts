/**
 * examples/fine-tuning goes through an interruption, and must end with the weights of a plain run. Start it like run.ts.
 * It downloads the model, and needs `PYTHON`: the path of a Python with torch, transformers, and accelerate.
 */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { check, ROOT } from '../journeys/shell.ts';
import { block, withExample } from './example.ts';

const { PYTHON } = process.env;
if (PYTHON === undefined)
  throw new Error('Set PYTHON to the path of a Python with torch, transformers, and accelerate.');
const PAGE = 'fine-tuning';
const TRAIN = 'trainer.train(';
/** The training would otherwise end before the notice arrives. */
const WAIT = `import os, time, transformers
class Wait(transformers.TrainerCallback):
    def on_train_begin(self, args, state, control, **_):
        print(f"Training from step {state.global_step} of {state.max_steps}", flush=True)
    def on_step_begin(self, args, state, control, **_):
        if state.global_step == 11:
            print("waiting", flush=True)
            while not synkti.checkpoint.due():
                time.sleep(0.1)
        if state.global_step == 12 and os.environ["SYNKTI_FENCING_TOKEN"] == "1":
            time.sleep(1200)
trainer.add_callback(Wait())
`;

// With the full two minutes, a busy machine can upload the checkpoint too.
await withExample(PAGE, 1, async ({ user, run }) => {
  const read = (path: string): Buffer => readFileSync(join(user.folder, 'project', path));
  Object.assign(user.environment, { OMP_NUM_THREADS: '1', HF_HOME: join(user.folder, 'models') });
  await run(`env PYTHONPATH=${ROOT}/python ${PYTHON} train.py`);

  // PyTorch's wheels with CUDA have several gigabytes, so the task uses the packages of PYTHON.
  rmSync(join(user.folder, 'project/requirements.txt'));
  user.edit('project/train.py', [[TRAIN, WAIT + TRAIN]]);
  const variables = Object.keys(user.environment).filter((name) => /^(HF_HOME|HF_HUB_|OMP_|SSL_CERT_)/.test(name));
  const command = block(PAGE, '--id tickets')
    .replace('--local', variables.map((name) => `--env ${name}`).join(' '))
    .replace('train.py', `${PYTHON} train.py`);
  const output = await run(command, { interruptAt: /^waiting$/m });
  check(/from step 0 of 40[\s\S]*from step 12 of 40/.test(output), 'the training resumes at the step of the notice');
  check(Number(/held-out rows: (.+)/.exec(output)?.[1]) > 0.75, 'the model has learned the categories');
  const isSame = read('synkti-results/tickets/model.safetensors').equals(read('model/model.safetensors'));
  check(isSame, 'the weights equal those of the plain run');
  user.write('project/classify.py', block(PAGE, 'pipeline('));
  check(/^shipping$/m.test(await run(`${PYTHON} classify.py`)), 'the downloaded model classifies a new ticket');
});
