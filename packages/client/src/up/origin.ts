/** Tells whether `synkti up` deployed a cluster, and how to change it then. It needs only the rights of `grantSubmit`. */

import { tasksOf } from '@synkti/aws/tasks/room';
import { gpuModelOf, knownGpuModel } from '@synkti/core/hardware/gpu-models';
import { needsGpu } from '@synkti/core/sizes/gpus';
import type { Spec } from '@synkti/core/spec/spec';
import { taskNeed } from '@synkti/core/tasks/need';
import { launchable } from '@synkti/core/tasks/node-types';
import { localDataOf } from '@synkti/core/tasks/queue/data/data-urls';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { DATA_BUCKETS, PYTHON } from '@synkti/core/tasks/rules';
import type { Session } from '../account/session.ts';
import { readAttribute } from '../cluster/attributes.ts';
import { candidatesFor, GPU_MODELS, sizeOf, typeHolds } from './instance-types.ts';
import { NODE_PYTHONS, type UpSettings, upCommand } from './settings.ts';

/** The stacks of `up` add this item to the attributes of the cluster. A deployment of another app removes it. */
export const UP_ATTRIBUTE = 'up';
/** This item lists the buckets of `--read-bucket`, because the spec does not say which of its buckets those are. */
const READ_ATTRIBUTE = 'readBuckets';
/** The advice for a task that names no model prefers this one, which many Regions have. */
const USUAL_MODEL = 'L4';

/** Returns the text that `up` appends to the cluster's attributes: its release, and the buckets that tasks may read. */
export const upAttributes = ({ release, readBuckets }: UpSettings & { readonly release: string }): string =>
  `,${UP_ATTRIBUTE}=${release}${readBuckets.length === 0 ? '' : `,${READ_ATTRIBUTE}=${readBuckets.join(' ')}`}`;

/**
 * Returns the buckets from which a task reads data. Uploaded data does not count: it has the form of an S3 URL too, but
 * it is in the cluster's own bucket.
 */
export const dataBucketsOf = ({ data }: TaskSpec): string[] =>
  data.filter((url) => localDataOf(url) === null).flatMap((url) => /^s3:\/\/([^/]+)/.exec(url)?.[1] ?? []);

interface OpenCluster {
  readonly session: Session;
  readonly spec: Spec;
}

export interface ClusterOrigin {
  /** This is a version such as `3.12`, or null if the app names none, so that tasks get the Python of the AMI. */
  readonly python: string | null;
  readonly isFromUp: boolean;
  /**
   * Returns the command that makes this change, or null if `up` did not deploy the cluster, or if nodes cannot have
   * that Python.
   */
  upCommand(change: Partial<UpSettings>): string | null;
}

/** Finds out whether `synkti up` deployed the cluster, which Python it has, and which command would change it. */
export async function readClusterOrigin({ session, spec }: OpenCluster): Promise<ClusterOrigin> {
  const marks = await readAttribute(await session.client('ssm'), spec.cluster, UP_ATTRIBUTE);
  const isFromUp = marks !== null && marks.length > 0;
  return {
    python: spec.workloads.find(({ kind }) => kind === 'tasks')?.environment[PYTHON] ?? null,
    isFromUp,
    upCommand: (change) =>
      isFromUp && (change.python === undefined || NODE_PYTHONS.includes(change.python))
        ? upCommand(spec.cluster, change)
        : null,
  };
}

/**
 * Restates why a cluster refuses a task, with a fix that needs no CDK app. The usual advice names options of the
 * construct, but the users of `up` and of `--local` have no app. For a cluster that a CDK app has deployed, it returns
 * `problem` unchanged.
 *
 * @param problem why the cluster refuses the task, as the end of a sentence
 */
export async function adviceWithoutApp(cluster: OpenCluster, task: TaskSpec, problem: string): Promise<string> {
  const { session, spec } = cluster;
  const allowed = [spec.bucket, ...(tasksOf(spec).environment[DATA_BUCKETS]?.split(' ') ?? [])];
  const lacking = [...new Set(dataBucketsOf(task))].filter((bucket) => !allowed.includes(bucket));
  if (session.local) {
    if (lacking.length > 0) {
      return `needs data from s3://${lacking[0]}, but the local cluster cannot read S3.\nDownload the files, and pass their directory to --data.`;
    }
    if (task.gpuModels !== undefined) {
      return 'requests a GPU model, but the local cluster cannot select one.\nRequest only a number of GPUs, without a model.';
    }
    const limit = problem.replace(/\. [A-Z].*/s, '.').replace(' (Workload.tasks)', '');
    return `${limit}\nLocal tasks can only use this machine. Request less, or leave out the option.`;
  }
  if (!(await readClusterOrigin(cluster)).isFromUp) return problem;
  if (lacking.length === 0) return upAdvice(spec, task, problem);
  const present = (await readAttribute(await session.client('ssm'), spec.cluster, READ_ATTRIBUTE)) ?? [];
  const command = upCommand(spec.cluster, { readBuckets: [...present, ...lacking].sort() });
  return `needs data from ${lacking.map((bucket) => `s3://${bucket}`).join(' and ')}, which the cluster "${spec.cluster}" is not allowed to read.\nTo give it access, run:\n  ${command}`;
}

/**
 * Returns the `up` command that adds the GPU model or the vCPUs that a task needs, or else advice to export the cluster
 * as an app.
 */
function upAdvice({ cluster, launch, scaling }: Spec, task: TaskSpec, problem: string): string {
  const misspelled = task.gpuModels?.find((name) => knownGpuModel(name) === undefined);
  if (misspelled !== undefined) {
    return `requests the unknown GPU model ${misspelled}.\nThe available models are ${GPU_MODELS.join(', ')}.`;
  }
  const { gpuModels: present } = launchable(launch);
  const limit = scaling?.totalVCpuMax ?? 0;
  const candidateModels = (task.gpuModels ?? [USUAL_MODEL, ...GPU_MODELS]).map((model) => [model]);
  // A higher limit comes before another model, and a small node before a large one.
  const [type] = (needsGpu(taskNeed(task)) ? [present, ...candidateModels] : [[]]).flatMap((models) =>
    candidatesFor(models)
      .filter((one) => typeHolds(one, task))
      .sort((a, b) => sizeOf(a).vCpus - sizeOf(b).vCpus),
  );
  if (type !== undefined) {
    const [model, { vCpus }] = [gpuModelOf(type), sizeOf(type)];
    const higher = vCpus > limit ? { maxVcpus: vCpus } : {};
    if (model !== undefined && !present.includes(model)) {
      const has = present.length === 0 ? 'no GPUs' : `only ${present.join(', ')}`;
      const command = upCommand(cluster, { gpus: [...present, model].sort(), ...higher });
      return `needs a GPU ${task.gpuModels ? 'of the model' : 'such as the'} ${model}, but "${cluster}" has ${has}.\nTo add it, run:\n  ${command}`;
    }
    if (vCpus > limit) {
      return `needs a node with ${vCpus} vCPUs, but the limit of "${cluster}" is ${limit}.\nRequest less, or raise the limit:\n  ${upCommand(cluster, higher)}`;
    }
  }
  return `${problem}\nThat option requires a CDK app. To export this cluster as an app, run:\n  synkti init tasks --from ${cluster}`;
}
