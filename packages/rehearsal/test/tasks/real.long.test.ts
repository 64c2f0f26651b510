import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Run } from '@synkti/cli/test/spawn';
import { afterAll, describe, expect, it } from 'vitest';

const folder = mkdtempSync(join(tmpdir(), 'task-verdict-'));
let run: Run | null = null;
afterAll(async () => {
  await run?.cleanUp();
  rmSync(folder, { recursive: true });
});

describe('synkti rehearse --tasks', () => {
  it('completes each task once with the correct result after an interruption, and removes everything', async () => {
    const json = join(folder, 'verdict.json');
    const args = ['--nodes', '2', '--tasks', '8', '--task-length', '8s', '--interrupt', '0@3s', '--notice', '3s'];
    run = new Run(['rehearse', ...args, '--seed', '5', '--json', json]);
    const { code, out, err } = await run.ended;
    expect(code, out + err).toBe(0);
    expect(out).toContain('Every task completes exactly once: 8 of 8');
    expect(out).toContain('Every task has the correct result: 8 of 8');
    const { passed, traffic, tasks } = JSON.parse(readFileSync(json, 'utf8'));
    expect(passed).toBe(true);
    expect(traffic).toBeUndefined();
    expect(tasks).toMatchObject({ tasks: 8, done: 8, lost: 0, faults: [] });
    // Tasks of the interrupted node resumed from their checkpoints.
    expect(tasks.resumed).toBeGreaterThan(0);
    expect(tasks.redoneShare).toBeLessThan(0.5);
    expect(tasks.cost.usd).toBeGreaterThan(0);
    expect(run.leftovers()).toEqual({ files: [], processes: [] });
  });
});
