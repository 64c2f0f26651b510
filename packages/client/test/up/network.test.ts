import type { Route, RouteTable, Subnet } from '@aws-sdk/client-ec2';
import { expect, it } from 'vitest';
import { subnetOf } from '../../src/stacks/subnets.ts';
import { networkOf } from '../../src/up/network.ts';

const subnet = (letter: string, more: Subnet = {}) =>
  subnetOf({
    SubnetId: `subnet-${letter}`,
    VpcId: 'vpc-1',
    AvailabilityZone: `us-east-1${letter}`,
    AvailableIpAddressCount: 9,
    ...more,
  });
const table = (route: Route, SubnetId?: string): RouteTable => ({
  RouteTableId: `rtb-${SubnetId ?? 'main'}`,
  Associations: [{ Main: SubnetId === undefined, SubnetId }],
  Routes: [
    { DestinationCidrBlock: '10.0.0.0/16', GatewayId: 'local' },
    { DestinationCidrBlock: '0.0.0.0/0', State: 'active', ...route },
  ],
});
const NAT = { NatGatewayId: 'nat-1' };

it("follows a subnet's own route table, or else the main one", () => {
  const tables = [
    table({ GatewayId: 'igw-1' }),
    table(NAT, 'subnet-b'),
    table({ TransitGatewayId: 'tgw-1' }, 'subnet-c'),
  ];
  const { subnets } = networkOf([subnet('c'), subnet('a', { MapPublicIpOnLaunch: true }), subnet('b')], tables);
  expect(subnets.map((one) => Object.values(one).join(' '))).toEqual([
    'subnet-a us-east-1a rtb-main igw-1',
    'subnet-b us-east-1b rtb-subnet-b nat-1',
    'subnet-c us-east-1c rtb-subnet-c tgw-1',
  ]);
});

it.each<[string, Subnet, Route]>([
  ['different VPCs', { VpcId: 'vpc-2' }, NAT],
  ['both in us-east-1a', { AvailabilityZone: 'us-east-1a' }, NAT],
  ['Local Zone', { AvailabilityZone: 'us-east-1-bos-1a' }, NAT],
  ['no free IPv4', { Ipv6Native: true }, NAT],
  ['no free IPv4', { AvailableIpAddressCount: 0 }, NAT],
  ['rtb-subnet-b has no route to the internet', {}, { ...NAT, DestinationCidrBlock: '10.1.0.0/16' }],
  ['nat-1, which is no longer available', {}, { ...NAT, State: 'blackhole' }],
  ['does not assign public IP addresses', {}, { GatewayId: 'igw-1' }],
])('refuses subnets: %s', (message, second, route) => {
  expect(() => networkOf([subnet('a'), subnet('b', second)], [table(NAT), table(route, 'subnet-b')])).toThrow(message);
});
