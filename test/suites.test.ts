import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { sourcePaths, sources } from './sources.ts';
import { NIGHTLY, SUITES, suiteNamed, suiteOf } from './suites.ts';

const quick = sources().filter(({ path }) => path.endsWith('.test.ts') && suiteOf(path) === 'quick');

function suitesIn(script: string): string[] {
  const text = readFileSync(new URL(`../.ci/${script}`, import.meta.url), 'utf8');
  return [...text.matchAll(/^ *step (?:.* )?(?:suite |SYNKTI_TEST_SUITE=)(\w+)/gm)].map(([, name = '']) => name);
}

it('.ci/run runs each suite once, except for the nightly one', () => {
  expect([...suitesIn('run'), 'nightly'].sort()).toEqual(SUITES.toSorted());
});

it('.ci/release runs all suites', () => expect(new Set(suitesIn('release'))).toEqual(new Set(SUITES)));

it('has each nightly file', () => expect(sourcePaths()).toEqual(expect.arrayContaining([...NIGHTLY])));

it('refuses an unknown suite', () => expect(() => suiteNamed('slow')).toThrow('Use one of: quick, computing'));

const FOLDERS = ['core', 'aws', 'agent', 'lambda', 'packages/cli', 'test/lib', 'test/scripts', 'test/dst'];

it.each(FOLDERS)('npm test covers %s', (folder) => {
  expect(quick.some(({ path }) => path.startsWith(`${folder}/`))).toBe(true);
});

// CI runs the quick suite only without these programs, so such a test would never run.
it('no quick test needs an optional program', () => {
  const optional =
    /\b(BROWSER|AWS_CLI|CRIU|VLLM_PYTHON|DUMB_INIT|MKFS_XFS|BUSYBOX|LLAMA) [!=]== null|NEEDS_(?!HISTORY)[A-Z]|motoMissing\(/;
  // The test of the style has such a line among its samples.
  const others = quick.filter(({ path }) => path !== 'test/style.test.ts');
  expect(others.filter(({ text }) => optional.test(text)).map(({ path }) => path)).toEqual([]);
});
