import { FORMAT } from '../formats.ts';
import type { Result } from '../result.ts';
import { type Field, Problem, read } from './field.ts';
import { rememberDigest } from './revision.ts';
import { LAUNCH, type LaunchSpec, POOL, type PoolSpec, type ScalingSpec, SPEC, type Spec } from './spec.ts';
import type { WorkloadSpec } from './workloads.ts';

/**
 * Reads a spec. If the spec is invalid, the problem is one sentence that names the field, because people write specs,
 * too.
 */
export const parseSpec = (text: string): Result<Spec> => read('spec', text, specIn);

function specIn(field: Field): Spec {
  const format = field.format(FORMAT.spec);
  const spec = { format, ...field.fields(SPEC), launch: launch(field.at('launch')) };
  const { workloads, scaling } = spec;
  rememberDigest(workloads, field.at('workloads').json ?? []);
  checkWorkloads(workloads);
  if (scaling !== undefined) checkScaling(scaling, workloads);
  return spec;
}

function checkWorkloads(workloads: readonly WorkloadSpec[]): void {
  if (new Set(workloads.map(({ name }) => name)).size !== workloads.length) {
    throw new Problem('spec.workloads: two workloads have the same name. Give each a unique name.');
  }
  const [tasks, other] = workloads.filter(({ kind }) => kind === 'tasks');
  if (other !== undefined) {
    throw new Problem('spec.workloads: only one workload can be of kind tasks, because a cluster has one queue.');
  }
  const replicated = workloads.find((w) => w.kind !== 'tasks' && w.replicas !== undefined);
  // All nodes that place replicas must know the same free memory of each node.
  if (replicated !== undefined && tasks?.memoryMiB === null) {
    throw new Problem(`spec.workloads: set memoryMiB of ${tasks.name}, because ${replicated.name} has replicas.`);
  }
}

function checkScaling({ targets }: ScalingSpec, workloads: readonly WorkloadSpec[]): void {
  if (new Set(targets.map(({ metric }) => metric)).size < targets.length) {
    throw new Problem('spec.scaling.targets: two targets use the same metric. Remove one of them.');
  }
  if (targets.some(({ metric }) => metric === 'tasks') && workloads.every(({ kind }) => kind !== 'tasks')) {
    throw new Problem('spec.scaling.targets: the metric tasks needs a workload of kind tasks.');
  }
}

function launch(field: Field): LaunchSpec {
  const found = field.fields(LAUNCH);
  // No launch could make the room, so tasks that reserve disk would wait forever.
  if (found.maxTaskDiskGiB !== undefined && found.rootVolume === undefined) {
    throw new Problem(`${field.name} has maxTaskDiskGiB, but no rootVolume. Set both or neither.`);
  }
  return { ...found, pools: field.at('instanceTypes').absent ? pools(field.at('pools')) : everyPool(field) };
}

const pools = (field: Field): readonly PoolSpec[] =>
  consistent(
    field.name,
    field.list(1, MAX_POOLS).map((one) => one.fields(POOL)),
  );

/** The short form: every instance type in every subnet. */
function everyPool(field: Field): readonly PoolSpec[] {
  if (!field.at('pools').absent) {
    throw new Problem(`${field.name} has both pools and instanceTypes. Remove one of them.`);
  }
  const { instanceType, ...place } = POOL;
  const types = field.at('instanceTypes').list(1, MAX_POOLS).map(instanceType);
  const places = field
    .at('subnets')
    .list(1, 100)
    .map((one) => one.fields(place));
  if (types.length * places.length > MAX_POOLS) {
    throw new Problem(
      `${field.name}: the instance types and subnets form more than ${MAX_POOLS} pools. Remove some of them.`,
    );
  }
  const every = places.flatMap((one) => types.map((type) => ({ instanceType: type, ...one })));
  return consistent(field.name, every);
}

const MAX_POOLS = 300;

/** A fleet cannot have two subnets in the same zone. */
function consistent(name: string, found: readonly PoolSpec[]): readonly PoolSpec[] {
  const subnets = new Map<string, string>();
  const names = new Set<string>();
  for (const { instanceType, zone, subnetId } of found) {
    const other = subnets.get(zone) ?? subnetId;
    if (other !== subnetId) {
      throw new Problem(`${name}: zone ${zone} has two subnets, ${other} and ${subnetId}. Use one subnet per zone.`);
    }
    if (names.has(`${instanceType} ${zone}`)) throw new Problem(`${name}: ${instanceType} in ${zone} is listed twice.`);
    subnets.set(zone, subnetId);
    names.add(`${instanceType} ${zone}`);
  }
  return found;
}
