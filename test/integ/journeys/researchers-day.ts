/**
 * A researcher edits and resubmits a script, sweeps eight values, finds the one that failed, repairs it, and downloads
 * all results. Each command comes from docs/tasks.md, or from the output of the command before it. This journey runs on
 * the cluster of training.ts.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { commandsIn } from '../../commands.js';
import { check, ROOT, type User } from './shell.js';

/** The folder of this journey, inside that of the user. */
export const FOLDER = 'day';
const SCRIPT = `${FOLDER}/job/train.py`;

const TRAIN = `import os

rate, seed = os.environ.get("LR", "1"), os.environ.get("SEED", "0")
if (rate, seed) == ("0.001", "1"):
    raise ValueError("the loss is NaN")
with open("model/result.txt", "w") as f:
    f.write(f"draft {rate} {seed}")
`;

const MANUAL = commandsIn(readFileSync(join(ROOT, 'docs/tasks.md'), 'utf8'));

function firstWith(commands: readonly string[], text: string): string {
  const command = commands.find((one) => one.includes(text));
  if (command === undefined) throw new Error(`No command with "${text}" was shown, only:\n${commands.join('\n')}`);
  return command;
}

const fromManual = (text: string): string => firstWith(MANUAL, text);
const fromOutput = (output: string, text: string): string => firstWith(output.match(/(?<= {2})synkti .*/g) ?? [], text);

export function researchersDay(user: User): void {
  const run = (command: string, code = 0): string =>
    user.shell(command, { cwd: join(user.folder, FOLDER), codes: [code] });
  const resultIn = (folder: string): string => readFileSync(join(user.folder, FOLDER, folder, 'result.txt'), 'utf8');

  user.write(SCRIPT, TRAIN);
  const submit = fromManual('--id fit ');
  run(submit);
  user.edit(SCRIPT, [['draft', 'final']]);
  const refusal = run(submit, 2);
  check(refusal.includes('Changed: train.py'), 'the refusal of a used ID names the edited file', refusal);
  run(fromOutput(run(fromOutput(refusal, 'submit')), 'tasks get'));
  check(resultIn('fit-v2') === 'final 1 0', 'the suggested command runs the edited script');

  const sweep = fromManual('--each');
  const shown = run(fromOutput(run(sweep, 1), 'tasks show'));
  const failure = /^sweep-4 has failed \(exit code 1\) with LR=0.001 SEED=1\n(.*\n)* {2}ValueError: the loss is NaN$/m;
  check(failure.test(shown) && shown.includes('7 done, 1 failed'), 'tasks show names the failed task', shown);
  const list = run(fromOutput(shown, 'tasks list'));
  check(/^sweep-7 +done .* LR=0.0001 SEED=2$/m.test(list), 'tasks list shows the values of each index', list);

  user.edit(SCRIPT, [['raise ValueError', 'print']]);
  const repair = run(fromOutput(run(sweep, 2), '--array'));
  check(/^1 task in the queue/m.test(repair), 'the repair runs only the failed task', repair);
  const tables = run(fromManual('get sweep results'), 1) + run(fromManual('get sweep-v2 results'));
  const combinations = ['0.1', '0.01', '0.001', '0.0001'].flatMap((rate) => ['1', '2'].map((seed) => [rate, seed]));
  const isComplete = combinations.every(
    ([rate, seed], index) =>
      resultIn(`results/${index}`) === `final ${rate} ${seed}` &&
      tables.includes(`results/${index}  LR=${rate} SEED=${seed}\n`),
  );
  check(isComplete, 'each of the eight folders has the result of the values that tasks get names', tables);
}
