/**
 * A training with the Trainer of Hugging Face fails late, gets a fix, and continues. Its model must equal that of the same
 * two runs without Synkti. Run it with `node test/integ/journeys/training-fix.ts` after `npm run build`. It needs a
 * Python with torch, transformers, and accelerate: `PYTHON`, or `python3`.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, ROOT } from './shell.ts';

const PYTHON = process.env.PYTHON ?? 'python3';
const VARIABLES = ['OMP_NUM_THREADS=1', 'STEP_SECONDS=0'];
const PRINT = '        print("step", state.global_step, flush=True)\n';
/** The last save is at step 290. The rest after it is the second that the manual asks for after a marker. */
const TYPO = `${PRINT}        if state.global_step == 291:\n            time.sleep(1)\n        if state.global_step == 295:\n            print(state.epoc)\n`;

const stepsIn = (log: string): string => {
  const steps = [...log.matchAll(/^step (\d+)$/gm)].map(([, step]) => step);
  return `${steps[0]} to ${steps.at(-1)}`;
};

await journey(async (user) => {
  user.install();
  user.environment.SYNKTI_CLUSTER = 'rehearsal';
  user.write('job/train.py', readFileSync(join(ROOT, 'test/integ/journeys/marked/hf_trainer.py')));
  user.edit('job/train.py', [[PRINT, TYPO]]);
  const places = 'SYNKTI_CHECKPOINT_DIR=plain/ckpt SYNKTI_CHECKPOINT_MARKER=plain/marker SYNKTI_OUTPUT_DIR=plain/model';
  const plain = `mkdir -p plain/ckpt; ${places} ${VARIABLES.join(' ')} ${PYTHON} job/train.py`;
  const task = `--workdir job --checkpoint ckpt --output model --retries 0 --wait --env ${VARIABLES.join(' --env ')}`;

  function runBoth(flags: string, code: number, steps: string): void {
    const logs = [plain, `synkti submit ${flags} ${task} -- ${PYTHON} train.py`].map((command) =>
      user.shell(command, { codes: [code] }),
    );
    const isRight = logs.every((log) => stepsIn(log) === steps);
    check(isRight, `the task and the plain run train the steps ${steps}`, logs.join('\n'));
  }

  await user.during('synkti rehearse --nodes 1 --tasks 1 --task-length 1s --interrupt 0@1s', () => {
    runBoth('--id train', 1, '1 to 295');
    user.edit('job/train.py', [['state.epoc)', 'state.epoch)']]);
    runBoth('--id fixed --continue train', 0, '291 to 300');
    user.shell('synkti tasks get fixed fetched');
  });
  const weightsIn = (folder: string): Buffer => readFileSync(join(user.folder, folder, 'model.safetensors'));
  check(weightsIn('fetched').equals(weightsIn('plain/model')), 'the weights equal those of the plain run');
});
