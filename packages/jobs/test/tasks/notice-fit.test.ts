import { DescribeInstanceTypesCommand, type EC2Client } from '@aws-sdk/client-ec2';
import type { Spec } from '@synkti/core/spec/spec';
import type { SaveCost } from '@synkti/core/tasks/queue/checkpoints/save-cost';
import { describe, expect, it } from 'vitest';
import { readLastSave, readNoticeWarning } from '../../src/tasks/submit/notice-fit.ts';
import { noticeWarning } from '../../src/tasks/submit/notice-warning.ts';
import { leaseOf, specOf } from './fake-queue.ts';

const GIB = 2 ** 30;
const SMALL_TYPE = {
  EbsInfo: { EbsOptimizedInfo: { MaximumThroughputInMBps: 437.5 } },
  NetworkInfo: { NetworkCards: [{ PeakBandwidthInGbps: 5 }] },
  VCpuInfo: { DefaultVCpus: 2 },
};

interface Facts {
  /** Null: the user may not read the launch template. */
  readonly throughput?: number | null;
  readonly type?: object;
  readonly last?: object;
  readonly cost?: SaveCost;
  readonly state?: 'running' | 'done';
  readonly diskGiB?: number;
}

async function warningOf(bytes: number, { throughput, type = {}, last, cost, state = 'running', diskGiB }: Facts = {}) {
  async function send(command: unknown) {
    if (command instanceof DescribeInstanceTypesCommand) return { InstanceTypes: [type] };
    if (throughput === null) throw new Error('UnauthorizedOperation');
    const BlockDeviceMappings = [{ Ebs: { Throughput: throughput } }];
    return { LaunchTemplateVersions: [{ LaunchTemplateData: { BlockDeviceMappings } }] };
  }
  const get = async (key: string) =>
    last !== undefined && key === 'tasks/checkpoints/a.1/1/last-upload'
      ? { body: JSON.stringify(last), etag: '' }
      : null;
  const rootVolume = { sizeGiB: 30, iops: 3_000, throughput: 125, maxThroughput: 1_000 };
  const place = {
    session: { client: async () => ({ send }) as unknown as EC2Client },
    spec: {
      launch: { templateId: 'lt-1', templateVersion: 1, pools: [{ instanceType: 'm6i.4xlarge' }], rootVolume },
    } as unknown as Spec,
  };
  const checkpoint = { fencingToken: 1, seq: 1, manifest: 'tasks/checkpoints/a.1/1/1.json', progress: null, doneMs: 1 };
  const lease = { ...leaseOf(specOf('a'), 'held'), checkpoint: { ...checkpoint, bytes, ...(cost && { cost }) } };
  const lastSave = await readLastSave({ get } as Parameters<typeof readLastSave>[0], { state, lease }, null);
  const task = diskGiB === undefined ? null : { ...specOf('a'), diskGiB };
  return readNoticeWarning(place, { state, lease: { ...lease, attempts: [] } }, task, lastSave);
}

describe('the warning about a checkpoint that is too large for a notice', () => {
  it('names the default volume and the throughput that is enough', async () => {
    expect(await warningOf(12 * GIB)).toBeNull();
    expect((await warningOf(40 * GIB))?.limits.map(({ text }) => text)).toEqual([
      'The root volume (125 MiB/s) allows 12 GiB. Set machine.rootVolumeThroughput to at least Size.mebibytes(410).',
    ]);
    expect(await warningOf(40 * GIB, { throughput: 410 })).toBeNull();
    expect(await warningOf(40 * GIB, { state: 'done' })).toBeNull();
  });

  it('uses the faster volume of a task that reserves disk, instead of that of the launch template', async () => {
    expect(await warningOf(40 * GIB, { throughput: 125 })).not.toBeNull();
    expect(await warningOf(40 * GIB, { throughput: 125, diskGiB: 200 })).toBeNull();
    const warning = await warningOf(90 * GIB, { throughput: null, diskGiB: 200 });
    expect(warning?.limits[0]?.text).toContain('The root volume (512 MiB/s) allows 50 GiB.');
  });

  it('names all limits of the instance type, the lowest one first', async () => {
    const warning = await warningOf(90 * GIB, { throughput: 1_000, type: SMALL_TYPE });
    expect(warning?.limits.map(({ limit }) => limit)).toEqual(['ebs', 'cpu', 'network']);
  });

  it('allows for processors without instructions for SHA-256', () => {
    const node = { volumeMiBPerSecond: 2_000, isVolumeKnown: true, vcpus: 4 };
    const limitOf = (family: string) =>
      noticeWarning(40 * GIB, { ...node, instanceType: `${family}.xlarge` }, null)?.limits[0];
    for (const family of ['m5', 'g4dn', 'c5n', 't3', 'p4d'])
      expect(limitOf(family)).toMatchObject({ fitsBytes: 30e9, text: expect.stringContaining('newer family') });
    for (const family of ['m5a', 'g4ad', 'g5', 't3a', 't4g', 'm6i', 'm10i']) expect(limitOf(family)).toBeUndefined();
  });

  it('suggests no throughput that does not exist', async () => {
    expect((await warningOf(500 * GIB))?.limits[0]?.text).toContain('2000 MiB/s, is too low');
  });

  it('assumes the default if the launch template is not readable, and says so', async () => {
    const warning = await warningOf(90 * GIB, { throughput: null, type: { GpuInfo: {} } });
    expect(warning?.limits[0]?.text).toContain('(500 MiB/s by default)');
  });

  it('counts what a save in chunks reads against the volume, and only what it uploads against the network', async () => {
    const cost = { readBytes: 90 * GIB, sentBytes: GIB, durationMs: 90_000 };
    const warning = await warningOf(90 * GIB, { type: SMALL_TYPE, cost });
    expect(warning?.text).toContain('The 90 GiB that the last save read, to upload 1 GiB, do not fit');
    expect(warning?.limits.map(({ limit }) => limit)).toEqual(['volume', 'ebs']);
    expect(await warningOf(90 * GIB, { cost: { ...cost, readBytes: 2 * GIB } })).toBeNull();
  });

  it('counts only the changed files, and uses the measured rate', async () => {
    expect(await warningOf(90 * GIB, { last: { bytes: 2 * GIB, durationMs: 20_000 } })).toBeNull();
    const slow = await warningOf(GIB / 2, { last: { bytes: GIB / 2, durationMs: 200_000 } });
    expect(slow?.limits).toMatchObject([{ limit: 'measured', fitsBytes: GIB / 4 }]);
  });
});
