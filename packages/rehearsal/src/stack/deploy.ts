import { kindOfCode } from '@synkti/aws/errors';
import type { TimelineEvent } from '@synkti/client/checks';
import { slotsOf } from '@synkti/core/spec/spec';
import { hasZoneShare, spotPlaces } from '@synkti/core/spec/zone-share';
import { SAVE_WAIT_MS } from '@synkti/core/tasks/worker/drain/stop-times';
import { isHealed, type Look, targetOf } from '../answers.ts';
import type { RehearsalTimeline } from '../checks/checks.ts';
import type { Recorder } from '../checks/recorder.ts';
import { isUpdateHalted, lastLogLines } from '../service/service-log.ts';
import type { Timings } from '../timings.ts';
import { denialText } from './facts.ts';
import { unhealthyText } from './rollback.ts';
import { StackRun, type StackRunOptions } from './stack-run.ts';
import { changesToCheck, type Rollout } from './upgrade.ts';

/** Deploys the stack of a rehearsal. @throws DeployError */
export async function deployStack(options: StackRunOptions, signal: AbortSignal): Promise<StackRun> {
  const { stack, recorder, report } = options;
  let givenUp = false;
  let isOver = false;
  const toCheck = stack.upgrade === undefined ? [] : changesToCheck(stack.upgrade);
  for (const remark of [...stack.remarks, ...toCheck]) report(remark);
  // A canceled deployment still deletes its resources. Its errors do not matter.
  const deploying = StackRun.deploy({ ...options, report: (text) => void (givenUp || report(text)) });
  let timer: NodeJS.Timeout | undefined;
  recorder.onLaunchFailure(({ code }) => {
    if (kindOfCode(code) === 'quota' && !isOver) timer ??= setTimeout(() => report(QUOTA_NOTE), AFTER_DENIAL_MS);
  });
  try {
    const run = await unlessHopeless(deploying, recorder, signal);
    // The user can then install the right Python before tasks have run for minutes on another.
    for (const { kind, text } of run.notes) if (kind === 'python-version') report(text);
    return run;
  } catch (error) {
    givenUp = true;
    throw error;
  } finally {
    isOver = true;
    clearTimeout(timer);
  }
}

const QUOTA_NOTE =
  'As on AWS, the deployment asks for its nodes for up to five minutes. If the quota is too small for them, press Ctrl-C, and use smaller types or fewer nodes.';

/** Time in which a function may retry a denied call or a failed launch. */
const AFTER_DENIAL_MS = 8_000;

/**
 * The lifecycle function waits for minutes until new permissions are active in all of AWS. In the emulator, they are active
 * immediately, so a denied call stays denied. The same holds for a launch that fails because of its configuration.
 */
async function unlessHopeless(
  deploying: Promise<StackRun>,
  recorder: Recorder,
  signal: AbortSignal,
): Promise<StackRun> {
  let timer: NodeJS.Timeout | undefined;
  const denied = new Promise<never>((_, reject) => {
    signal.addEventListener('abort', () => reject(new Error('The deployment was canceled.')), { once: true });
    recorder.onEvent((event) => {
      if (event.type !== 'denied' || timer !== undefined) return;
      const { role, action } = event.denial;
      timer = setTimeout(
        () => reject(new Error(`${role} has no permission for ${action}, which the deployment needs.`)),
        AFTER_DENIAL_MS,
      );
    });
    recorder.onLaunchFailure(({ text, isLasting }) => {
      // The launch may succeed with another instance type or subnet.
      const giveUp = (): void => {
        if (!recorder.events.some(({ type }) => type === 'launched')) reject(new Error(text));
      };
      if (isLasting) setTimeout(giveUp, AFTER_DENIAL_MS).unref();
    });
  });
  denied.catch(() => {});
  deploying.catch(() => {});
  try {
    return await Promise.race([deploying, denied]);
  } finally {
    clearTimeout(timer);
  }
}

/** Duration of a rolling update per node: a launch and a drain, which follow the pace. */
const rollMs = ({ pace }: Timings): number => Math.max(25_000, 120_000 * pace);
/** Duration of the return to spot: one or two turns, and a replacement of all nodes. */
const RETURN_MS = 150_000;

/** A node on probation delays the next return by a turn. */
const probationsMs = ({ spec, desired }: StackRun): number => (hasZoneShare(spec) ? (desired * RETURN_MS) / 2 : 0);

/** Additional time for changes, after the recovery from incidents, in ms. */
export const extraMs = (run: StackRun, timings: Timings): number =>
  (run.hasChanged ? run.desired * rollMs(timings) : 0) + (run.waitsForSpot ? RETURN_MS + probationsMs(run) : 0);

/** True if the nodes did not follow the last deployment of the app. Then no more changes follow by themselves. */
export const isStopped = (run: StackRun): boolean =>
  !run.busy && run.changes.at(-1)?.rollout?.doneMs === null && !(isRolledBack(run) && run.hasActionWithin(GOES_ON_MS));

/** After a rollback, the scenario continues until it has a pause of this length. */
const GOES_ON_MS = 60_000;

/** True if the last deployment failed. The cluster must then recover with the former version. */
const isRolledBack = ({ changes }: StackRun): boolean => changes.at(-1)?.rollout?.restored !== undefined;

const isStuck = (run: StackRun): boolean => isStopped(run) && !isRolledBack(run);

/** True if every slot has one healthy node of the desired version and no other node runs. */
export function settled(look: Look, run: StackRun): boolean {
  if (run.isDeleted || isStuck(run)) return true;
  const view = look();
  const { launch } = run.spec;
  const slots = [...slotsOf(run.spec)];
  const base = launch.onDemandBase ?? 0;
  if (!isHealed(view)) return false;
  const isBack = (slot: number): boolean => slot < base || targetOf(view, slot)?.node.lifecycle === 'spot';
  const onSpot = slots.filter((slot) => targetOf(view, slot)?.node.lifecycle === 'spot').length;
  const places = spotPlaces(run.spec, [...run.reclaimedZones]);
  if (run.waitsForSpot && !slots.every(isBack) && onSpot < places) return false;
  return view !== null && !view.nodes.some((row) => row.condition !== 'ending' && row.old === true);
}

interface FollowOptions extends Pick<StackRunOptions, 'cloud' | 'recorder' | 'settings'> {
  readonly look: Look;
  readonly run: StackRun;
  readonly signal: AbortSignal;
}

const POLL_MS = 250;

/** Waits until all nodes run the deployed version, or until it is clear that the update does not continue. */
export async function followRollout(options: FollowOptions): Promise<Rollout> {
  const { cloud, look, run, recorder, signal } = options;
  const { timings, workload } = options.settings;
  const sinceMs = run.changes.at(-1)?.atMs ?? 0;
  const untilMs = Date.now() + run.desired * rollMs(timings) + timings.healMs;
  // A drain lets a task finish if it will end soon, and a rehearsal does not shorten that time.
  const lastMs = untilMs + run.desired * SAVE_WAIT_MS;
  let drainingMs = 0;
  const failing = (forMs: number): string[] => neverHealthy(recorder.events, sinceMs, Date.now() - forMs);
  while (Date.now() < Math.min(untilMs + drainingMs, lastMs) && !signal.aborted) {
    if (settled(look, run)) return { doneMs: Date.now(), left: [], because: [], log: [] };
    // After an interruption, no agent remembers that the first node of the new version failed.
    if (failing(timings.startMs).length > 0 || isUpdateHalted(cloud, sinceMs)) break;
    const pausedAtMs = Date.now();
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    if (look()?.nodes.some(({ condition }) => condition === 'draining')) drainingMs += Date.now() - pausedAtMs;
  }
  const view = look();
  const old = view?.nodes.filter((row) => row.condition !== 'ending' && row.old === true) ?? [];
  const failed = failing(0);
  return {
    doneMs: null,
    left: old.map(({ node }) => `slot ${node.slotLaunch?.slot} still has ${node.instanceId}`),
    because: failed.map((id) => unhealthyText(cloud, id)),
    log: failed.length === 0 ? [] : lastLogLines(cloud, workload.name, failed),
  };
}

/** The newest node of each slot whose nodes since a deployment never became healthy. @param byMs launch of the first */
export function neverHealthy(events: readonly TimelineEvent[], sinceMs: number, byMs: number): string[] {
  const slots = new Map<number, { readonly firstMs: number; readonly ids: string[] }>();
  const healthy = new Set<string>();
  for (const event of events) {
    if (event.atMs < sinceMs) continue;
    if (event.type === 'target' && event.state === 'healthy') healthy.add(event.instanceId);
    if (event.type !== 'launched' || event.node.slotLaunch === null) continue;
    const { slot } = event.node.slotLaunch;
    const { firstMs, ids } = slots.get(slot) ?? { firstMs: event.atMs, ids: [] };
    slots.set(slot, { firstMs, ids: [...ids, event.node.instanceId] });
  }
  return [...slots.values()].flatMap(({ firstMs, ids }) =>
    firstMs > byMs || ids.some((id) => healthy.has(id)) ? [] : ids.slice(-1),
  );
}

/**
 * Ends the timeline when the scenario deletes the stack, or when an update has stopped, because the other checks do not
 * apply to what follows.
 */
export function upToEnd(timeline: RehearsalTimeline, run: StackRun): RehearsalTimeline {
  const deletion = run.changes.find(({ what }) => what === 'delete');
  if (deletion === undefined) return isStuck(run) ? { ...timeline, cutShort: true } : timeline;
  const events = timeline.events.filter(({ atMs }) => atMs <= deletion.atMs);
  return { ...timeline, events, endedMs: Math.min(timeline.endedMs, deletion.atMs), cutShort: true };
}

const MAX_DENIALS = 10;

/** Finds reasons why a cluster did not become healthy. */
export const denialsOf = ({ events }: Recorder): readonly string[] =>
  events
    .flatMap((event) => (event.type === 'denied' ? [`Denied: ${denialText(event.denial)}`] : []))
    .slice(0, MAX_DENIALS);
