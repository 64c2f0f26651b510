import { readFileSync } from 'node:fs';
import { isLaterRelease, UNPUBLISHED_RELEASE, UPGRADE_STEPS, whyTooOld } from '@synkti/core/releases';
import { RELEASES } from '@synkti/testing/releases';
import { expect, it } from 'vitest';
import { RELEASE } from '../../lib/release.ts';
import { isTest, sources } from '../sources.ts';

it('publishes the release of the package, and knows each step to it', () => {
  expect(RELEASE).toBe(JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')).version);
  const released = RELEASES.map(({ version }) => version);
  expect(UPGRADE_STEPS).toEqual(released.filter((one) => !isLaterRelease(UNPUBLISHED_RELEASE, one)));
});

it.each([
  ['0.7.0', '0.10.0, 0.11.0, 0.12.0, 0.13.0'],
  ['0.10.0', '0.11.0, 0.12.0, 0.13.0'],
  ['0.11.0', '0.12.0, 0.13.0'],
  ['0.12.0-rc.1', '0.12.0, 0.13.0'],
  ['0.12.0', null],
  ['0.12.1', null],
  ['0.13.0', null],
  ['0.14.0', null],
])('leads from %s to 0.13.0 through %s', (deployed, steps) => {
  const refusal = whyTooOld('web', deployed, '0.13.0', ['0.10.0', '0.11.0', '0.12.0']);
  expect(refusal?.replace(/.*: (.*)\.$/, '$1') ?? null).toBe(steps);
});

/** The places that may name a release of Synkti. */
const MAY_NAME_RELEASES =
  /^(core\/(stored\/|skew|releases|tasks\/queue\/nodes\/features)|lib\/release|packages\/simulator\/src\/(version|sweep\/ids))/;

it('names earlier releases only where their forms are read or written', () => {
  const named = sources(['core', 'aws', 'agent', 'lambda', 'lib', 'packages']).filter(
    ({ path, text }) =>
      !isTest(path) &&
      !MAY_NAME_RELEASES.test(path) &&
      /(?<![\w.=])0\.([1-9]|1\d)\.0(?!\.?\d)|(before|since) 0\.[1-9]\b|@compat/.test(text),
  );
  expect(named.map(({ path }) => path)).toEqual([]);
});
