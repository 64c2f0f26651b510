import { expect, it } from 'vitest';
import { sameInBothRuns } from './second-run.js';
import { sources } from './sources.js';

it('repeats the tests that import the long mode or an optional program, also through another file', () => {
  const tests = {
    'test/plain.test.ts': "import './sources.js';",
    'test/seeds.test.ts': "import { runs } from './campaign.js';",
    'test/page.test.ts': "import './browser.js';",
    'test/late.test.ts': "await import('./programs.js');",
  };
  const files = [
    ...sources(['test/campaign.ts', 'test/programs.ts', 'test/browser.ts', 'test/sources.ts']),
    ...Object.entries(tests).map(([path, text]) => ({ path, text })),
  ];
  expect(sameInBothRuns(Object.keys(tests), files)).toEqual(['test/plain.test.ts']);
});
