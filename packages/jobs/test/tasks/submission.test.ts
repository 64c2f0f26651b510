import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { madeUpId } from '@synkti/aws/tasks/ids';
import { misfit, type Room, tasksOf } from '@synkti/aws/tasks/room';
import { splitOperands } from '@synkti/cli/test/internals';
import { PROGRAM } from '@synkti/cli/test/spawn';
import { TASK_ID } from '@synkti/core/tasks/queue/fields';
import { specOf as clusterSpec } from '@synkti/core/test/fixtures';
import { LONG } from '@synkti/testing/campaign';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readSubmission } from '../../src/tasks/submit/submission.ts';
import type { TaskFlags } from '../../src/tasks/submit/task-flags.ts';
import { NOW_MS, specOf } from './fake-queue.ts';

let folder = '';
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'submission-'));
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const file = (text: string): string => {
  const path = join(folder, 'tasks.jsonl');
  writeFileSync(path, text);
  return path;
};
const command = (flags: TaskFlags, words: readonly string[] | null = ['python', 'train.py', '--lr', '3']) =>
  readSubmission([], words, flags, NOW_MS);

describe('input from devices and pipes', () => {
  it('rejects an endless file', { skip: !LONG }, () => {
    expect(() => readSubmission(['/dev/zero'], null, {}, NOW_MS)).toThrow(
      '/dev/zero is larger than 256 MiB. Split it into smaller files.',
    );
  });

  it('waits for data from a pipe', async () => {
    const child = spawn(process.execPath, [PROGRAM, 'submit', '-'], { stdio: ['pipe', 'ignore', 'pipe'] });
    let err = '';
    child.stderr.on('data', (chunk) => (err += chunk));
    const ended = new Promise((resolve) => child.once('close', resolve));
    // Write long after the start, so that the first read finds no data.
    setTimeout(() => child.stdin.end('{"comand": ["true"]}\n'), 1_000);
    expect(await ended).toBe(2);
    expect(err).toContain('standard input, line 1: "comand" is not a valid key');
  });
});

describe('operands', () => {
  it.each([
    ['a file', ['submit', 'a.jsonl', '--json'], ['a.jsonl'], { words: ['a.jsonl'], command: null }],
    ['a command', ['submit', '--', 'x', '-y', '--'], ['x', '-y', '--'], { words: [], command: ['x', '-y', '--'] }],
    ['both', ['submit', 'f', '--', 'x'], ['f', 'x'], { words: ['f'], command: ['x'] }],
    ['nothing', ['submit', '--'], [], { words: [], command: [] }],
  ])('%s', (_, argv, operands, expected) => {
    expect(splitOperands(operands, argv)).toEqual(expected);
  });
});

describe('a command line', () => {
  it('creates one task', () => {
    const { tasks, givenIds } = command({
      id: 'train',
      memory: '4GiB',
      gpuMemory: '0',
      expected: '2h',
      deadline: '5h',
      checkpoint: 'ckpt',
      checkpointInterval: '1m',
      notify: 'none',
      retries: '7',
      priority: '9',
      data: ['s3://bucket/a', 's3://bucket/b'],
      env: ['A=b=c', 'D='],
      stopTimeout: '10s',
    });
    expect(givenIds).toBe(true);
    expect(tasks).toEqual([
      {
        format: 1,
        id: 'train',
        run: 1,
        submittedMs: NOW_MS,
        work: { kind: 'process', command: ['python', 'train.py', '--lr', '3'] },
        environment: { A: 'b=c', D: '' },
        memoryMiB: 4_096,
        gpuMemoryMiB: 0,
        expectedMs: 7_200_000,
        deadline: { atMs: NOW_MS + 5 * 3_600_000, policy: 'uniform-progress' },
        checkpoint: { folder: 'ckpt', intervalMs: 60_000, notify: { by: 'none' } },
        retries: 7,
        priority: 9,
        data: ['s3://bucket/a', 's3://bucket/b'],
        stopTimeoutMs: 10_000,
        resume: null,
      },
    ]);
  });

  it('asks for pauses, which older nodes must not ignore', () => {
    expect(command({ checkpoint: 'ck', checkpointPause: true }).tasks).toMatchObject([
      { format: 2, requires: ['checkpointPause'], checkpoint: { folder: 'ck', pause: true } },
    ]);
    expect(() => command({ checkpointPause: true })).toThrow('--checkpoint-pause requires --checkpoint');
  });

  it('creates a container task with an image and no arguments', () => {
    expect(command({ image: 'trainer:3', gpus: '2' }, null).tasks[0]).toMatchObject({
      id: expect.stringMatching(/^trainer-/),
      work: { kind: 'container', image: 'trainer:3', args: [], gpus: 2 },
    });
  });

  it.each<[string, TaskFlags, readonly string[] | null, string]>([
    ['no command', {}, null, 'Enter a file with tasks or a command after --'],
    ['an empty command', {}, [], 'Enter a file with tasks or a command after --'],
    [
      'an interval without a folder',
      { checkpointInterval: '1m' },
      ['x'],
      '--checkpoint-interval requires --checkpoint',
    ],
    ['a size that is none', { memory: '4 gigs' }, ['x'], '--memory must be a size'],
    ['a value that equals a key', { retries: 'data' }, ['x'], 'from 0 to 100, not "data".'],
    ['a flag that needs another', { setup: 'make' }, ['x'], '--setup requires --workdir,'],
    ['a deadline alone', { deadline: '2h' }, ['x'], 'The task has a "deadline" but no'],
    ['a wrong interval', { checkpoint: 'c', checkpointInterval: 'x' }, ['x'], '--checkpoint-interval must be'],
    ['half a retry', { retries: '1.5' }, ['x'], '--retries must be a whole number from 0 to 100, not "1.5".'],
    ['a time limit without a unit', { timeLimit: '10' }, ['x'], '--time-limit must be a duration'],
    ['a variable without a name', { env: ['=A'] }, ['x'], 'Invalid --env "=A". Use NAME or NAME=VALUE.'],
    ['a variable that is not set', { env: ['NOT_SET_HERE'] }, ['x'], 'the variable NOT_SET_HERE is not set here'],
    ['a secret without a name', { secret: ['ml/token'] }, ['x'], '--secret requires the NAME of a variable'],
    ['a folder that does not exist', { workdir: '/no/such' }, ['x'], 'Cannot send the folder: /no/such does not exist'],
    ['a strange id', { id: 'Träin' }, ['x'], '--id must be at most 63 lowercase letters'],
    ['a folder that leads out', { checkpoint: '../x' }, ['x'], "leaves the task's working folder"],
    ['a deadline that is past', { deadline: '2020-01-01T00:00Z', expected: '1h' }, ['x'], 'is in the past'],
  ])('reports %s in one sentence', (_, flags, words, complaint) => {
    expect(() => command(flags, words)).toThrow(complaint);
  });
});

describe('a file', () => {
  it('creates a task for each line, and remembers its line number', () => {
    const path = file('\n{"command":["a"]}\n\n{"id":"b","command":["b"]}\n');
    const { tasks, placeOf, givenIds } = readSubmission([path], null, {}, NOW_MS);
    expect(tasks.map(({ id }) => id)).toEqual([expect.stringMatching(/^task-/), 'b']);
    expect([placeOf(0), placeOf(1)]).toEqual([`${path}, line 2`, `${path}, line 4`]);
    expect(givenIds).toBe(true);
    expect(readSubmission([file('{"command":["a"]}')], null, {}, NOW_MS).givenIds).toBe(false);
  });

  it('names the invalid line', () => {
    expect(() => readSubmission([file('{"command":["a"]}\n{"command":"a"}')], null, {})).toThrow(
      'line 2: "command" must be a list such as ["python", "train.py"]',
    );
  });

  it('reports a missing or unreadable file', () => {
    expect(() => readSubmission(['train'], null, {})).toThrow('add -- before it:\n  synkti submit -- train');
    expect(() => readSubmission(['my file $(id)'], null, {})).toThrow("synkti submit -- 'my file $(id)'");
    expect(() => readSubmission(['train.py'], null, {})).toThrow(
      'To run it:\n  synkti submit --workdir . -- python train.py',
    );
    expect(() => readSubmission([folder], null, {})).toThrow(': it is a folder.');
    expect(() => readSubmission(['a', 'b'], null, {})).toThrow('Unexpected argument "b". Enter a command after --');
    expect(() => readSubmission(['a'], ['b'], {})).toThrow('Use either the file a or a command after --, not both.');
    expect(() => readSubmission(['a'], null, { gpuMemory: '1' })).toThrow(
      '--gpu-memory applies only to a command after --',
    );
  });
});

it.each(['python', '/usr/bin/Python3.12', 'registry.example/team/trainer:3', 'x@sha256:abc', '', '---', 'ü'])(
  'an id that is made up of %s is one',
  (word) => {
    const ids = new Set(Array.from({ length: 100 }, () => madeUpId(word)));
    expect(ids.size).toBe(100);
    for (const id of ids) expect(id).toMatch(TASK_ID);
  },
);

describe('misfit', () => {
  const room: Room = { memoryMiB: 8_192, gpuMemoryMiB: 0, gpus: null, source: 'Workload.tasks' };
  const gpuRoom: Room = { memoryMiB: null, gpuMemoryMiB: 22_528, gpus: 1, source: 'Workload.tasks' };
  const container = (gpus: number) => ({ kind: 'container', image: 'x', args: [], gpus }) as const;

  it.each([
    [
      'memory',
      specOf('a', { memoryMiB: 8_193 }),
      room,
      'needs 8193 MiB of memory, but a node of "c" has 8192 MiB for tasks',
    ],
    ['GPU memory', specOf('a', { gpuMemoryMiB: 1 }), room, 'needs 1 MiB of GPU memory, but a node of "c" has no GPU'],
    [
      'more of it',
      specOf('a', { gpuMemoryMiB: 24_576 }),
      gpuRoom,
      'needs 24 GiB of GPU memory, but a node of "c" has 22 GiB',
    ],
    ['a GPU', specOf('a', { work: container(1) }), room, 'needs 1 GPU, but a node of "c" has no GPU for tasks'],
    ['two GPUs', specOf('a', { work: container(2) }), gpuRoom, 'needs 2 GPUs, but a node of "c" has at most 1'],
  ])('reports a task that needs %s', (_, task, has, complaint) => {
    expect(misfit(task, has, 'c')).toContain(complaint);
  });

  it('rejects processes when the cluster runs only containers', () => {
    const contained = { ...room, processes: false };
    expect(misfit(specOf('a', {}), contained, 'c')).toContain('"c" runs only containers. Set an image');
    expect(misfit(specOf('a', { work: container(0) }), contained, 'c')).toBe(null);
  });

  it('returns null when the task just fits', () => {
    expect(misfit(specOf('a', { memoryMiB: 8_192 }), room, 'c')).toBe(null);
    expect(misfit(specOf('a', { gpuMemoryMiB: 22_528, work: container(1) }), gpuRoom, 'c')).toBe(null);
  });

  it('tasksOf rejects a cluster that does not run tasks', () => {
    expect(() => tasksOf(clusterSpec())).toThrow('Cluster "web" does not run tasks. Add Workload.tasks() to it');
  });
});
