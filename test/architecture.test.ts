/** Checks the import rules of docs/architecture.md for all files, and tests the checker with samples. */
import { describe, expect, it } from 'vitest';
import { cycles, escapingImports, importsOf, upwardImports } from './imports.ts';
import { isTest, type Source, sources } from './sources.ts';

const sample = (path: string, ...lines: string[]): Source => ({ path, text: lines.join('\n') });

describe('this project', () => {
  const files = sources();

  it('is found', () => {
    const folders = new Set(files.map(({ path }) => path.split('/')[0]));
    for (const folder of ['core', 'aws', 'agent', 'lib', 'packages', 'test']) expect(folders).toContain(folder);
    expect(files.find(({ path }) => path === 'core/node/node.ts')?.text).toContain('stepNode');
  });

  it('imports other packages only by name', () => {
    expect(escapingImports(files)).toEqual([]);
  });

  it('imports in one direction between the folders of a package', () => {
    expect(upwardImports(files)).toEqual([]);
    const wrong = [sample('agent/base/a.ts', "import '../start/node.ts';"), sample('agent/new/a.ts')];
    expect(upwardImports(wrong)).toEqual([
      expect.stringContaining('higher layer'),
      expect.stringContaining('without a layer'),
    ]);
  });

  it('would notice an import from a higher layer of core/, also of a type', () => {
    const samples = [
      sample('core/scaling/a.ts', "import type { TaskSpec } from '../tasks/queue/task.ts';"),
      sample('core/tasks/queue/a.ts', "import '../../scaling/demand.ts';", "import '../worker/port.ts';"),
      sample('core/new/a.ts'),
    ];
    expect(upwardImports(samples)).toEqual([
      expect.stringMatching(/^core.scaling.*higher layer/),
      expect.stringContaining('without a layer'),
    ]);
  });

  it.each([
    ['jobs/src/tasks/a.ts', "import '../run/plan.ts';", ['higher layer']],
    ['client/src/view/a.ts', "import type { A } from '../up/plan.ts';", ['higher layer']],
    ['jobs/src/tasks/continue/a.ts', "await import('../../run/plan.ts');", ['higher layer']],
    ['client/src/a.ts', "export { a } from './cluster/open.ts';", ['higher layer']],
    ['client/src/new/a.ts', '', ['without a layer']],
    ['jobs/src/run/a.ts', "import '../tasks/continue/plan.ts';", []],
    ['jobs/src/tasks/a.ts', "import './continue/plan.ts';", []],
    ['client/src/a.ts', "import '@synkti/core/node/node';", []],
  ])('applies the layers to packages/%s: %s', (path, line, problems) => {
    expect(upwardImports([sample(`packages/${path}`, line)])).toEqual(
      problems.map((text) => expect.stringContaining(text)),
    );
  });

  it('has no import cycles, and the tests have none when they load', () => {
    expect(cycles(files.filter(({ path }) => !isTest(path)))).toEqual([]);
    expect(cycles(files, 'load')).toEqual([]);
  });
});

describe('the reader of imports', () => {
  it('finds every kind of import, and separates types from values', () => {
    const file = sample(
      'core/slots/a.ts',
      "import x from './x.ts';",
      "import { type A, b } from '../b.ts';",
      "import type { C } from '../c.ts';",
      "import type D from 'd';",
      "import type * as E from './e.ts';",
      "import * as f from 'node:fs';",
      "import './side-effect.ts';",
      'import {',
      '  one,',
      '  two,',
      "} from './many.ts';",
      "export { g } from './g.ts';",
      "export * from './h.ts';",
      "export type { I } from './i.ts';",
      "const j = await import('./j.ts');",
      "import type from './type.ts';",
      "import '@synkti/emulator/parts';",
    );
    expect(importsOf(file).map(({ target, specifier, typeOnly }) => [target ?? specifier, typeOnly])).toEqual([
      ['core/slots/x.ts', false],
      ['core/b.ts', false],
      ['core/c.ts', true],
      ['d', true],
      ['core/slots/e.ts', true],
      ['node:fs', false],
      ['core/slots/side-effect.ts', false],
      ['core/slots/many.ts', false],
      ['core/slots/g.ts', false],
      ['core/slots/h.ts', false],
      ['core/slots/i.ts', true],
      ['core/slots/type.ts', false],
      ['packages/emulator/api/parts.ts', false],
      ['core/slots/j.ts', false],
    ]);
  });

  it('ignores text that only resembles an import', () => {
    const file = sample(
      'core/a.ts',
      "export const from = 'x';",
      "export const y = Array.from('z');",
      "// import { a } from 'b';",
      " * taken from './c.ts'",
      "export const important = 'd';",
    );
    expect(importsOf(file)).toEqual([]);
  });
});

it.each([
  ['core/slots/a.ts', '../../aws/ec2.ts', true],
  ['packages/cli/src/a.ts', '../../client/api/index.ts', true],
  ['packages/cli/test/a.ts', '../../../lib/index.ts', true],
  ['lib/a.ts', '../core/spec/spec.ts', true],
  ['packages/cli/test/a.ts', '../src/main.ts', false],
  ['packages/cli/src/a.ts', '@synkti/client', false],
  ['test/lib/a.ts', '../../lib/index.ts', false],
])('knows whether %s leaves its package through %s', (path, specifier, leaves) => {
  expect(escapingImports([sample(path, `import '${specifier}';`)])).toHaveLength(leaves ? 1 : 0);
});

describe('the finder of cycles', () => {
  it('names each cycle once, types included', () => {
    const files = [
      sample('core/a.ts', "import './b.ts';"),
      sample('core/b.ts', "import type { C } from './c.ts';"),
      sample('core/c.ts', "import './a.ts';", "import './d.ts';"),
      sample('core/d.ts', "import './d.ts';"),
    ];
    expect(cycles(files)).toEqual(['core/a.ts -> core/b.ts -> core/c.ts -> core/a.ts', 'core/d.ts -> core/d.ts']);
    expect(cycles(files, 'load')).toEqual(['core/d.ts -> core/d.ts']);
  });

  it('finds a cycle through a dynamic import', () => {
    const files = [sample('core/a.ts', "await import('./b.ts');"), sample('core/b.ts', "import './a.ts';")];
    expect(cycles(files)).toEqual(['core/a.ts -> core/b.ts -> core/a.ts']);
    expect(cycles(files, 'load')).toEqual([]);
  });

  it('accepts files that share an import', () => {
    const files = [
      sample('core/a.ts', "import './b.ts';", "import './c.ts';"),
      sample('core/b.ts', "import './c.ts';"),
      sample('core/c.ts'),
    ];
    expect(cycles(files)).toEqual([]);
  });
});
