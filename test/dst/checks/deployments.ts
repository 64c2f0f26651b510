/** What the world knows about each deployment: whether it is a rollback, when it began, and whether anything served then. */
import { TAG } from '@synkti/core/cloud/tags';
import { isProofOf } from '@synkti/core/release/record';
import { withoutImage, workloadsDigest } from '@synkti/core/spec/revision';
import type { Spec } from '@synkti/core/spec/spec';
import { MINUTE_MS } from '@synkti/core/units';
import type { Node } from '../world/node.ts';
import type { Deployment } from '../world/stack.ts';
import type { World } from '../world/world.ts';

/** A new machine image alone replaces only one node. */
export const versionOf = ({ launch, workloads }: Spec): string =>
  `${withoutImage(launch.templateDigest)} ${workloadsDigest({ workloads })}`;

export const runs = ({ record, machine }: Node, spec: Spec): boolean =>
  machine !== null &&
  `${withoutImage(record.tags[TAG.templateDigest])} ${workloadsDigest(machine)}` === versionOf(spec);

/** Health checks and gossip show an outage within this time. */
const DETECTION_MS = 45_000;
/** Agents that have read a spec have acted on it after this time. */
const NOTED_MS = 20_000;

export class DeploymentFacts {
  /**
   * - new: its version must be judged, for the first time or again
   * - same: it keeps the version of the deployment before it
   * - rollback: it returns to an earlier good version
   * - accepted: it returns to the current one, because its successor has failed or has not been accepted yet
   * - resumed: it returns to a version whose bake time was cut short
   * - unsure: the agents may have missed the rollback of its version
   */
  readonly kind: 'new' | 'same' | 'rollback' | 'accepted' | 'resumed' | 'unsure';
  /** When the version was deployed. A spec that no agent has read does not interrupt it. */
  readonly sinceMs: number;
  /** True if the agents may have found no healthy node when they read the spec. */
  mayBeInOutage = false;
  /** The nodes with the version that were ill while those of other versions were not. */
  readonly suspects = new Set<Node>();
  readonly #deployment: Deployment;
  readonly #world: World;
  /** The nodes at the start, if all of them had been sick for a while. */
  readonly #sick: readonly Node[];
  #knownForMs = 0;

  constructor(world: World, deployment: Deployment, earlier: readonly DeploymentFacts[]) {
    const { spec, startedMs } = deployment;
    this.#world = world;
    this.#deployment = deployment;
    const hasVersion = (one: DeploymentFacts): boolean => versionOf(one.#deployment.spec) === versionOf(spec);
    const lastOther = earlier.findLastIndex((one) => !hasVersion(one) && one.#knownForMs >= NOTED_MS);
    const continued = earlier.slice(lastOther + 1).find(hasVersion);
    this.sinceMs = continued?.sinceMs ?? startedMs;
    const { verdicts } = world.checks;
    const state = verdicts.stateOf(spec);
    if (continued !== undefined) this.kind = 'same';
    else if (state === 'good') this.kind = isProofOf(spec, world.releaseRecord?.proven) ? 'accepted' : 'rollback';
    else if (verdicts.isReturn(spec)) this.kind = 'resumed';
    else this.kind = verdicts.mayReturn(spec) ? 'unsure' : 'new';
    verdicts.onDeployment(spec);
    const isDown = ({ machine, lastServedMs }: Node): boolean =>
      machine?.isSick === true && startedMs - (lastServedMs ?? startedMs) > DETECTION_MS;
    this.#sick = world.live.every(isDown) ? world.live : [];
  }

  get isInOutage(): boolean {
    const { startedMs } = this.#deployment;
    const hasStayedDown = this.#sick.every(({ lastServedMs }) => (lastServedMs ?? 0) < startedMs);
    const wasSeen = this.#world.checks.disturbances.lastBlindMs < startedMs - MINUTE_MS;
    return this.kind === 'new' && this.#sick.length > 0 && hasStayedDown && wasSeen;
  }

  /** Runs once per second while this is the last deployment. */
  observe(): void {
    const { machines, live, checks, queue } = this.#world;
    const { spec } = this.#deployment;
    if (this.#knownForMs < NOTED_MS) {
      const isBlind = checks.disturbances.lastBlindMs > queue.nowMs - DETECTION_MS;
      const isRead = machines.length > 0 && machines.every(({ controller }) => controller.spec.version >= spec.version);
      if (isRead && !isBlind && this.#world.slots.size > 0) this.#knownForMs += 1_000;
      if (this.#knownForMs >= NOTED_MS) checks.verdicts.onDeploymentKnown();
      this.mayBeInOutage ||= isBlind || !machines.some(({ controller }) => controller.meta.workload === 'healthy');
    }
    if (!live.some(({ isIll }) => isIll)) return;
    const former = live.filter((node) => node.machine !== null && node.isStaying && !runs(node, spec));
    if (former.length > 0 && former.every(({ machine, hasBeenWell }) => machine?.isSick && hasBeenWell)) return;
    for (const node of live) if (node.isIll && (node.machine === null || runs(node, spec))) this.suspects.add(node);
  }
}
