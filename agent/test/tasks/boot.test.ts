import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { wallMs } from '@synkti/core/time';
import { expect, it, onTestFinished } from 'vitest';
import { readBootTimes } from '../../tasks/boot.ts';

it("keeps the time of a node's first agent, and reports no boot without the launch", async () => {
  const stateDir = mkdtempSync(join(tmpdir(), 'synkti-boot-'));
  onTestFinished(() => rmSync(stateDir, { recursive: true }));
  const boot = { launchedMs: 1_000, readyMs: 70_000 };
  expect(await readBootTimes(stateDir, wallMs(1_000), wallMs(70_000))).toEqual(boot);
  expect(await readBootTimes(stateDir, wallMs(1_000), wallMs(900_000))).toEqual(boot);
  expect(await readBootTimes(stateDir, undefined, wallMs(900_000))).toBeUndefined();
});
