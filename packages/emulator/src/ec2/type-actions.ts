import {
  DescribeInstanceTypeOfferingsCommand,
  DescribeInstanceTypesCommand,
  GetInstanceTypesFromInstanceRequirementsCommand,
  type InstanceRequirementsRequest,
  type InstanceTypeInfo,
} from '@aws-sdk/client-ec2';
import { action, type Output, oneOf, pick, supported } from '../wire/action.ts';
import { AwsError, missingParameter } from '../wire/error.ts';
import type { QueryAction } from '../wire/query-service.ts';
import type { Ec2Host } from './host.ts';
import { FREE_TYPES, regionLacks } from './model/account.ts';
import { CATALOGUE, fits, MEMORY_MIB, type TypeInfo } from './model/catalogue.ts';
import { named, page } from './model/describe.ts';
import type { Pool } from './model/types.ts';

/** EC2's limit. */
const MAX_NAMES = 100;

/** Instance types of the emulator's pools, with their attributes from the catalogue. */
export function typeActions({ model }: Ec2Host): [string, QueryAction][] {
  const pools = (): Pool[] =>
    [...model.pools.values()].filter(({ options }) => !regionLacks(model, options.instanceType));
  const known = (): TypeInfo[] =>
    [...new Set(pools().map(({ options }) => options.instanceType))]
      .sort()
      .flatMap((name) => CATALOGUE.get(name) ?? []);
  return [
    action(GetInstanceTypesFromInstanceRequirementsCommand, (input) => {
      const { ArchitectureTypes = [], VirtualizationTypes = [] } = input;
      if (ArchitectureTypes.length === 0) throw missingParameter('ArchitectureType');
      if (VirtualizationTypes.length === 0) throw missingParameter('VirtualizationType');
      const architectures: readonly string[] = VirtualizationTypes.includes('hvm') ? ArchitectureTypes : [];
      const wanted = requirementsIn(input.InstanceRequirements);
      const found = known().filter((info) => architectures.includes(info.architecture) && fits(info, wanted));
      const { items, NextToken } = page(found, input, { fewest: 1 });
      return { InstanceTypes: items.map(({ instanceType }) => ({ InstanceType: instanceType })), NextToken };
    }),
    action(DescribeInstanceTypesCommand, (input) => {
      const { InstanceTypes: names = [] } = input;
      if (names.length > MAX_NAMES) {
        throw new AwsError('InvalidParameterValue', `At most ${MAX_NAMES} instance types can be named at once.`);
      }
      const found = named(known(), names, 'instanceType', [
        'InvalidInstanceType',
        'The following supplied instance types do not exist: [?]',
      ]);
      const { items, NextToken } = page(found, input, {
        fields: {
          'instance-type': ({ instanceType }) => [instanceType],
          'free-tier-eligible': ({ instanceType }) => [String(FREE_TYPES.includes(instanceType))],
          'current-generation': ({ current }) => [String(current)],
          'processor-info.supported-architecture': ({ architecture }) => [architecture],
        },
      });
      return { InstanceTypes: items.map(typeOutput), NextToken };
    }),
    action(DescribeInstanceTypeOfferingsCommand, (input) => {
      const LocationType = supported(input, 'LocationType', ['region', 'availability-zone']) ?? 'region';
      const places = pools().map(
        ({ options }) => `${options.instanceType} ${LocationType === 'region' ? model.options.region : options.zone}`,
      );
      const rows = [...new Set(places)].sort().map((place) => {
        const [InstanceType = '', Location = ''] = place.split(' ');
        return { InstanceType, LocationType, Location };
      });
      const { items, NextToken } = page(rows, input, {
        fields: { 'instance-type': (row) => [row.InstanceType], location: ({ Location }) => [Location] },
      });
      return { InstanceTypeOfferings: items, NextToken };
    }),
  ];
}

const RANGES = ['VCpuCount', 'MemoryMiB', 'MemoryGiBPerVCpu', 'AcceleratorCount', 'AcceleratorTotalMemoryMiB'] as const;

/** Returns the requirements that the catalogue can evaluate. */
function requirementsIn(wanted: InstanceRequirementsRequest | undefined): InstanceRequirementsRequest {
  if (wanted?.VCpuCount?.Min === undefined) throw missingParameter('InstanceRequirements.VCpuCount');
  if (wanted.MemoryMiB?.Min === undefined) throw missingParameter('InstanceRequirements.MemoryMiB');
  if (wanted.ExcludedInstanceTypes !== undefined && wanted.AllowedInstanceTypes !== undefined) {
    throw new AwsError('InvalidParameterCombination', 'Specify either allowed or excluded instance types, not both.');
  }
  for (const name of RANGES) {
    const { Min = 0, Max = Number.POSITIVE_INFINITY } = wanted[name] ?? {};
    if (Min > Max) {
      throw new AwsError('InvalidParameterValue', `The maximum of InstanceRequirements.${name} is below its minimum`);
    }
  }
  // The catalogue has no bare-metal types.
  supported(wanted, 'BareMetal', ['included', 'excluded']);
  oneOf(wanted, 'BurstablePerformance', ['included', 'required', 'excluded']);
  return {
    ...pick(wanted, ...RANGES, 'AcceleratorTypes', 'AcceleratorManufacturers', 'AcceleratorNames', 'CpuManufacturers'),
    ...pick(wanted, 'InstanceGenerations', 'BurstablePerformance', 'ExcludedInstanceTypes', 'AllowedInstanceTypes'),
  };
}

/** The catalogue uses the names of requirements. Descriptions use the manufacturer's spelling. */
function typeOutput({ accelerator, ...info }: TypeInfo): Output<InstanceTypeInfo> {
  const device = accelerator && {
    Name: accelerator.name.toUpperCase(),
    Manufacturer: MAKERS[accelerator.manufacturer],
    Count: accelerator.count,
  };
  return {
    InstanceType: info.instanceType,
    CurrentGeneration: info.current,
    FreeTierEligible: FREE_TYPES.includes(info.instanceType),
    SupportedUsageClasses: ['on-demand', 'spot'],
    SupportedVirtualizationTypes: ['hvm'],
    BareMetal: false,
    ProcessorInfo: { SupportedArchitectures: [info.architecture] },
    VCpuInfo: { DefaultVCpus: info.vCpus },
    MemoryInfo: { SizeInMiB: info.memoryMiB },
    BurstablePerformanceSupported: info.burstable,
    GpuInfo:
      accelerator?.kind === 'gpu'
        ? { Gpus: [device ?? {}], TotalGpuMemoryInMiB: accelerator.count * (MEMORY_MIB[accelerator.name] ?? 0) }
        : null,
    InferenceAcceleratorInfo: accelerator?.kind === 'inference' ? { Accelerators: [device ?? {}] } : null,
  };
}

const MAKERS = { nvidia: 'NVIDIA', amd: 'AMD', 'amazon-web-services': 'AWS' } as const;
