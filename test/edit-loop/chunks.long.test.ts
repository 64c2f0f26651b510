/** A researcher's commands for a task whose checkpoint has files of several chunks. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openLab } from './lab.ts';

/** The first run writes its state and fails. Any later one ends with a copy of what it has got. */
const PROGRAM = `set -e
if [ -e ck/large ]; then cp ck/* out; exit; fi
head -c 6000000 /dev/urandom > ck/large; cp ck/large "$LAB/original"; echo small > ck/small; : > ck/empty
touch "$SYNKTI_CHECKPOINT_MARKER"; sleep 1; exit 1`;

it('shows, downloads, continues, and retries a task with chunks, and explains a lost pack', async () => {
  const lab = await openLab();
  onTestFinished(() => lab.close());
  const { store } = lab.bucket;
  const submit = (...flags: string[]) =>
    lab.synkti('submit', ...'--checkpoint ck --output out --retries 0'.split(' '), ...flags, '--', 'sh', '-c', PROGRAM);
  const isOriginal = (folder: string): boolean =>
    readFileSync(join(lab.directory, folder, 'large')).equals(readFileSync(join(lab.directory, 'original')));
  lab.startNode();
  await submit('--id', 'first');
  expect((await lab.settle()).get('first')?.spec?.requires).toBeUndefined();
  expect((await lab.synkti('tasks', 'show', 'first')).said).toMatch(/Last save read 5.7 MiB and uploaded 5.7 MiB in /);
  expect((await lab.synkti('tasks', 'get', 'first', 'saved', '--checkpoint')).code).toBe(0);
  expect(isOriginal('saved')).toBe(true);
  // A folder with other contents is refused, so this shows that the comparison of chunks finds the files equal.
  expect((await lab.synkti('tasks', 'get', 'first', 'saved', '--checkpoint')).code).toBe(0);

  await submit('--id', 'second', '--continue', 'first');
  expect((await lab.settle()).get('second')?.state).toBe('done');
  await lab.synkti('tasks', 'get', 'second', 'result');
  expect(isOriginal('result')).toBe(true);

  const { entries } = await store.list('tasks/checkpoints/first.1/1/packs/');
  await store.remove(entries.slice(0, 1).map(({ key }) => key));
  await lab.synkti('tasks', 'retry', 'first');
  expect((await lab.settle()).get('first')?.lease?.tail).toMatch(
    /cannot restore the checkpoint: .*\/packs\/.* does not exist\. .*: synkti tasks retry first --from-start/,
  );
});
