/**
 * A user without root follows the local part of the tutorial, rehearses a task, and runs `npm start`, with no loopback address
 * but 127.0.0.1. It needs `synkti` on the PATH. On Linux, ../one-address.sh prepares such a system.
 */
import { hasAllAddresses } from '@synkti/emulator/test/internals';
import { leaveRealAccount } from './account.ts';
import { check, journey, ROOT, say } from './shell.ts';
import { followLocalPart } from './tutorial-page.ts';

/** It has no handler for SIGUSR1, which must therefore not reach it. */
const PROGRAM = `import os, pathlib, time
state = pathlib.Path(os.environ["SYNKTI_CHECKPOINT_DIR"], "state")
first, total = map(int, state.read_text().split()) if state.exists() else (0, 0)
for step in range(first, 60):
    time.sleep(0.25)
    total += step
    state.with_suffix(".new").write_text(f"{step + 1} {total}")
    state.with_suffix(".new").replace(state)
os.makedirs("out", exist_ok=True)
pathlib.Path("out/total.txt").write_text(str(total))
`;
const TASK = { id: 'sum', command: ['python3', '-c', PROGRAM], checkpoint: 'ckpt', output: 'out' };

await journey(async (user) => {
  check(process.getuid?.() !== 0 && !(await hasAllAddresses()), 'the user is not root, and the system lacks addresses');
  leaveRealAccount(user);
  user.environment.HOME = user.folder;
  followLocalPart(user);
  user.write('task.json', JSON.stringify(TASK));
  say(user.shell('synkti rehearse --task-file task.json --same-result'));
  user.write('sum/sum.py', PROGRAM);
  say(user.shell('cd sum && synkti run --rehearse --checkpoint . sum.py'));
  say(user.shell('npm start', { cwd: ROOT }));
});
