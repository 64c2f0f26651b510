/**
 * Adapts the spec of a cluster to one machine, and reports each change. Pure.
 */

import { spawnSync } from 'node:child_process';
import { instanceSize } from '@synkti/core/hardware/instance-sizes';
import { DEFAULT_POLICY, POLICY, type PolicySpec } from '@synkti/core/spec/policy';
import { DEFAULT_SCALING, ssmJson } from '@synkti/core/spec/spec';
import { CONTAINER, DEFAULT_CPU_WAIT_MS, DEFAULT_HEALTH, DEFAULT_TASKS, PROCESS } from '@synkti/core/spec/workloads';
import { PYTHON } from '@synkti/core/tasks/rules';
import { showSpan } from '@synkti/core/text/format';
import { DeployError, isObject, type Json, type JsonObject } from '@synkti/emulator';
import type { Timings } from '../timings.ts';
import { type Difference, routine } from './difference.ts';
import { listOf, poolsOf, specIn } from './places.ts';

export interface RehearsalOptions {
  /** Stubs in place of containers or processes, by workload name. */
  readonly stubs?: Readonly<Record<string, Stub>>;
  /** Stub for containers that {@link stubs} does not name. Null: none, which is the default. */
  readonly stubFor?: (container: { readonly port: number | null; readonly healthPath: string | null }) => Stub | null;
  /** True if a Docker engine is available, so that containers run unchanged. Default: false. */
  readonly docker?: boolean;
  /** Additional environment variables of programs. */
  readonly environment?: Readonly<Record<string, string>>;
  /** The factor for the times that race a notice, above 0 and up to 1: see timings.ts. Default: 1. */
  readonly timeScale?: number;
  /** The factor for the times that only make people wait. Default: `timeScale`. */
  readonly waitScale?: number;
  /** The factor for the settings of load balancers. Default: `timeScale`. */
  readonly balancerScale?: number;
  /** Default: the preset of the spec. `local` suits nodes on one machine. */
  readonly gossip?: 'lan' | 'local';
}

/** Amazon Linux 2023 keeps this version as `python3`. */
const DEFAULT_PYTHON = '3.9';

export const specTimes = ({ pace, waitScale, balancerScale, gossip }: Timings): RehearsalOptions => ({
  timeScale: pace,
  waitScale,
  balancerScale,
  gossip,
});

export interface Stub {
  /** Program and arguments. */
  readonly command: readonly string[];
  /** Null: it does not report its requests in progress. */
  readonly inFlightPath: string | null;
}

const TIMES = (Object.keys(POLICY) as (keyof PolicySpec)[]).filter(
  (name) => (POLICY[name] as { shortenInRehearsal?: boolean }).shortenInRehearsal === true,
);

/** The end of a recommendation races nothing, because a notice can follow at any time. Schedules have this scale too. */
const WAITS: readonly (keyof PolicySpec)[] = ['atRiskMs', 'reconcileMs'];

interface Adapted {
  readonly value: string;
  readonly changes: readonly Difference[];
}

/**
 * `hereOf` converts a path on the node to a path on this machine, or returns null. An invalid spec is returned unchanged.
 * @throws DeployError for a workload that cannot run here
 */
export function adaptSpec(
  text: string,
  options: RehearsalOptions,
  tools: {
    readonly hereOf: (path: string) => string | null;
    readonly portOf: (port: number) => number;
    /** Returns the environment variables that are stored in the bucket with this digest. */
    readonly storedOf?: (digest: string) => JsonObject;
  },
): Adapted {
  const spec = specIn(text);
  if (spec === null) return { value: text, changes: [] };
  const changes: Difference[] = [];
  const types = isObject(spec.launch) ? poolsOf(spec.launch).map(({ instanceType }) => String(instanceType)) : [];
  const knowsSizes = mostTaskMemoryMiB(types) !== null;
  const workloads = listOf(spec.workloads).map((one) => {
    if (!isObject(one)) return one;
    return one.kind === 'tasks'
      ? queue(withLocalCriu(one, options, tools.hereOf), options, knowsSizes, changes)
      : workload(one, options, tools, changes);
  });
  const scale = options.timeScale ?? 1;
  if (!(scale > 0 && scale <= 1)) throw new RangeError('timeScale must be above 0 and at most 1');
  const given = isObject(spec.policy) ? spec.policy : {};
  const waitScale = options.waitScale ?? scale;
  // The agent times its stop signal by the deregistration delay, so it needs the same value as the load balancer.
  const scaleOf = (name: keyof PolicySpec): number =>
    name === 'deregistrationDelayMs' ? (options.balancerScale ?? scale) : WAITS.includes(name) ? waitScale : scale;
  const policy = scaledPolicy(given, scaleOf, changes);
  const scaling = isObject(spec.scaling) ? scaledCooldowns(spec.scaling, waitScale, changes) : undefined;
  const deployment = isObject(spec.deployment) ? scaledBakeTime(spec.deployment, waitScale, changes) : undefined;
  const gossip = isObject(spec.gossip) ? spec.gossip : {};
  const preset = options.gossip ?? gossip.preset ?? 'lan';
  if (preset !== (gossip.preset ?? 'lan'))
    changes.push(routine(`Gossip uses the preset ${preset} for nodes on one machine.`));
  return {
    value: ssmJson({
      ...spec,
      workloads,
      ...(scaling === undefined ? {} : { scaling }),
      policy,
      ...(deployment === undefined ? {} : { deployment }),
      gossip: {
        ...gossip,
        preset,
        ...(preset === 'local' ? { pacePercent: Math.round(100 * scale) } : {}),
      },
    }),
    changes,
  };
}

function scaledPolicy(
  given: JsonObject,
  scaleOf: (name: keyof PolicySpec) => number,
  changes: Difference[],
): JsonObject {
  const times = TIMES.filter((name) => scaleOf(name) < 1 && (given[name] ?? DEFAULT_POLICY[name]) !== null).map(
    (name) => {
      const realMs = Number(given[name] ?? DEFAULT_POLICY[name]);
      return { name, realMs, ms: Math.round(realMs * scaleOf(name)) };
    },
  );
  const shown = times.map(({ name, realMs, ms }) => `${name} ${realMs} -> ${ms}`).join(', ');
  if (times.length > 0) changes.push(routine(`The policy uses shorter times than the template: ${shown}.`));
  return { ...given, ...Object.fromEntries(times.map(({ name, ms }) => [name, ms])) };
}

function scaledCooldowns(given: JsonObject, scale: number, changes: Difference[]): JsonObject {
  const cooldownMs = Number(given.scaleInCooldownMs ?? DEFAULT_SCALING.scaleInCooldownMs);
  const shorter = Math.round(cooldownMs * scale);
  if (shorter !== cooldownMs)
    changes.push(routine(`The cluster shrinks after ${shorter} ms instead of ${cooldownMs} ms.`));
  return { ...given, scaleInCooldownMs: shorter };
}

/** The minutes of the emulator's alarms have the same scale. */
function scaledBakeTime(given: JsonObject, scale: number, changes: Difference[]): JsonObject {
  const { bakeTimeMs: realMs } = given;
  if (typeof realMs !== 'number' || realMs === 0 || scale === 1) return given;
  const bakeTimeMs = Math.round(realMs * scale);
  changes.push({
    text: `The bake time is ${showSpan(bakeTimeMs)} instead of ${showSpan(realMs)}. To catch a later failure, add --real-time.`,
    kind: 'bake-time',
  });
  return { ...given, bakeTimeMs };
}

function workload(
  given: JsonObject,
  options: RehearsalOptions,
  { hereOf, portOf, storedOf }: Parameters<typeof adaptSpec>[2],
  changes: Difference[],
): Json {
  const name = String(given.name);
  const port = typeof given.port === 'number' ? portOf(given.port) : null;
  if (port !== null && port !== given.port) {
    changes.push(routine(`The workload ${name} uses port ${port} instead of port ${given.port}.`));
  }
  const health = isObject(given.health)
    ? hurried(withPort(given.health, given.port, portOf), options.timeScale ?? 1)
    : given.health;
  const stored = typeof given.variablesDigest === 'string' ? (storedOf?.(given.variablesDigest) ?? {}) : {};
  const common = {
    ...given,
    ...(given.kind === 'container' && options.docker === true ? {} : environmentOf(given, stored, options, portOf(80))),
    ...(port === null ? {} : { port }),
    ...(health === undefined ? {} : { health }),
    ...hurriedChecks(given, options.timeScale ?? 1),
  };
  const stub = stubOf(given, name, options);
  if (stub !== null) {
    const what = given.kind === 'container' ? `container ${given.image}` : 'program';
    changes.push(routine(`The workload ${name} runs the stub \`${stub.command.join(' ')}\` in place of its ${what}.`));
    const rest = forStub(common, portOf);
    const { command, inFlightPath } = stub;
    return { ...rest, kind: 'process', command: [...command], ...(inFlightPath === null ? {} : { inFlightPath }) };
  }
  if (given.kind === 'container') {
    if (options.docker === true) return withLocalMounts(common, hereOf);
    throw new DeployError(
      'UNSUPPORTED',
      `The workload ${name} needs Docker for the container ${given.image}. Start Docker, or use a stub: --stub ${name}="node server.js".`,
    );
  }
  const command = listOf(given.command).map((word) => hereOf(String(word)) ?? word);
  const folder = typeof given.workingDirectory === 'string' ? hereOf(given.workingDirectory) : null;
  return { ...common, command, ...(folder === null ? {} : { workingDirectory: folder }) };
}

/** The files that a node downloads for a container are in another folder on this machine. */
function withLocalMounts(container: JsonObject, hereOf: (path: string) => string | null): JsonObject {
  if (!Array.isArray(container.mounts)) return container;
  const local = (mount: JsonObject): Json => ({
    ...mount,
    source: hereOf(String(mount.source)) ?? String(mount.source),
  });
  return { ...container, mounts: listOf(container.mounts).filter(isObject).map(local) };
}

/** These settings of a container refer to its own files, so they must not apply to a stub on this machine. */
const ONLY_IN_CONTAINER: readonly string[] = ['healthCommand', 'workingDirectory'];

/** Returns the fields of a workload that also apply to its stub. The example service listens on all health check ports. */
function forStub(given: JsonObject, portOf: (port: number) => number): JsonObject {
  const applies = (key: string): boolean =>
    (key in PROCESS || !(key in CONTAINER)) && !(given.kind === 'container' && ONLY_IN_CONTAINER.includes(key));
  const rest = Object.fromEntries(Object.entries(given).filter(([key]) => applies(key)));
  const ofBalancer = typeof given.balancerHealthPort === 'number' ? portOf(given.balancerHealthPort) : undefined;
  const ports = [isObject(given.health) ? given.health.port : undefined, ofBalancer].filter(
    (port) => port !== undefined && port !== given.port,
  );
  if (ports.length === 0) return rest;
  const environment = isObject(given.environment) ? given.environment : {};
  return { ...rest, environment: { ...environment, SYNKTI_HEALTH_PORTS: ports.join(',') } };
}

/** Returns the health check command and the sidecars of a workload, with shorter intervals. */
function hurriedChecks({ healthCommand, sidecars }: JsonObject, scale: number): JsonObject {
  const ofSidecar = (one: JsonObject): JsonObject => ({
    ...one,
    ...hurriedChecks(one, scale),
    ...(isObject(one.health) ? { health: hurried(one.health, scale) } : {}),
  });
  return {
    ...(isObject(healthCommand) ? { healthCommand: hurried(healthCommand, scale) } : {}),
    ...(Array.isArray(sidecars) ? { sidecars: listOf(sidecars).filter(isObject).map(ofSidecar) } : {}),
  };
}

/** A check on the port of the workload must follow it, because each node gives a process another one. */
const withPort = (
  { port, ...rest }: JsonObject,
  own: Json | undefined,
  portOf: (port: number) => number,
): JsonObject => (typeof port === 'number' && port !== own ? { ...rest, port: portOf(port) } : rest);

/** Adds the port to URLs of emulated load balancers, because their listeners on port 80 use another one. */
const withPorts = (environment: JsonObject, port: number): JsonObject =>
  Object.fromEntries(
    Object.entries(environment).map(([name, value]) => [
      name,
      typeof value === 'string' ? value.replace(/^http:\/\/127(\.\d+){3}(?=\/|$)/, `$&:${port}`) : value,
    ]),
  );

/** The variables in the spec take precedence over the stored ones, so those that change are added there. */
function environmentOf(given: JsonObject, stored: JsonObject, options: RehearsalOptions, port: number): JsonObject {
  const own = isObject(given.environment) ? withPorts(given.environment, port) : {};
  const changed = Object.entries(withPorts(stored, port)).filter(([name, value]) => value !== stored[name]);
  const environment = { ...Object.fromEntries(changed), ...own, ...options.environment };
  return Object.keys(environment).length === 0 ? {} : { environment };
}

function stubOf(given: JsonObject, name: string, options: RehearsalOptions): Stub | null {
  const named = options.stubs?.[name];
  if (named !== undefined) return named;
  if (given.kind !== 'container' || options.docker === true) return null;
  const path = isObject(given.health) ? given.health.path : undefined;
  const port = typeof given.port === 'number' ? given.port : null;
  return options.stubFor?.({ port, healthPath: typeof path === 'string' ? path : null }) ?? null;
}

/** The bundle of CRIU is in another folder on this machine, and nobody wants to wait long for a matching CPU. */
function withLocalCriu(
  given: JsonObject,
  options: RehearsalOptions,
  hereOf: (path: string) => string | null,
): JsonObject {
  if (!isObject(given.suspend)) return given;
  const { criuFolder, cpuWaitMs = DEFAULT_CPU_WAIT_MS } = given.suspend;
  const folder: JsonObject = typeof criuFolder === 'string' ? { criuFolder: hereOf(criuFolder) ?? criuFolder } : {};
  const scale = options.waitScale ?? options.timeScale ?? 1;
  return { ...given, suspend: { ...folder, cpuWaitMs: Math.round(Number(cpuWaitMs) * scale) } };
}

/** Agents that do not know the memory of their type need a limit, or each would use the free memory of this machine. */
function queue(given: JsonObject, options: RehearsalOptions, knowsSizes: boolean, changes: Difference[]): Json {
  const selected = isObject(given.environment) ? given.environment[PYTHON] : undefined;
  const difference = given.processes === false ? null : pythonDifference(selected?.toString());
  if (difference !== null) changes.push({ text: difference, kind: 'python-version' });
  const leaseMs = Number(given.leaseMs ?? DEFAULT_TASKS.leaseMs);
  const shorter = pacedLeaseMs(leaseMs, options.timeScale ?? 1);
  const memoryMiB = typeof given.memoryMiB === 'number' ? given.memoryMiB : knowsSizes ? null : NODE_MEMORY_MIB;
  const memory = memoryMiB === null ? "the memory of each node's instance type" : `${memoryMiB} MiB per node`;
  changes.push(routine(`The tasks ${given.name} use leases of ${shorter} ms instead of ${leaseMs} ms, and ${memory}.`));
  return { ...given, leaseMs: shorter, ...(memoryMiB === null ? {} : { memoryMiB }) };
}

const MIN_LEASE_MS = 5_000;

export const pacedLeaseMs = (leaseMs: number, pace: number): number =>
  Math.min(leaseMs, Math.max(MIN_LEASE_MS, Math.round(leaseMs * pace)));

/** What an agent keeps of its node's memory. */
const RESERVED_MIB = 512;

/** Memory for tasks on a node whose size is unknown, unless the template sets it. */
export const NODE_MEMORY_MIB = 8_192 - RESERVED_MIB;

/** Returns the memory for tasks on the largest of these types. Null: the sizes of all of them are unknown. */
export function mostTaskMemoryMiB(types: readonly string[]): number | null {
  const known = types.flatMap((type) => instanceSize(type)?.memoryMiB ?? []);
  return known.length === 0 ? null : Math.max(...known) - RESERVED_MIB;
}

/** Shortens the interval of the agent's health checks, because a node serves only after several checks. */
function hurried(health: JsonObject, scale: number): JsonObject {
  const intervalMs = Number(health.intervalMs ?? DEFAULT_HEALTH.intervalMs);
  return { ...health, intervalMs: Math.min(intervalMs, Math.max(MIN_INTERVAL_MS, Math.round(intervalMs * scale))) };
}

const MIN_INTERVAL_MS = 500;

const IDLE = "process.on('SIGTERM', () => process.exit()); setInterval(() => {}, 60_000)";

/** Selects the stub for a container: the example service, or an idle program if the container has no port. */
export const stubFor = (exampleService: string, port: number | null, healthPath: string | null): Stub =>
  port === null
    ? { command: [process.execPath, '-e', IDLE], inFlightPath: null }
    : {
        command: [process.execPath, exampleService, ...(healthPath === null ? [] : [healthPath])],
        inFlightPath: '/in-flight',
      };

function pythonVersionOf(command: string): string | null {
  const { stdout, status } = spawnSync(command, ['--version'], { encoding: 'utf8', timeout: 30_000 });
  return status === 0 ? (/\d+\.\d+/.exec(stdout)?.[0] ?? null) : null;
}

/**
 * Compares the Python that tasks get on real nodes with the one that they get in a rehearsal.
 *
 * Returns a sentence for the report, or null if the versions are equal.
 * @param selected the option `python` of the workload
 */
export function pythonDifference(selected: string | undefined, localVersion = pythonVersionOf): string | null {
  if (selected !== undefined && /^3\.\d+$/.test(selected) && localVersion(`python${selected}`) === selected)
    return null;
  const local = localVersion('python3');
  if (local === (selected ?? DEFAULT_PYTHON)) return null;
  const here = local === null ? 'find no Python here' : `run on Python ${local} here`;
  return selected === undefined
    ? `Tasks ${here}, but on ${DEFAULT_PYTHON} on Amazon Linux 2023. Set python in Workload.tasks.`
    : `Tasks ${here}, but on ${selected} on real nodes. Install python${selected} to rehearse with it.`;
}
