import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { UserError } from '@synkti/core/text/user-error';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Flags } from '../../src/flags.ts';
import { readSettings } from '../../src/settings.ts';
import { readTasks } from '../../src/tasks/settings.ts';

const read = (flags: Flags) => readTasks(flags, 'seed', '/chain.mjs');
const all = (flags: Flags) =>
  readSettings(
    { seed: 'test', ...flags },
    { exampleService: '/service.mjs', exampleTask: '/chain.mjs', exampleEngine: '/engine.mjs', isolate: '' },
  );

let folder = '';
beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'task-settings-'));
});
afterAll(() => rmSync(folder, { recursive: true }));

const file = (name: string, ...lines: readonly string[]): string => {
  const path = join(folder, name);
  writeFileSync(path, `${lines.join('\n')}\n`);
  return path;
};

describe('task settings', () => {
  it.each([
    [{ tasks: '200' }, 'local', 10_000],
    [{ tasks: '30', nodes: '8' }, 'local', 10_000],
    [{ tasks: '200', nodes: '8' }, 'lan', 45_000],
  ])('select the gossip by the number of concurrent tasks: %o', async (flags, gossip, silentLimitMs) => {
    expect((await all(flags)).timings).toMatchObject({ gossip, silentLimitMs });
  });

  it('drop the On-Demand options of a file, and say so', () => {
    const settings = read({ taskFile: file('on-demand.jsonl', '{"id": "a", "command": ["true"], "onDemand": true}') });
    expect(settings?.notes).toEqual([expect.stringContaining('ignores the On-Demand option of a.')]);
    expect(settings?.make('/witness').specs.map((spec) => [spec.onDemandAfter, spec.requires])).toEqual([
      [undefined, undefined],
    ]);
  });

  it('are null by default', () => {
    expect(read({})).toBeNull();
  });

  it('create tasks with known results', () => {
    const made = read({ tasks: '3', taskLength: '2s', checkpointEvery: '1500ms', taskState: '2MiB' })?.make('/witness');
    expect(made?.specs.map(({ id }) => id)).toEqual(['chain-1', 'chain-2', 'chain-3']);
    expect(made?.specs[1]).toMatchObject({
      work: { kind: 'process', command: [process.execPath, '/chain.mjs', 'seed-2', '20', '100', '2048', '1500'] },
      expectedMs: 2_000,
      checkpoint: { folder: 'state', intervalMs: 1_500 },
      environment: { REHEARSAL_EXECUTION_LOG: '/witness' },
    });
    expect(made?.facts[1]).toMatchObject({ key: 'chain-2.1', lengthMs: 2_000, steps: 20, intervalMs: 1_500 });
    expect(new Set(made?.facts.map(({ result }) => result)).size).toBe(3);
  });

  it("read the user's tasks from a file", () => {
    const path = file('good.jsonl', '{"id":"a","command":["true"],"expected":"4s"}', '', '{"command":["true"]}');
    const tasks = read({ taskFile: path });
    expect(tasks).toMatchObject({ count: 2, lengthMs: 7_000 });
    expect(tasks?.make('/w').facts).toEqual([
      { key: 'a.1', lengthMs: 4_000, steps: null, result: null, intervalMs: null },
      { key: 'task-1.1', lengthMs: null, steps: null, result: null, intervalMs: null },
    ]);
  });

  it('count each task of an array', () => {
    const tasks = read({ taskFile: file('array.jsonl', '{"id":"a","command":["true"],"array":"4-6"}') });
    const made = tasks?.make('/w');
    expect(tasks?.count).toBe(3);
    expect(made?.arrays).toEqual(new Map([['a', [4, 5, 6]]]));
    expect(made?.facts.map(({ key }) => key)).toEqual(['a-4.1', 'a-5.1', 'a-6.1']);
  });

  it('send no requests, run until the tasks end, and use a shorter notice', async () => {
    const settings = await all({ tasks: '60' });
    expect(settings).toMatchObject({ serves: false, scenario: { lengthMs: 0 }, timings: { noticeMs: 6_000 } });
    expect(settings.scenario.acts.length).toBeGreaterThan(1);
    expect((await all({ tasks: '60', workload: 'node --version' })).serves).toBe(true);
  });

  it('suspend nodes', async () => {
    const { scenario } = await all({ tasks: '6', pause: ['1,2@3s+9s'] });
    expect(scenario.acts).toEqual([{ atMs: 3_000, act: { type: 'pause', slots: [1, 2], lastsMs: 9_000 } }]);
  });

  it('limit uploads', async () => {
    const { faults } = await all({ tasks: '6', uploadRate: '64KiB' });
    expect(faults.uploads).toEqual({ bytesPerSecond: 65_536 });
  });
});

describe('invalid task settings', () => {
  it.each([
    ['zero tasks', { tasks: '0' }, '--tasks must be a whole number from 1 to 5000, not "0".'],
    ['too many tasks', { tasks: '1e9' }, 'not "1e9"'],
    ['a fraction of a task', { tasks: '2.5' }, 'not "2.5"'],
    ['no length', { tasks: '2', taskLength: '0s' }, '--task-length must be from 1s to 1h'],
    [
      'an interval that is not a time',
      { tasks: '2', checkpointEvery: 'often' },
      '--checkpoint-every must be a duration such as',
    ],
    ['a state as large as a disk', { tasks: '2', taskState: '9000MiB' }, 'Invalid --task-state "9000MiB"'],
    ['too many tasks per node', { tasks: '2', tasksPerNode: '1000' }, '--tasks-per-node must be'],
    ['a flag alone', { taskLength: '3s' }, '--task-length needs tasks. Add --tasks 200 or --task-file FILE'],
    ['both kinds', { tasks: '2', taskFile: 'x.jsonl' }, 'Use one of them'],
    ['a missing file', { taskFile: '/nowhere/x.jsonl' }, 'the folder /nowhere does not exist'],
    ['a folder', { taskFile: '/tmp' }, 'it is a folder'],
    ['a length for a file', { taskFile: 'x.jsonl', taskLength: '3s' }, 'applies only to --tasks'],
  ] as const)('%s', (_, given, sentence) => {
    expect(() => read(given)).toThrow(UserError);
    expect(() => read(given)).toThrow(sentence);
  });

  it.each([
    ['bad.jsonl', ['{"command":["true"]}', '{"command":["true"'], 'bad.jsonl, line 2 is not valid JSON'],
    ['typo.jsonl', ['{"comand":["true"]}'], 'did you mean "command"?'],
    [
      'large.jsonl',
      ['{"id":"big","command":["true"],"memory":"64GiB"}'],
      'the task big needs 64 GiB of memory, but a node of',
    ],
    ['gpu.jsonl', ['{"id":"g","command":["true"],"gpuMemory":"8GiB"}'], 'the task g needs 8 GiB of GPU memory'],
    ['many.jsonl', ['{"command":["true"],"count":5001}'], 'many.jsonl has 5001 tasks'],
    ['empty.jsonl', [''], 'empty.jsonl contains no task.'],
  ])('a file: %s', (name, lines, sentence) => {
    const path = file(name, ...lines);
    expect(() => read({ taskFile: path })).toThrow(UserError);
    expect(() => read({ taskFile: path })).toThrow(sentence);
  });

  it('a pause without tasks or without its length', async () => {
    await expect(all({ pause: ['1@2s+3s'] })).rejects.toThrow('--pause needs tasks. Add --tasks');
    await expect(all({ tasks: '2', pause: ['1@2s'] })).rejects.toThrow('Invalid --pause "1@2s"');
    await expect(all({ tasks: '2', pause: ['9@2s+3s'] })).rejects.toThrow('"9" is not a slot');
  });

  it.each(['64', '0KiB', 'fast', '1TiB'])('an upload rate of %s', async (uploadRate) => {
    await expect(all({ tasks: '2', uploadRate })).rejects.toThrow('Invalid --upload-rate');
  });
});
