/**
 * Compares the events of deployments, and the alarm for a delayed rollback, with what has happened in the world:
 *
 * - Each event names a version that was deployed.
 * - A deployment completes only if the cluster has no slots, or no node with another version stays.
 * - It fails only if its stack has failed, its version was rejected, or another deployment has taken its place.
 * - A deployed version is announced, and so are its failure and its arrival on all nodes.
 * - A rollback that EC2 gives no node raises the alarm.
 */
import type { ClusterEvent } from '@synkti/core/cloud/fallback-calls';
import type { NamedVersion } from '@synkti/core/release/node-versions';
import { workloadsDigest } from '@synkti/core/spec/revision';
import type { Spec } from '@synkti/core/spec/spec';
import { MINUTE_MS } from '@synkti/core/units';
import type { World } from '../world/world.ts';
import type { Concern } from './concern.ts';
import { runs } from './deployments.ts';
import { hasCapacity, isPausedNow } from './supply.ts';
import { Violation } from './violation.ts';

/** A claim of a function that has failed delays an event by one more run of the reconciler. */
const RUNS = 2;
/** A function reads the cluster for at most this long before it publishes. */
const READ_MS = 2 * MINUTE_MS;

const describes = ({ detail }: ClusterEvent, spec: Spec): boolean =>
  (detail.deployedVersion as NamedVersion).workloads === workloadsDigest(spec);

export class EventChecks {
  readonly #world: World;
  readonly #events: ClusterEvent[] = [];
  /** The digests of the workloads that the release record has called failed. */
  readonly #rejected = new Set<string>();
  #lastEmptyMs = Number.NEGATIVE_INFINITY;

  constructor(world: World) {
    this.#world = world;
  }

  everySecond(): void {
    const { slots, queue } = this.#world;
    if (slots.size === 0) this.#lastEmptyMs = queue.nowMs;
  }

  onRecord(): void {
    const trial = this.#world.releaseRecord?.trial;
    if (trial?.hasFailed) this.#rejected.add(trial.revision.split('.').at(-1) ?? '');
  }

  onEvent(event: ClusterEvent): void {
    if (!event.name.startsWith('Deployment') || this.#events.some(({ id }) => id === event.id)) return;
    this.#events.push(event);
    const lie = this.#findLie(event);
    if (lie !== null) throw new Violation('No silence', `${event.name} ${lie} (${event.detail.message})`);
  }

  #findLie(event: ClusterEvent): string | null {
    const { stack, live, queue, spec, checks } = this.#world;
    const own = stack.history.filter((deployment) => describes(event, deployment.spec));
    if (own.length === 0) return 'names a version that nobody has deployed';
    const isReplaced = !describes(event, spec);
    if (event.name === 'DeploymentFailed') {
      const isRejected = own.some((one) => this.#rejected.has(workloadsDigest(one.spec)));
      const isOvertaken = own.some((one) => one !== stack.history.at(-1));
      const hasCause = isRejected || isOvertaken || stack.current !== null;
      return hasCause ? null : 'reports a deployment that has not failed';
    }
    if (event.name !== 'DeploymentCompleted' || isReplaced || queue.nowMs - stack.writtenMs < READ_MS) return null;
    if (event.detail.isTested === false)
      return this.#world.slots.size === 0 || queue.nowMs - this.#lastEmptyMs <= READ_MS
        ? null
        : 'says that a cluster with slots has no nodes';
    // EC2 lists a node late, and its tags can be missing after an outage.
    if (checks.disturbances.lastBlindMs > queue.nowMs - READ_MS) return null;
    const other = live.find(
      (node) => node.isStaying && node.machine?.isRunning && node.hasBeenWell && !runs(node, spec),
    );
    return other === undefined ? null : `comes while ${other.name} has another version`;
  }

  *concerns(): Iterable<Concern> {
    const world = this.#world;
    const { setup, spec, stack, live, cloud, checks } = world;
    if (setup.functions !== 'all' || cloud.parameter === null || !checks.hasKeptRecords) return;
    const boundMs = RUNS * setup.reconcileMs + READ_MS;
    const missing = (text: string): Concern => ({ check: 'No silence', text, boundMs, progress: spec.version });
    const last = this.#events.findLast((event) => describes(event, spec));
    const others = live.filter((node) => !runs(node, spec));
    if (last === undefined) {
      if (!stack.history.every((one) => workloadsDigest(one.spec) === workloadsDigest(spec)))
        yield missing('no event announces the deployed version');
    } else if (world.verdict === 'failed' && world.releaseRecord?.forgotten === undefined) {
      const hasFailed = ({ name, detail }: ClusterEvent): boolean =>
        name === 'DeploymentFailed' && detail.deployment === last.detail.deployment;
      if (!this.#events.some(hasFailed)) yield missing('no event reports the failed version');
    } else if (last.name === 'DeploymentStarted' && others.length === 0 && this.#isDone)
      yield missing('no event reports the end of the deployment');
    if (this.#isRollbackRefused && !world.functions.hasCounted('StoppedUpdates', boundMs))
      yield missing('a rollback without nodes raises no alarm');
  }

  get #isDone(): boolean {
    const { verdict, releaseRecord, spec, live, slots, servingSlots } = this.#world;
    const isInPools = live.every(({ record }) =>
      spec.launch.pools.some(({ zone, instanceType }) => zone === record.zone && instanceType === record.instanceType),
    );
    const isSettled = live.length === slots.size && servingSlots === slots.size && !spec.launch.exactVersion;
    return verdict === 'proven' && releaseRecord?.proven?.verdict === 'good' && isInPools && isSettled;
  }

  /** True if each slot has one healthy node, some of them with a rejected version, and EC2 has room for no other. */
  get #isRollbackRefused(): boolean {
    const world = this.#world;
    const { checks, live, spec, slots, servingSlots, setup } = world;
    if (!checks.rollouts.isRollingBack || isPausedNow(world) || setup.maxTasks > 0) return false;
    const isCalm = live.length === slots.size && servingSlots === slots.size && !live.some(({ isIll }) => isIll);
    const hasRoom = spec.launch.pools.some(
      (pool) => hasCapacity(world, pool, 'spot', live) || hasCapacity(world, pool, 'on-demand', live),
    );
    return isCalm && !hasRoom && live.some((node) => checks.verdicts.rejectedNodes.has(node) && !runs(node, spec));
  }
}
