/** `synkti run --rehearse` finds a lost model, and the command that it prints passes. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey } from './shell.ts';

const TRAIN = `import os, pathlib, sys, time, six
assert (os.environ["TOKEN"], sys.argv[1], os.environ["SYNKTI_CPUS"]) == ("from the shell", "3", "8")
state = pathlib.Path(os.environ["SYNKTI_CHECKPOINT_DIR"], "step")
for step in range(int(state.read_text() or 0) if state.exists() else 0, 20):
    if step == 1:
        pathlib.Path("model").write_text(pathlib.Path("data/rows").read_text())
    state.write_text(str(step + 1))
    time.sleep(0.6)
print("score", pathlib.Path("model").read_text())
`;

await journey(async (user) => {
  user.install();
  const cwd = join(user.folder, 'job');
  for (const [path, text] of Object.entries({ 'train.py': TRAIN, model: '1', 'data/rows': '2' }))
    user.write(`job/${path}`, text);
  user.environment.TOKEN = 'from the shell';
  const setups = join(user.folder, 'setups');
  const flags = `--gpus L4:1 --cpus 8 --memory 64G --secret TOKEN --data data --each N=3,4 --setup 'pip install six && echo >> ${setups}'`;
  const verdict = user.shell(`synkti run --rehearse ${flags} train.py '{N}'`, { cwd, codes: [1] });
  check(/model is missing/.test(verdict), 'the verdict names the lost model', verdict);
  check(readFileSync(setups, 'utf8') === '\n', 'the packages are installed once');
  const advice = /^ {2}(synkti run .*--checkpoint \. .*)$/m.exec(verdict)?.[1] ?? 'false';
  const passed = user.shell(advice, { cwd });
  check(/^Passed/m.test(passed), 'the printed command passes', passed);
});
