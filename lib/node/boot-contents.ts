import { Duration, Stack, type aws_s3 as s3 } from 'aws-cdk-lib';
import { Construct } from 'constructs';
import { drainTimes } from '../failover.ts';
import { ecrLocation, importRepository } from '../images.ts';
import type { NodeSettings, OwnCluster } from '../own-cluster.ts';
import type { Permission } from '../policy.ts';
import { keepVersions } from '../storage.ts';
import { deregistrationDelayMs } from '../validation/targets.ts';
import type { Workload } from '../workload.ts';
import { CACHE_EXPIRATION, type CompileCache, compileCache } from './compile-cache.ts';
import { type BootImage, imageVolume } from './image-volume.ts';
import { pullPermissions } from './node-permissions.ts';
import { usersOfNode } from './task-users.ts';
import { type NodeFiles, nodeUserData } from './user-data.ts';

/** Collects the files, images, and caches that a node downloads for its workloads, and writes its boot script. */
export class BootContents {
  readonly #files: NodeFiles[] = [];
  readonly #images: BootImage[] = [];
  readonly #compileCaches: CompileCache[] = [];

  /**
   * Returns the permissions that a node needs for the downloads, and the places in S3 whose listing it records.
   * @param bucket the cluster's own bucket
   */
  add(scope: Construct, workload: Workload, bucket: s3.Bucket): { permissions: Permission[]; objects: string[] } {
    const weights = workload._weights;
    const permissions = weights === undefined ? [] : [weights.toList];
    const objects = weights === undefined ? [] : [`${weights.url}/`];
    workload._files.forEach((files, index) => {
      const source = files.source._bind(new Construct(scope, `Files${index}`), bucket);
      if (files.source._needsVersions) keepVersions(bucket);
      permissions.push(...source.permissions);
      if (source.url !== undefined) objects.push(`${source.url}/`);
      this.#files.push({ folder: workload._folder(index, files), source });
    });
    workload._containers.forEach(({ image, credentials, repository: given }, index) => {
      const location = given === undefined ? ecrLocation(Stack.of(scope), image) : undefined;
      const repository = location === undefined ? given : importRepository(scope, `Repository${index}`, location);
      if (repository !== undefined) {
        permissions.push(...pullPermissions(repository));
        this.#images.push({ registry: location?.registry ?? repository.registryUri, image });
      } else if (credentials === undefined && workload._options.replicas === undefined) {
        // The agent pulls an image that needs credentials, and a public image that only the nodes with a replica need.
        this.#images.push({ registry: undefined, image });
      }
    });
    const cache = compileCache(workload, bucket);
    if (cache !== undefined) {
      // CloudFormation does not allow equal rules.
      if (this.#compileCaches.length === 0) bucket.addLifecycleRule(CACHE_EXPIRATION);
      this.#compileCaches.push(cache);
      permissions.push(...cache.permissions);
    }
    for (const { image, repository } of workload._tasks?.images ?? []) {
      this.#images.push({ registry: repository.registryUri, image });
    }
    return { permissions, objects };
  }

  /** @param interruptionFunction the name of the function that nodes ask for a replacement */
  userData(cluster: OwnCluster, { agent, capacity, machine }: NodeSettings, interruptionFunction: string): string {
    const { _props: props, _workloads: workloads } = cluster;
    const stopTimeouts = workloads.map((workload) => workload._stopTimeout ?? Duration.seconds(30));
    const drain = drainTimes(props.failover ?? {}, workloads).planned;
    const images = this.#images;
    return nodeUserData({
      agent,
      region: Stack.of(cluster).region,
      needsDocker: workloads.some((workload) => workload.isContainer),
      hasGpus: capacity.gpu,
      maxTaskDiskGiB: capacity.maxTaskDiskGiB,
      hasRoles: workloads.some(({ _options, _access }) => _options.role !== undefined || _access.length > 0),
      taskUsers: usersOfNode(workloads.flatMap((workload) => workload._taskUsers ?? [])),
      files: this.#files,
      images,
      compileCaches: this.#compileCaches,
      imageVolume: machine.imageSnapshots && images.length > 0 ? imageVolume(cluster, machine, images) : undefined,
      // When systemd stops the agent, it drains the node, stops the workloads, and uploads the final log.
      stopSeconds: drain.toSeconds() + Math.max(...stopTimeouts.map((time) => time.toSeconds())) + 30,
      keepBrokenNodes: machine.keepBrokenNodes,
      bootCommands: machine.bootCommands,
      proxy: machine.proxy,
      interruptionFunction,
      deregistrationDelayMs: deregistrationDelayMs(cluster.targetGroups),
    });
  }
}
