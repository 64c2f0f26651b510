import { expect, it } from 'vitest';
import { FileCoverage } from './coverage.ts';

it('counts a branch also for the stories in which V8 has merged it with its function', () => {
  const source = 'function f(a, b) {\n  if (a) one();\n  if (b) two();\n}';
  const range = (text: string, count: number) => {
    const startOffset = source.indexOf(text);
    return { startOffset, endOffset: startOffset + text.length, count };
  };
  const file = new FileCoverage(source);
  file.add([{ ranges: [range(source, 7), range('two();', 0)] }]);
  file.add([{ ranges: [range(source, 1), range('one();', 0), range('two();', 0)] }]);
  file.add([{ ranges: [range(source, 0)] }]);
  expect(file.branches).toMatchObject([
    { line: 2, text: 'one();', stories: 1 },
    { line: 3, text: 'two();', stories: 0 },
  ]);
});
