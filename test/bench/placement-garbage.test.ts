import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { expect, it } from 'vitest';
import { AGENT_FLAGS } from './_agent-unit.ts';

const PROGRAM = `
  import { planPlacement } from './plan.ts';
  const list = (create) => Array.from({ length: 500 }, (_, n) => create(n));
  const tasks = list((n) => ({ task: 't' + n, memoryMiB: 256, gpuMemoryMiB: 0, stateMiB: n, data: ['d' + (n % 40)] }));
  const hosts = list((n) => ({
    id: 'i' + n, freeMemoryMiB: 4096, freeGpuMemoryMiB: 0, load: n / 500, slots: 4, cachedData: ['d' + (n % 40)],
  }));
  console.log('placed', planPlacement(tasks, hosts).placed);
`;

// Unlike the CPU time, the number of garbage collections does not depend on the machine's speed.
it("plans 500 tasks with the agent's flags without allocating an object for each cost that it reads", () => {
  const stdin = { contents: PROGRAM, resolveDir: join(import.meta.dirname, '../../core/placement') };
  const input = buildSync({ stdin, bundle: true, write: false }).outputFiles[0]?.text;
  const output = execFileSync(process.execPath, [...AGENT_FLAGS, '--trace-gc'], { input, encoding: 'utf8' });
  expect(output).toContain('placed 500');
  expect(output.split('Scavenge').length - 1).toBeLessThan(150);
});
