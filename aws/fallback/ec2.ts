import {
  DeleteNetworkInterfaceCommand,
  DeleteSnapshotCommand,
  DeleteVolumeCommand,
  DescribeInstanceStatusCommand,
  DescribeNetworkInterfacesCommand,
  DescribeSnapshotsCommand,
  DescribeVolumesCommand,
  type EC2Client,
  type Filter,
  GetConsoleOutputCommand,
  type InstanceStatusSummary,
} from '@aws-sdk/client-ec2';
import type { FallbackCalls, ImpairedInstance, Orphan } from '@synkti/core/cloud/fallback-calls';
import { TAG } from '@synkti/core/cloud/tags';
import { wallMs } from '@synkti/core/time';
import type { Handlers } from '../calls.ts';
import { describeSpotPrices } from '../describe.ts';
import { allOf } from '../pages.ts';

/** The limit for instance IDs in a DescribeInstanceStatus call. */
const IDS_AT_ONCE = 100;
/** The maximum of EC2. It filters after paging, so large pages save calls in accounts with many volumes. */
const MaxResults = 1_000;

/** EC2 calls that only the fallback functions need. */
export const fallbackEc2Calls = (client: () => EC2Client) =>
  ({
    async findImpaired({ instanceIds }, options) {
      const impaired: ImpairedInstance[] = [];
      for (let from = 0; from < instanceIds.length; from += IDS_AT_ONCE) {
        const InstanceIds = instanceIds.slice(from, from + IDS_AT_ONCE);
        const answer = await client().send(new DescribeInstanceStatusCommand({ InstanceIds }), options);
        for (const { InstanceId, InstanceStatus, SystemStatus } of answer.InstanceStatuses ?? []) {
          const failing = [InstanceStatus, SystemStatus].filter((check) => check?.Status === 'impaired');
          if (InstanceId !== undefined && failing.length > 0) {
            impaired.push({ instanceId: InstanceId, sinceMs: since(failing) });
          }
        }
      }
      return impaired;
    },

    async readConsole({ instanceId: InstanceId, isLatest }, options) {
      const command = new GetConsoleOutputCommand({ InstanceId, ...(isLatest && { Latest: true }) });
      const { Output = '' } = await client().send(command, options);
      return Buffer.from(Output, 'base64').toString('utf8');
    },

    async findOrphans({ cluster, clusterUid, attached = false }, options) {
      const Filters: Filter[] = [
        { Name: `tag:${TAG.cluster}`, Values: [cluster] },
        { Name: `tag:${TAG.clusterUid}`, Values: [clusterUid] },
      ];
      const inStates = (...Values: string[]) => ({ Filters: [...Filters, { Name: 'status', Values }], MaxResults });
      const volumes = attached ? inStates('available', 'in-use') : inStates('available');
      const lists = await Promise.all([
        allOf(
          (NextToken) => client().send(new DescribeVolumesCommand({ ...volumes, NextToken }), options),
          ({ Volumes = [] }) =>
            Volumes.flatMap(({ VolumeId: id, CreateTime, State }): Orphan[] => {
              if (id === undefined || CreateTime === undefined) return [];
              return [{ kind: 'volume', id, createdMs: wallMs(CreateTime.getTime()), attached: State === 'in-use' }];
            }),
        ),
        allOf(
          (NextToken) =>
            client().send(new DescribeNetworkInterfacesCommand({ ...inStates('available'), NextToken }), options),
          ({ NetworkInterfaces = [] }) =>
            NetworkInterfaces.flatMap(({ NetworkInterfaceId: id }): Orphan[] =>
              id === undefined ? [] : [{ kind: 'network-interface', id, createdMs: null }],
            ),
        ),
        allOf(
          (NextToken) =>
            client().send(
              new DescribeSnapshotsCommand({ Filters, OwnerIds: ['self'], MaxResults, NextToken }),
              options,
            ),
          ({ Snapshots = [] }) =>
            Snapshots.flatMap(({ SnapshotId: id, StartTime }): Orphan[] =>
              id === undefined || StartTime === undefined
                ? []
                : [{ kind: 'snapshot', id, createdMs: wallMs(StartTime.getTime()) }],
            ),
        ),
      ]);
      return lists.flat();
    },

    async findSpotPrices({ pools }, options) {
      const nowMs = Date.now();
      const prices = await describeSpotPrices(client(), pools, [nowMs, nowMs], options);
      return prices.map(({ instanceType, zone, usdPerHour }) => ({ instanceType, zone, usdPerHour }));
    },

    async deleteOrphan({ kind, id }, options) {
      if (kind === 'volume') await client().send(new DeleteVolumeCommand({ VolumeId: id }), options);
      else if (kind === 'snapshot') await client().send(new DeleteSnapshotCommand({ SnapshotId: id }), options);
      else await client().send(new DeleteNetworkInterfaceCommand({ NetworkInterfaceId: id }), options);
      return null;
    },
  }) satisfies Partial<Handlers<FallbackCalls>>;

/** Returns the earliest time at which EC2 detected a failed check. */
function since(checks: readonly (InstanceStatusSummary | undefined)[]) {
  const times = checks.flatMap((check) =>
    (check?.Details ?? []).flatMap(({ ImpairedSince }) => (ImpairedSince === undefined ? [] : ImpairedSince.getTime())),
  );
  return times.length === 0 ? null : wallMs(Math.min(...times));
}
