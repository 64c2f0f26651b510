import {
  AuthorizeSecurityGroupEgressCommand,
  AuthorizeSecurityGroupIngressCommand,
  DescribeRouteTablesCommand,
  DescribeVpcsCommand,
  RevokeSecurityGroupEgressCommand,
  RevokeSecurityGroupIngressCommand,
} from '@aws-sdk/client-ec2';
import { action, plain, required } from '../wire/action.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Ec2Host } from './host.ts';
import { named, page } from './model/describe.ts';
import { CIDR, routeTables, vpcIds, vpcOwner } from './networks.ts';
import { VPC_ID } from './output.ts';

/** Changes a rule of a security group. Rules have no effect, because all traffic uses loopback. */
const changeRule = (input: { readonly GroupId?: string | undefined }) => {
  required(input, 'GroupId');
  plain(input);
  return { Return: true };
};

/** The default VPC and those of all subnets, their route tables, and the rules of security groups. */
export function vpcActions({ model }: Ec2Host): [string, QueryAction][] {
  /** The emulator knows a VPC only by its subnets, so it belongs to the stack of the first one. */
  const tagsOf = (id: string) => {
    const Value = id === VPC_ID ? undefined : model.subnets.find(({ vpcId }) => vpcId === id)?.stackName;
    return Value === undefined ? [] : [{ Key: 'aws:cloudformation:stack-name', Value }];
  };
  const vpcOf = (VpcId: string) => ({
    VpcId,
    OwnerId: vpcOwner(model, VpcId),
    State: 'available',
    CidrBlock: CIDR,
    DhcpOptionsId: 'dopt-00000000000000001',
    InstanceTenancy: 'default',
    IsDefault: VpcId === VPC_ID,
    CidrBlockAssociationSet: [
      { AssociationId: 'vpc-cidr-assoc-00000000000000001', CidrBlock: CIDR, CidrBlockState: { State: 'associated' } },
    ],
    Tags: tagsOf(VpcId),
  });
  return [
    action(AuthorizeSecurityGroupIngressCommand, changeRule),
    action(AuthorizeSecurityGroupEgressCommand, changeRule),
    action(RevokeSecurityGroupIngressCommand, changeRule),
    action(RevokeSecurityGroupEgressCommand, changeRule),
    action(DescribeVpcsCommand, (input) => {
      const found = named(vpcIds(model).map(vpcOf), input.VpcIds, 'VpcId', [
        'InvalidVpcID.NotFound',
        "The vpc ID '?' does not exist",
      ]);
      const { items, NextToken } = page(found, input, {
        fields: {
          'vpc-id': ({ VpcId }) => [VpcId],
          'is-default': ({ IsDefault }) => [String(IsDefault)],
          isDefault: ({ IsDefault }) => [String(IsDefault)],
          cidr: () => [CIDR],
          'owner-id': ({ OwnerId }) => [OwnerId],
          state: () => ['available'],
        },
      });
      return { Vpcs: items, NextToken };
    }),
    action(DescribeRouteTablesCommand, (input) => {
      const found = named(routeTables(model), input.RouteTableIds, 'RouteTableId', [
        'InvalidRouteTableID.NotFound',
        "The routeTable ID '?' does not exist",
      ]);
      const { items, NextToken } = page(found, input, {
        fields: {
          'vpc-id': ({ VpcId }) => [VpcId],
          'route-table-id': ({ RouteTableId }) => [RouteTableId],
          'association.main': ({ Associations }) => Associations.map(({ Main }) => String(Main)),
          'association.subnet-id': ({ Associations }) => Associations.flatMap(({ SubnetId }) => SubnetId ?? []),
          'route.gateway-id': ({ Routes }) => Routes.flatMap(({ GatewayId }) => GatewayId ?? []),
        },
      });
      return { RouteTables: items, NextToken };
    }),
  ];
}
