import { kindOfCode } from '@synkti/aws/errors';
import { type NodeInfo, subjectOf, type TimelineEvent } from '@synkti/client/checks';
import type { ClusterView } from '@synkti/client/view';
import { launchFromTags, TAG } from '@synkti/core/cloud/tags';
import type { DrainSteps } from '@synkti/core/drain/steps';
import { parseReleaseOrNull, RELEASE_KEY } from '@synkti/core/release/record';
import type { LaunchSpec } from '@synkti/core/spec/spec';
import { messageOf } from '@synkti/core/text/error-message';
import type { EmulatorEvent } from '@synkti/emulator';
import { denialFact } from '../stack/facts.ts';
import { OperatorWatch } from './operator.ts';

/** Calls that change resources, and other calls that the checks need. */
const WORTH_KEEPING: ReadonlySet<string> = new Set([
  'CreateFleet',
  'RegisterTargets',
  'DeregisterTargets',
  'TerminateInstances',
  'PutObject',
]);
type ObjectChange = Extract<EmulatorEvent, { type: 'object' }>['change'];

/**
 * What shows that a node is ready: its health in a target group, its first request for tasks, or the tag that its agent
 * sets when all workloads are healthy.
 */
export type Readiness = 'target' | 'tasks' | 'tag';

export interface LaunchFailure {
  readonly code: string;
  readonly text: string;
  /** True if the configuration causes it, so that a retry fails, too. */
  readonly isLasting: boolean;
}

const MAX_EVENTS = 200_000;
const MAX_TROUBLES = 100;

/** Writes the timeline from the events of the emulator. */
export class Recorder {
  readonly events: TimelineEvent[] = [];
  readonly troubles: string[] = [];
  readonly #listeners: ((event: TimelineEvent) => void)[] = [];
  /** The first failure with each error code. */
  readonly launchFailures: LaunchFailure[] = [];
  /** When EC2 first refused a launch, or null if it has refused none. */
  firstRefusalMs: number | null = null;
  /** The zones that an operator has avoided at some time. */
  readonly avoidedZones = new Set<string>();
  /** The launch settings of each spec that was deployed. */
  readonly launches: LaunchSpec[] = [];
  readonly #launchListeners: ((failure: LaunchFailure) => void)[] = [];
  readonly #operator = new OperatorWatch();
  readonly #noticed = new Set<string>();
  readonly #cluster: string | null;
  readonly #readiness: Readiness;
  readonly #hasTasks: boolean;
  readonly #atWork = new Set<string>();
  /** Nodes of other clusters. */
  readonly #others = new Set<string>();

  /** @param cluster records only the nodes of this cluster. Null: there is only one. */
  constructor(cluster: string | null = null, readiness: Readiness = 'target', hasTasks = readiness === 'tasks') {
    this.#cluster = cluster;
    this.#readiness = readiness;
    this.#hasTasks = hasTasks;
  }

  /** The listener is called before the event is in `events`. */
  onEvent(listener: (event: TimelineEvent) => void): void {
    this.#listeners.push(listener);
  }

  add(event: TimelineEvent): void {
    if (this.#others.has(subjectOf(event) ?? '')) return;
    for (const listener of this.#listeners) listener(event);
    if (this.events.length < MAX_EVENTS) this.events.push(event);
  }

  /** Records the nodes that have become ready, because the emulator has no event for tags. */
  see(view: ClusterView | null): void {
    for (const { node, condition } of view?.nodes ?? []) {
      if (condition === 'serving') this.#isReady('tag', node.instanceId, Date.now());
    }
  }

  #isReady(sign: Readiness, instanceId: string, atMs: number): void {
    if (this.#readiness !== sign || this.#atWork.has(instanceId)) return;
    this.#atWork.add(instanceId);
    this.add({ atMs, type: 'target', instanceId, state: 'healthy' });
  }

  /** Reads the incident reports that nodes write to S3. */
  #readReport({ key, text }: Pick<ObjectChange, 'key' | 'text'>, atMs: number): void {
    if (!/^incidents\/.*\.json$/.test(key)) return;
    try {
      const drainSteps: unknown = JSON.parse(text() ?? '');
      if (!isDrainReport(drainSteps)) throw new Error('it is not an incident report');
      this.add({ atMs, type: 'drain-report', drainSteps });
    } catch (error) {
      this.#trouble(`${key}: ${messageOf(error)}`);
    }
  }

  /** The listener is called once for each error code. */
  onLaunchFailure(listener: (failure: LaunchFailure) => void): void {
    this.#launchListeners.push(listener);
  }

  #launchFailed(code: string, message: string): void {
    const kind = kindOfCode(code);
    // The callers retry after a throttled call, a denial has its own event, and a dry run succeeds with an error.
    if (kind === 'throttle' || code === 'UnauthorizedOperation' || code === 'DryRunOperation') return;
    if (this.launchFailures.some((one) => one.code === code)) return;
    const text = `EC2 refused a launch: ${code}${message === '' ? '' : `: ${message}`}`;
    const failure = { code, text, isLasting: kind === 'configuration' };
    this.launchFailures.push(failure);
    for (const listener of this.#launchListeners) listener(failure);
  }

  #readAvoidedZones(text: string): void {
    for (const zone of parseReleaseOrNull({ text })?.avoidedZones ?? []) this.avoidedZones.add(zone);
  }

  #trouble(text: string): void {
    if (this.troubles.length < MAX_TROUBLES) this.troubles.push(text);
  }

  observe(event: EmulatorEvent): void {
    const atMs: number = event.atMs;
    for (const act of this.#operator.observe(event)) this.add(act);
    switch (event.type) {
      case 'instance-state': {
        const { instanceId, to } = event;
        if (this.#cluster !== null && event.instance.tags[TAG.cluster] !== this.#cluster) {
          this.#others.add(instanceId);
          return;
        }
        if (event.from === null) this.add({ atMs, type: 'launched', node: nodeOf(event.instance) });
        if (to === 'running') this.add({ atMs, type: 'running', instanceId });
        if (to === 'shutting-down' || to === 'stopping') this.add({ atMs, type: 'ending', instanceId });
        if (to === 'terminated' || to === 'stopped') this.add({ atMs, type: 'ended', instanceId });
        return;
      }
      case 'interruption-notice': {
        const { instanceId, interruption } = event;
        if (interruption.announce === 'none') return;
        this.#noticed.add(instanceId);
        this.add({ atMs, type: 'notice', instanceId, deadlineMs: interruption.atMs });
        return;
      }
      case 'rebalance-recommendation':
        this.add({ atMs, type: 'rebalance', instanceId: event.instanceId });
        return;
      case 'cut-off':
        // At the end of a notice, this is the announced interruption.
        if (event.cause === 'failure' || !this.#noticed.has(event.instanceId)) {
          this.add({ atMs, type: 'died', instanceId: event.instanceId });
        }
        return;
      case 'target-health': {
        const { targetId, state } = event.change;
        this.add({ atMs, type: 'target', instanceId: targetId, state: state === 'unused' ? 'absent' : state });
        return;
      }
      case 'call': {
        const { action, principal, status, replyLost } = event.call;
        const caller = principal?.kind === 'node' ? principal.instanceId : null;
        if (action === 'ListObjectsV2' && status < 400 && caller !== null) this.#isReady('tasks', caller, atMs);
        if (action === 'CreateFleet' && status >= 400) this.#launchFailed(event.call.code, '');
        // Nodes with tasks write all the time, so a write does not show that they handle a notice.
        if (!WORTH_KEEPING.has(action) || (action === 'PutObject' && this.#hasTasks)) return;
        this.add({ atMs, type: 'call', action, caller, ok: status < 400 || replyLost });
        return;
      }
      case 'launch-failed':
        this.firstRefusalMs ??= atMs;
        this.#launchFailed(event.code, event.message);
        return;
      case 'trouble':
        this.#trouble(`${event.instanceId ?? 'cloud'}: ${event.message}`);
        return;
      case 'denied':
        this.add({ atMs, type: 'denied', denial: denialFact(event.denial) });
        return;
      case 'object':
        if (event.change.type !== 'put') return;
        if (event.change.key === RELEASE_KEY) this.#readAvoidedZones(event.change.text() ?? '');
        else this.#readReport(event.change, atMs);
        return;
      case 'invocation':
      case 'dead-letter':
      case 'maintenance':
      case 'machine':
      case 'bus':
        return;
    }
  }
}

export function isDrainReport(value: unknown): value is DrainSteps {
  const { id, instanceId, steps, detectedMs } = (value ?? {}) as Record<string, unknown>;
  return (
    typeof id === 'string' &&
    typeof instanceId === 'string' &&
    typeof detectedMs === 'number' &&
    typeof steps === 'object' &&
    steps !== null &&
    'stop' in steps
  );
}

type Instance = Extract<EmulatorEvent, { type: 'instance-state' }>['instance'];

const nodeOf = ({ instanceId, zone, subnetId, instanceType, lifecycle, tags }: Instance): NodeInfo => ({
  instanceId,
  slotLaunch: launchFromTags(tags),
  zone,
  subnetId,
  instanceType,
  capacityType: lifecycle,
  ...(/^\d+$/.test(tags[TAG.template] ?? '') ? { templateVersion: Number(tags[TAG.template]) } : {}),
});

/** Adds each node's workloads to its launch event. A node writes them into a tag only after it has booted. */
export function withWorkloadDigests(
  events: readonly TimelineEvent[],
  instances: readonly Pick<Instance, 'instanceId' | 'tags'>[],
): TimelineEvent[] {
  // A node that tries a broken version may never write the tag, but its launch has the same digest in another one.
  const digests = new Map(
    instances.map(({ instanceId, tags }) => [instanceId, tags[TAG.workloads] ?? tags[TAG.trial]]),
  );
  return events.map((event) => {
    if (event.type !== 'launched') return event;
    const workloadsDigest = digests.get(event.node.instanceId);
    return workloadsDigest ? { ...event, node: { ...event.node, workloadsDigest } } : event;
  });
}
