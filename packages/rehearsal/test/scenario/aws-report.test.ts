import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { UserError } from '@synkti/core/text/user-error';
import { reportOf } from '@synkti/diagnostics/experiments';
import { afterAll, expect, it } from 'vitest';
import { readAwsSettings, withMeasured } from '../../src/scenario/aws-report.ts';
import { timings } from '../../src/timings.ts';

const folder = mkdtempSync(join(tmpdir(), 'aws-report-'));
afterAll(() => rmSync(folder, { recursive: true }));

const written = (content: unknown): string => {
  const path = join(folder, 'report.json');
  writeFileSync(path, JSON.stringify(content));
  return path;
};

it('reads the settings of a report, and later settings replace them', () => {
  const results = [
    { name: 'parameters', behavior: { ssmDoubleBraces: 'accept' }, problem: null },
    { name: 'balancer', measured: { deregistrationLagMs: 22_000 }, problem: null },
  ] as const;
  const path = written(reportOf('us-east-1', '2026-01-17T10:00:00Z', results));
  expect(readAwsSettings([path, 'ssmDoubleBraces=reject'])).toEqual({
    behavior: { ssmDoubleBraces: 'reject' },
    measured: { deregistrationLagMs: 22_000 },
  });
});

it('reads AWS answers by name, the last value of a name', () => {
  const texts = ['fleetLaunchTemplateKeys=present', 'ssmDoubleBraces=accept', 'fleetLaunchTemplateKeys=absent'];
  expect(readAwsSettings(texts).behavior).toEqual({ fleetLaunchTemplateKeys: 'absent', ssmDoubleBraces: 'accept' });
});

it.each([
  ['toString=absent', 'Use NAME=VALUE with one of fleetTokenScope,'],
  ['fleetLaunchTemplateKeys=', 'Use fleetLaunchTemplateKeys=present or fleetLaunchTemplateKeys=absent.'],
])('rejects %s with the valid values', (text, fix) => {
  expect(() => readAwsSettings([text])).toThrow(UserError);
  expect(() => readAwsSettings([text])).toThrow(fix);
});

it('rejects other files, and says how to create a report', () => {
  expect(() => readAwsSettings([written({ format: 1 })])).toThrow(/is not a report of synkti verify-aws\. Create one/);
  expect(() => readAwsSettings([join(folder, 'none.json')])).toThrow(
    /Cannot read --aws-behavior .*: the file does not exist\. Create a report with: synkti verify-aws/,
  );
});

it('makes lags longer, never shorter', () => {
  const usual = timings(true, null);
  expect(withMeasured(usual, { deregistrationLagMs: 22_000, describeLagMs: 5 })).toEqual({
    ...usual,
    deregistrationLagMs: 22_000,
  });
  expect(withMeasured(timings(false, 12_000), { deregistrationLagMs: 22_000 }).deregistrationLagMs).toBe(2_200);
});
