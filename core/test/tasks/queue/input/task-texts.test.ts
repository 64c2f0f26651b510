import { expect, it } from 'vitest';
import { taskTexts } from '../../../../tasks/queue/input/task-texts.ts';

const found = (text: string) => taskTexts(text).map((one) => [one.line, JSON.parse(one.text)]);

it('finds tasks on lines, in an array, and with several lines', () => {
  const [a, b] = [
    { id: 'a', env: { X: '}{"' } },
    { id: 'b', command: ['x', '[\\'] },
  ];
  expect(found(`${JSON.stringify(a)}\n\n${JSON.stringify(b)}\n`)).toEqual([
    [1, a],
    [3, b],
  ]);
  expect(found(JSON.stringify([a, b]))).toEqual([
    [1, a],
    [1, b],
  ]);
  expect(found(JSON.stringify([a, b], null, 2))).toEqual([
    [2, a],
    [8, b],
  ]);
  expect(found(`${JSON.stringify(a, null, 2)}\n${JSON.stringify(b, null, 2)}`)).toEqual([
    [1, a],
    [7, b],
  ]);
});

it('returns the lines of other texts, so that an error names one', () => {
  for (const text of ['id,command\na,b', '{"id": "a"\n{"id": "b"}', 'x']) {
    expect(taskTexts(text).map(({ text: line }) => line)).toEqual(text.split('\n'));
  }
});
