/**
 * The examples of the previous release, and the apps in its manual, synthesize with this one, and get the same spec.
 * test/integ/journeys/cdk-python.ts does this for Python.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { NEEDS_HISTORY, PREVIOUS } from '@synkti/testing/releases';
import { afterAll, expect, it } from 'vitest';
import * as current from '../../lib/index.ts';
import { newApp, quickly } from '../lib/synth.ts';
import { type Library, loadRelease, type Program } from './programs.ts';
import { specsIn, unlistedChanges } from './specs.ts';

const root = mkdtempSync(join(tmpdir(), 'synkti-programs-'));
afterAll(() => rmSync(root, { recursive: true }));

function synthesize(program: Program, library: Library) {
  const app = newApp({ outdir: mkdtempSync(join(root, 'out-')) });
  const { stacks } = quickly(() => {
    program(app, library);
    return app.synth();
  });
  const errors = stacks.flatMap(({ messages }) => messages).filter(({ level }) => level === 'error');
  return {
    specs: specsIn(stacks.map(({ template }) => template)),
    errors: errors.map(({ entry }) => entry.data),
  };
}

it('the programs of the previous release synthesize, and with the same spec', NEEDS_HISTORY, async () => {
  const { library, programs, unusedExamples } = await loadRelease(PREVIOUS.commit, mkdtempSync(join(root, 'release-')));
  expect(unusedExamples).toEqual([]);
  expect([...programs.keys()].filter((name) => name.startsWith('docs/')).length).toBeGreaterThan(4);
  for (const [name, program] of programs) {
    const [before, after] = [synthesize(program, library), synthesize(program, current)];
    expect.soft(Object.keys(before.specs), name).not.toEqual([]);
    expect.soft(after.errors, name).toEqual([]);
    expect.soft(unlistedChanges(before.specs, after.specs), name).toEqual([]);
  }
});
