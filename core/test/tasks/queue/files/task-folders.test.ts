import { expect, it } from 'vitest';
import { pathProblem } from '../../../../tasks/queue/fields.ts';
import { checkpointPathOf, outputPathOf } from '../../../../tasks/queue/files/task-folders.ts';
import { taskFrom } from '../../../../tasks/queue/submission.ts';
import { wallMs } from '../../../../time.ts';
import { USER } from '../../worker/samples.ts';

function submit(line: object) {
  const notes: string[] = [];
  const note = (text: string): void => void notes.push(text);
  const task = taskFrom(line, 'The task', { ...USER, wallMs: wallMs(0), newId: () => 'job', note });
  if (!task.ok) throw new Error(task.error);
  return { spec: task.value, notes };
}

it('keeps older nodes away from ".", and leaves them a record that they can read', () => {
  const { spec } = submit({ command: ['true'], checkpoint: './', output: '.' });
  expect(spec).toMatchObject({ format: 2, requires: ['wholeWorkdir'] });
  expect([checkpointPathOf(spec), outputPathOf(spec)]).toEqual(['.', '.']);
  expect([spec.checkpoint?.folder ?? '', spec.output ?? ''].map(pathProblem)).toEqual([null, null]);
  expect(outputPathOf(submit({ command: ['true'], output: spec.output }).spec)).toBe(spec.output);
});

it('refuses "." for a container that does not start in a working folder', () => {
  expect(() => submit({ image: 'trainer:3', output: '.' })).toThrow('Add a "workdir", or name a subfolder.');
});

it('notes an output that looks like a file', () => {
  const notesFor = (output: string): string[] => submit({ command: ['true'], output }).notes;
  expect(notesFor('model.pt')).toEqual([expect.stringContaining('"model.pt" is a folder')]);
  expect(['model', 'lr-0.1', 'run.v2', 'model.pt/', '.'].flatMap(notesFor)).toEqual([]);
});

it('refuses the output "." with a checkpoint that would keep only a part of it', () => {
  const line = { command: ['true'], output: '.' };
  expect(() => submit({ ...line, checkpoint: 'ck' })).toThrow('would keep only "ck"');
  for (const more of [{}, { checkpoint: '.' }, { suspend: true }])
    expect(submit({ ...line, ...more }).notes).toEqual([]);
});
