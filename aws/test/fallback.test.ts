import { afterEach, describe, expect, it } from 'vitest';
import { createFallbackCloud } from '../fallback/cloud.ts';
import { ec2Error, jsonError, type Reply, type ScriptedAws, startScriptedAws } from './scripted-aws.ts';

let aws: ScriptedAws | null = null;
afterEach(async () => {
  await aws?.close();
  aws = null;
});

async function cloudWith(script: Parameters<typeof startScriptedAws>[0]) {
  aws = await startScriptedAws(script);
  const credentials = async () => ({ accessKeyId: 'AKIDEXAMPLE', secretAccessKey: 'secret' });
  return createFallbackCloud({ region: 'eu-west-1', endpoint: aws.endpoint, credentials });
}
const calls = () => aws?.calls ?? [];
const json = (body: object): Reply => ({
  body: JSON.stringify(body),
  headers: { 'content-type': 'application/x-amz-json-1.1' },
});

describe('the spec parameter', () => {
  it('is read with its version and the time of its last change', async () => {
    const cloud = await cloudWith(() =>
      json({ Parameter: { Value: '{}', Version: 7, LastModifiedDate: 1768645800.5 } }),
    );
    expect(await cloud.call({ op: 'readSpecParameter', parameter: '/synkti/web/spec' }, 60_000)).toEqual({
      ok: true,
      value: { text: '{}', version: 7, changedMs: 1_768_645_800_500 },
    });
  });

  it('results in not-found when it is missing', async () => {
    const cloud = await cloudWith(() => jsonError(400, 'ParameterNotFound'));
    expect(await cloud.call({ op: 'readSpecParameter', parameter: '/x' }, 60_000)).toMatchObject({
      error: { kind: 'not-found' },
    });
  });

  it('is overwritten', async () => {
    const cloud = await cloudWith(() => json({ Version: 8 }));
    expect(await cloud.call({ op: 'writeSpecParameter', parameter: '/x', text: '{"a":1}' }, 60_000)).toMatchObject({
      ok: true,
    });
    expect(JSON.parse(calls()[0]?.body ?? '')).toEqual({
      Name: '/x',
      Value: '{"a":1}',
      Overwrite: true,
      Tier: 'Intelligent-Tiering',
    });
  });
});

describe('drain', () => {
  it('runs the drain document of the cluster on one node', async () => {
    const cloud = await cloudWith(() => json({ Command: { CommandId: 'c' } }));
    await cloud.call({ op: 'sendDrain', document: 'web-drain', instanceId: 'i-0aaaaaaaaaaaaaaaa' }, 60_000);
    expect(JSON.parse(calls()[0]?.body ?? '')).toMatchObject({
      DocumentName: 'web-drain',
      InstanceIds: ['i-0aaaaaaaaaaaaaaaa'],
      TimeoutSeconds: 60,
    });
  });

  it('results in not-found when SSM does not manage the node', async () => {
    const cloud = await cloudWith(() => jsonError(400, 'InvalidInstanceId'));
    const outcome = await cloud.call({ op: 'sendDrain', document: 'd', instanceId: 'i-0aaaaaaaaaaaaaaaa' }, 60_000);
    expect(outcome).toMatchObject({ error: { kind: 'not-found' } });
  });
});

describe('impaired nodes', () => {
  const status = (id: string, own: string, system: string, since = '') =>
    `<item><instanceId>${id}</instanceId><instanceStatus><status>${own}</status><details><item><name>reachability</name>${since}</item></details></instanceStatus><systemStatus><status>${system}</status></systemStatus></item>`;

  it('have a failed check with its time, and each call contains at most 100 IDs', async () => {
    const since = '<impairedSince>2026-01-17T10:30:00.000Z</impairedSince>';
    const cloud = await cloudWith((_, index) => ({
      body: `<DescribeInstanceStatusResponse><instanceStatusSet>${
        index > 0
          ? ''
          : status('i-1', 'impaired', 'ok', since) +
            status('i-2', 'ok', 'impaired') +
            status('i-3', 'ok', 'initializing')
      }</instanceStatusSet></DescribeInstanceStatusResponse>`,
    }));
    const instanceIds = Array.from({ length: 101 }, (_, i) => `i-${i}`);
    expect(await cloud.call({ op: 'findImpaired', instanceIds }, 60_000)).toEqual({
      ok: true,
      value: [
        { instanceId: 'i-1', sinceMs: Date.UTC(2026, 0, 17, 10, 30) },
        { instanceId: 'i-2', sinceMs: null },
      ],
    });
    expect(calls()).toHaveLength(2);
  });
});

const TIME = '2026-01-17T10:30:00.000Z';
/** The set and the only item of each list. */
const PAGES: Record<string, readonly [string, string]> = {
  DescribeVolumes: ['volumeSet', `<volumeId>vol-1</volumeId><createTime>${TIME}</createTime>`],
  DescribeNetworkInterfaces: ['networkInterfaceSet', '<networkInterfaceId>eni-1</networkInterfaceId>'],
  DescribeSnapshots: ['snapshotSet', `<snapshotId>snap-1</snapshotId><startTime>${TIME}</startTime>`],
  DescribeSpotPriceHistory: [
    'spotPriceHistorySet',
    '<instanceType>m7g.large</instanceType><availabilityZone>eu-west-1a</availabilityZone><spotPrice>0.03</spotPrice>',
  ],
};

describe('orphans', () => {
  it('are snapshots, and available volumes and network interfaces with the tags of the cluster', async () => {
    const cloud = await cloudWith(({ action }) =>
      action === 'DescribeSnapshots'
        ? {
            body: '<DescribeSnapshotsResponse><snapshotSet><item><snapshotId>snap-1</snapshotId><startTime>2026-01-17T10:30:00.000Z</startTime></item></snapshotSet></DescribeSnapshotsResponse>',
          }
        : action === 'DescribeVolumes'
          ? {
              body: '<DescribeVolumesResponse><volumeSet><item><volumeId>vol-1</volumeId><createTime>2026-01-17T10:30:00.000Z</createTime></item></volumeSet></DescribeVolumesResponse>',
            }
          : {
              body: '<DescribeNetworkInterfacesResponse><networkInterfaceSet><item><networkInterfaceId>eni-1</networkInterfaceId></item></networkInterfaceSet></DescribeNetworkInterfacesResponse>',
            },
    );
    expect(await cloud.call({ op: 'findOrphans', cluster: 'web', clusterUid: 'e1' }, 60_000)).toEqual({
      ok: true,
      value: [
        { kind: 'volume', id: 'vol-1', createdMs: Date.UTC(2026, 0, 17, 10, 30), attached: false },
        { kind: 'network-interface', id: 'eni-1', createdMs: null },
        { kind: 'snapshot', id: 'snap-1', createdMs: Date.UTC(2026, 0, 17, 10, 30) },
      ],
    });
    for (const { action, params } of calls()) {
      expect(params).toMatchObject({
        'Filter.1.Name': 'tag:synkti:cluster',
        'Filter.1.Value.1': 'web',
        'Filter.2.Name': 'tag:synkti:cluster-uid',
        ...(action === 'DescribeSnapshots'
          ? { 'Owner.1': 'self' }
          : { 'Filter.3.Name': 'status', 'Filter.3.Value.1': 'available' }),
      });
    }
  });

  it('are found on later pages, because EC2 filters after paging', async () => {
    const cloud = await cloudWith(({ action, params }) => {
      const [set = '', item = ''] = PAGES[action ?? ''] ?? [];
      const isLast = params.NextToken === 'more';
      const inner = isLast ? `<${set}><item>${item}</item></${set}>` : `<${set}/><nextToken>more</nextToken>`;
      return { body: `<${action}Response>${inner}</${action}Response>` };
    });
    const found = await cloud.call({ op: 'findOrphans', cluster: 'web', clusterUid: 'e1' }, 60_000);
    expect(found).toMatchObject({ ok: true, value: [{ id: 'vol-1' }, { id: 'eni-1' }, { id: 'snap-1' }] });
    const prices = await cloud.call(
      { op: 'findSpotPrices', pools: [{ instanceType: 'm7g.large', zone: 'eu-west-1a' }] },
      60_000,
    );
    expect(prices).toMatchObject({ ok: true, value: [{ usdPerHour: 0.03 }] });
  });

  it('include attached volumes on request', async () => {
    const cloud = await cloudWith(({ action }) => ({
      body:
        action === 'DescribeVolumes'
          ? '<DescribeVolumesResponse><volumeSet><item><volumeId>vol-1</volumeId><status>in-use</status><createTime>2026-01-17T10:30:00.000Z</createTime></item></volumeSet></DescribeVolumesResponse>'
          : `<${action}Response/>`,
    }));
    const found = await cloud.call({ op: 'findOrphans', cluster: 'web', clusterUid: 'e1', attached: true }, 60_000);
    expect(found).toMatchObject({ ok: true, value: [{ id: 'vol-1', attached: true }] });
    const statusOf = (name: string) => {
      const params = calls().find(({ action }) => action === name)?.params ?? {};
      return [params['Filter.3.Value.1'], params['Filter.3.Value.2']];
    };
    expect(statusOf('DescribeVolumes')).toEqual(['available', 'in-use']);
    expect(statusOf('DescribeNetworkInterfaces')).toEqual(['available', undefined]);
  });

  it.each([
    ['volume', 'DeleteVolume', 'VolumeId', 'InvalidVolume.NotFound'],
    ['snapshot', 'DeleteSnapshot', 'SnapshotId', 'InvalidSnapshot.NotFound'],
    ['network-interface', 'DeleteNetworkInterface', 'NetworkInterfaceId', 'InvalidNetworkInterfaceID.NotFound'],
  ] as const)('are deleted (%s), and result in not-found when missing', async (kind, action, param, code) => {
    const cloud = await cloudWith(() => ec2Error(400, code));
    expect(await cloud.call({ op: 'deleteOrphan', kind, id: 'x-1' }, 60_000)).toMatchObject({
      error: { kind: 'not-found' },
    });
    expect(calls()[0]).toMatchObject({ action, params: { [param]: 'x-1' } });
  });
});

describe('targets and reports', () => {
  it('excludes draining targets', async () => {
    const target = (id: string, state: string) =>
      `<member><Target><Id>${id}</Id><Port>80</Port></Target><TargetHealth><State>${state}</State></TargetHealth></member>`;
    const cloud = await cloudWith(() => ({
      body: `<DescribeTargetHealthResponse><DescribeTargetHealthResult><TargetHealthDescriptions>${
        target('i-1', 'healthy') + target('i-2', 'draining') + target('i-3', 'unused')
      }</TargetHealthDescriptions></DescribeTargetHealthResult></DescribeTargetHealthResponse>`,
    }));
    expect(await cloud.call({ op: 'findTargets', targetGroupArn: 'arn' }, 60_000)).toEqual({
      ok: true,
      value: [
        { instanceId: 'i-1', port: 80, healthy: true },
        { instanceId: 'i-3', port: 80, healthy: false, isUnchecked: true },
      ],
    });
  });

  it.each([
    ['<Contents><Key>incidents/i-1-9.json</Key></Contents>', true],
    ['', false],
  ])('finds a report by the instance ID', async (contents, found) => {
    const cloud = await cloudWith(() => ({
      body: `<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${contents}</ListBucketResult>`,
    }));
    expect(await cloud.call({ op: 'findReport', bucket: 'b', instanceId: 'i-1' }, 60_000)).toEqual({
      ok: true,
      value: found,
    });
    expect(calls()[0]?.path).toContain('prefix=incidents%2Fi-1-');
  });

  const listed = (...objects: readonly (readonly [key: string, size: number])[]): Reply => ({
    body: `<ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${objects
      .map(([key, size]) => `<Contents><Key>incidents/${key}.json</Key><Size>${size}</Size></Contents>`)
      .join('')}</ListBucketResult>`,
  });

  it.each([
    [
      'its own first',
      [
        ['i-1-9', 2_000],
        ['i-1-ended', 500],
      ],
      'i-1-9',
    ],
    ['by the fallback functions when there is no other', [['i-1-ended', 500]], 'i-1-ended'],
    [
      'none that is too long to be one',
      [
        ['i-1-9', 90_000_000],
        ['i-1-ended', 500],
      ],
      'i-1-ended',
    ],
  ] as const)('reads a report: %s', async (_what, objects, read) => {
    const cloud = await cloudWith((_call, index) => (index === 0 ? listed(...objects) : { body: '{"id":1}' }));
    expect(await cloud.call({ op: 'readReport', bucket: 'b', instanceId: 'i-1' }, 60_000)).toEqual({
      ok: true,
      value: '{"id":1}',
    });
    expect(calls()[1]?.path).toContain(`/incidents/${read}.json`);
  });

  it('returns null when there is no report', async () => {
    const cloud = await cloudWith(() => listed());
    expect(await cloud.call({ op: 'readReport', bucket: 'b', instanceId: 'i-1' }, 60_000)).toEqual({
      ok: true,
      value: null,
    });
  });
});

it('returns the current spot prices without invalid ones', async () => {
  const price = (type: string, usd: string) =>
    `<item><instanceType>${type}</instanceType><availabilityZone>z</availabilityZone><spotPrice>${usd}</spotPrice></item>`;
  const cloud = await cloudWith(() => ({
    body: `<DescribeSpotPriceHistoryResponse><spotPriceHistorySet>${
      price('m7g.large', '0.0312') + price('c7g.large', 'x') + price('c7g.xlarge', '0')
    }</spotPriceHistorySet></DescribeSpotPriceHistoryResponse>`,
  }));
  const pools = [
    { instanceType: 'm7g.large', zone: 'z' },
    { instanceType: 'm7g.large', zone: 'y' },
  ];
  expect(await cloud.call({ op: 'findSpotPrices', pools }, 60_000)).toEqual({
    ok: true,
    value: [{ instanceType: 'm7g.large', zone: 'z', usdPerHour: 0.0312 }],
  });
  const { params = {} } = calls()[0] ?? {};
  expect(params.StartTime).toBe(params.EndTime);
  expect(params['InstanceType.2']).toBeUndefined();
});

describe('the lease', () => {
  const place = { bucket: 'b', key: 'owner/lease.json' };

  it('is created only if there is none', async () => {
    const cloud = await cloudWith((_call, index) =>
      index === 0
        ? {}
        : { status: 412, body: '<Error><Code>PreconditionFailed</Code><Message>At least one</Message></Error>' },
    );
    expect(await cloud.call({ op: 'createMarker', ...place }, 60_000)).toEqual({ ok: true, value: null });
    expect(calls()[0]?.headers['if-none-match']).toBe('*');
    expect(calls()[0]?.path).toContain('/owner/lease.json');
    expect(await cloud.call({ op: 'createMarker', ...place }, 60_000)).toMatchObject({ error: { kind: 'conflict' } });
  });

  it('has the date of S3, if any', async () => {
    const headers = { 'last-modified': 'Sat, 17 Jan 2026 10:30:00 GMT' };
    const cloud = await cloudWith((_call, index) => (index === 0 ? { headers } : {}));
    expect(await cloud.call({ op: 'readMarker', ...place }, 60_000)).toEqual({
      ok: true,
      value: Date.UTC(2026, 0, 17, 10, 30),
    });
    expect(calls()[0]?.action).toBe('HEAD');
    expect(await cloud.call({ op: 'readMarker', ...place }, 60_000)).toEqual({ ok: true, value: null });
  });

  it('deletes the stack, and classifies a missing permission and throttling', async () => {
    const failed = (code: string): Reply => ({
      status: code === 'Throttling' ? 400 : 403,
      body: `<ErrorResponse><Error><Type>Sender</Type><Code>${code}</Code><Message>m</Message></Error></ErrorResponse>`,
    });
    const cloud = await cloudWith(({ params }) =>
      params.StackName === 'ok'
        ? {
            body: '<DeleteStackResponse><ResponseMetadata><RequestId>r</RequestId></ResponseMetadata></DeleteStackResponse>',
          }
        : failed(params.StackName ?? ''),
    );
    expect(await cloud.call({ op: 'deleteStack', stackId: 'ok' }, 60_000)).toEqual({ ok: true, value: null });
    expect(calls()[0]).toMatchObject({ action: 'DeleteStack', params: { StackName: 'ok' } });
    for (const [stackId, kind] of [
      ['AccessDenied', 'configuration'],
      ['Throttling', 'throttle'],
    ] as const) {
      expect(await cloud.call({ op: 'deleteStack', stackId }, 60_000)).toMatchObject({
        error: { kind, code: stackId },
      });
    }
  });
});
