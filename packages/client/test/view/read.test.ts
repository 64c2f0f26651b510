import type { DescribeSpotPriceHistoryCommandInput } from '@aws-sdk/client-ec2';
import type { ListObjectsV2CommandInput } from '@aws-sdk/client-s3';
import { TAG } from '@synkti/core/cloud/tags';
import { EPOCH_MS, specOf } from '@synkti/core/test/fixtures';
import { describe, expect, it } from 'vitest';
import type { Session } from '../../src/account/session.ts';
import type { Unseen } from '../../src/view/answers.ts';
import { readAnswers, readReports } from '../../src/view/read.ts';
import { idOf } from '../scene.ts';

/** A session whose clients answer each call with `answer`. */
const sessionOf = (answer: (name: string, input: unknown) => object): Session => {
  const send = async (command: { readonly input: unknown }) => answer(command.constructor.name, command.input);
  return { client: async () => ({ send }), explain: (error: unknown) => error } as unknown as Session;
};

describe('readReports', () => {
  const PAGE = 1_000;
  const PAGES = 12;
  /** S3 sorts the keys by instance ID. The newest report is the last one. */
  const session = sessionOf((_, input) => {
    const page = Number((input as ListObjectsV2CommandInput).ContinuationToken ?? 0);
    const Contents = Array.from({ length: PAGE }, (_, i) => {
      const at = page * PAGE + i;
      return { Key: `incidents/${idOf(at)}-a.json`, LastModified: new Date(EPOCH_MS + at) };
    });
    return { Contents, ...(page + 1 < PAGES ? { NextContinuationToken: String(page + 1) } : {}) };
  });

  it('finds the newest report on the last of many pages', async () => {
    const unseen: Unseen[] = [];
    const [newest] = await readReports(session, 'bucket', unseen);
    expect(newest?.instanceId).toBe(idOf(PAGE * PAGES - 1));
    expect(unseen).toEqual([]);
  });

  it('reports an incomplete list', async () => {
    const unseen: Unseen[] = [];
    expect(await readReports(session, 'bucket', unseen, 0)).toHaveLength(PAGE);
    expect(unseen).toMatchObject([
      { what: 'all incident reports', why: expect.stringContaining('the newest incidents may be missing') },
    ]);
  });
});

describe('readAnswers', () => {
  it('also reads the prices of nodes in pools that left the spec', async () => {
    const asked: DescribeSpotPriceHistoryCommandInput[] = [];
    const tags = { [TAG.slot]: '0', [TAG.generation]: '1', [TAG.attempt]: '0' };
    const instance = {
      InstanceId: idOf(0),
      InstanceType: 'c5.xlarge',
      InstanceLifecycle: 'spot',
      State: { Name: 'running' },
      Placement: { AvailabilityZone: 'us-east-1f' },
      LaunchTime: new Date(EPOCH_MS),
      Tags: Object.entries(tags).map(([Key, Value]) => ({ Key, Value })),
    };
    const session = sessionOf((name, input) => {
      if (name === 'DescribeSpotPriceHistoryCommand') asked.push(input as DescribeSpotPriceHistoryCommandInput);
      return name === 'DescribeInstancesCommand' ? { Reservations: [{ Instances: [instance] }] } : {};
    });
    await readAnswers(session, specOf({ desired: 1 }), { reports: [] });
    expect(asked).toHaveLength(1);
    expect(asked[0]?.InstanceTypes).toEqual(expect.arrayContaining(['m7g.large', 'c5.xlarge']));
    expect(asked[0]?.Filters?.[0]?.Values).toContain('us-east-1f');
  });
});
