import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Run } from '@synkti/cli/test/spawn';
import type { CheckResult } from '@synkti/client/checks';
import { afterAll, describe, expect, it } from 'vitest';

const folder = mkdtempSync(join(tmpdir(), 'own-tasks-'));
let run: Run | null = null;
afterAll(async () => {
  await run?.cleanUp();
  rmSync(folder, { recursive: true });
});

/** A program that waits for its interruption, and completes in its second execution. */
const program = (code: string): string[] => [
  process.execPath,
  '-e',
  `const { writeFileSync } = require('node:fs');
   if (process.env.SYNKTI_FENCING_TOKEN > 1) process.exit(0);
   const save = () => writeFileSync('ck/state', 'saved');
   setInterval(() => {}, 1000);
   ${code}`,
];

const checkpoint = { folder: 'ck', notify: 'none' };
const TASKS = [
  { id: 'saves', checkpoint, command: program("process.on('SIGTERM', () => { save(); process.exit(0); });") },
  { id: 'forgets', checkpoint, command: program('') },
  { id: 'hangs', checkpoint, stopTimeout: '1s', command: program("save(); process.on('SIGTERM', () => {});") },
  { id: 'member', array: '0-2', retries: 0, command: ['sh', '-c', 'test $SYNKTI_ARRAY_INDEX != 1'] },
  { id: 'result', output: 'out', command: ['sh', '-c', 'echo 1 > $SYNKTI_OUTPUT_DIR/model'] },
  { id: 'no-result', output: 'out', command: ['true'] },
];

describe('synkti rehearse --task-file', () => {
  it('fails for exactly the tasks that lose their work, and runs each task of an array', async () => {
    const [file, json] = [join(folder, 'tasks.jsonl'), join(folder, 'report.json')];
    writeFileSync(file, TASKS.map((task) => JSON.stringify(task)).join('\n'));
    const scenario = ['--nodes', '1', '--tasks-per-node', '8', '--interrupt', '0@12s', '--notice', '12s'];
    run = new Run(['rehearse', '--task-file', file, ...scenario, '--json', json]);
    const { code, out, err } = await run.ended;
    expect(code, out + err).toBe(1);
    const { checks, tasks } = JSON.parse(readFileSync(json, 'utf8'));
    const blamed = (id: string): string[] =>
      (checks as CheckResult[]).find((check) => check.id === id)?.because.map((text) => text.split('.')[0] ?? '') ?? [];
    expect(tasks, out).toMatchObject({ tasks: 8, done: 7, failed: 1, lost: 0, faults: [] });
    expect(blamed('tasks-once'), out).toEqual([]);
    expect(blamed('tasks-succeed'), out).toEqual(['member-1']);
    expect(blamed('saves-complete'), out).toEqual(['hangs']);
    expect(blamed('tasks-resume'), out).toEqual(['forgets']);
    expect(blamed('outputs-stored'), out).toEqual(['no-result']);
    expect(tasks.each[0].executions, out).toMatchObject([
      { endedBy: 'exit', saveMs: expect.any(Number), uploadMs: expect.any(Number), fitsRealNotice: true },
      { resumed: true, end: 'done' },
    ]);
  });
});
