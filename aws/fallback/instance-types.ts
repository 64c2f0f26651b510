import {
  type _InstanceType,
  type AcceleratorManufacturer,
  type AcceleratorName,
  type AcceleratorType,
  type CpuManufacturer,
  DescribeInstanceTypeOfferingsCommand,
  DescribeInstanceTypesCommand,
  type EC2Client,
  GetInstanceTypesFromInstanceRequirementsCommand,
  type InstanceGeneration,
  type InstanceRequirementsRequest,
  type InstanceTypeInfo,
} from '@aws-sdk/client-ec2';
import type { CandidateType, Range, TypeRequirements } from '@synkti/core/sizes/allowed-types';
import { sumOf } from '@synkti/core/sum';
import type { SendOptions } from '../calls.ts';
import { allOf } from '../pages.ts';

/** The limit for named types in a DescribeInstanceTypes call. */
const TYPES_AT_ONCE = 100;
const MaxResults = 1_000;

/**
 * Finds the instance types that meet the requirements, with the facts that the selection needs. EC2's response does not
 * consider capacity, prices, or zones.
 *
 * @see https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_GetInstanceTypesFromInstanceRequirements.html
 */
export async function findInstanceTypes(
  client: EC2Client,
  wanted: TypeRequirements,
  options: SendOptions,
): Promise<readonly CandidateType[]> {
  const [fitting, offered] = await Promise.all([
    allOf(
      (NextToken) =>
        client.send(
          new GetInstanceTypesFromInstanceRequirementsCommand({
            ArchitectureTypes: [wanted.architecture],
            VirtualizationTypes: ['hvm'],
            InstanceRequirements: requirements(wanted),
            MaxResults,
            NextToken,
          }),
          options,
        ),
      ({ InstanceTypes = [] }) => InstanceTypes.flatMap(({ InstanceType }) => InstanceType ?? []),
    ),
    allOf(
      (NextToken) =>
        client.send(
          new DescribeInstanceTypeOfferingsCommand({
            LocationType: 'availability-zone',
            Filters: [{ Name: 'location', Values: [...wanted.zones] }],
            MaxResults,
            NextToken,
          }),
          options,
        ),
      ({ InstanceTypeOfferings = [] }) => InstanceTypeOfferings,
    ),
  ]);
  const zones = new Map<string, string[]>();
  for (const { InstanceType, Location } of offered) {
    if (InstanceType === undefined || Location === undefined) continue;
    zones.set(InstanceType, [...(zones.get(InstanceType) ?? []), Location]);
  }
  const facts: CandidateType[] = [];
  for (let from = 0; from < fitting.length; from += TYPES_AT_ONCE) {
    const InstanceTypes = fitting.slice(from, from + TYPES_AT_ONCE) as _InstanceType[];
    const answer = await client.send(new DescribeInstanceTypesCommand({ InstanceTypes }), options);
    for (const info of answer.InstanceTypes ?? []) facts.push(...factsOf(info, zones));
  }
  return facts;
}

function requirements(wanted: TypeRequirements): InstanceRequirementsRequest {
  return {
    VCpuCount: between(wanted.vCpus),
    MemoryMiB: between(wanted.memoryMiB),
    AcceleratorCount: accelerators(wanted.accelerators),
    AcceleratorTotalMemoryMiB: wanted.acceleratorMemoryMiB === 0 ? undefined : { Min: wanted.acceleratorMemoryMiB },
    AcceleratorTypes: some(wanted.acceleratorTypes as readonly AcceleratorType[]),
    AcceleratorManufacturers: some(wanted.acceleratorManufacturers as readonly AcceleratorManufacturer[]),
    AcceleratorNames: some(wanted.acceleratorNames as readonly AcceleratorName[]),
    CpuManufacturers: some(wanted.cpuManufacturers as readonly CpuManufacturer[]),
    InstanceGenerations: some(wanted.generations as readonly InstanceGeneration[]),
    BurstablePerformance: wanted.burstable,
    ExcludedInstanceTypes: some(wanted.excluded),
  };
}

const between = ({ min, max }: Range) => ({ Min: min, ...(max === null ? {} : { Max: max }) });
/** EC2 interprets a maximum of 0 as "no accelerators" only if there is no minimum. */
const accelerators = ({ min, max }: Range) => ({
  ...(min === 0 ? {} : { Min: min }),
  ...(max === null ? {} : { Max: max }),
});
const some = <T>(values: readonly T[]): T[] | undefined => (values.length === 0 ? undefined : [...values]);

function factsOf(info: InstanceTypeInfo, zones: ReadonlyMap<string, readonly string[]>): readonly CandidateType[] {
  const { InstanceType, VCpuInfo, MemoryInfo } = info;
  const vCpus = VCpuInfo?.DefaultVCpus;
  const memoryMiB = MemoryInfo?.SizeInMiB;
  if (InstanceType === undefined || vCpus === undefined || memoryMiB === undefined) return [];
  const devices = [
    ...(info.GpuInfo?.Gpus ?? []),
    ...(info.FpgaInfo?.Fpgas ?? []),
    ...(info.InferenceAcceleratorInfo?.Accelerators ?? []),
  ];
  return [
    {
      instanceType: InstanceType,
      vCpus,
      memoryMiB,
      accelerators: sumOf(devices, ({ Count }) => Count ?? 0),
      gpuMemoryMiB: info.GpuInfo?.TotalGpuMemoryInMiB,
      spot: (info.SupportedUsageClasses ?? []).includes('spot'),
      zones: zones.get(InstanceType) ?? [],
    },
  ];
}
