import { spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';

/** Runs a rehearsal in which the agent's program, or the emulator, first runs this code. */
function rehearse(inAgent: string, inEmulator: string): { readonly status: number | null; readonly stderr: string } {
  const folder = mkdtempSync(join(tmpdir(), 'failed-start-'));
  const [node, preload] = [join(folder, 'node'), join(folder, 'preload.cjs')];
  writeFileSync(node, `#!/bin/sh\ncase "$*" in *agent.mjs*) ${inAgent} ;; esac\nexec "${process.execPath}" "$@"\n`);
  chmodSync(node, 0o755);
  writeFileSync(preload, `process.execPath = ${JSON.stringify(node)};\n${inEmulator}`);
  const words = ['--require', preload, 'dist/synkti.mjs', 'rehearse', '--nodes', '1'];
  return spawnSync(process.execPath, words, { encoding: 'utf8' });
}

it('ends a rehearsal whose agent cannot run, and shows its log', () => {
  const { status, stderr } = rehearse('echo no such library; exit 9', '');
  expect(stderr).toMatch(/cannot start, because its agent keeps failing \(exit code 9\)[\s\S]*no such library/);
  expect(status).toBe(1);
});

it('ends a rehearsal whose node gets no port', () => {
  const refuse = `require('node:dgram').Socket.prototype.bind = () => {
    throw Object.assign(new Error('bind EADDRINUSE'), { code: 'EADDRINUSE' });
  };`;
  const { status, stderr } = rehearse(':', refuse);
  expect(stderr).toMatch(/The node i-\w+ cannot start: .*top the program/s);
  expect(status).toBe(1);
});
