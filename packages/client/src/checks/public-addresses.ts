/**
 * Finds the subnets in which nodes cannot reach AWS. An internet gateway serves only instances with a public IPv4 address,
 * and a subnet assigns those only with `MapPublicIpOnLaunch`. Nodes of the emulator reach it anyway, so this reads the
 * resources. Whatever they do not show counts as reachable. Pure.
 */

export interface NetworkResource {
  /** The ID by which others refer to it: the logical one in a template, and the physical one after a deployment. */
  readonly id: string;
  readonly name: string;
  readonly type: string;
  readonly properties: Readonly<Record<string, unknown>>;
}

export const NO_ADDRESS_FIX =
  'Set mapPublicIpOnLaunch: true in the subnetConfiguration of the VPC, or use private subnets with a NAT gateway.';

export const noAddressText = (subnets: readonly string[]): string =>
  `Nodes get no public IPv4 address in ${subnets.join(', ')}, so they cannot reach AWS through the internet gateway, and would not boot.`;

const textOf = (value: unknown): string => JSON.stringify(value ?? '');

/** Returns the names of those subnets. */
export function subnetsWithoutAddress(resources: readonly NetworkResource[]): string[] {
  const of = (type: string) => resources.filter((one) => one.type === `AWS::${type}`);
  const hasEndpoint = of('EC2::VPCEndpoint').some(({ properties }) => /\.ec2\b/.test(textOf(properties.ServiceName)));
  if (hasEndpoint || of('EC2::LaunchTemplate').some(hasOwnWayOut)) return [];
  const specs = of('SSM::Parameter')
    .map(({ properties }) => textOf(properties.Value))
    .filter((text) => text.includes('templateId'));
  const tables = of('EC2::Route')
    .filter(({ properties }) => properties.DestinationCidrBlock === '0.0.0.0/0')
    .filter(({ properties }) => of('EC2::InternetGateway').some(({ id }) => textOf(properties.GatewayId).includes(id)))
    .map(({ properties }) => textOf(properties.RouteTableId));
  const routed = of('EC2::SubnetRouteTableAssociation')
    .filter(({ properties }) => tables.includes(textOf(properties.RouteTableId)))
    .map(({ properties }) => textOf(properties.SubnetId));
  // The name of an import from another stack contains the logical ID too.
  const isIn = (texts: readonly string[], id: string): boolean => texts.some((text) => text.includes(id));
  return of('EC2::Subnet')
    .filter(
      ({ id, properties }) =>
        String(properties.MapPublicIpOnLaunch ?? false) === 'false' && isIn(routed, id) && isIn(specs, id),
    )
    .map(({ name }) => name);
}

/** Checks for a proxy (lib/node/user-data.ts), or an address that the app has added to the launch template. */
function hasOwnWayOut({ properties }: NetworkResource): boolean {
  const { UserData } = (properties.LaunchTemplateData ?? {}) as { readonly UserData?: unknown };
  const script = typeof UserData === 'string' ? Buffer.from(UserData, 'base64').toString() : textOf(UserData);
  return /https_proxy/i.test(script) || /"AssociatePublicIpAddress":"?true/.test(textOf(properties));
}
