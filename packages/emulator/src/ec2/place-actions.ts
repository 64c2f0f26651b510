import {
  DescribeAvailabilityZonesCommand,
  DescribeSpotPriceHistoryCommand,
  type DescribeSpotPriceHistoryRequest,
  DescribeSubnetsCommand,
} from '@aws-sdk/client-ec2';
import { action } from '../wire/action.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Ec2Host } from './host.ts';
import { named, page } from './model/describe.ts';
import type { Ec2Model } from './model/types.ts';
import { assignsPublicIps, subnetOwner } from './networks.ts';
import { VPC_ID } from './output.ts';

const PRODUCT = 'Linux/UNIX';

/** Zones, subnets, and the prices of pools. */
export function placeActions({ model }: Ec2Host): [string, QueryAction][] {
  const { zones, region } = model.options;
  // For example `use1-az1` in us-east-1 and `apse2-az1` in ap-southeast-2.
  const shortRegion = region
    .replaceAll('-', '')
    .replace(/(north|south|east|west|central)+/, (direction) =>
      direction.replaceAll(/([nsewc])(?:orth|outh|ast|est|entral)/g, '$1'),
    );
  const zoneId = (zone: string): string => `${shortRegion}-az${zones.findIndex(({ name }) => name === zone) + 1}`;
  return [
    action(DescribeAvailabilityZonesCommand, ({ ZoneNames, AllAvailabilityZones: _, Filters }) => {
      const found = named(zones, ZoneNames, 'name', ['InvalidParameterValue', 'Invalid availability zone: [?]']);
      const fields = {
        'zone-name': ({ name }: { readonly name: string }) => [name],
        'zone-id': ({ name }: { readonly name: string }) => [zoneId(name)],
        'region-name': () => [region],
        state: () => ['available'],
        'zone-type': () => ['availability-zone'],
        'opt-in-status': () => ['opt-in-not-required'],
      };
      return {
        AvailabilityZones: page(found, { Filters }, { fields }).items.map(({ name }) => ({
          ZoneName: name,
          ZoneId: zoneId(name),
          State: 'available',
          ZoneType: 'availability-zone',
          RegionName: region,
          GroupName: region,
          NetworkBorderGroup: region,
          OptInStatus: 'opt-in-not-required',
          Messages: [],
        })),
      };
    }),
    action(DescribeSubnetsCommand, (input) => {
      const subnets = model.subnets.map(({ name, subnetId, vpcId, cidr }, index) => ({
        SubnetId: subnetId,
        SubnetArn: `arn:aws:ec2:${region}:${subnetOwner(model, subnetId)}:subnet/${subnetId}`,
        State: 'available',
        VpcId: vpcId ?? VPC_ID,
        OwnerId: subnetOwner(model, subnetId),
        AvailabilityZone: name,
        AvailabilityZoneId: zoneId(name),
        CidrBlock: cidr ?? `10.0.${index + 1}.0/24`,
        AvailableIpAddressCount: 240,
        DefaultForAz: zones.some((zone) => zone.subnetId === subnetId),
        MapPublicIpOnLaunch: assignsPublicIps(model, subnetId),
        Tags: [],
      }));
      const found = named(subnets, input.SubnetIds, 'SubnetId', [
        'InvalidSubnetID.NotFound',
        "The subnet ID '?' does not exist",
      ]);
      const { items, NextToken } = page(found, input, {
        fields: {
          'default-for-az': ({ DefaultForAz }) => [String(DefaultForAz)],
          'subnet-id': ({ SubnetId }) => [SubnetId],
          'vpc-id': ({ VpcId }) => [VpcId],
          'availability-zone': ({ AvailabilityZone }) => [AvailabilityZone],
          'availability-zone-id': ({ AvailabilityZoneId }) => [AvailabilityZoneId],
          state: ({ State }) => [State],
        },
      });
      return { Subnets: items, NextToken };
    }),
    action(DescribeSpotPriceHistoryCommand, (input) => {
      const { items: SpotPriceHistory, NextToken = '' } = page(pricesIn(model, input), input, {
        fewest: 1,
        fields: {
          'availability-zone': ({ AvailabilityZone }) => [AvailabilityZone],
          'instance-type': ({ InstanceType }) => [InstanceType],
          'product-description': () => [PRODUCT],
          'spot-price': ({ SpotPrice }) => [SpotPrice],
        },
      });
      return { SpotPriceHistory, NextToken };
    }),
  ];
}

/** Newest first. */
function pricesIn(model: Ec2Model, input: DescribeSpotPriceHistoryRequest) {
  const { InstanceTypes: types = [], ProductDescriptions: products = [], AvailabilityZone: wanted } = input;
  const [from, to] = [input.StartTime?.getTime(), input.EndTime?.getTime() ?? Number.POSITIVE_INFINITY];
  if (products.length > 0 && !products.some((product) => product.startsWith(PRODUCT))) return [];
  const pools = [...model.pools.values()].filter(
    ({ options: { instanceType, zone } }) =>
      (types.length === 0 || types.some((type) => type === instanceType)) && (wanted ?? zone) === zone,
  );
  const rows = pools.flatMap(({ options, prices }) => {
    // The price at the start is the last price before it.
    const first = from === undefined ? -1 : prices.findIndex(({ atMs }) => atMs <= from);
    return prices
      .slice(0, first < 0 ? undefined : first + 1)
      .filter(({ atMs }) => atMs <= to)
      .map(({ atMs, price }) => ({
        InstanceType: options.instanceType,
        ProductDescription: PRODUCT,
        SpotPrice: price.toFixed(6),
        Timestamp: new Date(atMs),
        AvailabilityZone: options.zone,
      }));
  });
  const nameOf = (row: (typeof rows)[number]): string => `${row.InstanceType}${row.AvailabilityZone}`;
  return rows.sort((a, b) => Number(b.Timestamp) - Number(a.Timestamp) || (nameOf(a) < nameOf(b) ? -1 : 1));
}
