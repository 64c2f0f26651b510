/** Answers the lookups of a CDK app that `cdk.context.json` does not contain, as the emulator would. Pure. */
import { UserError } from '@synkti/core/text/user-error';
import { attributeOf, generatedValue, idOf } from '@synkti/emulator';

/** A lookup in the manifest of a cloud assembly. */
export interface Lookup {
  readonly key: string;
  readonly provider: string;
  readonly props: Readonly<Record<string, unknown>>;
}

export const zonesOf = (region: string): string[] => ['a', 'b', 'c'].map((letter) => region + letter);

/** @param parameters values of SSM parameters. @throws UserError for a lookup that only the user can answer */
export function answerTo({ key, provider, props }: Lookup, parameters: Readonly<Record<string, string>>): unknown {
  const region = String(props.region);
  const stack = { name: 'Lookup', id: '', region, accountId: String(props.account) };
  const arn = (kind: string): string =>
    `arn:aws:elasticloadbalancing:${region}:${stack.accountId}:${kind}/app/shared/${idOf(kind, key)}`;
  const securityGroupIds = [idOf('SecurityGroupId', key)];
  switch (provider) {
    case 'availability-zones':
    case 'endpoint-service-availability-zones':
      return zonesOf(region);
    case 'ami':
      return idOf('ImageId', key);
    case 'ssm': {
      const name = String(props.parameterName);
      return parameters[name] ?? generatedValue(name, 'String', stack);
    }
    case 'vpc-provider':
      return network(key, props, region);
    case 'hosted-zone':
      return { Id: `/hostedzone/Z${idOf('', key).toUpperCase()}`, Name: `${props.domainName}.` };
    case 'security-group':
      return { securityGroupId: props.securityGroupId ?? securityGroupIds[0], allowAllOutbound: true };
    case 'load-balancer':
      return {
        loadBalancerArn: props.loadBalancerArn ?? arn('loadbalancer'),
        loadBalancerCanonicalHostedZoneId: 'Z32O12XQLNTSW2',
        loadBalancerDnsName: `shared.${region}.elb.amazonaws.com`,
        vpcId: idOf('VpcId', key),
        securityGroupIds,
        ipAddressType: 'ipv4',
      };
    case 'load-balancer-listener':
      return {
        listenerArn: props.listenerArn ?? `${arn('listener')}/${idOf('', `${key} listener`)}`,
        listenerPort: props.listenerPort ?? 80,
        securityGroupIds,
      };
    case 'key-provider':
      return { keyId: '1234abcd-12ab-34cd-56ef-1234567890ab' };
    case 'cc-api-provider': {
      const type = String(props.typeName);
      const physicalId = String(props.exactIdentifier ?? 'found');
      const resource = { logicalId: 'Lookup', type, properties: {}, physicalId };
      const names = Array.isArray(props.propertiesToReturn) ? props.propertiesToReturn.map(String) : [];
      return [Object.fromEntries(names.map((name) => [name, attributeOf(resource, name, stack)]))];
    }
    default:
      throw new UserError(
        `The app looks up ${key}, but cdk.context.json has no value for it. Run "cdk synth" once with access to AWS, which writes the file.`,
      );
  }
}

/** A network with the subnets that the CDK creates by default. A default VPC has only public subnets. */
function network(key: string, props: Lookup['props'], region: string) {
  const filter = (props.filter ?? {}) as Readonly<Record<string, string>>;
  const kinds = filter.isDefault === 'true' ? ['Public'] : ['Public', 'Private', 'Isolated'];
  return {
    vpcId: filter['vpc-id'] ?? idOf('VpcId', key),
    vpcCidrBlock: '10.0.0.0/16',
    ownerAccountId: props.account,
    availabilityZones: [],
    subnetGroups: kinds.map((name, i) => ({
      name,
      type: name,
      subnets: zonesOf(region).map((availabilityZone, zone) => ({
        subnetId: idOf('SubnetId', `${key} ${name} ${availabilityZone}`),
        cidr: `10.0.${16 * i + zone}.0/24`,
        availabilityZone,
        routeTableId: idOf('RouteTableId', `${key} ${name} ${availabilityZone}`),
      })),
    })),
  };
}
