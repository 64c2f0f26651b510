import { join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { LONG } from '@synkti/testing/campaign';
import { PROGRAM_TAGS } from '@synkti/testing/programs';
import { defineConfig } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { nearestTests } from './test/nearest.ts';
import { SkippedReporter } from './test/skipped.ts';
import { sourcePaths, sources } from './test/sources.ts';
import { suiteNamed, suiteOf } from './test/suites.ts';

/** `npm test` runs the quick suite, and `npm run test:long` all of them. CI selects one at a time. */
const NAME = process.env.SYNKTI_TEST_SUITE ?? (LONG ? null : 'quick');
const SUITE = NAME === null ? null : suiteNamed(NAME);

// These timeouts only end tests that hang. In CI, the computing suite gets little CPU time while the others are busy. A test
// whose nodes and emulator share its process can there need a minute for an upload of 10 MB.
const LIMIT_MS =
  SUITE === 'computing' || SUITE === 'nightly' || SUITE === null ? 5_400_000 : SUITE === 'quick' ? 300_000 : 900_000;
const POLL_LIMIT_MS = SUITE === 'quick' ? 120_000 : 600_000;

/** The slowest files start first, so that no worker runs alone at the end. Vitest sorts the others by their size. */
const SLOWEST = [
  'packages/rehearsal/test/rehearse.test.ts',
  'test/dst/stories.long.test.ts',
  'test/dst/surge.long.test.ts',
  'test/dst/seeds.long.test.ts',
  'test/edit-loop/sequences.long.test.ts',
  'packages/jobs/test/tasks/lookup.long.test.ts',
];

class SlowestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ moduleId }: TestSpecification): number => {
      const index = SLOWEST.findIndex((path) => moduleId.endsWith(path));
      return index < 0 ? SLOWEST.length : index;
    };
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}

export default defineConfig({
  test: {
    include: sourcePaths().filter((path) => path.endsWith('.test.ts') && (SUITE === null || suiteOf(path) === SUITE)),
    globalSetup: 'test/temporary.mjs',
    setupFiles: 'test/strict.ts',
    // In watch mode. Without this, a change of a shared file runs half of the tests.
    watchTriggerPatterns: [
      { pattern: /\.ts$/, testsToRun: (path) => nearestTests(relative(import.meta.dirname, path), sources()) },
    ],
    // The files of a worker share their imports, because imports need more CPU time than the tests. So each test must restore all global
    // state that it changes.
    isolate: false,
    // On two cores, Vitest uses one worker by default, but many tests wait for real processes. Each further worker loads
    // and compiles the same code again.
    maxWorkers: 3,
    sequence: { sequencer: SlowestFirst },
    testTimeout: LIMIT_MS,
    hookTimeout: LIMIT_MS,
    expect: { poll: { timeout: POLL_LIMIT_MS } },
    reporters: ['default', new SkippedReporter()],
    tags: PROGRAM_TAGS,
    // Node.js imports the sources itself, without Vite's transformation, which makes hot code and imports slower.
    execArgv: [
      '--import',
      pathToFileURL(join(import.meta.dirname, 'test/typescript.mjs')).href,
      // The examples import the package by its name, which must lead to the source.
      '--conditions=synkti-source',
      // In MB. With more space for new objects, garbage collection needs less CPU time.
      '--max-semi-space-size=64',
      // The quick tests end before optimized code has paid for its compilation.
      ...(LONG ? [] : ['--no-opt']),
    ],
    experimental: { viteModuleRunner: false, nodeLoader: false },
    // Picocolors prints colors if `CI` is set, but the tests compare plain text.
    env: { AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: 'true', NO_COLOR: '1' },
  },
});
