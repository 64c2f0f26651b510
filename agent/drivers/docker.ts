import { success } from '@synkti/core/result';
import type { ContainerWorkload } from '@synkti/core/spec/spec';
import { createContainerDriver } from './container.ts';
import { networkConfig } from './container-config.ts';
import type { DockerEngine } from './docker-engine.ts';
import type { Driver, DriverContext } from './driver.ts';
import { createDriverWithSidecars } from './sidecars.ts';

/**
 * Creates the driver for a container workload, with or without sidecars.
 *
 * The workload normally has its own network and publishes its ports on the node. This keeps the node's credentials out
 * of its reach, because IMDS has a hop limit of 1. Only a workload that needs them shares the node's network.
 */
export function createDockerDriver(workload: ContainerWorkload, context: DriverContext, engine: DockerEngine): Driver {
  if ((workload.sidecars?.length ?? 0) > 0) return createDriverWithSidecars(workload, context, engine);
  return createContainerDriver(workload, context, engine, {
    joinNetwork: async (access) => success({ config: networkConfig(workload, context, access) }),
  });
}
