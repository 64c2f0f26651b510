import { edited } from '@synkti/client/test/internals';
import { expect, it } from 'vitest';
import type { Verdict } from '../../release/proven-version.ts';
import {
  EMPTY_RECORD,
  formerVersion,
  parseReleaseOrNull,
  type ReleaseRecord,
  releaseText,
} from '../../release/record.ts';
import { judgedVersions, withAccepted } from '../../release/verdicts.ts';
import { deployedSpecVersion } from '../../spec/commands.ts';
import { wallMs } from '../../time.ts';
import { specOf } from '../fixtures.ts';
import { provenOf, recordOf } from '../release-fixtures.ts';

const specWith = (templateVersion: number, version = templateVersion) =>
  specOf({ version, deployment: { bakeTimeMs: 1 }, launch: { ...specOf().launch, templateVersion } });
const versionOf = (number: number) => ({ ...provenOf(specWith(number)), atMs: wallMs(number) });
const accepted = (...verdicts: Verdict[]): ReleaseRecord =>
  verdicts.reduce(
    (record, verdict, i) => withAccepted(specWith(i + 1), record, { ...versionOf(i + 1), verdict }),
    EMPTY_RECORD,
  );
const listed = (record: ReleaseRecord, spec = specWith(99)): string[] =>
  judgedVersions(spec, parseReleaseOrNull({ text: releaseText(record) })).map(
    (one) => `${one.templateVersion} ${one.verdict}`,
  );

it.each([
  [{}, ['2 good', '1 good']],
  [{ isRolledBack: true }, ['2 rolled-back', '1 good']],
  [{ isRollback: true }, ['2 good', '1 rolled-back']],
])('reads the verdicts of a record of 0.7.0 with %j', (flags, expected) => {
  expect(listed(recordOf({ proven: { ...versionOf(2), ...flags }, previous: versionOf(1) }))).toEqual(expected);
});

it('keeps the newest good version behind any number of others', () => {
  const record = accepted('good', 'good', ...Array<Verdict>(20).fill('baking'));
  expect(listed(record)).toHaveLength(7);
  expect(formerVersion(specWith(99), record)).toMatchObject(versionOf(2));
});

it('rejects all versions that a rollback passes, but not for a spec that is only out of date', () => {
  const record = accepted('good', 'good', 'baking');
  expect(listed(record, specWith(1, 4))).toEqual(['3 rolled-back', '2 rolled-back', '1 good']);
  expect(listed(record, specWith(1, 1))).toEqual(['3 baking', '2 good', '1 good']);
});

it('tells commands from a deployment, and from a writer that passes their note on', () => {
  const command = (text: string, version: number): string => edited(text, version, () => {}, { name: 'web' });
  const spec = JSON.parse(command(command(JSON.stringify(specWith(1)), 5), 6));
  expect([spec, { ...spec, version: 8 }].map(deployedSpecVersion)).toEqual([5, 8]);
  expect(JSON.parse(command(JSON.stringify(specOf()), 5))).not.toHaveProperty('commands');
});
