/** How a cluster whose nodes are all sick spends new ones: see "Most nodes are unhealthy" in docs/design/failover.md. */
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import { isCurrent } from '@synkti/core/spec/revision';
import { MINUTE_MS } from '@synkti/core/units';
import { timeText } from '../story/words.ts';
import type { Node } from '../world/node.ts';
import type { World } from '../world/world.ts';
import type { Concern, Situation } from './concern.ts';
import { wouldLaunch } from './supply.ts';
import { Violation } from './violation.ts';

const isSick = ({ machine, hasBeenWell, isStaying }: Node): boolean =>
  hasBeenWell && isStaying && machine?.isSick === true;

export class CanaryChecks {
  readonly #world: World;
  /** The nodes that a sick node has launched for its slot while all slots had such a node, with that node. */
  readonly #canaries: { readonly node: Node; readonly sick: Node }[] = [];
  /** Those of them that their sick node has called a canary. Another one's repair began before its peers fell ill. */
  readonly #tested = new Set<Node>();

  constructor(world: World) {
    this.#world = world;
  }

  onLaunch(node: Node): void {
    const { live, slots, spec, queue, releaseRecord } = this.#world;
    const sick = live.find(({ id, slot }) => id === node.launchedBy && slot === node.slot);
    const areAllSick =
      slots.size > 1 && [...slots].every((slot) => live.some((one) => one.slot === slot && isSick(one)));
    if (sick === undefined || !isSick(sick) || !areAllSick) return;
    // An update, a warning, and an avoided zone are other reasons for a launch.
    const isWanted = isCurrent(sick.machine?.controller.revision ?? '', spec) && !releaseRecord?.avoidedZones?.length;
    if (!isWanted || sick.record.rebalanceNoticeMs !== null) return;
    const isRequested = sick.machine?.controller.repair.shared.turn.phase === 'try';
    if (isRequested) this.#tested.add(node);
    if (isRequested && queue.nowMs - (sick.firstIllMs ?? 0) < spec.policy.bootTimeoutMs / 2)
      throw new Violation('No waste', `the canary ${node.name} starts before a restart could help`);
    const earlier = this.#undisturbed();
    this.#canaries.push({ node, sick });
    const last = earlier.at(-1)?.node;
    if (last === undefined || last.machine === null) return;
    const testMs = 3 * NODE_TIMINGS[this.#world.setup.preset].provingMs;
    if (earlier.some((one) => (one.node.lastServedMs ?? 0) - (one.node.firstServedMs ?? 0) > testMs - 5_000)) return;
    if (last.endedMs === null && last.isStaying)
      throw new Violation('No waste', `${node.name} starts before the canary ${last.name} has passed`);
    const pauseMs = spec.policy.bootTimeoutMs * Math.min(4, 2 ** (earlier.length - 1));
    const waitedMs = queue.nowMs - last.lastStayedMs;
    if (last.cause === 'surplus' && waitedMs < pauseMs)
      throw new Violation('No waste', `no pause follows a failed canary (${timeText(waitedMs)} after ${last.name})`);
  }

  onLeaving(old: Node): void {
    const { queue, setup, spec } = this.#world;
    const node = this.#undisturbed().findLast(({ sick }) => sick === old)?.node;
    if (old.cause !== 'repair' || node?.machine == null || !this.#tested.has(node) || !node.isStaying) return;
    if (!isCurrent(node.machine.controller.revision, spec)) return;
    if (queue.nowMs - (node.runningMs ?? 0) < 3 * NODE_TIMINGS[setup.preset].provingMs)
      throw new Violation('No harm', `the canary ${node.name} takes over before the end of its test`);
  }

  /** Neither of two sick nodes in a slot launches a third, so one must leave. */
  *#sickPairs(): Iterable<Concern> {
    const { live, spec, setup, verdict } = this.#world;
    if (!spec.policy.repair || setup.maxTasks > 0 || verdict !== 'proven') return;
    const sick = live.filter((node) => isSick(node) && isCurrent(node.machine?.controller.revision ?? '', spec));
    for (const { slot } of sick.filter((node) => sick.find((other) => other.slot === node.slot) !== node))
      yield {
        check: 'Progress',
        text: `slot ${slot} keeps two sick nodes`,
        boundMs: spec.policy.bootTimeoutMs + 3 * MINUTE_MS,
      };
  }

  *concerns({ pools }: Situation): Iterable<Concern> {
    const world = this.#world;
    const { live, setup, spec } = world;
    const canaries = this.#undisturbed();
    const hasPassed = canaries.some(({ sick }) => sick.cause === 'repair' && sick.endedMs !== null);
    yield* this.#sickPairs();
    if (!hasPassed || setup.scale !== 'never' || setup.maxTasks > 0) return;
    const waiting = live.filter((node) => isSick(node) && live.every((one) => one === node || one.slot !== node.slot));
    const wouldWork = ({ slot }: Node): boolean =>
      pools.length === spec.launch.pools.length && pools.every((pool) => wouldLaunch(world, pool, live, slot));
    if (!waiting.some(wouldWork) || canaries.some(({ node }) => node.lastIllMs !== null)) return;
    yield { check: 'Progress', text: 'sick nodes wait although a canary has passed', boundMs: 2 * MINUTE_MS };
  }

  /** A change of the world can end an illness, and the backoff with it. */
  #undisturbed() {
    return this.#canaries.filter(({ node }) => node.launchedMs > this.#world.checks.disturbances.lastMs + MINUTE_MS);
  }
}
