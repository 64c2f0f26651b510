import { expect, it } from 'vitest';
import { joinUnchanged, listUnchanged, unchangedText } from '../../../../tasks/queue/files/unchanged-files.ts';
import { Scene } from '../../worker/scene.ts';

it('counts all files, and keeps as many paths as fit into a record', () => {
  expect(listUnchanged([])).toBeUndefined();
  expect(listUnchanged(Array(500).fill('a'))).toEqual({ files: 500, paths: Array(100).fill('a') });
  expect(listUnchanged(Array(9).fill('a'.repeat(1_000)))?.paths).toHaveLength(4);
});

it('names the files of several outputs', () => {
  const one = { files: 4, paths: ['a', 'b', 'c', 'd'] };
  const joined = joinUnchanged([
    ['0/', one],
    ['1/', undefined],
    ['2/', one],
  ]);
  expect(joined && unchangedText(joined)).toBe(
    'The task did not write 8 files of the output, which come from its workdir or its setup: "0/a", "0/b", "0/c", "0/d", "2/a", 3 more.',
  );
});

it.each([
  [1, true],
  [2, false],
])('an output of %i files of which one is unchanged keeps the checkpoints: %s', (files, isKept) => {
  const scene = new Scene({ output: 'out' });
  scene.mark();
  scene.saved();
  scene.exit(0);
  scene.send({ type: 'output-saved', ...scene.execution, files, bytes: 1, unchanged: ['model'], note: null });
  if (isKept) scene.saved();
  expect(scene.lease.output).toMatchObject({ files, unchanged: { files: 1, paths: ['model'] } });
  expect(scene.lease.tail).not.toContain('The output lacks');
  scene.pass(300_000);
  expect(scene.s3.under('tasks/checkpoints/').length > 0).toBe(isKept);
});
