/**
 * Builds the contents of the agent's status pages, which http-server.ts serves. Until the controller runs, the JSON
 * pages show only the current startup step. Users and tools read these pages, so their field and metric names must not
 * change.
 */
import { gossipHealth, members } from '@synkti/core/gossip/gossip';
import { reportedHealth } from '@synkti/core/node/health/workload-health';
import { shouldRunHere } from '@synkti/core/node/replicas/replicas';
import type { NodeState } from '@synkti/core/node/state';
import { renderMetrics, type Sample, sample } from '../base/metrics.ts';
import type { GossipCounters } from '../gossip/gossip-socket.ts';
import type { NodeHost } from '../host/host.ts';
import type { Imds } from '../metadata/imds.ts';
import type { TasksHost } from '../tasks/host.ts';
import type { Pages } from './http-server.ts';
import { monitoringSamples } from './monitoring-metrics.ts';

/** The parts of a started node that the pages read. */
export interface RunningNode {
  readonly host: Pick<NodeHost, 'state' | 'counters'>;
  readonly gossip: Readonly<GossipCounters>;
  /** Returns null if this node runs no tasks, or if its task worker has not started yet. */
  readonly tasks?: () => TasksHost | null;
}

/** The pages' view of the agent. The startup code updates it as it proceeds. */
export interface AgentStatus {
  readonly version: string;
  /** The startup step that the agent is waiting for, or null once it has started. */
  startingStep: string | null;
  /** This is null until the controller runs. */
  running: RunningNode | null;
  readonly imds: Readonly<Imds['counters']>;
}

export function createPages(status: AgentStatus): Pages {
  const ifRunning = <T>(render: (state: NodeState) => T): T | { readonly starting: string | null } =>
    status.running === null ? { starting: status.startingStep } : render(status.running.host.state);
  return {
    health: () => healthPage(status),
    members: () => ifRunning((state) => members(state.gossip)),
    slot: () => ifRunning(slotPage),
    incidents: () => ifRunning((state) => (state.drain === null ? [] : [state.drain.drainSteps])),
    tasks: () => ifRunning(() => tasksPage(status.running?.tasks?.() ?? null)),
    metrics: () => renderMetrics(collectSamples(status)),
  };
}

function healthPage({ running, startingStep, version }: AgentStatus): ReturnType<Pages['health']> {
  if (running === null) return { ok: false, phase: 'starting', waitingFor: startingStep };
  const { state } = running.host;
  const workload = reportedHealth(state);
  const ok = state.phase === 'serving' && workload === 'healthy';
  return { ok, phase: state.phase, workload, leaving: state.leaving, version };
}

/** Describes this node, its targets and workloads, and the slots for which it is launching a node. */
function slotPage(state: NodeState): unknown {
  const blocked = state.blockedDisruption;
  return {
    ...state.identity,
    phase: state.phase,
    specVersion: state.spec.version,
    blockedDisruption: blocked === null ? null : { type: blocked.type, cause: blocked.cause, reason: blocked.reason },
    targets: state.targets.map((target) => ({ arn: target.arn, port: target.port, state: target.state })),
    workloads: Object.fromEntries(
      [...state.workloads].flatMap(([name, { status }]) => (shouldRunHere(state, name) ? [[name, status]] : [])),
    ),
    filling: [...state.provisionings.values()].map(({ slotLaunch, stage, kind, lastError }) => ({
      position: slotLaunch,
      stage,
      kind,
      lastError,
    })),
  };
}

function tasksPage(host: TasksHost | null): unknown {
  if (host === null) return { phase: 'none', tasks: [] };
  return { ...host.view, host: host.counters };
}

const PHASES: readonly NodeState['phase'][] = ['checking', 'serving', 'leaving', 'drained', 'gone'];

function collectSamples({ running, imds }: AgentStatus): Sample[] {
  const processSamples: Sample[] = [
    sample('up', '1 if the controller runs', running === null ? 0 : 1),
    sample('imds_total', 'Number of IMDS requests, token requests, rejected tokens, and failures', { ...imds }, 'kind'),
    sample('resident_memory_bytes', 'Resident memory of the agent', process.memoryUsage.rss()),
  ];
  if (running === null) return processSamples;

  const { state } = running.host;
  const { dropped, ...traffic } = running.gossip;
  const { counters, ...levels } = gossipHealth(state.gossip);
  const { calls, events, effectsFailed } = running.host.counters;
  const phases = Object.fromEntries(PHASES.map((phase) => [phase, phase === state.phase ? 1 : 0]));
  const blocked = state.blockedDisruption === null ? {} : { [state.blockedDisruption.type]: 1 };
  const inFlight = Object.fromEntries(
    [...state.workloads].map(([name, { status }]) => [name, status.inFlight ?? Number.NaN]),
  );
  const levelsHelp = 'Local health score (0 is best), alive members, suspected members, and queued and dropped updates';
  const droppedHelp = 'Number of dropped datagrams and state exchanges, by reason';
  return [
    ...processSamples,
    sample('phase', '1 for the current phase of the node', phases, 'phase'),
    sample('healthy', '1 if the workloads are healthy and registered', reportedHealth(state) === 'healthy' ? 1 : 0),
    sample(
      'disruption_blocked',
      '1 if a voluntary disruption of this node is blocked or paused',
      blocked,
      'disruption',
    ),
    sample('in_flight', 'Number of requests in flight, by workload', inFlight, 'workload'),
    sample('gossip', levelsHelp, { ...levels }, 'kind'),
    sample('gossip_total', 'Number of gossip events, by kind', { ...counters }, 'kind'),
    sample('gossip_traffic_total', 'Number of datagrams, bytes, and state exchanges', { ...traffic }, 'kind'),
    sample('gossip_dropped_total', droppedHelp, { ...dropped }, 'reason'),
    sample('cloud_calls_total', 'Number of AWS calls, by operation and result', { ...calls }, 'call'),
    sample('node_total', 'Number of actions by this node, by kind', { ...state.counters }, 'kind'),
    sample('host_total', 'Number of events and failed actions', { events, effects_failed: effectsFailed }, 'kind'),
    ...monitoringSamples(state, calls),
    ...taskSamples(running.tasks?.() ?? null),
  ];
}

function taskSamples(host: TasksHost | null): Sample[] {
  if (host === null) return [];
  const { view, counters } = host;
  const running = view.tasks.filter(({ program }) => program === 'running').length;
  const eventsHelp = 'Number of task events on this node: results, requests, checkpoints, and lost leases';
  const requestsHelp = 'Number of S3 requests for tasks, by operation and result';
  return [
    sample('tasks_running', 'Number of tasks with a running program', running),
    sample('tasks_held', 'Number of unfinished tasks on this node', view.tasks.length),
    sample('tasks_queued', 'Number of open tasks in the queue', view.queued),
    sample('tasks_total', eventsHelp, view.counters, 'kind'),
    sample('task_requests_total', requestsHelp, counters.requests, 'call'),
    sample('task_checkpoint_bytes_total', 'Number of bytes uploaded for checkpoints', counters.checkpointBytes),
    sample('task_saves_failed_total', 'Number of failed checkpoints', counters.savesFailed),
  ];
}
