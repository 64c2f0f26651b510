/** Turns the record of a cluster into the settings of examples/init/up.ts, for `up` and for `init --from`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import {
  DEFAULT_QUALIFIER,
  largestCpuSize,
  MAX_NODES,
  METADATA_KEY,
  sizeOf,
  splitTag,
  storedForm,
  type UpRecord,
  upAttributes,
} from '@synkti/client/up';
import { hasGpus } from '@synkti/core/hardware/gpu-models';
import { clusterSecretId } from '@synkti/core/tasks/cluster-secrets';

export interface UpCluster {
  readonly cluster: string;
  readonly account: string;
  readonly region: string;
  readonly record: UpRecord;
}

/** The CDK's types need other compiler options, so test/lib/up-app.ts checks the result against `Settings`. */
function appSettings({ cluster, account, region, record }: UpCluster) {
  const { qualifier, permissionsBoundary, volumeKey, idleTimeoutSeconds, network, types } = record;
  const cpus = largestCpuSize(types);
  const subnets = network?.subnets.map(({ gateway: _, ...subnet }) => subnet) ?? [];
  return {
    name: cluster,
    env: { account, region },
    ...(qualifier !== DEFAULT_QUALIFIER && { qualifier }),
    ...(permissionsBoundary !== null && { permissionsBoundary }),
    ...(volumeKey !== null && { volumeKey }),
    ...(network && { network: { vpcId: network.vpcId, subnets } }),
    nodes:
      record.gpus.length === 0
        ? { cpus, memoryGiB: 4 * cpus }
        : { instanceTypes: types, gpuMemoryGiB: leastGpuGiB(types), maxTasksPerNode: Math.max(4, cpus) },
    maxNodes: MAX_NODES,
    totalVCpuMax: record.maxVcpus,
    ...(idleTimeoutSeconds !== null && { idleTimeoutSeconds }),
    python: record.python,
    systemPackages: record.systemPackages,
    readBuckets: record.readBuckets,
    writeBuckets: record.writeBuckets,
    policies: record.policies,
    secrets: Object.fromEntries(record.secrets.map((name) => [name, clusterSecretId(cluster, name)])),
    tags: record.tags.map(splitTag),
  };
}

/** A driver reports a little less memory than EC2 does, such as 15 GiB of the 16 of a T4. */
function leastGpuGiB(types: readonly string[]): number {
  const sizes = types.filter(hasGpus).map(sizeOf);
  return Math.min(...sizes.map(({ gpus, gpuMemoryMiB }) => gpus * (Math.ceil(gpuMemoryMiB / gpus / 1024) - 1)));
}

/** Returns the argument of bin/up-app.ts. */
export const appInput = (cluster: UpCluster) => ({
  settings: appSettings(cluster),
  metadata: { [METADATA_KEY]: storedForm(cluster.record) },
  attributes: upAttributes(cluster.record),
});

/** Returns the app of `init --from`. It has the resources of `up`, so it replaces nothing. @param root Synkti's package */
export function appSource(cluster: UpCluster, root: string): string {
  const settings = inspect(appSettings(cluster), { depth: null, maxArrayLength: null, breakLength: 120, compact: 2 });
  return `${readFileSync(join(root, 'examples/init/up.ts'), 'utf8')}\ncreateCluster(${settings});\n`;
}

/** Returns the text of cdk.context.json, from which the app takes its zones. */
export const appContext = ({ account, region, record }: UpCluster): string =>
  `${JSON.stringify({ [`availability-zones:account=${account}:region=${region}`]: record.zones }, null, 2)}\n`;
