/**
 * Lets `test:long` leave out what `npm test` has just done. The first run lists the files in which every test passed.
 * The second run leaves out a file only if it is on that list and cannot behave differently. So a file that was skipped,
 * has failed, or has not run at all is always played.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { Reporter, TestModule } from 'vitest/node';
import { importersOf } from './nearest.js';
import { type Source, sources } from './sources.js';

/** The file with the list. Only `.ci/run` sets it. */
const LIST = process.env.SYNKTI_TEST_PASSED;

export class PassedReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    if (LIST === undefined) return;
    const complete = modules.filter((module) => module.ok() && isComplete(module));
    writeFileSync(LIST, complete.map(({ relativeModuleId }) => relativeModuleId).join('\n'));
  }
}

const isComplete = (module: TestModule): boolean =>
  module.state() === 'passed' && [...module.children.allTests()].every((test) => test.result().state === 'passed');

export const finishedFiles = (): string[] =>
  LIST !== undefined && existsSync(LIST) ? sameInBothRuns(readFileSync(LIST, 'utf8').split('\n'), sources()) : [];

/** Tests learn of the long mode and of optional programs from files that read variables with this prefix. */
const SWITCH = /\bSYNKTI_TEST_/;

/** Returns those of the tests that import no such file, not even indirectly. */
export function sameInBothRuns(tests: readonly string[], files: readonly Source[]): string[] {
  const importers = importersOf(files);
  const varying = new Set(files.filter(({ text }) => SWITCH.test(text)).map(({ path }) => path));
  // The loop also visits the files that it adds.
  for (const path of varying) for (const importer of importers.get(path) ?? []) varying.add(importer);
  return tests.filter((path) => !varying.has(path));
}
