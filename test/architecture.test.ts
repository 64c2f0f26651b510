/** Checks the import rules of docs/architecture.md for all files, and tests the checker with samples. */
import { describe, expect, it } from 'vitest';
import { cycles, importsOf, upwardImports, violations } from './imports.js';
import { type Source, sources } from './sources.js';

const sample = (path: string, ...lines: string[]): Source => ({ path, text: lines.join('\n') });

describe('this project', () => {
  const files = sources();

  it('is found', () => {
    const folders = new Set(files.map(({ path }) => path.split('/')[0]));
    for (const folder of ['core', 'aws', 'agent', 'lib', 'tools', 'test']) expect(folders).toContain(folder);
    expect(files.find(({ path }) => path === 'core/node/node.ts')?.text).toContain('stepNode');
  });

  it('imports only what its rules allow', () => {
    expect(violations(files)).toEqual([]);
  });

  it('imports in one direction between the folders of core/, of agent/, and of tools/client/', () => {
    expect(upwardImports(files)).toEqual([]);
    const wrong = [sample('agent/base/a.ts', "import '../start/node.js';"), sample('agent/new/a.ts')];
    expect(upwardImports(wrong)).toEqual([
      expect.stringContaining('higher layer'),
      expect.stringContaining('without a layer'),
    ]);
  });

  it('would notice an import from a higher layer of core/, also of a type', () => {
    const samples = [
      sample('core/scaling/a.ts', "import type { TaskSpec } from '../tasks/queue/task.js';"),
      sample('core/tasks/queue/a.ts', "import '../../scaling/demand.js';", "import '../worker/port.js';"),
      sample('core/new/a.ts'),
    ];
    expect(upwardImports(samples)).toEqual([
      expect.stringMatching(/^core.scaling.*higher layer/),
      expect.stringContaining('without a layer'),
    ]);
  });

  it.each([
    ['tasks/a.ts', "import '../run/plan.js';", ['higher layer']],
    ['view/a.ts', "import type { A } from '../tasks/continue/plan.js';", ['higher layer']],
    ['tasks/continue/a.ts', "await import('../../run/plan.js');", ['higher layer']],
    ['a.ts', "export { a } from './cluster/open.js';", ['higher layer']],
    ['new/a.ts', '', ['without a layer']],
    ['run/a.ts', "import '../tasks/continue/plan.js';", []],
    ['tasks/a.ts', "import './continue/plan.js';", []],
    ['a.ts', "import '../../core/node/node.js';", []],
  ])('applies the layers to tools/client/%s: %s', (path, line, problems) => {
    expect(upwardImports([sample(`tools/client/${path}`, line)])).toEqual(
      problems.map((text) => expect.stringContaining(text)),
    );
  });

  it('has no import cycles, and the tests have none when they load', () => {
    expect(cycles(files.filter(({ path }) => !path.startsWith('test/')))).toEqual([]);
    expect(cycles(files, 'load')).toEqual([]);
  });
});

describe('the reader of imports', () => {
  it('finds every kind of import, and separates types from values', () => {
    const file = sample(
      'core/slots/a.ts',
      "import x from './x.js';",
      "import { type A, b } from '../b.js';",
      "import type { C } from '../c.js';",
      "import type D from 'd';",
      "import type * as E from './e.js';",
      "import * as f from 'node:fs';",
      "import './side-effect.js';",
      'import {',
      '  one,',
      '  two,',
      "} from './many.js';",
      "export { g } from './g.js';",
      "export * from './h.js';",
      "export type { I } from './i.js';",
      "const j = await import('./j.js');",
      "import type from './type.js';",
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
      ['core/slots/j.ts', false],
    ]);
  });

  it('ignores text that only resembles an import', () => {
    const file = sample(
      'core/a.ts',
      "export const from = 'x';",
      "export const y = Array.from('z');",
      "// import { a } from 'b';",
      " * taken from './c.js'",
      "export const important = 'd';",
    );
    expect(importsOf(file)).toEqual([]);
  });
});

describe('the rules', () => {
  const forbidden: readonly (readonly [from: string, line: string, allowedWay: RegExp])[] = [
    ['core/slots/a.ts', "import { readFileSync } from 'node:fs';", /core\/ imports nothing outside core/],
    ['core/slots/a.ts', "import { z } from 'zod';", /nothing outside core/],
    ['core/slots/a.ts', "import type { Ec2 } from '../../aws/ec2.js';", /nothing outside core/],
    ['core/slots/a.ts', "const x = await import('../../agent/main.js');", /nothing outside core/],
    ['aws/a.ts', "import { log } from '../agent/base/log.js';", /aws\/ may import only core/],
    ['agent/a.ts', "import { handler } from '../lambda/sweep.js';", /agent\/ may import core\/ and aws/],
    ['lambda/a.ts', "import type { Log } from '../agent/base/log.js';", /lambda\/ may import core\/ and aws/],
    ['tools/sim/a.ts', "import { x } from '../emulator/index.js';", /sim\/ may import only core/],
    ['tools/client/a.ts', "import { x } from '../cli/table.js';", /reads no flags/],
    ['tools/client/a.ts', "import { x } from '../temporary/create.js';", /reads no flags/],
    ['tools/temporary/a.ts', "import { x } from '../../lib/storage.js';", /lib\/index\.ts/],
    ['tools/emulator/a.ts', "export * from '../../agent/main.js';", /nothing specific to Synkti/],
    [
      'tools/emulator/ec2/a.ts',
      "import type { InstanceState } from '../../../core/cloud.js';",
      /nothing specific to Synkti/,
    ],
    ['tools/rehearsal/a.ts', "import { x } from '../emulator/ec2/service.js';", /emulator\/index\.ts/],
    ['tools/cli/a.ts', "import { x } from '../emulator/index.js';", /cli\//],
    ['tools/cli/a.ts', "import { create } from '../temporary/create.js';", /cli\//],
    ['examples/a.ts', "import { create } from '../tools/temporary/create.js';", /import 'synkti'/],
    ['lib/a.ts', "import { DEFAULT_POLICY } from '../core/spec/parse.js';", /import type/],
    ['lib/a.ts', "import { specParameterName } from '../core/spec/spec.js';", /import type/],
    ['lib/a.ts', "import '../agent/main.js';", /bundles/],
    ['lib/a.ts', "import type { SlotLaunch } from '../core/slots/slot-generation.js';", /core\/spec\/spec\.ts/],
    ['tools/cli/a.ts', "import { x } from '../../lib/storage.js';", /cli\//],
    ['bin/synkti.ts', "import { x } from '../core/rng.js';", /bin\/ may import tools/],
    ['bin/app.ts', "import { x } from '../lib/storage.js';", /lib\/index\.ts/],
    ['tools/cli/a.ts', "import { x } from '../../test/sources.js';", /cli\//],
  ];

  it.each(forbidden)('%s must not: %s', (path, line, allowedWay) => {
    const [message, ...more] = violations([sample(path, line)]);
    expect(more).toEqual([]);
    expect(message).toContain(path);
    expect(message).toContain(/'([^']+)'/.exec(line)?.[1]);
    expect(message).toMatch(allowedWay);
  });

  it('reject a file in a folder that they do not know', () => {
    expect(violations([sample('plugins/a.ts')])).toEqual([expect.stringContaining('without a rule')]);
    expect(() => sources(['plugins'])).toThrow(/ENOENT/);
  });

  const allowed: readonly (readonly [from: string, line: string])[] = [
    ['core/slots/a.ts', "import { slotLabel } from './slot-generation.js';"],
    ['core/slots/a.ts', "import type { Spec } from '../spec/spec.js';"],
    ['aws/a.ts', "import { EC2Client } from '@aws-sdk/client-ec2';"],
    ['aws/a.ts', "import type { CloudCall } from '../core/cloud.js';"],
    ['agent/drivers/a.ts', "import { errors } from '../../aws/errors.js';"],
    ['lambda/a.ts', "import { launchRequest } from '../core/slots/launch.js';"],
    ['tools/sim/a.ts', "import { seededRng } from '../../core/rng.js';"],
    ['tools/client/view/a.ts', "import { openSession } from '../account/session.js';"],
    ['tools/temporary/a.ts', "import { changeSpec } from '../client/change/spec.js';"],
    ['index.ts', "export * from './lib/index.js';"],
    ['tools/emulator/ec2/a.ts', "import { seededRng } from '../../../core/rng.js';"],
    ['tools/emulator/a.ts', "import { zip } from '../../aws/zip.js';"],
    ['tools/rehearsal/stack/a.ts', "import { startEmulator } from '../../emulator/index.js';"],
    ['examples/temporary/a.ts', "import { Synkti } from 'synkti';"],
    ['lib/a.ts', "import type { Spec } from '../core/spec/spec.js';"],
    ['lib/a.ts', "import { Stack } from 'aws-cdk-lib';"],
    ['tools/cli/a.ts', "import { rehearse } from '../rehearsal/run.js';"],
    ['bin/app.ts', "import { SynktiCluster } from '../lib/index.js';"],
    ['bin/synkti.ts', "import { main } from '../tools/cli/main.js';"],
    ['test/a.ts', "import { x } from '../lib/storage.js';"],
    ['scripts/a.ts', "import { x } from '../agent/main.js';"],
  ];

  it.each(allowed)('%s may: %s', (path, line) => {
    expect(violations([sample(path, line)])).toEqual([]);
  });
});

describe('the finder of cycles', () => {
  it('names each cycle once, types included', () => {
    const files = [
      sample('core/a.ts', "import './b.js';"),
      sample('core/b.ts', "import type { C } from './c.js';"),
      sample('core/c.ts', "import './a.js';", "import './d.js';"),
      sample('core/d.ts', "import './d.js';"),
    ];
    expect(cycles(files)).toEqual(['core/a.ts -> core/b.ts -> core/c.ts -> core/a.ts', 'core/d.ts -> core/d.ts']);
    expect(cycles(files, 'load')).toEqual(['core/d.ts -> core/d.ts']);
  });

  it('finds a cycle through a dynamic import', () => {
    const files = [sample('core/a.ts', "await import('./b.js');"), sample('core/b.ts', "import './a.js';")];
    expect(cycles(files)).toEqual(['core/a.ts -> core/b.ts -> core/a.ts']);
    expect(cycles(files, 'load')).toEqual([]);
  });

  it('accepts files that share an import', () => {
    const files = [
      sample('core/a.ts', "import './b.js';", "import './c.js';"),
      sample('core/b.ts', "import './c.js';"),
      sample('core/c.ts'),
    ];
    expect(cycles(files)).toEqual([]);
  });
});
