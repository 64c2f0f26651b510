import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { lineEndProblem } from '../../../tasks/program/line-ends.ts';
import { startProcess } from '../../../tasks/program/program.ts';

function folderWith(script: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'line-ends-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  writeFileSync(join(folder, 'run'), script, { mode: 0o755 });
  return folder;
}

it.each(['#!/bin/sh', '#! /usr/bin/env python3'])('names the line ends of a script with %s', async (line) => {
  const cwd = folderWith(`${line}\r\nexit\r\n`);
  const options = { command: ['./run'], cwd, environment: {}, user: null, logPath: join(cwd, 'log'), stateDir: cwd };
  expect(await startProcess(options)).toEqual({
    ok: false,
    error: { reason: expect.stringMatching(/^\.\/run has Windows line ends \(CRLF\)/), isNodeProblem: false },
  });
});

it.each([
  ['./run', '#!/usr/bin/perl -w\r\n'],
  ['./run', '#!/bin/sh\necho\r\n'],
  ['run', '#!/bin/sh\r\n'],
  ['./missing', ''],
])('lets %s with %j start', async (program, script) => {
  expect(await lineEndProblem(program, folderWith(script), null)).toBeNull();
});
