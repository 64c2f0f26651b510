/**
 * The Docker Engine API's calls for containers. They are part of the client in docker-engine.ts.
 *
 * In a rehearsal, several nodes share one engine. Each node then has an owner ID, which `create` adds to the name and
 * the labels of its containers, so that `find` returns only the node's own.
 */
import { success } from '@synkti/core/result';
import { SECOND_MS } from '@synkti/core/units';
import { hasRole, withImageVariables } from '../roles/variables.ts';
import {
  CHANGE_TIMEOUT_MS,
  DEFAULT_TIMEOUT_MS,
  type DockerCall,
  type DockerResult,
  ignoreBody,
  parseId,
} from './docker-call.ts';
import { imageVariables } from './docker-images.ts';
import { FrameDecoder, type OutputPart } from './docker-streams.ts';
import { isSignalDiscarded, signalNumber } from './process-group.ts';

/** A container's state, as Docker reports it. */
export interface Container {
  readonly id: string;
  readonly running: boolean;
  /** The exit code, or null while the container is running. */
  readonly exitCode: number | null;
  /** When the container last started, in seconds since the epoch. */
  readonly startedAtS: number;
  /** True if the kernel killed one of the container's processes because of the memory limit. */
  readonly isOutOfMemory: boolean;
  /** The ID that the container's first process has on the node, or 0 if the container is not running. */
  readonly pid: number;
  /** The number of the image's STOPSIGNAL. The default is SIGTERM. */
  readonly stopSignal: number;
  /** The program and the arguments with which the first process was started. */
  readonly command: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  /** The container's address in its own network. It is empty if the container is not running or has no such network. */
  readonly ip: string;
  /** Maps each published port, such as `8080/tcp`, to the first port on the node that it is bound to. */
  readonly ports: Readonly<Record<string, number>>;
}

/** The fields of a container's configuration that this file needs. All other fields are passed on to Docker. */
interface CreateRequest {
  readonly Image: string;
  readonly Labels?: Readonly<Record<string, string>>;
  readonly Env?: readonly string[];
}

interface OutputOptions {
  /** Skips the output before this time, in seconds since the epoch. */
  readonly since?: string;
  /** Reads only this many lines from the end. */
  readonly tail?: number | 'all';
  /** If set, the call keeps reading new output until the container exits or this signal aborts. */
  readonly follow?: AbortSignal | undefined;
}

/** The label that says which node owns a container or network on a shared engine. */
export const OWNER_LABEL = 'synkti.owner';

/** Stands in for no time limit. It is the longest delay that a timer supports. */
const NO_TIMEOUT_MS = 2 ** 31 - 1;

/** The container has already been started, or already been stopped. */
const NOT_MODIFIED = 304;
const NOT_FOUND = 404;
const CONFLICT = 409;

export function containerCalls(call: DockerCall, owner: string | null) {
  /** Removes a container even if it is running. Succeeds if it does not exist or is already being removed. */
  const remove = (id: string): Promise<DockerResult<null>> =>
    call('DELETE', `${containerPath(id)}?force=true&v=true`, ignoreBody, {
      acceptedStatuses: [NOT_FOUND, CONFLICT],
      timeoutMs: CHANGE_TIMEOUT_MS,
    });

  /** Returns the container's state, or null if it does not exist. */
  const inspect = (id: string): Promise<DockerResult<Container | null>> =>
    call(
      'GET',
      `${containerPath(id)}/json`,
      ({ status, body }) => (status === NOT_FOUND ? null : parseContainer(body)),
      { acceptedStatuses: [NOT_FOUND] },
    );

  return {
    remove,
    inspect,

    /** Returns the IDs of this node's containers that have the label, including stopped ones. */
    find(label: string): Promise<DockerResult<readonly string[]>> {
      const filters = encodeURIComponent(JSON.stringify({ label: [label] }));
      return call('GET', `/containers/json?all=true&filters=${filters}`, ({ body }) =>
        (JSON.parse(body) as { Id: string; Labels: Record<string, string> | null }[])
          .filter(({ Labels }) => (Labels?.[OWNER_LABEL] ?? null) === owner)
          .map(({ Id }) => Id),
      );
    },

    /** Creates a container and returns its ID. An existing container with the same name is replaced. */
    async create(name: string, request: CreateRequest): Promise<DockerResult<string>> {
      const uniqueName = owner === null ? name : `${name}.${owner.replaceAll('/', '.')}`;
      const complete = await completeForRole(call, request);
      if (!complete.ok) return complete;
      const options = { body: JSON.stringify(withOwner(complete.value, owner)), timeoutMs: CHANGE_TIMEOUT_MS };
      const send = () => call('POST', `/containers/create?name=${encodeURIComponent(uniqueName)}`, parseId, options);
      const created = await send();
      if (created.ok || created.error.status !== CONFLICT) return created;
      await remove(uniqueName);
      return send();
    },

    /** Starts a container. Succeeds if it is already running. */
    start: (id: string): Promise<DockerResult<null>> =>
      call('POST', `${containerPath(id)}/start`, ignoreBody, {
        acceptedStatuses: [NOT_MODIFIED],
        timeoutMs: CHANGE_TIMEOUT_MS,
      }),

    /** Resolves when the container has exited or does not exist. */
    wait: (id: string): Promise<DockerResult<null>> =>
      call('POST', `${containerPath(id)}/wait`, ignoreBody, {
        acceptedStatuses: [NOT_FOUND],
        timeoutMs: NO_TIMEOUT_MS,
      }),

    /** Sends the stop signal, followed by SIGKILL after `timeoutS`. Resolves when the container has stopped. */
    async stop(id: string, timeoutS: number): Promise<DockerResult<null>> {
      const inspected = await inspect(id);
      const container = inspected.ok ? inspected.value : null;
      // There is no point in waiting if Linux will not deliver the signal.
      const gracePeriodS = container !== null && isSignalDiscarded(container.pid, container.stopSignal) ? 0 : timeoutS;
      return call('POST', `${containerPath(id)}/stop?t=${gracePeriodS}`, ignoreBody, {
        acceptedStatuses: [NOT_MODIFIED, NOT_FOUND],
        timeoutMs: timeoutS * SECOND_MS + DEFAULT_TIMEOUT_MS,
      });
    },

    /** Sends a signal, by default SIGKILL. Succeeds if the container does not exist or is not running. */
    kill(id: string, signal?: NodeJS.Signals | number): Promise<DockerResult<null>> {
      const query = signal === undefined ? '' : `?signal=${signal}`;
      return call('POST', `${containerPath(id)}/kill${query}`, ignoreBody, { acceptedStatuses: [NOT_FOUND, CONFLICT] });
    },

    /** Reads the container's standard output and standard error, and passes them to `onPart` line by line. */
    output(id: string, options: OutputOptions, onPart: (part: OutputPart) => void): Promise<DockerResult<null>> {
      const { since = '0', tail = 'all', follow } = options;
      const decoder = new FrameDecoder();
      const query = `stdout=true&stderr=true&timestamps=true&since=${since}&tail=${tail}`;
      return call('GET', `${containerPath(id)}/logs?${query}&follow=${follow !== undefined}`, ignoreBody, {
        onData: (chunk) => decoder.feed(chunk).forEach(onPart),
        ...(follow === undefined ? {} : { timeoutMs: NO_TIMEOUT_MS, signal: follow }),
      });
    },
  };
}

const containerPath = (id: string): string => `/containers/${encodeURIComponent(id)}`;

/** Marks a container with its owner, both in a label and in the environment of its processes. */
function withOwner({ Labels, Env = [], ...rest }: CreateRequest, owner: string | null): object {
  if (owner === null) return { ...rest, Labels, Env };
  return { ...rest, Labels: { ...Labels, [OWNER_LABEL]: owner }, Env: [...Env, `SYNKTI_CONTAINER_OWNER=${owner}`] };
}

/**
 * An image can set variables that would keep an SDK from using the workload's role. They are read here and not earlier,
 * because the image may be pulled only just before its container is created.
 */
async function completeForRole(call: DockerCall, request: CreateRequest): Promise<DockerResult<CreateRequest>> {
  const { Image, Env = [] } = request;
  if (!hasRole(Env)) return success(request);
  const ofImage = await imageVariables(call, Image);
  return ofImage.ok ? success({ ...request, Env: withImageVariables(Env, ofImage.value) }) : ofImage;
}

interface InspectResponse {
  Id: string;
  Path?: string;
  Args?: string[] | null;
  State: { Running: boolean; ExitCode: number; Pid: number; OOMKilled?: boolean; StartedAt?: string };
  Config?: { Labels?: Record<string, string> | null; StopSignal?: string };
  NetworkSettings?: {
    Ports?: Record<string, { HostPort: string }[] | null> | null;
    IPAddress?: string;
    Networks?: Record<string, { IPAddress?: string }> | null;
  };
}

function parseContainer(body: string): Container {
  const { Id, Path = '', Args, State, Config, NetworkSettings } = JSON.parse(body) as InspectResponse;
  return {
    id: Id,
    running: State.Running === true,
    exitCode: State.Running ? null : State.ExitCode,
    startedAtS: Date.parse(State.StartedAt ?? '') / SECOND_MS,
    isOutOfMemory: State.OOMKilled === true,
    pid: State.Pid ?? 0,
    stopSignal: signalNumber(Config?.StopSignal ?? ''),
    command: [Path, ...(Args ?? [])],
    ports: Object.fromEntries(
      Object.entries(NetworkSettings?.Ports ?? {}).map(([port, bindings]) => [port, Number(bindings?.[0]?.HostPort)]),
    ),
    labels: Config?.Labels ?? {},
    ip: Object.values(NetworkSettings?.Networks ?? {})[0]?.IPAddress || NetworkSettings?.IPAddress || '',
  };
}
