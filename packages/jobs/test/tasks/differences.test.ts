import { differenceLines } from '@synkti/core/tasks/continuation/differences';
import { compareOptions } from '@synkti/core/tasks/continuation/options';
import { arrayMemberSpec } from '@synkti/core/tasks/queue/arrays/arrays';
import { carriedSpec } from '@synkti/core/tasks/queue/continuation/continuation';
import { TASK_OPTIONS } from '@synkti/core/tasks/queue/input/task-options';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { expect, it } from 'vitest';
import { planContinuations } from '../../src/tasks/continue/plan.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { Cluster } from './pipeline-cluster.ts';

function specOf(line: object, nowMs = 1e12): TaskSpec {
  const pack = () => ({ ok: true, value: { sha256: 'a'.repeat(64), bytes: 1 } }) as const;
  const whole = 'image' in line ? line : { command: ['run'], ...line };
  const read = taskFrom(whole, 'The task', {
    wallMs: wallMs(nowMs),
    newId: () => 'a',
    pack,
    variable: () => '',
    arrays: new Map(),
  });
  if (!read.ok) throw new Error(read.error);
  return read.value;
}
const linesOf = (old: object, task: object) => differenceLines(compareOptions(specOf(old), specOf(task), true));

const RESUME = { resumeFrom: 'a', resumeArgs: '--resume' };

/** A value for each option, and the other keys that it needs. */
const SAMPLES: Readonly<Record<string, readonly [value: unknown, base?: object]>> = {
  command: [['other']],
  image: ['b:1', { image: 'a:1' }],
  args: [['x'], { image: 'a:1' }],
  cpus: [2],
  gpus: [1],
  gpuModels: [['L4'], { gpus: 1 }],
  memory: ['4097MiB', { memory: '4GiB' }],
  gpuMemory: ['1GiB'],
  disk: ['9GiB'],
  onDemand: [true],
  onDemandAfter: [2],
  expected: ['1h'],
  timeLimit: ['36001s', { timeLimit: '10h' }],
  timeLimitFor: ['kept-work', { timeLimit: '1h' }],
  deadline: ['3h', { expected: '1h', deadline: '2h' }],
  checkpoint: ['.'],
  'checkpoint.interval': [{ folder: 'c', interval: '1m' }, { checkpoint: 'c' }],
  'checkpoint.notify': [{ folder: 'c', notify: 'none' }, { checkpoint: 'c' }],
  'checkpoint.pause': [{ folder: 'c', pause: true }, { checkpoint: 'c' }],
  'checkpoint.resumeFrom': [{ ...RESUME, resumeFrom: 'b' }, { checkpoint: RESUME }],
  'checkpoint.resumeArgs': [{ ...RESUME, resumeArgs: '--load' }, { checkpoint: RESUME }],
  suspend: [true],
  suspendInterval: ['1h', { suspend: true }],
  output: ['out'],
  retries: [0],
  priority: [0],
  after: ['b'],
  data: ['s3://bucket/a'],
  setup: ['make', { workdir: '.' }],
  setupFiles: [[], { workdir: '.', setup: 'make' }],
  env: [{ env: '' }],
  secrets: [{ secrets: null }],
  array: ['0-3%2', { array: '0-3' }],
  stopTimeout: ['5s'],
};

it('has a place for each option, and for each part of one', () => {
  const names = TASK_OPTIONS.flatMap(([name, { parts = {} }]) => [
    name,
    ...Object.keys(parts).map((part) => `${name}.${part}`),
  ]);
  expect(names.filter((name) => !(name in SAMPLES))).toEqual([
    'id',
    'continue',
    'fromStart',
    'workdir',
    'count',
    'each',
  ]);
});

it.each(Object.entries(SAMPLES))('names %s if it differs, and only then', (name, [value, base = {}]) => {
  const line = { ...base, [name.replace(/\..*/, '')]: value };
  const [plain, changed] = [specOf(base), specOf(line)];
  expect(compareOptions(plain, changed, true)[0]?.name).toBe(name);
  expect(compareOptions(changed, plain, true)[0]?.name).toBe(name);
  expect(compareOptions(carriedSpec(changed, { id: 'b', sources: [] }, []), specOf(line, 2e12), true)).toEqual([]);
});

it('prints one line for each kind, without the values of variables', () => {
  expect(linesOf({ cpus: 4, env: { A: '1', B: '1' } }, { memory: '1G', env: { B: '2', C: '3' } })).toEqual([
    'Options: cpus none (was: 4), memory 1GiB (was: 512MiB)',
    'Variables: A (left out); B (changed); C (new)',
  ]);
  const long = 'x'.repeat(500);
  expect(linesOf({ command: [long, 'a'] }, { command: [long, 'b'] })[0]).toMatch(
    /\.\.\.x{29} b \(was: \.\.\.x{29} a\)$/,
  );
});

it('names what a single task lacks of the member that it continues', () => {
  const member = arrayMemberSpec({ task: specOf({ each: { LR: ['1', '2'] } }) }, 'a-1', 'part');
  expect(differenceLines(compareOptions(member, specOf({}), false))).toEqual([
    'Variables: LR, SYNKTI_ARRAY_INDEX (left out)',
  ]);
});

it.each([
  [{ count: 2 }, { count: 1 }, 'Members: old-1 (left out)'],
  [{ each: { X: ['a', 'b'] } }, { each: { X: ['b', 'c'] } }, 'Members: old-0 (left out); new-1 (new)'],
])('compares the members of %j and %j', async (before, after, line) => {
  const cluster = new Cluster();
  await cluster.submit({ id: 'old', ...before });
  for (const id of ['old-0', 'old-1']) await cluster.end(id, 'failed');
  const place = { cluster: 'lab', store: cluster.store, reader: cluster.reader, transfer: { get: async () => [] } };
  const { comparisons } = await planContinuations(
    place,
    submissionOf([{ id: 'new', continue: 'old', command: ['true'], ...after }]),
  );
  expect(differenceLines(comparisons[0]?.differences ?? [])).toContain(line);
});
