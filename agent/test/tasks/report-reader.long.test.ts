/** How the reports of real programs reach the agent. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { ReportReader } from '../../tasks/output/report-reader.ts';

function open() {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-reports-'));
  const path = join(folder, 'result.json');
  const reports: Record<string, number | string>[] = [];
  const reader = new ReportReader(path, (_, numbers, rank) => reports.push({ ...Object.fromEntries(numbers), rank }));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const python = (code: string, RANK = '0') =>
    promisify(execFile)('python3', ['-B', '-c', `import os, sys, synkti\n${code}`], {
      env: { ...process.env, RANK, SYNKTI_RESULT_FILE: path, PYTHONPATH: join(import.meta.dirname, '../../../python') },
    });
  return { folder, path, reports, reader, python };
}

it('reads each report of several ranks once, and in order', async () => {
  const { reports, reader, python } = open();
  await Promise.all(['0', '1'].map((rank) => python('for n in range(300): synkti.report(n=n)', rank)));
  reader.close();
  for (const rank of ['', '1'])
    expect(reports.filter((one) => one.rank === rank).map(({ n }) => n)).toEqual([...Array(300).keys()]);
});

it('misses nothing when the program deletes its full file', async () => {
  const { folder, reports, reader, python } = open();
  await python('synkti.report(n=-1)');
  reader.look();
  await python('for n in range(150): synkti.report(n=n, text="x" * 60000)');
  reader.close();
  expect(reports.map(({ n }) => n)).toEqual([-1, ...Array(150).keys()]);
  expect(statSync(join(folder, 'reports')).size).toBeLessThan(1e6);
});

it('takes only the numbers, also of a large report', async () => {
  const { reports, reader, python } = open();
  await python(
    'synkti.report(eval={"loss": float("nan")}, ok=True, rows=[1] * 10**6); synkti.report(5); synkti.report("a")',
  );
  reader.close();
  expect(reports).toEqual([
    { 'eval.loss': Number.NaN, rank: '' },
    { result: 5, rank: '' },
  ]);
});

it('reads the versions of a result file, and follows no link', async () => {
  const { folder, path, reports, reader } = open();
  writeFileSync(join(folder, 'other'), '1  {"n": 9}\n');
  symlinkSync('other', join(folder, 'reports'));
  writeFileSync(path, '{"n": 1}\n');
  await expect.poll(() => reports.length).toBe(1);
  writeFileSync(path, '{"n": ');
  reader.look();
  writeFileSync(path, '{"n": 2}');
  reader.close();
  expect(reports.map(({ n }) => n)).toEqual([1, 2]);
});
