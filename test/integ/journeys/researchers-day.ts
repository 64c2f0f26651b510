/**
 * A researcher edits and resubmits a script, sweeps eight values, finds the one that failed, repairs it, and downloads
 * all results. A second sweep has a successor. The submissions come from docs/tasks.md and docs/sweeps.md, or from the
 * output of the command before. This journey runs on the cluster of training.ts.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { commandsIn } from '@synkti/testing/commands';
import { check, ROOT, type User } from './shell.ts';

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

const MANUAL = ['docs/tasks.md', 'docs/sweeps.md'].flatMap((page) =>
  commandsIn(readFileSync(join(ROOT, page), 'utf8')),
);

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

  const sweep = submit.replace('--id fit', /--id sweep( --each \S+)+/.exec(fromManual('--each'))?.[0] ?? '');
  const shown = run(fromOutput(run(sweep, 1), 'tasks show'));
  const failure = /^sweep-4 has failed \(exit code 1\) with LR=0.001 SEED=1\n(.*\n)* {2}ValueError: the loss is NaN$/m;
  check(failure.test(shown) && shown.includes('7 done, 1 failed'), 'tasks show names the failed task', shown);
  const list = run(fromOutput(shown, 'tasks list'));
  check(/^sweep-7 +done .* LR=0.0001 SEED=2$/m.test(list), 'tasks list shows the values of each index', list);

  user.edit(SCRIPT, [['raise ValueError', 'print']]);
  const repair = run(fromOutput(run(sweep, 2), '--continue'));
  check(/carried over .*\(7\)/.test(repair), 'the repair keeps the seven results', repair);
  const tables = run('synkti tasks get sweep-v2 results');
  const combinations = ['0.1', '0.01', '0.001', '0.0001'].flatMap((rate) => ['1', '2'].map((seed) => [rate, seed]));
  const isComplete = combinations.every(
    ([rate, seed], index) =>
      resultIn(`results/${index}`) === `final ${rate} ${seed}` &&
      tables.includes(`results/${index}  LR=${rate} SEED=${seed}\n`),
  );
  check(isComplete, 'each of the eight folders has the result of the values that tasks get names', tables);
  pickBest(user, run);
}

/** The best of the nine values is among the three that fail at first. */
const SCORE = `import json, os

depth, width = int(os.environ["DEPTH"]), int(os.environ["WIDTH"])
assert depth != 2
result = json.dumps({"loss": abs(depth - 2) + abs(width - 3)})
open("out/result.json", "w").write(result)
print(result)
`;

const BEST = `import json, os

inputs = json.load(open(os.environ["SYNKTI_INPUTS_FILE"]))
loss = lambda one: json.load(open(f"{os.environ['SYNKTI_DATA_DIR']}/{one['path']}/result.json"))["loss"]
print("best of", len(inputs), *min(inputs, key=loss)["values"].values())
`;

function pickBest(user: User, run: (command: string, code?: number) => string): void {
  user.write(`${FOLDER}/grid/score.py`, SCORE);
  user.write(`${FOLDER}/grid/best.py`, BEST);
  const flags = '--each DEPTH=1,2,3 --each WIDTH=1,2,3 --workdir grid --output out --retries 0 --wait';
  const failed = run(`synkti submit --id grid ${flags} -- python3 score.py`, 1);
  user.edit(`${FOLDER}/grid/score.py`, [['assert depth != 2', '']]);
  run(fromOutput(failed, '--continue'));
  const best = run('synkti submit --data task:grid-v2 --workdir grid --wait -- python3 best.py');
  check(/^best of 9 2 3$/m.test(best), 'the successor of a repaired sweep picks the best of all nine', best);
}
