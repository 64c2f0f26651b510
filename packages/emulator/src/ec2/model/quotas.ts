/**
 * The vCPU quotas of an account. Each group of instance families has one quota for spot and another for on-demand.
 *
 * @see https://docs.aws.amazon.com/ec2/latest/instancetypes/ec2-instance-quotas.html
 */
import { CATALOGUE } from './catalogue.ts';
import type { CapacityType, Ec2Model, VCpuQuotas } from './types.ts';

/** By default, an account has 5 vCPUs of each capacity type for the standard families, and none for the others. */
export const NEW_ACCOUNT: Readonly<Record<CapacityType, VCpuQuotas>> = {
  spot: { standard: 5, other: 0 },
  'on-demand': { standard: 5, other: 0 },
};

export const QUOTA_CODE: Readonly<Record<CapacityType, string>> = {
  spot: 'MaxSpotInstanceCountExceeded',
  'on-demand': 'VcpuLimitExceeded',
};

/** Sets the quota of the standard families. Null removes it. Instances that exceed a lowered quota keep running. */
export function setQuota(model: Ec2Model, capacityType: CapacityType, vCpus: number | null): void {
  model.quotas[capacityType] = { ...model.quotas[capacityType], standard: vCpus };
}

/** The families that start with A, C, D, H, I, M, R, T, or Z are standard, except for DL, HPC, Inf, Mac, and Trn. */
function groupOf(instanceType: string): string {
  const special = /^(dl|hpc|inf|mac|trn)/.exec(instanceType)?.[0];
  if (special !== undefined) return special;
  if (instanceType.startsWith('vt')) return 'g';
  return /^[acdhimrtz]/.test(instanceType) ? 'standard' : instanceType.charAt(0);
}

/** A type that the catalogue lacks has four vCPUs for each `xlarge` of its name, and otherwise two. */
export function vCpusOf(instanceType: string): number {
  const multiple = /\.(\d*)xlarge$/.exec(instanceType)?.[1];
  return (
    CATALOGUE.get(instanceType)?.vCpus ?? (multiple === undefined ? 2 : 4 * Number(multiple === '' ? 1 : multiple))
  );
}

/** Returns the quota that applies to a type, in vCPUs, or null if there is none. */
export const quotaOf = (model: Ec2Model, instanceType: string, capacityType: CapacityType): number | null =>
  model.quotas[capacityType][groupOf(instanceType) === 'standard' ? 'standard' : 'other'];

/** Returns how many further instances of a type the quota allows. Only pending and running instances use it. */
export function quotaRoom(model: Ec2Model, instanceType: string, capacityType: CapacityType): number {
  const group = groupOf(instanceType);
  let free = quotaOf(model, instanceType, capacityType);
  if (free === null) return Number.POSITIVE_INFINITY;
  for (const { record } of model.instances.values()) {
    const isActive = record.state === 'pending' || record.state === 'running';
    if (isActive && record.lifecycle === capacityType && groupOf(record.instanceType) === group) {
      free -= vCpusOf(record.instanceType);
    }
  }
  return Math.max(0, Math.floor(free / vCpusOf(instanceType)));
}
