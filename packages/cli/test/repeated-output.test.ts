import { expect, it } from 'vitest';
import { RepeatedOutput } from '../src/tasks/repeated-output.ts';

it.for([
  ['drops a repetition, also after two restarts', false, ['a\nb\nc', 'a\n', 'a\nb\nc\nd\n'], 'a\nb\nc\nd\n'],
  ['drops equal lines of a program that starts over', false, ['.\n', '.\n.\n.\n'], '.\n.\n.\n'],
  ['passes on all of an output that differs', false, ['a\nb\n', 'a\nx\n'], 'a\nb\na\nx\n'],
  ['drops the lines since a save', true, ['a\nb\nc\n', 'b\nc\nd\n'], 'a\nb\nc\nd\n'],
  ['keeps lines that a resumed program prints in each step', true, ['.\n.\n', '.\n.\n'], '.\n.\n.\n.\n'],
  ['keeps what only starts like a repetition', true, ['a\nb\nc\n', 'b\n'], 'a\nb\nc\nb\n'],
] as const)('%s', async ([, mayResume, executions, expected]) => {
  for (const pieces of [/./gs, /.+/gs]) {
    let piped = '';
    const output = new RepeatedOutput(async (bytes) => {
      piped += Buffer.from(bytes).toString();
    });
    for (const text of executions) {
      output.onRestart(mayResume);
      for (const piece of text.match(pieces) ?? []) await output.write(piece);
    }
    await output.flush();
    expect(piped).toBe(expected);
  }
});
