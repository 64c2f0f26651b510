import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Spec } from '@synkti/core/spec/spec';
import { DATA_BUCKETS } from '@synkti/core/tasks/rules';
import { UserError } from '@synkti/core/text/user-error';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readTasks } from '../../src/tasks/settings.ts';
import { TaskRun } from '../../src/tasks/task-run.ts';

const BUCKET = 'queue';
const writtenKeys: string[] = [];
let cloud: AwsEmulator;

beforeAll(async () => {
  cloud = await startEmulator({
    seed: 1,
    zones: [{ name: 'us-east-1a', subnetId: 'subnet-1' }],
    pools: [],
    machine: null,
    onEvent: (event) => event.type === 'object' && writtenKeys.push(event.change.key),
  });
  cloud.s3.createBucket(BUCKET);
});
afterAll(() => cloud.stop());

/** Submits the tasks as lines of `--task-file` to a cluster whose workload has these rules. */
function submit(rules: object, ...tasks: readonly object[]): Promise<void> {
  writtenKeys.length = 0;
  const taskFile = join(cloud.runDir, 'tasks.jsonl');
  writeFileSync(taskFile, tasks.map((task) => JSON.stringify(task)).join('\n'));
  const settings = readTasks({ taskFile }, 'seed', '/chain.mjs');
  if (settings === null) throw new Error('The file has no tasks.');
  const workloads = [{ kind: 'tasks', environment: { [DATA_BUCKETS]: 'offered' }, ...rules }];
  const spec = { cluster: 'batch', bucket: BUCKET, desired: 1, workloads } as unknown as Spec;
  const run = new TaskRun({ settings, cloud, noticeMs: 6_000, limitsUploads: false, report: () => {} }, spec);
  return run.submit(new AbortController().signal);
}

describe('the tasks of --task-file follow the rules of synkti submit', () => {
  const allowed = { id: 'allowed', image: 'trainer:3', data: ['s3://offered/set', `s3://${BUCKET}/tasks/output`] };

  it('reach the queue if the cluster allows them', async () => {
    await submit({ processes: false }, allowed);
    expect(writtenKeys).toContainEqual(expect.stringContaining('allowed'));
  });

  it.each([
    ['data of another bucket', {}, { data: ['s3://other/set'] }, 'needs the data s3://other/set'],
    ["data outside the bucket's tasks", {}, { data: [`s3://${BUCKET}/slots`] }, 'needs the data s3://queue/slots'],
    ['a command for a cluster of containers', { processes: false }, {}, 'runs a command, but the cluster runs only'],
  ])('are all refused if one has %s', async (_, rules, fields, sentence) => {
    const submission = submit(rules, allowed, { id: 'refused', command: ['true'], ...fields });
    await expect(submission).rejects.toThrow(UserError);
    await expect(submission).rejects.toThrow(`The task refused ${sentence}`);
    expect(writtenKeys).toEqual([]);
  });
});
