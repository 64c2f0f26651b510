import { execFileSync } from 'node:child_process';
import { mkdirSync, realpathSync, rmSync } from 'node:fs';
import { executionFolders, withTaskFolders } from '@synkti/agent/tasks/execution/execution-folders';
import { newRoot } from '@synkti/agent/test/tasks/world';
import { storedFolder } from '@synkti/core/tasks/queue/files/task-folders';
import { parseTaskSpec } from '@synkti/core/tasks/queue/parse';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { expect, it, onTestFinished } from 'vitest';
import { plainTask } from '../../src/same-result/plain-task.ts';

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
