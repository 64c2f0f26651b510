import { expect, it } from 'vitest';
import { nearestTests } from './nearest.ts';
import { sources } from './sources.ts';

const file = (path: string, ...imports: readonly string[]) => ({
  path,
  text: imports.map((specifier) => `import '${specifier}';`).join('\n'),
});
const FILES = [
  file('core/a.ts', './b.ts'),
  file('core/b.ts', './a.ts', './c.ts'),
  file('core/c.ts'),
  file('core/unused.ts'),
  file('core/test/a.test.ts', '../a.ts'),
  file('core/test/b.test.ts', '../b.ts'),
  file('core/test/other-b.test.ts', './world.ts', '../b.ts'),
  file('core/test/world.ts', '../c.ts'),
  { path: 'core/test/types.test.ts', text: "import type { C } from '../c.ts';" },
];

it.each([
  ['a changed test', 'core/test/a.test.ts', ['core/test/a.test.ts']],
  ['the tests that import a changed file', 'core/b.ts', ['core/test/b.test.ts', 'core/test/other-b.test.ts']],
  [
    'the tests of its importers when no test imports it',
    'core/c.ts',
    ['core/test/b.test.ts', 'core/test/other-b.test.ts'],
  ],
  ['no test for a file that no test needs', 'core/unused.ts', []],
])('selects %s', (_, changed, tests) => {
  expect(nearestTests(changed, FILES)).toEqual(tests);
});

it('selects few tests for a file on which half of this project depends', () => {
  const tests = nearestTests('core/slots/launch.ts', sources());
  expect(tests).toContain('core/test/slots/launch.test.ts');
  expect(tests.length).toBeLessThan(20);
});
