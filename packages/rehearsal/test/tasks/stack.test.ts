import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { Flags } from '../../src/flags.ts';
import { adaptSpec, mostTaskMemoryMiB } from '../../src/stack/adapt-spec.ts';
import { placesOf, type QueueSketch } from '../../src/stack/places.ts';
import { readTasks } from '../../src/tasks/settings.ts';

const QUEUE: QueueSketch = { memoryMiB: 13_312, gpuMemoryMiB: 22_528, maxTasks: 2, leaseMs: 60_000 };
const spec = (workload: object): string =>
  JSON.stringify({
    format: 1,
    cluster: 'training',
    desired: 4,
    launch: { pools: [] },
    workloads: [{ name: 'tasks', kind: 'tasks', targetGroupArns: [], ...workload }],
  });

const SERVICE = { name: 'web', kind: 'process', port: 80, image: null, healthPath: '/', hasTargets: true } as const;
const read = (flags: Flags, queue: QueueSketch | null, serves = false) =>
  readTasks(flags, 'seed', '/chain.mjs', {
    queue,
    cluster: { cluster: 'training', desired: 4, onDemandBase: 0, pools: [], workloads: serves ? [SERVICE] : [] },
  });

describe('tasks of a stack', () => {
  it('are read from its template', () => {
    const template = (workload: object) => ({
      Resources: { Spec: { Type: 'AWS::SSM::Parameter', Properties: { Value: spec(workload) } } },
    });
    const queueIn = (workload: object) =>
      placesOf(template(workload), { region: 'us-east-1' }).clusters[0]?.workloads[0]?.queue;
    expect(queueIn(QUEUE)).toEqual(QUEUE);
    const usual = { memoryMiB: null, gpuMemoryMiB: 0, maxTasks: 4, leaseMs: 60_000 };
    expect(queueIn({})).toEqual(usual);
    // The deployment reports invalid specs.
    expect(queueIn({ name: null, gpuMemoryMiB: null, maxTasks: 'many', leaseMs: null })).toEqual(usual);
    expect(queueIn({ name: undefined })).toEqual(usual);
  });

  it('know the buckets that their app imports', () => {
    const [start = '', end = ''] = spec({ environment: { SYNKTI_DATA_BUCKETS: 'images @ labels' } }).split('@');
    const Value = { 'Fn::Join': ['', [start, { Ref: 'Own' }, end]] };
    const Resources = {
      Own: { Type: 'AWS::S3::Bucket' },
      Spec: { Type: 'AWS::SSM::Parameter', Properties: { Value } },
    };
    const [workload] = placesOf({ Resources }, { region: 'us-east-1' }).clusters[0]?.workloads ?? [];
    expect(workload?.importedBuckets).toEqual(['images', 'labels']);
  });

  it('get shorter leases and a part of the memory', () => {
    const tools = { hereOf: () => null, portOf: (port: number) => port };
    const adapted = adaptSpec(spec({ leaseMs: 60_000 }), { timeScale: 0.1 }, tools);
    expect(JSON.parse(adapted.value).workloads).toEqual([
      { name: 'tasks', kind: 'tasks', targetGroupArns: [], leaseMs: 6_000, memoryMiB: 7_680 },
    ]);
    expect(adapted.changes.map(({ text }) => text).join()).toContain(
      'The tasks tasks use leases of 6000 ms instead of 60000',
    );
    expect(JSON.parse(adaptSpec(spec(QUEUE), {}, tools).value).workloads[0]).toMatchObject(QUEUE);
  });

  it('keep the memory of the known types beside an unknown one', () => {
    expect(mostTaskMemoryMiB(['c7a.8xlarge', 'hpc7a.24xlarge'])).toBe(65_024);
    expect(mostTaskMemoryMiB(['hpc7a.24xlarge'])).toBeNull();
  });

  it('use the number per node from the template', () => {
    expect(read({ tasks: '8' }, QUEUE)).toMatchObject({ perNode: 2, memoryMiB: 13_312, leaseMs: 60_000, count: 8 });
  });

  it.each([
    ['no tasks and no service', {}, QUEUE, false, 'has only a task queue'],
    [
      'tasks without a queue',
      { tasks: '8' },
      null,
      true,
      'The cluster training has no task queue. Add Workload.tasks()',
    ],
    ['a setting of the template', { tasks: '8', tasksPerNode: '3' }, QUEUE, true, 'Cannot use --tasks-per-node'],
  ] as const)('rejects %s', (_, flags, queue, serves, sentence) => {
    expect(() => read(flags, queue, serves)).toThrow(sentence);
  });

  it('are optional if the cluster stays up for the tasks of its user', () => {
    expect(read({ keep: true }, QUEUE)).toBeNull();
  });

  it('are optional if there is a service', () => {
    expect(read({}, QUEUE, true)).toBeNull();
  });
});

it.each([
  [{ cpus: 33 }, 'needs 33 vCPUs, but a node of "the rehearsal" has at most 32'],
  [{ cpus: 9 }, 'but capacity.totalVCpuMax of "the rehearsal" is 8'],
  [{ memory: '250GiB', cpus: 1 }, 'at most 248012 MiB'],
  [{ memory: '300GiB' }, 'has 242 GiB for tasks (its largest instance type)'],
])('refuses the line %j of a task file before the cluster starts, as a submission would', (line, message) => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-task-file-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const taskFile = join(folder, 'tasks.jsonl');
  writeFileSync(taskFile, JSON.stringify({ command: ['true'], ...line }));
  const Value = JSON.stringify({
    ...JSON.parse(spec({})),
    launch: { pools: ['m7g.large', 'r7g.8xlarge'].map((instanceType) => ({ instanceType, zone: 'us-east-1a' })) },
    scaling: { max: 4, totalVCpuMax: 8, targets: [{ metric: 'tasks', perNode: 4 }] },
  });
  const template = { Resources: { Spec: { Type: 'AWS::SSM::Parameter', Properties: { Value } } } };
  const [cluster] = placesOf(template, { region: 'us-east-1' }).clusters;
  if (cluster === undefined) throw new Error('The template has no cluster.');
  const stack = { cluster, queue: { ...QUEUE, memoryMiB: null, gpuMemoryMiB: 0 } };
  expect(() => readTasks({ taskFile }, 'seed', '/chain.mjs', stack)).toThrow(message);
});
