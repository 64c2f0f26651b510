import type { Spec } from '@synkti/core/spec/spec';
import { withoutStatus } from '../drivers/docker-call.ts';
import { localHost } from '../drivers/node-address.ts';
import { createDockerClient } from '../machine/config.ts';
import { createRoles, type WorkloadAccess } from '../roles/access.ts';
import type { Variables } from '../roles/variables.ts';
import type { Agent } from './runtime.ts';

/** Sets up the IAM roles of this node's workloads. Returns a function that finds a workload's access by its name. */
export const createNodeRoles = (
  { config, identity, cloud, clock, log, shutdown }: Agent,
  { workloads }: Pick<Spec, 'workloads'>,
): ((name: string) => WorkloadAccess) =>
  createRoles({
    workloads,
    instanceId: identity.instanceId,
    cloud,
    bridgeAddress: async () => withoutStatus(await createDockerClient(config).bridgeAddress()),
    redirect: config.credentialsPort === null ? undefined : { host: localHost(config), port: config.credentialsPort },
    inherited: process.env as Variables,
    awsEndpoint: config.awsEndpoint,
    stateDir: config.stateDir,
    wallMs: () => clock().wallMs,
    log: log.write,
    shutdown,
  });
