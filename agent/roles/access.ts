/**
 * Gives each workload the credentials of its own IAM role. The agent assumes the role with the node's role, keeps the
 * credentials fresh (renewal.ts), and serves them on local endpoints (endpoint.ts, ecs-endpoint.ts). These require a
 * secret token, which only that workload is given. This file opens the endpoints, and builds the settings that lead an
 * SDK to them.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import type { Cloud } from '@synkti/aws/cloud';
import { isLoopbackName } from '@synkti/core/loopback';
import { failure, type Result, success } from '@synkti/core/result';
import { messageOf } from '@synkti/core/text/error-message';
import type { Log } from '../base/log.ts';
import { nodeMask } from '../base/node-mask.ts';
import { createEcsEndpoint, type EcsEndpoint } from './ecs-endpoint.ts';
import { CONTAINER_PATH, createEndpoint, secretHostName } from './endpoint.ts';
import { createCredentialsProvider } from './renewal.ts';
import { loadRole, type RoleCredentials, type SavedRole, saveRole } from './saved.ts';
import { LOOPBACK, proxyBypass, type Variables } from './variables.ts';

/** `host` is a process or a container on the node's network. `bridge` is a container with its own network. */
type Network = 'bridge' | 'host';

/** The settings with which a program finds its credentials. They stay the same when the agent restarts. */
export interface Access {
  readonly environment: Variables;
  /** Entries for a container's /etc/hosts, in the format of Docker's `ExtraHosts`. */
  readonly hosts: readonly string[];
  /** The Linux capabilities that a container must not have. */
  readonly capDrop: readonly string[];
}

/**
 * Makes a workload's credentials available, and returns the settings for its program. Drivers call it before each
 * start.
 *
 * @param variables the workload's own environment variables
 */
export type WorkloadAccess = (network: Network, variables: Variables) => Promise<Result<Access>>;

export const NO_ACCESS: Access = { environment: {}, hosts: [], capDrop: [] };

export interface RolesOptions {
  readonly workloads: readonly { readonly name: string; readonly roleArn?: string | undefined }[];
  readonly instanceId: string;
  readonly cloud: Pick<Cloud, 'assumeRole'>;
  /** Returns the node's address on Docker's default network. */
  readonly bridgeAddress: () => Promise<Result<string>>;
  /** Where the node redirects the requests of its own network for the address of ECS. Absent: it does not. */
  readonly redirect?: { readonly host: string; readonly port: number } | undefined;
  /** The agent's own variables, which processes inherit. */
  readonly inherited?: Variables;
  /** The value of AWS_ENDPOINT_URL, which only a rehearsal sets. */
  readonly awsEndpoint: string | undefined;
  readonly stateDir: string;
  readonly wallMs: () => number;
  readonly log: Log['write'];
  readonly shutdown: AbortSignal;
}

/** Like `WorkloadAccess`, but for a workload that has a role. It throws if the credentials cannot be provided. */
type RoleAccess = (network: Network, variables: Variables) => Promise<Partial<Access>>;

const STS_TIMEOUT_MS = 5_000;

/**
 * Returns a function that finds a workload's access by its name. A workload without a role gets no credentials from it.
 */
export function createRoles(options: RolesOptions): (name: string) => WorkloadAccess {
  const { redirect, log, shutdown } = options;
  const ecs = redirect === undefined ? null : createEcsEndpoint(redirect.port, log, shutdown);
  const roles = new Map<string, RoleAccess>();
  for (const { name, roleArn } of options.workloads) {
    if (roleArn !== undefined) roles.set(name, createRoleAccess(name, roleArn, ecs, options));
  }
  // With raw sockets, a container could intercept the credential requests of other containers on the bridge. Once any
  // workload has a role, all of them therefore lose that capability.
  const capDrop = roles.size === 0 ? [] : ['NET_RAW'];
  return (name) => async (network, variables) => {
    try {
      const settings = await roles.get(name)?.(network, variables);
      return success({ ...NO_ACCESS, ...settings, capDrop });
    } catch (error) {
      return failure(messageOf(error));
    }
  };
}

function createRoleAccess(name: string, roleArn: string, ecs: EcsEndpoint | null, options: RolesOptions): RoleAccess {
  const { awsEndpoint, wallMs, log, shutdown } = options;
  const path = join(options.stateDir, 'roles', `${name}.json`);
  let saved = loadRole(path, roleArn);
  const { token } = saved;
  nodeMask.add(token);
  const listeners = new Map<string, Promise<AddressInfo>>();

  /** A failed write is only logged, because a full disk must not stop the renewal. */
  function save(change: Partial<SavedRole>): void {
    saved = { ...saved, ...change };
    try {
      saveRole(path, saved);
    } catch (error) {
      log('warn', 'state-not-saved', { problem: `Cannot write ${path}: ${messageOf(error)}` });
    }
  }

  const credentials = createCredentialsProvider({
    initial: saved.credentials,
    async assumeRole() {
      const result = await assumeRole(roleArn, options);
      if (result.ok) save({ credentials: result.value });
      return result;
    },
    onFailure: (reason, expiresInMs) =>
      log('error', 'credentials-not-renewed', { workload: name, why: reason, expiresInMs }),
    wallMs,
    shutdown,
  });

  /** Listens on the port that this purpose had before the agent restarted, because running containers still use it. */
  async function openListener(purpose: string, network: Network, server: Server): Promise<AddressInfo> {
    const host = network === 'host' ? LOOPBACK : valueOrThrow(await options.bridgeAddress());
    const address = await listen(server, host, saved.ports[purpose] ?? 0);
    shutdown.addEventListener('abort', () => server.close());
    save({ ports: { ...saved.ports, [purpose]: address.port } });
    return address;
  }

  /** Opens one listener per purpose, and ignores `server` if there already is one. After a failure, it tries again. */
  function ensureListener(purpose: string, network: Network, server: Server): Promise<AddressInfo> {
    const listener = listeners.get(purpose) ?? openListener(purpose, network, server);
    listeners.set(purpose, listener);
    listener.catch(() => listeners.delete(purpose));
    return listener;
  }

  const role = { roleArn, token, credentials };

  /** A program may call the address of ECS only where it leads to the agent. Otherwise the token would leave the node. */
  async function ecsVariables(host: string): Promise<Variables> {
    const path = (await ecs?.(role, host)) ?? null;
    return path === null ? {} : { AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: path };
  }

  return async (network, variables) => {
    // The program must not start before its credentials are ready.
    valueOrThrow(await credentials());
    const endpoint = await ensureListener(network, network, createEndpoint(role));
    if (network === 'host') {
      const environment = {
        ...hostNetworkVariables(endpoint, token, awsEndpoint),
        ...(await ecsVariables(options.redirect?.host ?? LOOPBACK)),
      };
      return {
        environment: { ...environment, ...proxyBypass({ ...options.inherited, ...variables, ...environment }) },
      };
    }
    const forwarder = createEmulatorForwarder(awsEndpoint);
    const emulator = forwarder === null ? null : await ensureListener('emulator', network, forwarder);
    const { environment, hosts } = bridgeNetworkSettings(endpoint, token, emulator);
    // A container can have a source of credentials of its own, such as a sidecar, which comes before its role.
    const hasOwnSource = 'AWS_CONTAINER_CREDENTIALS_FULL_URI' in variables;
    return { environment: { ...environment, ...(hasOwnSource ? {} : await ecsVariables(endpoint.address)) }, hosts };
  };
}

/** Points the SDKs at the endpoint with the container credential protocol of ECS. */
function hostNetworkVariables(endpoint: AddressInfo, token: string, awsEndpoint: string | undefined): Variables {
  return {
    AWS_CONTAINER_CREDENTIALS_FULL_URI: `http://${endpoint.address}:${endpoint.port}${CONTAINER_PATH}`,
    AWS_CONTAINER_AUTHORIZATION_TOKEN: token,
    // Without this, an SDK that cannot reach the agent would fall back to the node's role.
    AWS_EC2_METADATA_DISABLED: 'true',
    ...(awsEndpoint === undefined ? {} : { AWS_ENDPOINT_URL: awsEndpoint }),
  };
}

/**
 * Points the SDKs at the endpoint as if it were the instance metadata service. variables.ts completes this when the
 * container is created.
 *
 * @param emulator the listener that forwards to a rehearsal's AWS emulator, or null on AWS
 */
function bridgeNetworkSettings(
  { address, port }: AddressInfo,
  token: string,
  emulator: AddressInfo | null,
): Omit<Access, 'capDrop'> {
  // The endpoint only falls back to loopback if Docker runs in a virtual machine. See `listen`.
  const isDockerInVm = address === LOOPBACK;
  const emulatorHost = isDockerInVm ? 'host.docker.internal' : address;
  const environment = {
    AWS_EC2_METADATA_SERVICE_ENDPOINT: `http://${secretHostName(token)}:${port}`,
    // The defaults of one second and one attempt are not enough on a busy node.
    AWS_METADATA_SERVICE_TIMEOUT: '5',
    AWS_METADATA_SERVICE_NUM_ATTEMPTS: '3',
    ...(emulator === null ? {} : { AWS_ENDPOINT_URL: `http://${emulatorHost}:${emulator.port}` }),
  };
  return { environment, hosts: [`${secretHostName(token)}:${isDockerInVm ? 'host-gateway' : address}`] };
}

async function assumeRole(
  roleArn: string,
  { cloud, instanceId, wallMs }: RolesOptions,
): Promise<Result<RoleCredentials>> {
  const receivedMs = wallMs();
  const response = await cloud.assumeRole(roleArn, `synkti-${instanceId}`, STS_TIMEOUT_MS);
  if (response.ok) return success({ ...response.value, receivedMs });
  const { code, message } = response.error;
  const hint =
    code === 'AccessDenied' ? '. The trust policy of this role must allow sts:AssumeRole to the node role' : '';
  return failure(`cannot assume the role ${roleArn}: ${code}: ${message}${hint}`);
}

/** Listens on the given address, or on a fallback if that is not available. */
async function listen(server: Server, host: string, port: number): Promise<AddressInfo> {
  try {
    await once(server.listen(port, host), 'listening');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    // Any free port will do. It changes the container's configuration, so the driver replaces the container.
    if (code === 'EADDRINUSE' && port !== 0) return listen(server, host, 0);
    // Docker Desktop has its bridge in a virtual machine, and forwards connections from there to this machine's
    // loopback.
    if (code === 'EADDRNOTAVAIL' && host !== LOOPBACK) return listen(server, LOOPBACK, port);
    throw new Error(`cannot serve credentials on ${host}: ${messageOf(error)}`);
  }
  // A failure to accept one connection must not end the agent.
  server.on('error', () => {});
  return server.address() as AddressInfo;
}

function valueOrThrow<T>(result: Result<T>): T {
  if (!result.ok) throw new Error(result.error);
  return result.value;
}

/**
 * In a rehearsal, the AWS emulator listens on loopback, which a container with its own network cannot reach. Returns a
 * server that forwards connections to the emulator, or null if the endpoint is not on loopback, as on AWS.
 */
function createEmulatorForwarder(endpoint: string | undefined): Server | null {
  const url = endpoint !== undefined && URL.canParse(endpoint) ? new URL(endpoint) : null;
  if (url === null || !isLoopbackName(url.hostname)) return null;
  return createServer({ noDelay: true }, (container) => {
    const emulator = connect({ host: url.hostname, port: Number(url.port), noDelay: true });
    // An error closes both sockets, and the SDK in the container reports it.
    pipeline(container, emulator, container, () => {});
  });
}
