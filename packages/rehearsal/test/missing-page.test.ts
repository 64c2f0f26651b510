import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AwsEmulator } from '@synkti/emulator';
import { expect, it, onTestFinished } from 'vitest';
import { lastLog, watchForMissingPage } from '../src/service/service-log.ts';

it('names a health path only after 8 s in which it answered nothing but 404', () => {
  const lacksPage = watchForMissingPage();
  const after = (seconds: number, status: number) =>
    lacksPage({ problem: { text: 'GET /health on port 80', status } }, seconds * 1_000);
  expect([after(0, 404), after(5, 503), after(6, 404), after(13, 404)]).not.toContain(true);
  expect(after(14, 404)).toBe(true);
});

it("tells the agent's log from that of the workload, which it prefers", () => {
  const runDir = mkdtempSync(join(tmpdir(), 'synkti-logs-'));
  onTestFinished(() => rmSync(runDir, { recursive: true }));
  mkdirSync(join(runDir, 'i-1/state/logs'), { recursive: true });
  const read = () => lastLog({ runDir } as AwsEmulator, 'main', ['i-1']);
  writeFileSync(join(runDir, 'i-1/agent.log'), '{"code":"x"}\n');
  expect(read()).toEqual({ ofWorkload: [], ofAgent: ['Last lines of i-1/agent.log:', '{"code":"x"}'] });
  writeFileSync(join(runDir, 'i-1/state/logs/main.log'), 'listening\n');
  expect(read()).toEqual({ ofWorkload: ['Last lines of i-1/state/logs/main.log:', 'listening'], ofAgent: [] });
});
