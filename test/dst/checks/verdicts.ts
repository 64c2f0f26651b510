/**
 * Keeps its own verdict on each version, from the deployments and the ends of trials and rollouts, and never reads those
 * of the record. It checks these rules of docs/design/rollouts.md, and rollouts.ts checks those about alarms:
 *
 * - Only a whole bake time in which the alarms could be read makes a version good, and one that lacks it is judged.
 * - Only a deployment gives a failed version another try.
 * - A lost node gets the newest good version.
 * - A scale-in keeps good nodes before rejected ones, and no sick node holds up their replacement.
 */
import { TAG } from '@synkti/core/cloud/tags';
import { isProofOf, type ProvenVersion, type ReleaseRecord } from '@synkti/core/release/record';
import { digestOf, isCurrent, isSameVersion, withoutImage } from '@synkti/core/spec/revision';
import type { Spec } from '@synkti/core/spec/spec';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { timeText } from '../story/words.ts';
import type { Node } from '../world/node.ts';
import type { World } from '../world/world.ts';
import { canRollBack } from './causes.ts';
import type { Concern } from './concern.ts';
import { isPausedNow, wouldLaunch } from './supply.ts';
import { Violation } from './violation.ts';

/** A version is `unsure` if the agents may have missed its rollback, or need not remember it. */
type State = 'baking' | 'good' | 'failed' | 'rolled-back' | 'unsure';

interface Entry {
  readonly version: ProvenVersion;
  state: State;
  changedMs: number;
}

const REMEMBERED = 6;
/** Agents read the alarms only now and then, so they cannot notice a shorter gap. */
const UNNOTICED_MS = 45 * SECOND_MS;
/** All agents know of a deployment or a verdict after this time. */
const KNOWN_MS = 1.5 * MINUTE_MS;

const isRejected = ({ state }: Entry): boolean => state === 'failed' || state === 'rolled-back';
const hasVersion = ({ machine }: Node, { version }: Entry): boolean =>
  machine !== null && isSameVersion(machine.controller.revision, version.revision);

export class VerdictChecks {
  /** The nodes that have run a version which was rejected then or afterwards. */
  readonly rejectedNodes = new Set<Node>();
  readonly #world: World;
  /** The last accepted version comes first. */
  #entries: Entry[] = [];
  /** The versions that the last deployment rolls back, once the agents have read it. */
  #left: Entry[] = [];
  #record: ReleaseRecord | null = null;
  #observedMs = 0;
  #gapMs = 0;
  #bakedRevision = '';

  constructor(world: World) {
    this.#world = world;
  }

  stateOf(spec: Spec): State | 'untried' {
    return this.#entryOf(spec)?.state ?? 'untried';
  }

  /** True if the spec's version is not rejected, and takes the place of no better one. */
  isReturn(spec: Spec): boolean {
    const state = this.stateOf(spec);
    return (
      state === 'good' ||
      (state === 'baking' && this.#laterThan(spec).every((one) => one.state === 'baking' || isRejected(one)))
    );
  }

  /** True if the spec only gives the good version that runs another AMI. */
  isPatch(spec: Spec): boolean {
    const last = this.#entries.find((entry) => !isRejected(entry));
    if (last?.state !== 'good' || spec.launch.exactVersion || isProofOf(spec, last.version)) return false;
    const { templateDigest } = last.version;
    const isSameTemplate = withoutImage(templateDigest) === withoutImage(spec.launch.templateDigest);
    const withFormerImage = { ...spec, launch: { ...spec.launch, templateDigest: templateDigest ?? '' } };
    return isSameTemplate && isProofOf(withFormerImage, last.version);
  }

  mayReturn(spec: Spec): boolean {
    const state = this.stateOf(spec);
    return state === 'baking'
      ? this.#laterThan(spec).every((one) => one.state !== 'good')
      : state === 'good' || state === 'unsure';
  }

  /** True if the node's version is rejected, and is not the deployed one. */
  isRejected(node: Node): boolean {
    const same = this.#entries.filter((entry) => hasVersion(node, entry));
    const isLeft = (entry: Entry): boolean => isRejected(entry) && !isCurrent(entry.version.revision, this.#world.spec);
    return this.#isReliable && same.length > 0 && same.every(isLeft);
  }

  /** True if an agent can take the node's version for rejected. */
  maySeemRejected(node: Node): boolean {
    return (
      this.rejectedNodes.has(node) ||
      this.#entries.some((one) => hasVersion(node, one) && (isRejected(one) || one.state === 'unsure'))
    );
  }

  onDeployment(spec: Spec): void {
    const later = this.#laterThan(spec).filter((entry) => !isRejected(entry));
    this.#left = this.isReturn(spec) ? later : [];
    for (const entry of this.mayReturn(spec) ? later : []) this.#set(entry, 'unsure');
  }

  /** The agents have acted on the last deployment. */
  onDeploymentKnown(): void {
    const { spec } = this.#world;
    for (const entry of this.#left.splice(0)) if (entry.state !== 'failed') this.#set(entry, 'rolled-back');
    const own = this.#entryOf(spec);
    if (own?.state === 'rolled-back' && isProofOf(spec, this.#record?.proven))
      this.#set(own, spec.deployment?.bakeTimeMs ? 'baking' : 'unsure');
  }

  onRecord(record: ReleaseRecord | null): void {
    const before = this.#record;
    this.#record = record;
    const { proven = null, rollout } = record ?? {};
    const find = (version: ProvenVersion | null | undefined) =>
      this.#entries.find((one) => one.version.atMs === version?.atMs);
    const last = find(before?.proven);
    const result = before?.rollout?.result === undefined ? rollout?.result : undefined;
    if (rollout?.bakingSinceMs === undefined) this.#observedMs = 0;
    if (last !== undefined && result === 'failed' && last !== find(proven)) this.#set(last, 'failed');
    if (last !== undefined && result === 'baked') this.#onBaked(last);
    // A node can judge a version again before the others have read its deployment.
    const hasStarted =
      rollout?.startedMs !== before?.rollout?.startedMs &&
      last &&
      isSameVersion(rollout?.revision ?? '', last.version.revision);
    if (hasStarted && last.state === 'rolled-back') this.#set(last, 'baking');
    if (proven === null) this.#entries = this.#entries.filter(isRejected);
    else if (find(proven) === undefined) this.#onAccepted(proven, before?.proven != null);
  }

  everySecond(): void {
    const { cloud, machines, spec } = this.#world;
    const hasAlarms = spec.deployment?.alarms?.length && !this.#record?.rollout?.isFirst;
    const isSeen = !(hasAlarms && cloud.outages.has('cloudwatch')) && machines.some(({ isResponsive }) => isResponsive);
    this.#gapMs = isSeen ? 0 : this.#gapMs + SECOND_MS;
    if (this.#gapMs < UNNOTICED_MS && this.#record?.rollout?.bakingSinceMs !== undefined) this.#observedMs += SECOND_MS;
  }

  onBoot(node: Node): void {
    const { nodes, verdict, spec } = this.#world;
    const good = this.#entries.find(({ state }) => state === 'good' || state === 'unsure');
    if (good?.state !== 'good' || verdict === 'proven' || node.record.tags[TAG.trial] !== undefined) return;
    // A version whose nodes fail can seem unable to start.
    const hasFailed = (one: Node): boolean => one.lastIllMs !== null || (one.endedMs !== null && !one.hasBeenWell);
    const isInDoubt = [...nodes.values()].some(
      (one) => one !== node && hasFailed(one) && (one.machine === null || hasVersion(one, good)),
    );
    if (isInDoubt || !this.#isSettled(node.launchedMs) || spec.launch.exactVersion) return;
    if (digestOf(node.machine?.controller.revision ?? '') !== digestOf(good.version.revision))
      throw new Violation('No harm', `${node.name} does not get the newest good version`);
  }

  onScaleIn(node: Node): void {
    const { live, slots, spec, verdict, checks, queue } = this.#world;
    const serving = live.filter((one) => one !== node && one.machine?.isServing && one.isStaying);
    const rejected = serving.filter((one) => this.isRejected(one) && slots.has(one.slot));
    const isCalm = checks.disturbances.lastBlindMs < queue.nowMs - KNOWN_MS && live.every(({ wasHit }) => !wasHit);
    const knowsSpec = node.machine?.controller.spec.version === spec.version;
    if (!node.machine?.isServing || this.maySeemRejected(node) || spec.workloads.length > 1 || !isCalm || !knowsSpec)
      return;
    if (verdict === 'proven' && rejected.length > 0 && serving.length - rejected.length < slots.size)
      throw new Violation('No harm', `a scale-in removes the good ${node.name}, and keeps a rejected node`);
  }

  *concerns(): Iterable<Concern> {
    const { spec, verdict, servingSlots } = this.#world;
    if (this.#canRollBack) {
      const text = 'no rejected node gets its replacement';
      yield { check: 'Progress', text, progress: this.#world.nodes.size, boundMs: 3 * KNOWN_MS };
    }
    const rollout = this.#record?.rollout;
    const isJudged = rollout !== undefined && rollout.result === undefined && !rollout.isPast;
    if (this.#isReliable && verdict === 'proven' && servingSlots > 0 && !isJudged && this.stateOf(spec) === 'baking')
      yield { check: 'No harm', text: 'a version that has not baked serves unjudged', boundMs: 2 * KNOWN_MS };
  }

  /** True if healthy nodes have a rejected version, and at most sick nodes of the good one are in their way. */
  get #canRollBack(): boolean {
    const world = this.#world;
    const { live, spec, slots, nodes } = world;
    const rejected = live.filter((node) => this.isRejected(node));
    if (rejected.length === 0 || world.verdict !== 'proven' || isPausedNow(world) || !canRollBack(world)) return false;
    return (
      world.setup.hasWeb &&
      spec.workloads.length === 1 &&
      live.length === slots.size &&
      rejected.every(
        (node) => node.machine?.isServing && [...nodes.values()].findLast(({ slot }) => slot === node.slot) === node,
      ) &&
      live.every(({ machine }) => machine?.isResponsive) &&
      spec.launch.pools.every((pool) => wouldLaunch(world, pool, live, rejected[0]?.slot))
    );
  }

  #onBaked(entry: Entry): void {
    const bakeTimeMs = this.#world.spec.deployment?.bakeTimeMs ?? 0;
    if (this.#isReliable && this.#observedMs < bakeTimeMs - UNNOTICED_MS)
      throw new Violation(
        'No harm',
        `a version is called good after ${timeText(this.#observedMs)} of observed bake time`,
      );
    this.#bakedRevision = entry.version.revision;
    if (!this.#left.includes(entry)) this.#set(entry, 'good');
  }

  #onAccepted(version: ProvenVersion, hasFallback: boolean): void {
    const { deployments, queue, spec: newest } = this.#world;
    const spec = [...deployments, newest].findLast((one) => isProofOf(one, version)) ?? newest;
    const known = this.#entryOf(spec);
    if (known?.state === 'failed' && hasFallback && this.#isReliable && this.#deployedMs < known.changedMs - KNOWN_MS)
      throw new Violation('No harm', 'a failed version is accepted again without a deployment');
    const isRollback = known?.state === 'good';
    for (const entry of isRollback ? this.#laterThan(spec) : [])
      if (!isRejected(entry)) this.#set(entry, 'rolled-back');
    // A cluster for tasks forgets its versions whenever it has no nodes.
    const mayBeGood =
      known?.state === 'unsure' || (!hasFallback && isSameVersion(this.#bakedRevision, version.revision));
    const bakes = spec.deployment?.bakeTimeMs && (hasFallback || !spec.deployment.isBakeTimeDefault);
    const state = isRollback || this.isPatch(spec) || !bakes ? 'good' : mayBeGood ? 'unsure' : 'baking';
    this.#entries = [
      { version, state, changedMs: queue.nowMs },
      ...this.#entries.filter((one) => !isProofOf(spec, one.version)),
    ];
    for (const entry of this.#entries.slice(REMEMBERED)) entry.state = 'unsure';
    // The proof can come from a node that has yet to read the last deployment.
    if (spec !== newest) this.onDeployment(newest);
  }

  #set(entry: Entry, state: State): void {
    Object.assign(entry, { state, changedMs: this.#world.queue.nowMs });
    for (const node of isRejected(entry) ? this.#world.live : [])
      if (hasVersion(node, entry)) this.rejectedNodes.add(node);
  }

  #entryOf(spec: Spec): Entry | undefined {
    return this.#entries.find(({ version }) => isProofOf(spec, version));
  }

  #laterThan(spec: Spec): Entry[] {
    return this.#entries.slice(
      0,
      Math.max(
        0,
        this.#entries.findIndex(({ version }) => isProofOf(spec, version)),
      ),
    );
  }

  /** True if all agents and functions knew the present verdicts at this time. */
  #isSettled(atMs: number): boolean {
    const { lastBlindMs } = this.#world.checks.disturbances;
    const changedMs = Math.max(this.#deployedMs, lastBlindMs, ...this.#entries.map((one) => one.changedMs));
    return this.#isReliable && changedMs < atMs - KNOWN_MS;
  }

  /** When a deployment or `synkti update` last wrote the spec. */
  get #deployedMs(): number {
    return this.#world.stack.writtenMs;
  }

  get #isReliable(): boolean {
    return this.#world.checks.hasKeptRecords;
  }
}
