/**
 * Reads and validates the agent's environment variables. All other settings come from the instance's tags (identity.ts)
 * and from the cluster's spec.
 */
import { isIPv4 } from 'node:net';
import { type Credentials, credentialsIn } from '@synkti/aws/client';
import type { LogLevel } from '@synkti/core/log';
import type { Tunnel } from '@synkti/core/loopback';
import { type Failure, failure, type Result, success } from '@synkti/core/result';
import { VISIBLE_GPUS } from '@synkti/core/sizes/gpus';
import { LOG_LEVELS } from '../base/log.ts';
import { createEngine, DOCKER_SOCKET, type DockerEngine } from '../drivers/docker-engine.ts';

export interface Config {
  /** SYNKTI_BIND_ADDRESS: the address on which gossip and the workloads listen. The default is 0.0.0.0. */
  readonly bindAddress: string;
  /**
   * SYNKTI_LOCAL_PORTS: replaces the ports of process workloads, for example `8080=20001,9090=20002`. Only nodes that
   * share a machine need this.
   */
  readonly localPorts: ReadonlyMap<number, number>;
  /**
   * SYNKTI_TUNNEL: the UDP and the TCP port through which a rehearsal carries gossip if its nodes share 127.0.0.1, or
   * null. `localPorts` then replaces the gossip port too.
   */
  readonly tunnel: Tunnel | null;
  /** SYNKTI_STATE_DIR: the folder for logs and for state that outlives a restart. The default is /var/lib/synkti. */
  readonly stateDir: string;
  /**
   * SYNKTI_HTTP: the loopback `host:port` of the status pages. The default is port 7947 on the bind address if that is
   * a loopback address, and otherwise on 127.0.0.1.
   */
  readonly http: { readonly host: string; readonly port: number };
  /**
   * SYNKTI_KEEP_INSTANCE: whether the instance keeps running after the agent exits. It is off if empty, `0`, or
   * `false`.
   */
  readonly keepInstance: boolean;
  /** SYNKTI_PREPARED_FILE: the agent joins the cluster only once this file exists. If null, it does not wait. */
  readonly preparedFile: string | null;
  /** SYNKTI_INTERRUPTION_FUNCTION: the Lambda function that launches nodes if this node lacks the permission to. */
  readonly interruptionFunction: string | null;
  /** SYNKTI_DEREGISTRATION_DELAY_MS: the value for the spec's policy if the spec has none, or null. */
  readonly deregistrationDelayMs: number | null;
  /** SYNKTI_LOG_LEVEL: `debug`, `info`, `warn`, or `error`. The default is `info`. */
  readonly logLevel: LogLevel;
  /**
   * SYNKTI_TASK_USERS: the user IDs for process tasks, written as `first-last`. If empty, tasks run as the agent's
   * user.
   */
  readonly taskUsers: readonly number[];
  /** SYNKTI_SERVICE_USERS: user IDs by workload name, such as `api=69999`. Other processes run as the agent's user. */
  readonly serviceUsers: ReadonlyMap<string, number>;
  /** SYNKTI_CREDENTIALS_PORT: the port to which the node redirects the address of ECS for credentials, or null. */
  readonly credentialsPort: number | null;
  /** SYNKTI_VISIBLE_GPUS: the indexes of the GPUs that the agent may assign, such as `2,3`, or null for all. */
  readonly visibleGpus: readonly number[] | null;
  readonly docker: DockerConfig;
  readonly rehearsal: RehearsalFolders;
  /** AWS_EC2_METADATA_SERVICE_ENDPOINT, or null for the standard address of the instance metadata service. */
  readonly imdsEndpoint: string | null;
  /** AWS_ENDPOINT_URL, which a rehearsal sets to the address of its AWS emulator. */
  readonly awsEndpoint: string | undefined;
  /** AWS_REGION, or null for the instance's Region. */
  readonly region: string | null;
  /** AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, and AWS_SESSION_TOKEN, or null for the instance's role. */
  readonly credentials: Credentials | null;
}

interface DockerConfig {
  /** SYNKTI_DOCKER_SOCKET: the socket of the Docker Engine. The default is /var/run/docker.sock. */
  readonly socketPath: string;
  /**
   * SYNKTI_CONTAINER_OWNER: identifies this node's containers if several nodes share one Docker Engine, as they do in a
   * rehearsal. It is null on a real node.
   */
  readonly owner: string | null;
}

/** What the nodes of a rehearsal share. A real node has none of it. */
export interface RehearsalFolders {
  /**
   * SYNKTI_SHARED_FOLDER: a folder that is writable in every task container. Rehearsal tasks record their progress
   * there.
   */
  readonly shared: string | null;
  /** SYNKTI_MOUNT_POINTS: where tasks see their folders, at the same paths on every node (see stable-paths.ts). */
  readonly mountPoints: string | null;
  /** SYNKTI_CACHE_DIR: one folder cache for all nodes. It has no lock, so it is only for a single task. */
  readonly cache?: string | undefined;
  /** SYNKTI_QUICK_NOTICES: the node looks for a notice more often, so that the rehearsal can hit one step of a program. */
  readonly hasQuickNotices?: true;
}

const DEFAULT_HTTP_PORT = 7947;
const DEFAULT_STATE_DIR = '/var/lib/synkti';
/** Lower IDs belong to system users. */
const MIN_TASK_USER_ID = 1_000;
const MAX_TASK_USERS = 256;

/** Returns the configuration, or an error that names the first invalid variable and says how to fix it. */
export function readConfig(env: Readonly<Record<string, string | undefined>>): Result<Config> {
  const invalid = (name: string, expected: string): Failure =>
    failure(`${name} is ${JSON.stringify(env[name] ?? '')}. Use ${expected}.`);

  const bindAddress = env.SYNKTI_BIND_ADDRESS ?? '0.0.0.0';
  if (!isIPv4(bindAddress)) return invalid('SYNKTI_BIND_ADDRESS', 'an IPv4 address');

  const defaultHttpHost = bindAddress.startsWith('127.') ? bindAddress : '127.0.0.1';
  const http = parseHttpAddress(env.SYNKTI_HTTP ?? `${defaultHttpHost}:${DEFAULT_HTTP_PORT}`);
  if (http === null) return invalid('SYNKTI_HTTP', 'a loopback host with a port, such as 127.0.0.1:7947');

  const logLevel = LOG_LEVELS.find((level) => level === (env.SYNKTI_LOG_LEVEL ?? 'info'));
  if (logLevel === undefined) return invalid('SYNKTI_LOG_LEVEL', `one of ${LOG_LEVELS.join(', ')}`);

  const imdsEndpoint = env.AWS_EC2_METADATA_SERVICE_ENDPOINT ?? null;
  if (imdsEndpoint !== null && !isHttpUrl(imdsEndpoint)) {
    return invalid('AWS_EC2_METADATA_SERVICE_ENDPOINT', 'an http:// address');
  }

  const taskUsers = parseUserRange(env.SYNKTI_TASK_USERS ?? '');
  if (taskUsers === null) return invalid('SYNKTI_TASK_USERS', 'user IDs such as 70000-70003');

  const serviceUsers = parsePairs(env.SYNKTI_SERVICE_USERS ?? '', /^([a-zA-Z0-9-]{1,63})=(\d{4,9})$/);
  if (serviceUsers === null) return invalid('SYNKTI_SERVICE_USERS', 'users such as api=69999');

  const localPorts = parsePortMap(env.SYNKTI_LOCAL_PORTS ?? '');
  if (localPorts === null) return invalid('SYNKTI_LOCAL_PORTS', 'ports such as 8080=20001');

  const [udp = 0, tcp = 0] = (env.SYNKTI_TUNNEL ?? '').split(',').map(Number);
  const tunnel = env.SYNKTI_TUNNEL ? { udp, tcp } : null;
  if (tunnel !== null && ![udp, tcp].every(isPort)) return invalid('SYNKTI_TUNNEL', 'two ports such as 50001,50002');

  const credentialsPort = env.SYNKTI_CREDENTIALS_PORT ? Number(env.SYNKTI_CREDENTIALS_PORT) : null;
  if (credentialsPort !== null && !isPort(credentialsPort)) return invalid('SYNKTI_CREDENTIALS_PORT', 'a port');

  const delay = env.SYNKTI_DEREGISTRATION_DELAY_MS ?? '';
  if (!/^\d{0,7}$/.test(delay)) return invalid('SYNKTI_DEREGISTRATION_DELAY_MS', 'a number of milliseconds');

  const gpus = env[VISIBLE_GPUS];
  if (!/^(\d+(,\d+)*)?$/.test(gpus ?? '')) return invalid(VISIBLE_GPUS, 'indexes such as 2,3');

  return success({
    visibleGpus: gpus === undefined ? null : (gpus.match(/\d+/g) ?? []).map(Number),
    bindAddress,
    deregistrationDelayMs: delay === '' ? null : Number(delay),
    credentialsPort,
    localPorts,
    tunnel,
    stateDir: env.SYNKTI_STATE_DIR ?? DEFAULT_STATE_DIR,
    http,
    keepInstance: !['', '0', 'false'].includes(env.SYNKTI_KEEP_INSTANCE ?? ''),
    preparedFile: env.SYNKTI_PREPARED_FILE || null,
    interruptionFunction: env.SYNKTI_INTERRUPTION_FUNCTION || null,
    logLevel,
    taskUsers,
    serviceUsers,
    docker: { socketPath: env.SYNKTI_DOCKER_SOCKET || DOCKER_SOCKET, owner: env.SYNKTI_CONTAINER_OWNER || null },
    rehearsal: {
      shared: env.SYNKTI_SHARED_FOLDER || null,
      mountPoints: env.SYNKTI_MOUNT_POINTS || null,
      cache: env.SYNKTI_CACHE_DIR,
      ...(env.SYNKTI_QUICK_NOTICES === '1' && { hasQuickNotices: true }),
    },
    imdsEndpoint,
    awsEndpoint: env.AWS_ENDPOINT_URL,
    region: env.AWS_REGION ?? null,
    credentials: credentialsIn(env),
  });
}

/** Creates a new client for the configured Docker Engine. It sends nothing until it is used. */
export const createDockerClient = ({ docker }: Config): DockerEngine => createEngine(docker.socketPath, docker.owner);

/**
 * Parses a list such as `a=1,b=2`. Returns null if an item does not match the pattern.
 * @param pattern captures the key and the number of one item
 */
function parsePairs(text: string, pattern: RegExp): ReadonlyMap<string, number> | null {
  const pairs = new Map<string, number>();
  for (const item of text === '' ? [] : text.split(',')) {
    const match = pattern.exec(item);
    if (match === null) return null;
    pairs.set(match[1] ?? '', Number(match[2]));
  }
  return pairs;
}

function parsePortMap(text: string): ReadonlyMap<number, number> | null {
  const pairs = parsePairs(text, /^(\d{1,5})=(\d{1,5})$/);
  return pairs && new Map([...pairs].map(([specPort, localPort]) => [Number(specPort), localPort]));
}

/**
 * Expands `first-last` to a list of user IDs. Returns null if the range is malformed, too long, or has system users.
 */
function parseUserRange(text: string): readonly number[] | null {
  if (text === '') return [];
  if (!/^\d{4,9}-\d{4,9}$/.test(text)) return null;
  const [first = 0, last = 0] = text.split('-').map(Number);
  const count = last - first + 1;
  if (first < MIN_TASK_USER_ID || count < 1 || count > MAX_TASK_USERS) return null;
  return Array.from({ length: count }, (_, index) => first + index);
}

const isPort = (port: number): boolean => Number.isInteger(port) && port > 0 && port < 65_536;

const isHttpUrl = (text: string): boolean => URL.canParse(text) && new URL(text).protocol === 'http:';

/**
 * Parses `7947`, `127.0.0.1:7947`, or `[::1]:7947`. Returns null if the text is malformed or the host is not loopback.
 */
function parseHttpAddress(text: string): { readonly host: string; readonly port: number } | null {
  const match = /^(?:(\[::1\]|localhost|127(?:\.\d{1,3}){3}):)?(\d{1,5})$/i.exec(text);
  const port = Number(match?.[2]);
  if (match === null || port > 65_535) return null;
  return { host: (match[1] ?? '127.0.0.1').replace(/^\[(.*)\]$/, '$1'), port };
}
