import { execFileSync } from 'node:child_process';
import { mkdirSync, realpathSync, rmSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { executionFolders, withTaskFolders } from '../../../../agent/tasks/execution/execution-folders.js';
import { storedFolder } from '../../../../core/tasks/queue/files/task-folders.js';
import { parseTaskSpec } from '../../../../core/tasks/queue/parse.js';
import type { TaskSpec } from '../../../../core/tasks/queue/task.js';
import { plainTask } from '../../../../tools/rehearsal/same-result/plain-task.js';
import { newRoot } from '../../../agent/tasks/world.js';
import { specOf } from '../../client/tasks/fake-queue.js';

const SCRIPT = 'cd "$SYNKTI_CHECKPOINT_DIR" && echo "$SYNKTI_CHECKPOINT_DIR|$SYNKTI_CHECKPOINT_MARKER|$0"';
const taskWith = (folder: string): TaskSpec => ({
  ...specOf('a'),
  requires: ['wholeWorkdir'],
  work: { kind: 'process', command: ['sh', '-c', SCRIPT, 'two $words'] },
  checkpoint: { folder: storedFolder(folder), intervalMs: 5_000, notify: { by: 'signal' } },
});

it.each(['state', 'my $runs/a', '.'])('gives a process the paths of the agent for the folder %s', (folder) => {
  const root = realpathSync(newRoot());
  onTestFinished(() => rmSync(root, { recursive: true }));
  const { workFolder, checkpointFolder, markerPath } = withTaskFolders(executionFolders(root, 'a'), taskWith(folder));
  mkdirSync(workFolder, { recursive: true });
  const { checkpoint, work } = plainTask(taskWith(folder));
  const [program = '', ...args] = work.kind === 'process' ? work.command : [];
  expect(checkpoint).toBeNull();
  expect(String(execFileSync(program, args, { cwd: workFolder }))).toBe(
    `${checkpointFolder}|${markerPath}|two $words\n`,
  );
});

it('asks for no save of a container, and for no image', () => {
  const container = plainTask({ ...taskWith('state'), work: { kind: 'container', image: 'a', args: [], gpus: 0 } });
  expect(parseTaskSpec(JSON.stringify(container))).toMatchObject({
    value: { checkpoint: { intervalMs: null, isUnsaved: true } },
  });
  expect(plainTask({ ...taskWith('state'), suspend: true }).checkpoint?.intervalMs).toBeNull();
});
