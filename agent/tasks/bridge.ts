/**
 * Connects the node's controller to the task worker.
 *
 * To the controller, the worker is a workload like any other, whose in-flight requests are the unfinished tasks. In the
 * other direction, the bridge watches the controller's state, and tells the worker about its peers and about a drain or
 * cordon of this node.
 *
 * The worker and its host are created only when the workload starts, so an agent without tasks uses little memory.
 * Their code is nevertheless in the main bundle, because a separate chunk would cost four times the memory that it
 * saves.
 */
import { liveMembers } from '@synkti/core/gossip/gossip';
import type { Member, WorkloadHealth } from '@synkti/core/gossip/member';
import { isCordoned, taskDeadlineMs } from '@synkti/core/node/drain/tasks';
import { workerRole } from '@synkti/core/node/scaling/sizing';
import type { NodeState } from '@synkti/core/node/state';
import { capacityIfSmaller } from '@synkti/core/scaling/oversized';
import type { PeerView, WorkerEvent, WorkerRole } from '@synkti/core/tasks/worker/port';
import type { WallMs } from '@synkti/core/time';
import type { Driver } from '../drivers/driver.ts';
import type { TasksHost } from './host.ts';

/** The minimum time between two comparisons of the member list. Drains and cordons are reported without delay. */
const MEMBER_CHECK_INTERVAL_MS = 200;

export type TaskBridge = ReturnType<typeof createTaskBridge>;

/**
 * Creates the driver of the task workload, and the functions with which the agent informs the worker.
 * @param loadHost creates the host. If it rejects, the agent cannot continue
 */
export function createTaskBridge(loadHost: () => Promise<TasksHost>, onHealth: (health: WorkloadHealth) => void) {
  let host: TasksHost | null = null;
  /** Resolves once the host exists. It is null until the workload starts. */
  let loading: Promise<void> | null = null;
  let isStopped = false;
  /** Events that arrive while the host is loading. */
  const bufferedEvents: WorkerEvent[] = [];
  let lastMemberCheckMs = Number.NEGATIVE_INFINITY;

  // These record what the worker has been told, so that only changes are reported.
  let reportedMembers: readonly Member[] = [];
  let reportedNewestTaskAt = 0;
  let reportedCordon = false;
  let reportedRole: WorkerRole = { surveysDemand: false, hasMixedSizes: false };
  let reportedDrain: { readonly deadlineMs: WallMs | null; readonly cause: string } | null = null;

  function push(event: WorkerEvent): void {
    if (host !== null) host.push(event);
    else if (loading !== null) bufferedEvents.push(event);
  }

  async function startHost(): Promise<void> {
    const loaded = await loadHost();
    host = loaded;
    loaded.push({ type: 'start' });
    for (const event of bufferedEvents.splice(0)) loaded.push(event);
  }

  function reportDrain(state: NodeState): void {
    const deadlineMs = taskDeadlineMs(state);
    const cause = state.leaving?.cause ?? null;
    if (cause === null) return;
    if (reportedDrain !== null && reportedDrain.deadlineMs === deadlineMs && reportedDrain.cause === cause) return;
    reportedDrain = { deadlineMs, cause };
    push({ type: 'leaving', deadlineMs, cause });
  }

  function reportCordon(state: NodeState): void {
    if (isCordoned(state) === reportedCordon) return;
    reportedCordon = !reportedCordon;
    push({ type: 'cordon', isCordoned: reportedCordon });
  }

  function reportRole(state: NodeState): void {
    const role = workerRole(state);
    if ((Object.keys(role) as (keyof WorkerRole)[]).every((key) => role[key] === reportedRole[key])) return;
    reportedRole = role;
    push({ type: 'role', role });
  }

  function reportPeers(state: NodeState): void {
    const members = liveMembers(state.gossip);
    // Gossip replaces a member's object whenever the member changes, so comparing identities is enough.
    const isUnchanged =
      members.length === reportedMembers.length && members.every((member, index) => member === reportedMembers[index]);
    if (isUnchanged) return;
    reportedMembers = [...members];
    const peers = reportedMembers.filter(({ id }) => id !== state.identity.id);
    const newestTaskAt = peers.reduce((newest, { meta }) => Math.max(newest, meta.newestTaskAt ?? 0), 0);
    push({ type: 'peers', peers: peers.map((peer) => toPeerView(peer, state)) });
    // A peer has seen a newer task in the queue, so the worker should not wait for its next regular poll.
    if (newestTaskAt > reportedNewestTaskAt) {
      reportedNewestTaskAt = newestTaskAt;
      push({ type: 'work-announced', at: newestTaskAt });
    }
  }

  const driver: Driver = {
    start() {
      if (loading !== null || isStopped) return;
      loading = startHost();
      lastMemberCheckMs = Number.NEGATIVE_INFINITY;
    },
    stop(timeoutMs) {
      isStopped = true;
      if (loading === null) onHealth('stopped');
      else push({ type: 'stop', timeoutMs });
    },
    requests: async () => ({ inFlight: host?.inFlight ?? 0 }),
    async close() {
      isStopped = true;
      await loading?.catch(() => {});
      await host?.close();
    },
  };

  return {
    driver,

    /** Reports changes in the node's state to the worker. The agent calls this after each step of the controller. */
    observe(state: NodeState): void {
      if (loading === null) return;
      reportDrain(state);
      reportCordon(state);
      reportRole(state);
      const nowMs = performance.now();
      if (nowMs - lastMemberCheckMs < MEMBER_CHECK_INTERVAL_MS) return;
      lastMemberCheckMs = nowMs;
      reportPeers(state);
    },

    /** Passes a peer's message to the worker. Returns false if no response will follow. */
    handlePeerMessage: (connection: number, text: string): boolean =>
      host?.handlePeerMessage(connection, text) ?? false,

    /** The host, or null until the workload has started and the host has been loaded. */
    get host(): TasksHost | null {
      return host;
    },
  };
}

/** Describes a gossip member as the task worker sees it, with its health, slot, and size compared to this node's. */
export const toPeerView = ({ id, address, meta }: Member, self: Pick<NodeState, 'meta' | 'spec'>): PeerView => ({
  id,
  address,
  leaving: meta.leaving !== null,
  isOnDemand: meta.lifecycle === 'on-demand',
  seesTaskAtRisk: meta.urgentTasks !== undefined,
  isLessHealthy: meta.workload !== 'healthy' && self.meta.workload === 'healthy',
  isSuccessor:
    meta.slotLaunch.slot === self.meta.slotLaunch.slot &&
    meta.slotLaunch.generation > self.meta.slotLaunch.generation &&
    meta.workload === 'healthy' &&
    meta.leaving === null,
  smallerCapacity: capacityIfSmaller(self.spec, self.meta.instanceType, meta.instanceType),
  freeMemoryMiB: meta.freeMemoryMiB,
  freeGpuMemoryMiB: meta.freeGpuMemoryMiB,
  s3: meta.s3,
  cachedData: meta.cachedData ?? [],
});
