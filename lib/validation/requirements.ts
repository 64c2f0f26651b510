/** Finds requirements that no instance type meets, or that do not fit the workloads. */
import { aws_ec2 as ec2, type Size, Token } from 'aws-cdk-lib';
import { type InstanceRequirements, makerOf, makersOf, requireGpu } from '../instance-requirements.ts';

/** Maximum GiB per vCPU over all types, such as x2iedn. */
const MAX_MEMORY = 32;
/** Minimum GiB per vCPU of types that are not burstable, such as c4. */
const MIN_MEMORY = 1.875;
const MAX_TYPES = 20;

/** @param gpus number of GPUs that the workload with the most GPUs requires */
export function* requirementProblems(requirements: InstanceRequirements, gpus: number): Generator<string> {
  const { vCpuMin, vCpuMax, memoryMin, memoryMax, maxTypes } = requirements;
  const burstable = requirements.burstablePerformance ?? ec2.BurstablePerformance.EXCLUDED;
  yield* rangeProblems('vCpu', vCpuMin, vCpuMax, 1);
  yield* rangeProblems('acceleratorCount', requirements.acceleratorCountMin, requirements.acceleratorCountMax, 0);
  const [least, most] = [mebibytes(memoryMin), mebibytes(memoryMax)];
  if (least !== undefined && most !== undefined && most < least) {
    yield `memoryMin is ${gib(least)}, but memoryMax is ${gib(most)}. Raise memoryMax, or lower memoryMin.`;
  }
  if (least !== undefined && vCpuMax !== undefined && least > vCpuMax * MAX_MEMORY * 1024) {
    yield `No instance type has ${gib(least)} of memory and at most ${vCpuMax} vCPUs. Raise vCpuMax, or lower memoryMin.`;
  }
  const burstsOnly = burstable !== ec2.BurstablePerformance.EXCLUDED;
  if (most !== undefined && !burstsOnly && most < vCpuMin * MIN_MEMORY * 1024) {
    yield `No instance type without burstable performance has ${vCpuMin} vCPUs and at most ${gib(most)} of memory. Raise memoryMax, or lower vCpuMin.`;
  }
  if (maxTypes !== undefined && !(Number.isInteger(maxTypes) && maxTypes >= 1 && maxTypes <= MAX_TYPES)) {
    yield `maxTypes is ${maxTypes}. Use a whole number from 1 to ${MAX_TYPES}.`;
  }
  yield* excludedProblems(requirements.excludedInstanceTypes ?? []);
  yield* acceleratorProblems(requirements, gpus);
}

function* rangeProblems(name: string, min: number | undefined, max: number | undefined, least: number) {
  for (const [which, value] of [
    ['Min', min],
    ['Max', max],
  ] as const) {
    if (value !== undefined && !(Number.isInteger(value) && value >= least)) {
      yield `${name}${which} is ${value}. Use a whole number of at least ${least}.`;
    }
  }
  if (min !== undefined && max !== undefined && max < min) {
    yield `${name}Min is ${min}, but ${name}Max is ${max}. Raise ${name}Max, or lower ${name}Min.`;
  }
}

function* excludedProblems(excluded: readonly string[]): Generator<string> {
  for (const pattern of excluded) {
    if (!/^[a-zA-Z0-9.*-]{1,30}$/.test(pattern)) {
      yield `excludedInstanceTypes contains "${pattern}". Use a type such as m5.large, or a pattern such as c5*.`;
    } else if (/^\*+(\.\*+)?$/.test(pattern)) {
      yield `excludedInstanceTypes contains "${pattern}", which excludes all types. Exclude fewer types.`;
    }
  }
}

function* acceleratorProblems(requirements: InstanceRequirements, gpus: number): Generator<string> {
  const { acceleratorCountMin = 0, acceleratorCountMax, acceleratorManufacturers, acceleratorNames } = requirements;
  const isNamed = acceleratorManufacturers !== undefined || acceleratorNames !== undefined;
  if (isNamed && acceleratorCountMin === 0) {
    yield 'The accelerators have a name or manufacturer, but acceleratorCountMin is 0. Set it to at least 1, or remove the names and manufacturers.';
  } else if (acceleratorManufacturers !== undefined && acceleratorNames !== undefined) {
    const stray = acceleratorNames.find((name) => !acceleratorManufacturers.includes(makerOf(name)));
    if (stray !== undefined) {
      yield `acceleratorNames contains ${stray}, but no manufacturer in acceleratorManufacturers (${acceleratorManufacturers.join(', ')}) makes it. Add the manufacturer, or remove the name.`;
    }
  }
  if (acceleratorCountMin > 0 && requirements.burstablePerformance === ec2.BurstablePerformance.REQUIRED) {
    yield 'No burstable type has accelerators. Remove burstablePerformance or acceleratorCountMin.';
  }
  if (gpus === 0) return;
  if (acceleratorCountMin < gpus) {
    yield `A workload requires ${gpus} GPUs on its node. Set acceleratorCountMin${acceleratorCountMax !== undefined && acceleratorCountMax < gpus ? ' and acceleratorCountMax' : ''} to at least ${gpus}.`;
  } else if (!requireGpu(requirements)) {
    yield `A workload requires NVIDIA GPUs, but the requirements allow accelerators of ${makersOf(requirements).join(', ')}. Allow only AcceleratorManufacturer.NVIDIA.`;
  }
}

const mebibytes = (size: Size | undefined): number | undefined =>
  size === undefined || Token.isUnresolved(size) ? undefined : size.toMebibytes({});
const gib = (value: number): string => `${value / 1024} GiB`;
