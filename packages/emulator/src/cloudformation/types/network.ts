/** Subnets and launch templates. They are real, because nodes are launched with them. */
import {
  CreateLaunchTemplateCommand,
  CreateLaunchTemplateVersionCommand,
  DeleteLaunchTemplateCommand,
  type RequestLaunchTemplateData,
  type TagSpecification,
} from '@aws-sdk/client-ec2';
import { DeployError } from '../errors.ts';
import { idOf } from '../forms.ts';
import { type Call, known, type Made, type ResourceTypes } from '../resource-type.ts';

export const NETWORK: ResourceTypes = {
  'AWS::EC2::Subnet': {
    name: ['', 255],
    put: ({ props, context, logicalId, name, before }) => {
      if (before !== null) return before;
      const zone = props.text('AvailabilityZone');
      const zones = context.cloud.zones();
      const found = zone === undefined ? zones[0] : zones.find((one) => one === zone);
      if (found === undefined) {
        throw new DeployError(
          'RESOURCE',
          `${logicalId} is in the zone ${zone}, but the emulator has ${zones.join(', ')}. Start it with the template's zones.`,
          logicalId,
        );
      }
      const physicalId = idOf('Subnet', name);
      context.cloud.addSubnet(physicalId, found, {
        vpcId: props.text('VpcId'),
        cidr: props.text('CidrBlock'),
        stackName: context.stack.name,
      });
      const { Ipv6CidrBlock } = props.all;
      const attributes = {
        AvailabilityZone: found,
        Ipv6CidrBlocks: Ipv6CidrBlock === undefined ? [] : [Ipv6CidrBlock],
      };
      return { physicalId, attributes };
    },
    remove: ({ physicalId }, { cloud }) => cloud.removeSubnet(physicalId),
  },

  'AWS::EC2::LaunchTemplate': {
    name: ['LaunchTemplateName', 128],
    put: async (call): Promise<Partial<Made>> => {
      const { props, context, name, before } = call;
      const VersionDescription = props.text('VersionDescription');
      const LaunchTemplateData = dataOf(call);
      if (before === null) {
        const TagSpecifications = (props.json('TagSpecifications') ?? []) as unknown as TagSpecification[];
        const { LaunchTemplate } = await context.clients.ec2.send(
          new CreateLaunchTemplateCommand({
            LaunchTemplateName: name,
            LaunchTemplateData,
            TagSpecifications,
            VersionDescription,
          }),
        );
        const physicalId = known(LaunchTemplate?.LaunchTemplateId, 'launch template');
        return { physicalId, attributes: { LatestVersionNumber: '1', DefaultVersionNumber: '1' } };
      }
      const LaunchTemplateId = before.physicalId;
      const { LaunchTemplateVersion } = await context.clients.ec2.send(
        new CreateLaunchTemplateVersionCommand({ LaunchTemplateId, LaunchTemplateData, VersionDescription }),
      );
      const latest = known(LaunchTemplateVersion?.VersionNumber, 'version of the launch template');
      return { attributes: { ...before.attributes, LatestVersionNumber: String(latest) } };
    },
    remove: ({ physicalId }, { clients }) =>
      clients.ec2.send(new DeleteLaunchTemplateCommand({ LaunchTemplateId: physicalId })).catch((error: Error) => {
        // CloudFormation treats a resource that is already gone as deleted.
        if (!error.name.endsWith('NotFound')) throw error;
      }),
  },
};

/** CloudFormation uses the API's names, so the data needs no conversion. */
function dataOf({ props, logicalId, type, context }: Call): RequestLaunchTemplateData {
  const data = props.struct('LaunchTemplateData');
  const userData = data.text('UserData');
  if (userData !== undefined) {
    const tags = JSON.stringify(data.all.TagSpecifications ?? []);
    const text = Buffer.from(userData, 'base64').toString('utf8');
    context.hooks.checkUserData?.(text, { name: `${logicalId} (${type})`, tags });
  }
  return data.all as RequestLaunchTemplateData;
}
