/** What a story can expect. Words after the name select nodes as in command.ts, or tasks with `id=`. */
import { slotLabel } from '@synkti/core/cloud/slot-generation';
import { isLate } from '../checks/on-demand.ts';
import { hasVersion } from '../checks/versions.ts';
import { readStatus } from '../world/client.ts';
import { gapsOf, type Task, waitOf } from '../world/tasks.ts';
import type { World } from '../world/world.ts';
import { matching } from './command.ts';
import type { Words } from './words.ts';

type Fact = (world: World, words: Words) => number | string | Promise<string>;

const sum = (values: readonly number[]): number => values.reduce((all, value) => all + value, 0);
const everyNode = (world: World, words: Words) => matching([...world.nodes.values()], words);

function tasksOf({ tasks }: World, words: Words): Task[] {
  const name = words.text('id');
  return [...tasks.all.values()].filter(({ id }) => name === undefined || id === name || id.startsWith(`${name}-`));
}

/** A time in ms. It never comes if no task is selected, or if one of them has not got that far. */
const latest = (times: readonly (number | null | undefined)[]): number =>
  times.length === 0 ? Number.POSITIVE_INFINITY : Math.max(...times.map((ms) => ms ?? Number.POSITIVE_INFINITY));

export const FACTS: Readonly<Record<string, Fact>> = {
  slots: (world) => world.slots.size,
  /** The slots that have a serving node. */
  serving: (world) => world.servingSlots,
  /** The time in which a slot did not serve, since all of them first did. */
  outage: (world) => 1_000 * (world.outageSeconds ?? 0),
  /** The running nodes that are targets of `web`. */
  targets: ({ live }, words) => matching(live, words).filter(({ machine }) => machine?.isTarget).length,
  /** `proven`, `pending`, or `failed`. */
  version: (world) => world.verdict,
  /** How the last deployment of a user has ended, as `SUCCESS: reason` or `FAILED: reason`, or `waiting`. */
  deployment: ({ stack }) => {
    const response = stack.history.findLast(({ isRollback }) => !isRollback)?.response;
    return response ? `${response.status}: ${response.reason.replaceAll('\n', ' ')}` : 'waiting';
  },
  /** The requests to `web` that have failed since `since=`, or that found no node. */
  'failed-requests': ({ traffic }, words) => traffic.failedSince(words.time('since') ?? 0),
  /** The instances that are pending or running. */
  nodes: (world, words) => matching(world.live, words).length,
  /** The most of them so far. */
  'most-nodes': ({ checks }) => checks.limits.peak,
  /** The mean number of instances that have run since `since=`. */
  'mean-nodes': ({ nodes, queue }, words) => {
    const sinceMs = words.time('since') ?? 0;
    const lives = [...nodes.values()].map((node) => (node.endedMs ?? queue.nowMs) - Math.max(node.launchedMs, sinceMs));
    return sum(lives.filter((ms) => ms > 0)) / (queue.nowMs - sinceMs);
  },
  /** The instances with another version than the spec's. */
  outdated: ({ live, spec }, words) => matching(live, words).filter((node) => !hasVersion(node, spec)).length,
  /** The most healthy nodes that were being replaced at once. */
  surge: ({ checks }) => checks.surge.peak,
  /** The nodes on which the workload `of=` is healthy. */
  replicas: ({ machines }, words) => {
    const name = words.text('of') ?? '';
    return machines.filter(({ services }) => services.serves(name)).length;
  },
  vcpus: (world, words) => sum(matching(world.live, words).map(({ vCpus }) => vCpus)),
  /** The GiB that the volumes of all instances so far had for tasks, in ascending order. */
  disks: (world, words) =>
    everyNode(world, words)
      .map(({ diskGiB }) => diskGiB)
      .sort((a, b) => a - b)
      .join(' '),
  /** All instances so far, including those of the deployment. `since=` leaves out the earlier ones. */
  launches: (world, words) => everyNode(world, words).length,
  /** The launches beyond the first of each generation of a slot. */
  duplicates: ({ nodes }) => nodes.size - new Set([...nodes.values()].map((node) => slotLabel(node.slotLaunch))).size,
  /** The launches of a type and zone in which an earlier node was interrupted. */
  'launches-into-reclaimed-pools': ({ nodes }, words) => {
    const lost = [...nodes.values()].filter(({ record }) => record.interruption !== null);
    const pools = lost.map(({ record }) => record.instanceType + record.zone);
    return matching([...nodes.values()], words).filter(({ record }) =>
      pools.includes(record.instanceType + record.zone),
    ).length;
  },
  /** The difference between the fullest and the emptiest zone of the spec. */
  imbalance: ({ spec, live }) => {
    const counts = spec.launch.pools.map(({ zone }) => live.filter(({ record }) => record.zone === zone).length);
    return Math.max(...counts) - Math.min(...counts);
  },
  /** How often agents have restarted a service. */
  restarts: (world, words) => sum(everyNode(world, words).map(({ machine }) => machine?.services.restarts ?? 0)),
  /** The nodes on which `web` was stopped while one of the slow requests of `request=` could still be open. */
  'cut-requests': (world, words) => everyNode(world, words).filter(({ machine }) => machine?.services.hasCut).length,
  /** The pushes of its tag that `web` runs on the live nodes, in ascending order. */
  images: ({ live }, words) =>
    matching(live, words)
      .flatMap(({ machine }) => machine?.services.image ?? [])
      .sort()
      .join(' '),
  /** When the last instance ended. */
  'last-node-end': (world, words) => latest(everyNode(world, words).map(({ endedMs }) => endedMs)),
  /** The time from the end of the last task until the cluster had shrunk. */
  'shrink-time': ({ nodes, tasks }) =>
    Math.max(0, ...[...nodes.values()].map(({ endedMs }) => endedMs ?? 0)) -
    latest([...tasks.all.values()].map(({ doneMs }) => doneMs)),
  /** The longest time for which the staying nodes, also two in one slot, had more vCPUs than the limit. */
  'over-limit': ({ nodes, queue, setup }) => {
    let [withinMs, longestMs] = [0, 0];
    for (let atMs = 0; atMs <= queue.nowMs; atMs += 1_000) {
      const staying = [...nodes.values()].filter((node) => node.launchedMs <= atMs && atMs <= node.lastStayedMs);
      if (sum(staying.map(({ vCpus }) => vCpus)) <= (setup.totalVCpuMax ?? Number.POSITIVE_INFINITY)) withinMs = atMs;
      longestMs = Math.max(longestMs, atMs - withinMs);
    }
    return longestMs;
  },
  /** What the instances have cost, in dollars. */
  cost: (world, words) => sum(everyNode(world, words).map((node) => node.costUntil(world.queue.nowMs))),
  /** How often nodes and functions have made the call `op=`, such as `launch`. */
  calls: ({ cloud }, words) => cloud.calls.get(words.text('op') ?? '') ?? 0,
  /** The number of objects with the prefix `under=`. */
  objects: ({ s3 }, words) => s3.under(words.text('under') ?? '').length,
  /** The keys in `slots/`. */
  records: ({ s3 }) => s3.under('slots/').join(' '),

  /** The tasks that have started at least once. */
  started: (world, words) => tasksOf(world, words).filter(({ starts }) => starts.length > 0).length,
  starts: (world, words) => sum(tasksOf(world, words).map(({ starts }) => starts.length)),
  /** How often programs have outlasted their leases in an outage of S3, and how many programs exist now. */
  outlasted: ({ checks }) => checks.outages.waits,
  programs: ({ machines }) => sum(machines.map(({ bridge }) => bridge?.worker.programs.running().length ?? 0)),
  /** The types of the nodes on which the tasks have started, in order. */
  'started-on': (world, words) =>
    tasksOf(world, words)
      .flatMap(({ starts }) => starts.map(({ node }) => node.record.instanceType))
      .join(' '),
  /** The same for their capacity types. */
  'ran-on': (world, words) =>
    tasksOf(world, words)
      .flatMap(({ starts }) => starts.map(({ node }) => node.record.lifecycle))
      .join(' '),
  /** Why their executions needed On-Demand nodes, according to their leases. */
  reasons: (world, words) =>
    tasksOf(world, words)
      .flatMap(({ lease }) => lease?.attempts.flatMap(({ onDemandReason }) => onDemandReason ?? []) ?? [])
      .join(' '),
  /** The tasks that were not done by their deadlines. */
  late: (world, words) => tasksOf(world, words).filter((task) => isLate(task, world)).length,
  'late-notes': ({ checks }) => checks.onDemand.lateNotes.join(' '),
  /** The values with which the tasks of a sweep have started, in the order of the tasks. */
  'started-with': (world, words) =>
    tasksOf(world, words)
      .flatMap(({ starts }) => starts.map(({ value }) => value))
      .join(','),
  done: (world, words) => tasksOf(world, words).filter(({ doneMs }) => doneMs !== null).length,
  failed: (world, words) => tasksOf(world, words).filter(({ lease }) => lease?.state === 'failed').length,
  /** The failed executions that count against the retries of the tasks. */
  failures: (world, words) => sum(tasksOf(world, words).map(({ lease }) => lease?.failures ?? 0)),
  /** The most tasks of the throttled array `id=` that were active at once. */
  peak: (world, words) => world.checks.leases.peaks.get(words.text('id') ?? '') ?? 0,
  /** When the last task first started, and when the last one was done. */
  'last-start': (world, words) => latest(tasksOf(world, words).map(({ starts }) => starts[0]?.atMs)),
  'last-end': (world, words) => latest(tasksOf(world, words).map(({ doneMs }) => doneMs)),
  /** The longest time from a submission to the start of its program, and from the end of a program to the next start. */
  wait: (world, words) => latest(tasksOf(world, words).map(waitOf)),
  gap: (world, words) => latest(tasksOf(world, words).flatMap(gapsOf)),

  /** The issues of `synkti status`, each as `kind: text`. */
  status: async (world) => (await readStatus(world)).issues.map(({ kind, text }) => `${kind}: ${text}`).join(' '),
  /** The IDs of the published events. */
  events: (world) => world.functions.published.join(' '),
  /** The events of deployments, such as `Started Completed`. */
  'deployment-events': ({ functions }) =>
    [...functions.announced.values()].flatMap(({ name }) => /^Deployment(.*)/.exec(name)?.[1] ?? []).join(' '),
  /** The message of the last event `name=` of a deployment or for operators. */
  'event-message': ({ functions }, words) => {
    const wanted = words.text('name');
    return String([...functions.announced.values()].findLast(({ name }) => name === wanted)?.detail.message ?? '');
  },
  /** The last value of the reconciler's metric `name=`, or 0. */
  metric: (world, words) => world.functions.metrics.get(words.text('name') ?? '') ?? 0,
};
