import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, it } from 'vitest';

const urlOf = (path: string): string => pathToFileURL(join(import.meta.dirname, path)).href;

/** Sends itself a second Ctrl-C, either at once or a second later, and is busy for a second after the first. */
const PROGRAM = `const { onSignals } = await import(process.argv[1]);
const press = () => process.kill(process.pid, 'SIGINT');
const alive = setInterval(() => {}, 1000);
const stopped = onSignals().wait();
press();
await stopped;
if (process.argv[2] === 'forwarded') press();
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
await new Promise((resolve) => setTimeout(() => setImmediate(resolve), 100));
if (process.argv[2] === 'forwarded') clearInterval(alive);
else press();`;

it.each([
  ['forwarded', 0],
  ['pressed again', 130],
])('tells a Ctrl-C that is %s, although the process was busy', (kind, code) => {
  const flags = ['--input-type=module', '-e', PROGRAM];
  const { status, stderr } = spawnSync(process.execPath, [...flags, urlOf('../src/signals.ts'), kind]);
  expect(status, String(stderr)).toBe(code);
});
