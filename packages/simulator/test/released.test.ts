/**
 * Each sample is the progress file that a release wrote. To add one, run this in a checkout of the release, and copy
 * `sweep/progress.jsonl`: `node bin/synkti.ts sweep packages/simulator/test/released/grid.json`
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openSweep } from '@synkti/cli/test/internals';
import { RELEASES } from '@synkti/testing/releases';
import { expect, it, onTestFinished } from 'vitest';
import { parseGrid } from '../src/sweep/grid.ts';
import { sweepIds } from '../src/sweep/ids.ts';
import { sweep } from '../src/sweep/sweep.ts';

const sample = (name: string): string => readFileSync(join(import.meta.dirname, 'released', name), 'utf8');

it.each(RELEASES)('continues a sweep of $version with the results of that release', async ({ version }) => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-sweep-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'progress.jsonl');
  const whole = sample(`${version}.jsonl`);
  writeFileSync(file, `${whole.split('\n').slice(0, 2).join('\n')}\n`);
  const grid = parseGrid(sample('grid.json'), 'grid.json');
  const store = openSweep(folder, sweepIds(grid));
  expect(store.done.size).toBe(1);
  await sweep(grid, store, { jobs: 1 });
  expect(readFileSync(file, 'utf8')).toBe(whole);
  expect(() => openSweep(folder, sweepIds({ ...grid, base: { ...grid.base, seed: 2 } }))).toThrow('another grid');
});
