/** The owners and the route tables of networks. Routes are only described, because all traffic uses loopback. */
import { declaredOfType, includesText } from '../declared.ts';
import { isList, type JsonObject } from '../json.ts';
import type { Ec2Model } from './model/types.ts';
import { VPC_ID } from './output.ts';

/** This account owns the shared subnets. */
const NETWORK_ACCOUNT = '210987654321';
/** Addresses in descriptions of VPCs. Nodes use loopback addresses. */
export const CIDR = '10.0.0.0/16';
const GATEWAY_ID = 'igw-00000000000000001';

/**
 * The emulator has one account, and AWS lets no account share a subnet with itself. So a resource share that names this
 * account as a principal stands for that of another account, which then owns the subnet.
 */
export function subnetOwner({ declared, options: { accountId } }: Ec2Model, subnetId: string): string {
  const isShared = declaredOfType(declared, 'AWS::RAM::ResourceShare').some(
    ({ properties: { Principals, ResourceArns } }) =>
      includesText(Principals, accountId) &&
      isList(ResourceArns) &&
      ResourceArns.some((arn) => String(arn).endsWith(`:subnet/${subnetId}`)),
  );
  return isShared ? NETWORK_ACCOUNT : accountId;
}

export const vpcOwner = (model: Ec2Model, vpcId: string): string =>
  model.subnets.some((one) => one.vpcId === vpcId && subnetOwner(model, one.subnetId) === NETWORK_ACCOUNT)
    ? NETWORK_ACCOUNT
    : model.options.accountId;

/** The default subnets assign public addresses, and those of stacks do if their template says so. */
export const assignsPublicIps = ({ declared, options }: Ec2Model, subnetId: string): boolean =>
  options.zones.some((zone) => zone.subnetId === subnetId) ||
  declaredOfType(declared, 'AWS::EC2::Subnet').some(
    ({ physicalId, properties }) => physicalId === subnetId && String(properties.MapPublicIpOnLaunch) === 'true',
  );

/** The emulator knows a VPC only by its subnets. */
export const vpcIds = ({ subnets }: Ec2Model): string[] => [
  ...new Set([VPC_ID, ...subnets.flatMap(({ vpcId }) => vpcId ?? [])]),
];

const ROUTE_FIELDS = [
  'DestinationCidrBlock',
  'DestinationIpv6CidrBlock',
  'EgressOnlyInternetGatewayId',
  'GatewayId',
  'NatGatewayId',
  'NetworkInterfaceId',
  'TransitGatewayId',
  'VpcPeeringConnectionId',
] as const;
type RouteFields = Partial<Record<(typeof ROUTE_FIELDS)[number], string>>;

const fieldsOf = (properties: JsonObject): RouteFields =>
  Object.fromEntries(ROUTE_FIELDS.flatMap((name) => (name in properties ? [[name, String(properties[name])]] : [])));

interface Association {
  readonly RouteTableAssociationId: string;
  readonly SubnetId?: string;
}

/** Returns the main table of each VPC, and the tables of the stacks. Only the default VPC has a default route by itself. */
export function routeTables(model: Ec2Model) {
  const table = (RouteTableId: string, VpcId: string, routes: RouteFields[], associations: Association[]) => ({
    RouteTableId,
    VpcId,
    OwnerId: vpcOwner(model, VpcId),
    Routes: [
      { DestinationCidrBlock: CIDR, GatewayId: 'local', State: 'active', Origin: 'CreateRouteTable' },
      ...routes.map((route) => ({ ...route, State: 'active', Origin: 'CreateRoute' })),
    ],
    Associations: associations.map((one) => ({
      ...one,
      RouteTableId,
      Main: one.SubnetId === undefined,
      AssociationState: { State: 'associated' },
    })),
    PropagatingVgws: [],
    Tags: [],
  });
  const partsOf = (tableId: string, type: string) =>
    declaredOfType(model.declared, type).filter(({ properties }) => properties.RouteTableId === tableId);
  const toInternet = { DestinationCidrBlock: '0.0.0.0/0', GatewayId: GATEWAY_ID };
  return [
    ...vpcIds(model).map((id) =>
      table(id.replace('vpc', 'rtb'), id, id === VPC_ID ? [toInternet] : [], [
        { RouteTableAssociationId: id.replace('vpc', 'rtbassoc') },
      ]),
    ),
    ...declaredOfType(model.declared, 'AWS::EC2::RouteTable').map(({ physicalId, properties }) =>
      table(
        physicalId,
        String(properties.VpcId),
        partsOf(physicalId, 'AWS::EC2::Route').map((route) => fieldsOf(route.properties)),
        partsOf(physicalId, 'AWS::EC2::SubnetRouteTableAssociation').map((one) => ({
          RouteTableAssociationId: one.physicalId,
          SubnetId: String(one.properties.SubnetId),
        })),
      ),
    ),
  ];
}
