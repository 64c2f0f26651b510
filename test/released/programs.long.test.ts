/**
 * The examples of each release, and the apps in its manual, pass `cdk synth --strict` with this one, and get the same
 * spec. test/integ/journeys/cdk-python.ts does this for Python.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import * as current from '../../lib/index.js';
import { newApp, quickly } from '../lib/synth.js';
import { ORDINARY_APPS } from './ordinary-apps.js';
import { type Library, loadRelease, type Program } from './programs.js';
import { NEEDS_HISTORY, RELEASES } from './releases.js';
import { specsIn, unlistedChanges } from './specs.js';

const root = mkdtempSync(join(tmpdir(), 'synkti-programs-'));
afterAll(() => rmSync(root, { recursive: true }));

function synthesize(program: Program, library: Library) {
  const app = newApp({ outdir: mkdtempSync(join(root, 'out-')) });
  const { stacks } = quickly(() => {
    program(app, library);
    return app.synth();
  });
  const complaints = stacks.flatMap(({ messages }) => messages).filter(({ level }) => level !== 'info');
  return {
    specs: specsIn(stacks.map(({ template }) => template)),
    complaints: complaints.map(({ entry }) => entry.data),
  };
}

const idOf = (message: unknown): string => /\[ack: (.*)\]/.exec(String(message))?.[1] ?? String(message);

describe.each(RELEASES)('the programs of $version', ({ version, commit }) => {
  it('synthesize without a new warning, and with the same spec', NEEDS_HISTORY, async () => {
    const { library, programs, unusedExamples } = await loadRelease(commit, mkdtempSync(join(root, 'release-')));
    expect(unusedExamples).toEqual([]);
    expect([...programs.keys()].filter((name) => name.startsWith('docs/')).length).toBeGreaterThan(4);
    for (const [name, program] of [...programs, ...(version === '0.2.0' ? Object.entries(ORDINARY_APPS) : [])]) {
      const [before, after] = [synthesize(program, library), synthesize(program, current)];
      expect.soft(Object.keys(before.specs), name).not.toEqual([]);
      // A few apps leave it to their users to acknowledge a warning.
      const known = before.complaints.map(idOf);
      expect
        .soft(
          after.complaints.filter((one) => !known.includes(idOf(one))),
          name,
        )
        .toEqual([]);
      expect.soft(unlistedChanges(version, before.specs, after.specs), name).toEqual([]);
    }
  });
});
