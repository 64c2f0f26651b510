import { fits } from '../hardware/resources.ts';
import { compareText } from '../text/format.ts';
import { planPlacement } from './plan.ts';

/**
 * Assigns the replicas of workloads to nodes. Nodes keep the replicas that they run, and missing ones go to the
 * cheapest nodes with room. Every node computes the same result from the same view, because IDs break ties.
 */
export interface ReplicaRequest {
  readonly name: string;
  readonly replicas: number;
  /** The memory of one replica. */
  readonly memoryMiB: number;
  readonly gpuMemoryMiB: number;
}

/** A node that is not draining. */
export interface ReplicaHost {
  readonly id: string;
  /** The memory for replicas when none runs. */
  readonly memoryMiB: number;
  readonly gpuMemoryMiB: number;
  /** The workloads that the node can run. */
  readonly takes: readonly string[];
  readonly holds: readonly string[];
  /** The workloads with a healthy replica on the node. */
  readonly serves: readonly string[];
  /** Whether the node has the newest revision. A node with an older one will be replaced soon. */
  readonly current: boolean;
  /** True if a workload fails on the node. It gets a further replica only if no other node has room. */
  readonly isSick?: boolean;
}

/** The host IDs for each workload's replicas, with at most one replica per host. */
export type ReplicaLayout = ReadonlyMap<string, readonly string[]>;

/** The cost of a replica on a node that will be replaced soon, in ms. */
const OLD_REVISION_MS = 60_000;
/** The same cost on a sick node, which may need a restart or a replacement first. */
const SICK_MS = 600_000;

export function placeReplicas(wanted: readonly ReplicaRequest[], hosts: readonly ReplicaHost[]): ReplicaLayout {
  const rooms = [...hosts].sort((a, b) => compareText(a.id, b.id)).map((host) => new Room(host));
  // Place the largest replicas first, because this uses the memory best.
  const order = [...wanted].sort(
    (a, b) => b.gpuMemoryMiB - a.gpuMemoryMiB || b.memoryMiB - a.memoryMiB || compareText(a.name, b.name),
  );
  const layout = new Map(order.map((request) => [request.name, keptHosts(request, rooms)]));
  // Every workload gets its first replica before any workload gets a second one.
  for (const most of [1, Number.POSITIVE_INFINITY]) {
    for (const request of order) layout.get(request.name)?.push(...newHosts(request, most, rooms, wanted.length));
  }
  for (const ids of layout.values()) ids.sort(compareText);
  return layout;
}

class Room {
  readonly host: ReplicaHost;
  readonly given = new Set<string>();
  memoryMiB = 0;
  gpuMemoryMiB = 0;

  constructor(host: ReplicaHost) {
    this.host = host;
  }

  has(request: ReplicaRequest): boolean {
    const { host } = this;
    return fits(request, {
      memoryMiB: host.memoryMiB - this.memoryMiB,
      gpuMemoryMiB: host.gpuMemoryMiB - this.gpuMemoryMiB,
    });
  }

  give({ name, memoryMiB, gpuMemoryMiB }: ReplicaRequest): void {
    this.given.add(name);
    this.memoryMiB += memoryMiB;
    this.gpuMemoryMiB += gpuMemoryMiB;
  }

  /** Returns a value from 0 to 1. Replicas without a memory size count by their number. */
  load(workloads: number): number {
    const share = (used: number, all: number): number => (all > 0 ? used / all : 0);
    const { memoryMiB, gpuMemoryMiB } = this.host;
    return Math.max(
      share(this.given.size, workloads),
      share(this.memoryMiB, memoryMiB),
      share(this.gpuMemoryMiB, gpuMemoryMiB),
    );
  }
}

/**
 * Selects the hosts that keep their replica. If there are too many, healthy replicas have priority, and then hosts that
 * stay longer.
 */
function keptHosts(request: ReplicaRequest, rooms: readonly Room[]): string[] {
  const rank = ({ host }: Room): number => (host.serves.includes(request.name) ? 0 : 2) + (host.current ? 0 : 1);
  const holders = rooms.filter(({ host }) => host.holds.includes(request.name)).sort((a, b) => rank(a) - rank(b));
  const kept: string[] = [];
  for (const room of holders) {
    if (kept.length === request.replicas) break;
    if (!room.has(request)) continue;
    room.give(request);
    kept.push(room.host.id);
  }
  return kept;
}

function newHosts(request: ReplicaRequest, most: number, rooms: readonly Room[], workloads: number): string[] {
  const { name, memoryMiB, gpuMemoryMiB } = request;
  const held = rooms.filter(({ given }) => given.has(name)).length;
  const open = rooms.filter((room) => !room.given.has(name) && room.host.takes.includes(name) && room.has(request));
  const replicas = Math.min(Math.min(request.replicas, most) - held, open.length);
  if (replicas <= 0) return [];
  const plan = planPlacement(
    Array.from({ length: replicas }, (_, n) => ({ task: `${name}#${n}`, memoryMiB, gpuMemoryMiB })),
    open.map((room) => ({
      id: room.host.id,
      freeMemoryMiB: room.host.memoryMiB - room.memoryMiB,
      freeGpuMemoryMiB: room.host.gpuMemoryMiB - room.gpuMemoryMiB,
      load: room.load(workloads),
      // Two replicas on a host would use the same port.
      slots: 1,
      readyInMs: (room.host.current ? 0 : OLD_REVISION_MS) + (room.host.isSick ? SICK_MS : 0),
    })),
  );
  const ids = plan.placements.flatMap(({ host }) => host ?? []);
  for (const room of open) if (ids.includes(room.host.id)) room.give(request);
  return ids;
}
