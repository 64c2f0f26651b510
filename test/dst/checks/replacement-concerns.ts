/** The replacements of healthy nodes: an update, a renewal, a return to Spot, and a move to another zone all complete. */

import { TAG } from '@synkti/core/cloud/tags';
import { isCurrent } from '@synkti/core/spec/revision';
import type { PoolSpec } from '@synkti/core/spec/spec';
import { runsOnlyTasks } from '@synkti/core/spec/spec';
import { MINUTE_MS } from '@synkti/core/units';
import { type Node, names } from '../world/node.ts';
import type { World } from '../world/world.ts';
import {
  brokenZones,
  canRollBack,
  causeIf,
  failedRelease,
  failedReplacements,
  hasImmovableTask,
  lackingSlots,
  listedNodes,
  troubleIn,
  waitForTasks,
} from './causes.ts';
import type { Cause, Concern, Situation } from './concern.ts';
import { runs } from './deployments.ts';
import { hasCapacity, isAllBase, isPausedNow, poolsOfSlot, wouldLaunch } from './supply.ts';
import { hasSoundVersion, hasVersion } from './versions.ts';
import { hasPlace, isBeyondShare } from './zone-share.ts';

/** The manual lets a node stay On-Demand for this long before the first try. */
export const ON_DEMAND_MS = 30 * MINUTE_MS;

/** True if the On-Demand base still runs on Spot, and all nodes but this one would be lost with the only pool. */
export const standsInForBase = ({ spec: { launch }, live }: World, node: Node): boolean =>
  launch.pools.length === 1 &&
  (launch.onDemandBase ?? 0) > 0 &&
  live.every((other) => other === node || other.record.lifecycle === 'spot');

export function* replacementConcerns(situation: Situation): Iterable<Concern> {
  const { world, bounds } = situation;
  const { outdated, avoided, aged, onDemand, crowded, beyondShare } = dueNodes(situation);
  const all = [...outdated, ...avoided, ...aged, ...onDemand, ...crowded, ...beyondShare];
  if (all.length === 0) return;
  const causesOf = (due: readonly Node[]): Cause[] => obstacles(situation, due, all);
  const ofUpdate = outdated.length === 0 ? [] : [...causesOf(outdated), ...failedRelease(world)];
  // These come first. An update that has failed is over, and holds nothing back.
  const earlier = [...causesOf(avoided), ...(world.verdict === 'failed' ? [] : ofUpdate)];
  // One replacement can wait for those of another kind.
  const { standInMs } = world.checks.reconciler;
  // In a shortage, a renewal needs one turn for each Spot attempt, and one for On-Demand.
  const turns = 1 + (world.spec.launch.onDemandAfter ?? 0);
  const lasting = { progress: all.length, boundMs: bounds.replacementMs + turns * standInMs };
  const inTurn = { ...lasting, needsTurn: true } as const;
  if (avoided.length > 0)
    yield {
      check: 'Progress',
      text: `the avoided zone keeps ${names(avoided)}`,
      ...lasting,
      causes: causesOf(avoided),
    };
  if (outdated.length > 0) {
    const causes = [...ofUpdate, ...causesOf(avoided)];
    yield { check: 'Progress', text: `the update does not replace ${names(outdated)}`, ...lasting, causes };
  }
  if (aged.length > 0) {
    const isUntried = world.registry.deleted.size > 0;
    const untried = causeIf(isUntried, 'the image of the trial is gone', ({ kind }) => kind === 'untried-image');
    const causes = [...causesOf(aged), ...earlier, ...untried];
    yield { check: 'Progress', text: `no renewal replaces ${names(aged)}`, ...inTurn, causes };
  }
  if (beyondShare.length > 0) {
    const causes = [...causesOf(beyondShare), ...earlier, ...lackOfOtherNodes(situation, beyondShare)];
    yield {
      check: 'Redundancy',
      text: `a zone keeps more than its share with ${names(beyondShare)}`,
      ...inTurn,
      causes,
    };
  }
  if (onDemand.length > 0) {
    const youngMs = Math.max(0, ...onDemand.map(({ launchedMs }) => launchedMs + ON_DEMAND_MS - world.queue.nowMs));
    const causes = [...causesOf(onDemand), ...causesOf(avoided), ...zonesOfAllSpot(situation)];
    const text = `no Spot node replaces ${names(onDemand)}`;
    // The bound starts again until the youngest of them is due.
    yield { check: 'No waste', text, ...inTurn, progress: all.length + youngMs, causes };
    if (youngMs === 0 && all.length === onDemand.length && isSteady(world)) {
      const boundMs = Math.max(world.setup.reconcileMs, standInMs) + 3 * MINUTE_MS;
      yield { check: 'No waste', text: `the turns pass over ${names(onDemand)}`, boundMs, needsTurn: true };
    }
  }
  if (crowded.length > 0) {
    // A version that works nowhere says nothing about a zone.
    const ill = listedNodes(world).filter((node) => node.lastIllMs !== null && hasSoundVersion(node, world));
    const causes = [...causesOf(crowded), ...brokenZones(ill), ...earlier];
    const boundMs = lasting.boundMs + world.spec.policy.atRiskMs;
    yield {
      check: 'Redundancy',
      text: `the zones have ${nodesByZone(world).map((n) => n.length)} nodes`,
      ...inTurn,
      boundMs,
      causes,
    };
  }
}

/** A node can leave a zone that exceeds its share only for an On-Demand node, or for a Spot node in a zone with a place. */
function lackOfOtherNodes({ world, pools }: Situation, due: readonly Node[]): Cause[] {
  const isOffered = (pool: PoolSpec): boolean =>
    hasCapacity(world, pool, 'on-demand', world.live) ||
    (hasPlace(world, pool) && hasCapacity(world, pool, 'spot', world.live));
  const isStuck = due.some(({ slot }) => !poolsOfSlot(world, slot, pools).some(isOffered));
  return causeIf(isStuck, 'a zone exceeds its share', ({ kind }) => kind === 'zone-share-exceeded');
}

/** Launches avoid a zone in which nodes have failed. That holds back a return only if no other zone has Spot capacity. */
function zonesOfAllSpot({ world, pools }: Situation): Cause[] {
  const ill = listedNodes(world).filter((node) => node.lastIllMs !== null && hasSoundVersion(node, world));
  const withSpot = pools.filter((pool) => hasPlace(world, pool) && hasCapacity(world, pool, 'spot', world.live));
  const inThoseZones = ill.filter(({ record }) => withSpot.some(({ zone }) => zone === record.zone));
  return withSpot.every(({ zone }) => ill.some(({ record }) => record.zone === zone)) ? brokenZones(inThoseZones) : [];
}

/** True if no rule of the manual can hold back the next replacement. */
function isSteady(world: World): boolean {
  const { live, slots, setup, verdict } = world;
  const hasFailed = (node: Node): boolean =>
    node.lastIllMs !== null || live.some(({ slot, launchedMs }) => slot === node.slot && launchedMs < node.launchedMs);
  return (
    verdict === 'proven' &&
    setup.maxNodeAgeMs === undefined &&
    (runsOnlyTasks(world.spec) || live.every((node) => hasVersion(node, world.spec))) &&
    live.length === slots.size &&
    world.servingSlots === slots.size &&
    !listedNodes(world).some(hasFailed) &&
    live.every((node) => node.record.rebalanceNoticeMs === null && !hasImmovableTask(world, node))
  );
}

/** What keeps these nodes from being replaced. Replacements run one at a time, so `all` that are due can hold them up. */
function obstacles(situation: Situation, due: readonly Node[], all: readonly Node[]): Cause[] {
  if (due.length === 0) return [];
  const { world, pools } = situation;
  const canLaunch = ({ slot }: Node): boolean =>
    !world.isDatabaseDown && poolsOfSlot(world, slot, pools).some((pool) => wouldLaunch(world, pool, world.live, slot));
  const isRollback = canRollBack(world) && due.every((node) => !runs(node, world.spec));
  const slots = [
    ...lackingSlots(world),
    ...world.live
      .filter(({ isIll, firstServedMs }) => isIll && !(isRollback && firstServedMs === null))
      .map(({ slot }) => slot),
    ...due.filter((node) => !canLaunch(node)).map(({ slot }) => slot),
  ];
  return [
    ...troubleIn(situation, slots),
    ...(isRollback ? [] : failedReplacements(situation, due)),
    ...waitForTasks(
      world,
      world.live.filter((node) => all.includes(node) || node.dispensableMs !== null),
    ),
  ];
}

function dueNodes(situation: Situation) {
  const { world, pools } = situation;
  const { spec, setup, releaseRecord, machines } = world;
  const avoidedZones = releaseRecord?.avoidedZones ?? [];
  const isOutdated = ({ machine }: Node): boolean => !isCurrent(machine?.controller.revision ?? '', spec);
  const isAvoided = ({ record }: Node): boolean => avoidedZones.includes(record.zone);
  for (const { node } of machines) node.wasUnwanted ||= isOutdated(node) || isAvoided(node);
  const nodes = machines.filter(({ node }) => world.slots.has(node.slot)).map(({ node }) => node);
  const hasOtherZone = spec.launch.pools.some(({ zone }) => !avoidedZones.includes(zone));
  const unpaused = isPausedNow(world) ? [] : nodes;
  // The agents of 0.11.0 take no turns, so they need the reconciler.
  const hasTurns = setup.functions === 'all' || machines.every(({ controller }) => controller.turn !== undefined);
  const movable = hasTurns ? unpaused : [];
  // Nodes keep reaching their age, so only those count that have done so by the last command.
  const oldestLaunchMs = world.checks.disturbances.lastMs - (setup.maxNodeAgeMs ?? Number.POSITIVE_INFINITY);
  const patches = hasTurns && world.verdict === 'proven' && !runsOnlyTasks(spec);
  const lacksImage = (node: Node): boolean =>
    patches && !isOutdated(node) && node.record.tags[TAG.templateDigest] !== spec.launch.templateDigest;
  const hasSpot = (pool: PoolSpec): boolean => hasCapacity(world, pool, 'spot', world.live);
  const mayReturn = ({ slot, record }: Node): boolean =>
    record.lifecycle === 'on-demand' &&
    slot >= (spec.launch.onDemandBase ?? 0) &&
    !isAllBase(world) &&
    spec.launch.onDemandAfter !== 0 &&
    world.queue.nowMs > world.checks.disturbances.pressedUntilMs &&
    poolsOfSlot(world, slot, pools).some((pool) => hasSpot(pool) && hasPlace(world, pool));
  // A move between zones is not worth an On-Demand node.
  const mayMove =
    setup.hasWeb &&
    spec.launch.balanceZones !== false &&
    world.live.length === world.slots.size &&
    pools.length === spec.launch.pools.length &&
    pools.every((pool) => hasSpot(pool) && hasCapacity(world, pool, 'on-demand', world.live));
  const zones = mayMove ? nodesByZone(world) : [];
  // A move needs a place for a Spot node. An empty zone has one.
  const targets = zones.filter(([node]) => node === undefined || hasPlace(world, node.record));
  const fewest = Math.min(...targets.map(({ length }) => length));
  return {
    outdated: unpaused.filter(isOutdated),
    avoided: hasOtherZone ? nodes.filter(isAvoided) : [],
    aged: unpaused.filter((node) => node.launchedMs <= oldestLaunchMs || lacksImage(node)),
    onDemand: movable.filter(
      (node) => mayReturn(node) && !world.checks.onDemand.isKeptForTask(node) && !standsInForBase(world, node),
    ),
    beyondShare: movable.filter((node) => isBeyondShare(world, node)),
    crowded: zones.flatMap((inZone) => (inZone.length > fewest + 1 ? inZone : [])).filter((n) => movable.includes(n)),
  };
}

const nodesByZone = ({ spec, live }: World): Node[][] =>
  [...new Set(spec.launch.pools.map(({ zone }) => zone))].map((zone) =>
    live.filter(({ record }) => record.zone === zone),
  );
