/** Finds the cause of each failed request: a lost node, the service itself, or none. Pure. */
import { type Evidence, endOf, firstOf, isHealthyAt, type Loss, type Story } from './incidents.ts';
import type { FailedRequest, Timeline, TimelineEvent } from './timeline.ts';

export interface TimedFailure extends FailedRequest {
  /** Time since the start of the scenario. */
  readonly afterMs: number;
}

/**
 * - outage: a node failed without notice, and the load balancer still used it, or no other node was healthy
 * - service: the service returned an error, broke off its response, or exited by itself
 * - interruption: EC2 had announced the interruption of a node, and its replacement did not serve yet
 * - other: nothing explains the failure
 */
export type FailuresByCause = Readonly<
  Record<'outage' | 'service' | 'interruption' | 'other', readonly TimedFailure[]>
>;

interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

/** Times without any healthy node after a node failure. `toMs` null: until the end. */
export type Blackouts = readonly { readonly fromMs: number; readonly toMs: number | null }[];

/** The load balancer itself returns these codes if a target does not answer. */
const BALANCER_CODES: ReadonlySet<string> = new Set(['502', '503', '504']);

export const isOwnAnswer = ({ reason }: FailedRequest): boolean =>
  /^\d{3}$/.test(reason) && !BALANCER_CODES.has(reason);

/** A response that had started, and whose connection was closed before its end. A time-out is none. */
export interface CutResponse extends FailedRequest {
  readonly isCut: true;
}

export const isCut = (failure: FailedRequest): boolean => 'isCut' in failure;

/** A service that cuts this many responses while all nodes are well does so during an incident too. */
const HABITUAL_CUTS = 3;

/** Returns the time in which a node leaves or is unwell, and so can cut responses that its service would have ended. */
function troubleOf(story: Story, { endedMs, limits }: Timeline): Period {
  const healthyMs = firstOf(story, 'target', ({ state }) => state === 'healthy')?.atMs ?? 0;
  const unwell = firstOf(story, 'target', ({ atMs, state }) => atMs > healthyMs && state !== 'healthy');
  const fromMs = Math.min(...[unwell?.atMs, firstOf(story, 'notice')?.atMs, endOf(story)].flatMap((ms) => ms ?? []));
  return { fromMs: fromMs - LOG_DELAY_MS - (limits.lagMs ?? 0), toMs: (endOf(story) ?? endedMs) + limits.outageMs };
}

/** The request was in progress when a period began, or was sent before it ended. */
const isDuring = ({ startedMs, endedMs }: FailedRequest, periods: readonly Period[]): boolean =>
  periods.some(({ fromMs, toMs }) => endedMs >= fromMs && startedMs <= toMs);

/** Clients can notice an exit before the agent logs it. */
const LOG_DELAY_MS = 500;

export function failuresByCause({ timeline, stories, incidents }: Evidence, blackouts: Blackouts): FailuresByCause {
  const { startedMs, endedMs, limits, traffic } = timeline;
  const isSilent = (incident: Loss): boolean =>
    // If the agent hangs and events are lost, nothing reacts to the notice. The interruption then looks like a node failure.
    incident.kind === 'silent' || (timeline.eventsLost === true && incident.agentDead);
  const outages = [
    ...incidents.filter(isSilent).map(({ atMs, deadlineMs, outOfServiceMs }) => {
      const fromMs = deadlineMs ?? atMs;
      const latest = fromMs + limits.outageMs;
      // If others deregister the failed node, the load balancer still needs some time.
      return { fromMs, toMs: Math.min(latest, (outOfServiceMs ?? latest) + (limits.lagMs ?? 0)) };
    }),
    ...blackouts.map(({ fromMs, toMs }) => ({ fromMs, toMs: toMs ?? endedMs })),
  ];
  const exits = exitsOf(timeline, stories).map(({ atMs }) => ({
    fromMs: atMs - LOG_DELAY_MS,
    toMs: atMs + limits.outageMs,
  }));
  const interruptions = incidents
    .filter(({ kind }) => kind === 'announced')
    .map(({ instanceId, atMs, replacementServingMs, outOfServiceMs }) => {
      const story = stories.get(instanceId);
      const goneMs = (story === undefined ? null : endOf(story)) ?? endedMs;
      // The load balancer still uses a node that ended before anyone deregistered it.
      const unusedMs = Math.min(goneMs + limits.outageMs, (outOfServiceMs ?? endedMs) + (limits.lagMs ?? 0));
      return { fromMs: atMs, toMs: Math.max(goneMs, unusedMs, replacementServingMs ?? endedMs) };
    });
  const found = { outage: [], service: [], interruption: [], other: [] } as Record<
    keyof FailuresByCause,
    TimedFailure[]
  >;
  const troubles = [...outages, ...exits, ...[...stories.values()].map((story) => troubleOf(story, timeline))];
  const calmCuts = (traffic?.failures ?? []).filter((one) => isCut(one) && !isDuring(one, troubles));
  for (const failure of traffic?.failures ?? []) {
    const isIn = (periods: readonly Period[]): boolean => isDuring(failure, periods);
    const isOwnCut = isCut(failure) && (calmCuts.length >= HABITUAL_CUTS || calmCuts.includes(failure));
    const cause =
      isOwnAnswer(failure) || isOwnCut
        ? 'service'
        : isIn(outages)
          ? 'outage'
          : isIn(exits)
            ? 'service'
            : isIn(interruptions)
              ? 'interruption'
              : 'other';
    found[cause].push({ ...failure, afterMs: failure.startedMs - startedMs });
  }
  return found;
}

/** Finds the node failures after which no node was healthy. */
export function blackoutsOf({ stories, incidents }: Evidence): Blackouts {
  const all = [...stories.values()];
  return incidents.flatMap(({ kind, served, outOfServiceMs }) => {
    if (kind !== 'silent' || !served || outOfServiceMs === null) return [];
    if (all.some((story) => isHealthyAt(story, outOfServiceMs))) return [];
    const next = all.flatMap(({ events }) =>
      events.flatMap((e) => (e.type === 'target' && e.state === 'healthy' && e.atMs > outOfServiceMs ? [e.atMs] : [])),
    );
    return [{ fromMs: outOfServiceMs, toMs: next.length === 0 ? null : Math.min(...next) }];
  });
}

/** Exits of workloads while their nodes ran. */
export const exitsOf = ({ events }: Pick<Timeline, 'events'>, stories: ReadonlyMap<string, Story>) =>
  events.filter((event): event is Extract<TimelineEvent, { readonly type: 'workload-exit' }> => {
    if (event.type !== 'workload-exit') return false;
    const story = stories.get(event.instanceId);
    return story !== undefined && event.atMs < (endOf(story) ?? Number.POSITIVE_INFINITY);
  });
