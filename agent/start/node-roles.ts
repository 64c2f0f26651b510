import type { Spec } from '../../core/spec/spec.js';
import { withoutStatus } from '../drivers/docker-call.js';
import { localHost } from '../drivers/node-address.js';
import { createDockerClient } from '../machine/config.js';
import { createRoles, type WorkloadAccess } from '../roles/access.js';
import type { Variables } from '../roles/variables.js';
import type { Agent } from './runtime.js';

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
