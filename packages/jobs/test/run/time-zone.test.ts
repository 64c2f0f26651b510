import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { planRun } from '../../src/run/plan.ts';
import { timeZoneAdvice } from '../../src/run/time-zone.ts';

it.each([
  ['datetime.fromtimestamp(0)', 'Asia/Tokyo', {}, ['TZ=Asia/Tokyo']],
  ['datetime.fromtimestamp(0, UTC); datetime.now()', 'Asia/Tokyo', {}, undefined],
  ['date.today()', 'UTC', {}, undefined],
  ['date.today()', 'Asia/Tokyo', { env: { TZ: 'UTC' } }, undefined],
])('advises for %s in %s with %j: %j', async (code, zone, fields, env) => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-zone-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  writeFileSync(join(folder, 'a.py'), code);
  const [advice] = timeZoneAdvice(await planRun({ folder, command: ['a.py'], fields }), zone, {});
  expect(advice?.changes?.env).toEqual(env);
});
