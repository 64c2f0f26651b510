/**
 * Runs a workload's main container together with its sidecars, and presents them to the agent as one driver. Each
 * container has its own driver, which restarts it after an exit while the others keep running.
 *
 *     start: first sidecar -> ... -> last sidecar -> main container, each when the ones before it are healthy
 *     stop:  main container -> last sidecar -> ... -> first sidecar, sharing the workload's timeout
 *
 * Each sidecar gets at least its share of a reserve at the end of that timeout, unless its own timeout is shorter. If
 * Docker is slow to report or remove an earlier container, the stop therefore takes longer than the workload's timeout,
 * instead of killing the sidecars at once.
 *
 * The workload is healthy only while the main container and all essential sidecars are.
 */
import { pause } from '@synkti/aws/pause';
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import { invariant } from '@synkti/core/invariant';
import { success } from '@synkti/core/result';
import type { ContainerWorkload, SidecarSpec, WorkloadSpec } from '@synkti/core/spec/spec';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { type ContainerOptions, createContainerDriver } from './container.ts';
import { networkConfig } from './container-config.ts';
import type { DockerEngine } from './docker-engine.ts';
import type { Driver, DriverContext } from './driver.ts';
import { createSharedNetwork } from './shared-network.ts';

/** One of the workload's containers. */
interface Member {
  /** The sidecar's spec, or null for the main container. */
  readonly sidecar: SidecarSpec | null;
  readonly driver: Driver;
  /** Resolves when the driver has reported `stopped`. */
  readonly stopped: Promise<void>;
  /** The health that the driver last reported, or null before its first report. */
  health: WorkloadHealth | null;
}

/** How often a waiting container checks whether the ones before it are healthy. */
const POLL_INTERVAL_MS = 50;
/** The longest that later containers wait for a sidecar that is not essential, counted from the workload's start. */
const MAX_OPTIONAL_WAIT_MS = MINUTE_MS;
/** The end of a stop's timeout is reserved for the sidecars. They also get any time that the main container leaves. */
const STOP_RESERVE = { share: 0.2, maxMs: 5 * SECOND_MS } as const;

/** Returns the name of a sidecar's container and log. It is unique, because workload names cannot contain dots. */
const qualifiedName = (workloadName: string, sidecar: SidecarSpec): string => `${workloadName}.${sidecar.name}`;

/** Returns the names of a workload's log files, without their extension. */
export function logNames(workload: WorkloadSpec): readonly string[] {
  const sidecars = workload.kind === 'container' ? (workload.sidecars ?? []) : [];
  return [workload.name, ...sidecars.map((sidecar) => qualifiedName(workload.name, sidecar))];
}

export function createDriverWithSidecars(
  workload: ContainerWorkload,
  context: DriverContext,
  engine: DockerEngine,
): Driver {
  // Containers that use the node's network already share it, and need no pause container.
  const sharedNetwork = workload.needsInstanceMetadata === true ? null : createSharedNetwork(workload, context, engine);
  const joinNetwork: ContainerOptions['joinNetwork'] =
    sharedNetwork?.join ?? (async (access) => success({ config: networkConfig(workload, context, access) }));
  /** All containers, in the order in which they start. */
  const members: Member[] = [];
  let startedAtMs: number | null = null;
  let reportedHealth: WorkloadHealth | null = null;
  let stopping: Promise<void> | null = null;

  function addMember(sidecar: SidecarSpec | null): Member {
    const dependencies = [...members];
    let onStopped = (): void => {};
    const stopped = new Promise<void>((resolve) => {
      onStopped = resolve;
    });
    function onHealth(health: WorkloadHealth): void {
      member.health = health;
      if (health === 'stopped') onStopped();
      else if (stopping === null) reportHealth(combinedHealth(members, reportedHealth));
    }
    const memberWorkload = sidecar === null ? workload : sidecarWorkload(workload, sidecar);
    const memberContext = sidecar === null ? context : sidecarContext(workload, sidecar, context);
    const driver = createContainerDriver(memberWorkload, { ...memberContext, onHealth }, engine, {
      joinNetwork,
      nodePort: (port) => sharedNetwork?.nodePort(port),
      async waitForDependencies(signal) {
        const isBlocking = (dependency: Member) => blocksStart(dependency, performance.now() - (startedAtMs ?? 0));
        while (!signal.aborted && dependencies.some(isBlocking)) await pause(POLL_INTERVAL_MS, signal);
      },
      canComplete: sidecar?.essential === false,
    });
    const member: Member = { sidecar, driver, stopped, health: null };
    members.push(member);
    return member;
  }

  const sidecars = (workload.sidecars ?? []).map(addMember);
  const main = addMember(null);
  const essential = members.filter(isEssential);

  function reportHealth(health: WorkloadHealth): void {
    if (health === reportedHealth) return;
    reportedHealth = health;
    context.onHealth(health);
  }

  async function finishStop(membersStopped: Promise<unknown>): Promise<void> {
    await membersStopped;
    const isAllStopped = members.every(({ health }) => health === 'stopped');
    invariant(isAllStopped, 'A shared network is removed only after all of its containers have stopped.');
    if (startedAtMs !== null) await sharedNetwork?.remove();
    reportHealth('stopped');
  }

  /** Returns the essential container with the most exits in a row. The main container wins a tie. */
  const leastStable = (): Member =>
    essential.reduce((worst, member) => (exitCount(member) > exitCount(worst) ? member : worst), main);
  /** Returns the first essential container that is not healthy, since the later ones may only be waiting for it. */
  const firstUnhealthy = (): Member => essential.find(({ health }) => health !== 'healthy') ?? main;

  return {
    start() {
      if (stopping !== null) return;
      startedAtMs ??= performance.now();
      for (const { driver } of members) driver.start();
    },
    stop(timeoutMs) {
      stopping ??= finishStop(stopInOrder(main, sidecars, timeoutMs));
    },
    requests: () => main.driver.requests(),
    get exits() {
      return exitCount(leastStable());
    },
    get lastExit() {
      return withSidecarName(leastStable(), leastStable().driver.lastExit);
    },
    get failedCheck() {
      return withSidecarName(firstUnhealthy(), firstUnhealthy().driver.failedCheck);
    },
    async lastOutput() {
      const { driver } = exitCount(leastStable()) > 0 ? leastStable() : firstUnhealthy();
      return (await driver.lastOutput?.()) ?? '';
    },
    async close() {
      const closed = Promise.all(members.map(({ driver }) => driver.close()));
      stopping ??= finishStop(closed);
      await stopping;
    },
  };
}

const exitCount = ({ driver }: Member): number => driver.exits ?? 0;

/** The main container is always essential. */
const isEssential = ({ sidecar }: Member): boolean => sidecar?.essential !== false;

/** Returns true while the later containers must wait for this sidecar. */
function blocksStart(member: Member, sinceStartMs: number): boolean {
  if (isEssential(member)) return member.health !== 'healthy';
  return (member.health === null || member.health === 'starting') && sinceStartMs < MAX_OPTIONAL_WAIT_MS;
}

/**
 * Returns the health of the whole workload. Once it has been healthy or unhealthy, it never goes back to `starting`.
 */
function combinedHealth(members: readonly Member[], previous: WorkloadHealth | null): WorkloadHealth {
  const healths = members.filter(isEssential).map(({ health }) => health);
  if (healths.every((health) => health === 'healthy')) return 'healthy';
  const wasStarting = previous === null || previous === 'starting';
  return wasStarting && !healths.includes('unhealthy') ? 'starting' : 'unhealthy';
}

const withSidecarName = ({ sidecar }: Member, text: string | undefined): string | undefined =>
  sidecar === null || text === undefined ? text : `sidecar ${sidecar.name}: ${text}`;

/**
 * Stops the containers one after the other. Each must leave the remaining sidecars their share of the reserve, so that
 * a container that hangs does not get the others killed.
 */
async function stopInOrder(main: Member, sidecars: readonly Member[], timeoutMs: number): Promise<void> {
  invariant(sidecars.length > 0, 'The driver for sidecars has at least one sidecar.');
  const deadlineMs = performance.now() + timeoutMs;
  const reservePerSidecarMs = Math.min(STOP_RESERVE.maxMs, STOP_RESERVE.share * timeoutMs) / sidecars.length;
  const stopOrder = [main, ...[...sidecars].reverse()];
  for (const [index, { sidecar, driver, stopped }] of stopOrder.entries()) {
    const remainingSidecars = sidecars.length - index;
    const availableMs = deadlineMs - performance.now() - remainingSidecars * reservePerSidecarMs;
    // The deadline may already have passed, because it does not limit how long Docker takes to clean up.
    const grantedMs = Math.max(availableMs, sidecar === null ? 0 : reservePerSidecarMs);
    driver.stop(Math.round(Math.min(grantedMs, sidecar?.stopTimeoutMs ?? grantedMs)));
    await stopped;
  }
}

/** Describes a sidecar as a workload without a port, GPUs, or mounts, so that the container driver can run it. */
function sidecarWorkload({ name, needsInstanceMetadata }: ContainerWorkload, sidecar: SidecarSpec): ContainerWorkload {
  return {
    ...sidecar,
    kind: 'container',
    name: qualifiedName(name, sidecar),
    needsInstanceMetadata: needsInstanceMetadata === true,
    port: null,
    health: sidecar.health ?? null,
    inFlightPath: null,
    targetGroupArns: [],
    gpus: 0,
    mounts: [],
  };
}

/** A sidecar gets none of the workload's GPUs, and its log lines name both the workload and the sidecar. */
function sidecarContext({ name }: ContainerWorkload, sidecar: SidecarSpec, context: DriverContext): DriverContext {
  return {
    ...context,
    devices: [],
    log: (level, code, fields) => context.log(level, code, { ...fields, workload: name, sidecar: sidecar.name }),
  };
}
