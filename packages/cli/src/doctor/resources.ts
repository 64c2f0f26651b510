/** Finds in the templates of an app what the settings of an account can affect. Pure. */

import { subnetsWithoutAddress } from '@synkti/client/checks';
import type { PlannedNetwork } from '@synkti/client/doctor';
import type { StackSource } from '@synkti/rehearsal/app';
import { z } from 'zod';

const templateForm = z.object({
  Resources: z
    .record(z.string(), z.object({ Type: z.string(), Properties: z.record(z.string(), z.unknown()).default({}) }))
    .default({}),
});

const allResources = (stacks: readonly StackSource[]) =>
  stacks.flatMap(({ template }) =>
    Object.entries(templateForm.parse(template).Resources).map(([id, { Type, Properties }]) => ({
      id,
      name: id,
      type: Type,
      properties: Properties,
    })),
  );

const resourcesOf = (stacks: readonly StackSource[], type: string) =>
  allResources(stacks).flatMap((one) => (one.type === type ? [{ ...one, text: JSON.stringify(one.properties) }] : []));

export function networkOf(stacks: readonly StackSource[], subnetIds: readonly string[]): PlannedNetwork {
  const vpcs = stacks
    .map((stack) => ({ stack: stack.name, count: resourcesOf([stack], 'AWS::EC2::VPC').length }))
    .filter(({ count }) => count > 0);
  return {
    vpcs,
    subnetIds,
    internet: vpcs.length === 0 || subnetIds.length > 0 ? 'unknown' : internetOf(stacks),
    balancerZones: balancerZonesOf(stacks),
    stranded: subnetsWithoutAddress(allResources(stacks)),
    hasExclusion: resourcesOf(stacks, 'AWS::EC2::VPCBlockPublicAccessExclusion').length > 0,
  };
}

function balancerZonesOf(stacks: readonly StackSource[]): string[] {
  const balancers = resourcesOf(stacks, 'AWS::ElasticLoadBalancingV2::LoadBalancer');
  const zones = resourcesOf(stacks, 'AWS::EC2::Subnet')
    .filter(({ id }) => balancers.some(({ text }) => text.includes(id)))
    .map(({ properties }) => properties.AvailabilityZone);
  return [...new Set(zones.filter((zone) => typeof zone === 'string'))];
}

function internetOf(stacks: readonly StackSource[]): PlannedNetwork['internet'] {
  const of = (type: string) => resourcesOf(stacks, type);
  if (of('AWS::EC2::InternetGateway').length === 0) return 'none';
  // The spec names the subnets of the nodes. The name of an import from another stack contains the logical ID too.
  const hasPublicNodes = of('AWS::EC2::Subnet').some(
    ({ id, properties }) =>
      properties.MapPublicIpOnLaunch === true && of('AWS::SSM::Parameter').some(({ text }) => text.includes(id)),
  );
  const hasPublicBalancer = of('AWS::ElasticLoadBalancingV2::LoadBalancer').some(
    ({ properties }) => properties.Scheme !== 'internal',
  );
  return hasPublicNodes || hasPublicBalancer || of('AWS::EC2::NatGateway').length === 0 ? 'public' : 'nat';
}

/** True if a cluster lacks `machine.volumeKey`. Its launch template is the one with Synkti's tag. */
export const usesDefaultKey = (stack: StackSource): boolean =>
  resourcesOf([stack], 'AWS::EC2::LaunchTemplate').some(
    ({ text }) => text.includes('"synkti:cluster"') && !text.includes('"KmsKeyId"'),
  );
