/**
 * Translates a container workload from the spec into a configuration for the Docker Engine API.
 *
 * Each container is labeled with a hash of its configuration, and a restarted agent reuses a container only if the hash
 * matches. Any change to the generated JSON, even to the order of its keys, therefore replaces running containers.
 */
import { createHash } from 'node:crypto';
import { basename, dirname } from 'node:path';
import type { ContainerSettingsSpec, ContainerWorkload } from '@synkti/core/spec/spec';
import { MIB } from '@synkti/core/units';
import type { Access } from '../roles/access.ts';
import { hostConfig } from './docker-host-config.ts';
import type { DriverContext } from './driver.ts';
import { listeningHost, localHost, secondAddress } from './node-address.ts';
import type { Variables } from './supervise.ts';

export const LABEL = { workload: 'synkti.workload', configHash: 'synkti.make' } as const;

/**
 * Where a container finds the file that lists the cluster's nodes. The whole folder is mounted, because the agent
 * replaces the file, and a mount of the file itself would keep showing the old version.
 */
const NODES_FOLDER = '/run/synkti/nodes';

/** The part of a container's configuration that describes its network. */
export interface NetworkConfig {
  readonly ExposedPorts?: Readonly<Record<string, object>>;
  readonly HostConfig: object;
}

export type ContainerConfig = ReturnType<
  typeof withLabels<{ readonly Image: string; readonly Cmd?: readonly string[] | undefined }>
>;

/** Adds the labels by which the agent finds a workload's container and recognizes its configuration. */
export function withLabels<Config extends object>(workloadName: string, config: Config) {
  const hash = createHash('sha256').update(JSON.stringify(config)).digest('hex').slice(0, 16);
  return { ...config, Labels: { [LABEL.workload]: workloadName, [LABEL.configHash]: hash } };
}

/** Publishes the workload's ports on the node, unless the workload uses the node's network directly. */
export function networkConfig(workload: ContainerWorkload, context: DriverContext, { hosts }: Access): NetworkConfig {
  if (workload.needsInstanceMetadata === true) return { HostConfig: { NetworkMode: 'host' } };

  // A sidecar's health port is only for the agent. Docker picks a free port on the node for it, because several
  // workloads can have the same sidecar.
  const sidecarBindings = (workload.sidecars ?? [])
    .flatMap(({ health }) => health?.port ?? [])
    .map((port) => [`${port}/tcp`, [{ HostIp: localHost(context), HostPort: '' }]]);

  // For Docker, an empty address means all addresses.
  const addresses = [context.bindAddress === '0.0.0.0' ? '' : context.bindAddress, secondAddress(context) ?? []].flat();
  const workloadBindings = publishedPorts(workload).map((port) => [
    port,
    addresses.map((HostIp) => ({ HostIp, HostPort: port.split('/')[0] })),
  ]);

  const PortBindings: Record<string, unknown> = Object.fromEntries([...sidecarBindings, ...workloadBindings]);
  return {
    ExposedPorts: Object.fromEntries(Object.keys(PortBindings).map((port) => [port, {}])),
    HostConfig: { PortBindings, ExtraHosts: hosts },
  };
}

/** Returns the ports for requests, health checks, and peers in Docker's format, such as `8080/tcp`. */
function publishedPorts({ port, health, balancerHealthPort, peerPorts = [] }: ContainerWorkload): readonly string[] {
  const forRequests = [port ?? [], health?.port ?? [], balancerHealthPort ?? []]
    .flat()
    .map((number) => `${number}/tcp`);
  const forPeers = peerPorts.flatMap(({ protocol, from, to }) =>
    Array.from({ length: to - from + 1 }, (_, index) => `${from + index}/${protocol}`),
  );
  return [...new Set([...forRequests, ...forPeers])];
}

/** @param variables the workload's own environment variables, including its secrets */
export function containerConfig(
  workload: ContainerWorkload,
  variables: Variables,
  context: DriverContext,
  access: Access,
  network: NetworkConfig,
): ContainerConfig {
  const { port, gpus, needsInstanceMetadata = false, shmSizeMiB, secrets = {}, entryPoint } = workload;
  const nodesFile = context.environment.SYNKTI_NODES_FILE;
  const mounts = [
    ...(workload.mounts ?? []),
    ...(nodesFile === undefined ? [] : [{ source: dirname(nodesFile), target: NODES_FOLDER, readOnly: true }]),
  ];
  const environment: Variables = {
    ...context.environment,
    ...(nodesFile === undefined ? {} : { SYNKTI_NODES_FILE: `${NODES_FOLDER}/${basename(nodesFile)}` }),
    HOST: needsInstanceMetadata ? listeningHost(port, context) : '0.0.0.0',
    ...(port === null ? {} : { PORT: String(port) }),
    ...variables,
  };
  // Anyone can read arguments in the process list, so they must not expand secrets or the IAM role's variables.
  const publicVariables = Object.fromEntries(Object.entries(environment).filter(([name]) => !(name in secrets)));
  const expandAll = (args: readonly string[]) => args.map((argument) => expandVariables(argument, publicVariables));
  return withLabels(workload.name, {
    ...network,
    Image: workload.image,
    // For Docker, `['']` means no entry point, while an empty list means the image's entry point.
    Entrypoint: entryPoint?.length === 0 ? [''] : entryPoint && expandAll(entryPoint),
    Cmd: workload.args.length === 0 ? undefined : expandAll(workload.args),
    User: workload.user,
    WorkingDir: workload.workingDirectory,
    Env: Object.entries({ ...environment, ...access.environment })
      .map(([name, value]) => `${name}=${value}`)
      .sort(),
    HostConfig: {
      ...network.HostConfig,
      ...restrictions(workload),
      CapDrop: access.capDrop,
      ...hostConfig({ mounts, gpus, devices: context.devices, shmSizeMiB }),
    },
  });
}

/** Returns the `HostConfig` fields for resource limits, a read-only root, and writable folders in memory. */
function restrictions({ ulimits, memoryLimitMiB, readonlyRootFilesystem, tmpfs }: ContainerSettingsSpec) {
  const tmpfsEntries = tmpfs?.map(({ target, sizeMiB, options = [] }) => [
    target,
    [...options, `size=${sizeMiB}m`].join(),
  ]);
  return {
    Ulimits: ulimits?.map(({ name, soft, hard }) => ({ Name: name, Soft: soft, Hard: hard })),
    // `MemorySwap` is the sum of memory and swap. Without it, Docker allows as much swap as memory.
    ...(memoryLimitMiB === undefined ? {} : { Memory: memoryLimitMiB * MIB, MemorySwap: memoryLimitMiB * MIB }),
    ReadonlyRootfs: readonlyRootFilesystem,
    Tmpfs: tmpfsEntries && Object.fromEntries(tmpfsEntries),
  };
}

/** Replaces `$(NAME)` with the variable's value. Unknown names stay as they are, so a shell can still run `$(date)`. */
const expandVariables = (argument: string, variables: Variables): string =>
  argument.replaceAll(/\$\((\w+)\)/g, (reference, name: string) => variables[name] ?? reference);
