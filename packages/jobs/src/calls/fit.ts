/** Finds out whether the calls of Python's Executor can run on a cluster, and how many of them can run at once. */
import { tasksOf } from '@synkti/aws/tasks/room';
import type { Cluster } from '@synkti/client';
import { NODE_PYTHONS, readClusterOrigin } from '@synkti/client/up';
import { instanceSize, taskCapacity, unknownSize } from '@synkti/core/hardware/instance-sizes';
import type { Spec } from '@synkti/core/spec/spec';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';

/** The upper limit of the estimate. A cluster plans its nodes for this many waiting tasks. */
const MAX_CALLS_AT_ONCE = 1_000;

/** Estimates how many such tasks the cluster can run at once. This only sizes the batches, so it need not be exact. */
export function callsAtOnce(spec: Spec, { cpus = 1, memoryMiB, work }: TaskSpec): number {
  const queue = tasksOf(spec);
  const { max = spec.desired, totalVCpuMax = Number.POSITIVE_INFINITY } = spec.scaling ?? {};
  const counts = spec.launch.pools.map(({ instanceType }) => {
    const size = instanceSize(instanceType);
    const { vCpus } = size ?? unknownSize(instanceType);
    const offeredMiB = queue.memoryMiB ?? (size === null ? Number.POSITIVE_INFINITY : taskCapacity(size).memoryMiB);
    const byGpus = size !== null && work.gpus ? [size.gpus / work.gpus] : [];
    const perNode = Math.floor(Math.min(queue.maxTasks, vCpus / cpus, offeredMiB / memoryMiB, ...byGpus));
    return perNode * Math.min(max, Math.floor(totalVCpuMax / vCpus));
  });
  return Math.min(MAX_CALLS_AT_ONCE, Math.max(1, ...counts));
}

/**
 * Checks that the nodes have the same version of Python as the calling program. A pickled function is bytecode, which
 * can crash another version. It skips a task with a conda environment, which brings its own Python.
 *
 * @throws UserError
 */
export async function refuseOtherPython(cluster: Cluster, { work }: TaskSpec, python: string): Promise<void> {
  // An environment of conda, which `run` starts with bash, brings its own Python. Only the node can check that one.
  if (work.kind === 'process' && work.command[0] === 'bash') return;
  const origin = await readClusterOrigin(cluster);
  // Without the option, the nodes of a rehearsal have the Python of this machine.
  if (origin.python === python || (origin.python === null && cluster.session.endpoint !== null)) return;
  const clusterPython = origin.python === null ? 'the Python of its AMI (3.9 by default)' : `Python ${origin.python}`;
  const up = origin.upCommand({ python });
  const change =
    up === null ? `set Workload.tasks({ python: '${python}' }) in its CDK app and deploy it.` : `run:\n  ${up}`;
  const lines = [
    `This program runs on Python ${python}, but cluster "${cluster.name}" has ${clusterPython}. The versions must match, because functions are sent as bytecode.`,
    ...(NODE_PYTHONS.includes(python)
      ? [`To change the cluster's version, ${change}`]
      : [`Nodes support Python ${NODE_PYTHONS.join(', ')}.`]),
    ...(origin.python === null
      ? []
      : [
          `To match the cluster, run this program in a new virtual environment:\n  python${origin.python} -m venv .venv-${origin.python}`,
        ]),
  ];
  throw new UserError(lines.join('\n'));
}
