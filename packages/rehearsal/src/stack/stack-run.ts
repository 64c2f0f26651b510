/**
 * Runs a stack on the emulator, from its deployment to the proof that its deletion was complete. Changes wait in a queue,
 * because CloudFormation runs one at a time.
 */

import { ON_DEMAND_AT_LEAST_MS } from '@synkti/core/launches/candidates';
import { type SizeRecord, sizedSpec } from '@synkti/core/scaling/size';
import { parseSpec } from '@synkti/core/spec/parse';
import { type Spec, specParameterName } from '@synkti/core/spec/spec';
import { spotPlaces } from '@synkti/core/spec/zone-share';
import { messageOf } from '@synkti/core/text/error-message';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import {
  type AwsEmulator,
  RollbackError,
  type RunningEmulator,
  type Stack,
  type Standing,
  stubReason,
} from '@synkti/emulator';
import type { Recorder } from '../checks/recorder.ts';
import type { DeployedApp } from '../scenario/plan.ts';
import type { Settings } from '../settings.ts';
import { clientConfig } from '../stage.ts';
import { specTimes } from './adapt-spec.ts';
import { withDesired, withNewLaunchTemplate } from './change.ts';
import { type EntryPoint, entryPointTo } from './entry-point.ts';
import { type ChangeFact, newlyAllowedCalls, permissionFacts, type StackFacts, type StackNote } from './facts.ts';
import { requiredResources, templateHooks } from './hooks.ts';
import { remainingResources } from './inventory.ts';
import { otherProtocolOf } from './protocols.ts';
import { restoredSlots, rolledBack } from './rollback.ts';
import { type Reach, reachOf } from './security-groups.ts';
import type { DeployedStack } from './settings.ts';
import { DeployedStacks } from './stacks.ts';
import type { AppSource, Rollout } from './upgrade.ts';

export interface StackRunOptions {
  readonly cloud: AwsEmulator;
  readonly settings: Settings;
  readonly stack: DeployedStack;
  readonly recorder: Recorder;
  /** Prints one line. */
  readonly report: (text: string) => void;
}

type Change = { -readonly [Key in keyof ChangeFact]: ChangeFact[Key] };

/** Additional time for a cold start on a busy machine. */
const FUNCTION_MS = 8_000;

export class StackRun {
  readonly #options: StackRunOptions;
  readonly #stack: Stack;
  readonly #stacks: DeployedStacks;
  /** Logical IDs by physical IDs. */
  readonly #names: ReadonlyMap<string, string>;
  readonly changes: Change[] = [];
  /** The calls that only the versions of failed deployments were allowed to make. */
  readonly #rolledBackCalls: string[] = [];
  readonly #resources: number;
  readonly #stubs: StackFacts['stubs'];
  /** The zones whose Spot capacity the scenario has limited, and not given back. */
  readonly reclaimedZones = new Set<string>();
  #source: AppSource;
  #spec: Spec;
  #reach: Reach;
  #work: Promise<void> = Promise.resolve();
  #open = 0;
  #waitsForSpot = false;
  #wasEdited = false;
  #removed: Pick<StackFacts, 'left' | 'kept' | 'deletedMs'> | null = null;

  private constructor(options: StackRunOptions, stacks: DeployedStacks, stack: Stack) {
    this.#options = options;
    this.#stack = stack;
    this.#stacks = stacks;
    this.#source = options.stack;
    this.#spec = specIn(options.cloud, options.stack.cluster.cluster);
    options.recorder.launches.push(this.#spec.launch);
    for (const { zone, instanceType } of options.settings.faults.shortages ?? [])
      if (zone !== undefined && instanceType === undefined) this.reclaimedZones.add(zone);
    this.#reach = reachOf(stacks.standing(), this.#spec.cluster);
    const isStub = (one: Standing): boolean => stubReason(one) !== null;
    const standing = stack.standing();
    this.#resources = standing.filter((one) => !isStub(one)).length;
    this.#stubs = standing
      .filter(isStub)
      .map((one) => ({ logicalId: one.logicalId, type: one.type, reason: stubReason(one) ?? '' }));
    this.#names = new Map(standing.map(({ physicalId, logicalId }) => [physicalId, logicalId]));
  }

  /** @throws DeployError. The emulated IAM then lists the denied calls. */
  static async deploy(options: StackRunOptions): Promise<StackRun> {
    const { stack, settings } = options;
    const hooks = {
      ...templateHooks({
        stubs: stack.stubs,
        docker: stack.docker,
        isBooted: settings.boot !== null,
        hidesPackages: true,
        pythonFolder: settings.sameResult?.command?.folder,
        environment: stack.workload.environment,
        portOf: stack.portOf,
        ...specTimes(settings.timings),
      }),
      required: requiredResources,
    };
    const stacks = new DeployedStacks({
      ...options,
      hooks,
      parameters: stack.parameters,
      waitScale: settings.timings.waitScale,
    });
    return new StackRun(options, stacks, await stacks.deploy(stack.before, stack, stack.upgrade !== undefined));
  }

  get spec(): Spec {
    return this.#spec;
  }

  /** Desired number of nodes. It changes when CloudFormation has completed a change. */
  get desired(): number {
    return this.#spec.desired;
  }

  /** Applies a size that a node or a function has written. */
  resize(record: SizeRecord): void {
    this.#spec = sizedSpec(this.#spec, record);
  }

  /** Follows an operator who has changed the spec, for example with `synkti scale` or `synkti update`. */
  readSpec(size: SizeRecord | null): void {
    const { cloud, recorder } = this.#options;
    const parsed = parseSpec(cloud.parameter(specParameterName(this.#spec.cluster)) ?? '');
    // A deployment writes the spec too. It records its own change, which must not count as an operator's edit.
    if (this.busy || this.isDeleted || !parsed.ok) return;
    const before = this.#spec;
    this.#spec = sizedSpec(parsed.value, size);
    const isUpdate = this.#spec.launch.templateVersion !== before.launch.templateVersion;
    if (!isUpdate && this.desired === before.desired) return;
    this.#wasEdited = true;
    recorder.add({ type: 'change', atMs: Date.now(), what: isUpdate ? 'update' : 'scale', desired: this.desired });
  }

  /** True if the scenario or an operator has changed the cluster. */
  get hasChanged(): boolean {
    return this.changes.length > 0 || this.#wasEdited;
  }

  /** Makes on-demand nodes half an hour older, so that they return to spot. */
  agePast(): void {
    const { cloud, report } = this.#options;
    const aged = cloud.instances().filter(({ state, lifecycle }) => state === 'running' && lifecycle === 'on-demand');
    for (const { instanceId } of aged) cloud.age(instanceId, ON_DEMAND_AT_LEAST_MS);
    if (aged.length === 0) return;
    this.#waitsForSpot = true;
    report(
      `>> ${countText(aged.length, 'on-demand node is', 'on-demand nodes are')} now half an hour older, so that the return to spot can start`,
    );
  }

  /** True if nodes should return to spot. */
  get waitsForSpot(): boolean {
    return this.#waitsForSpot;
  }

  /** True during a change. */
  get busy(): boolean {
    return this.#open > 0;
  }

  get isDeleted(): boolean {
    return this.#removed !== null || this.changes.some(({ what }) => what === 'delete');
  }

  /** The outputs of the stack with the cluster, and of the stacks that it depends on. */
  get outputs(): Readonly<Record<string, string>> {
    return this.#stacks.outputs();
  }

  get notes(): readonly StackNote[] {
    // The kinds are those of the emulator and of our own hooks.
    return this.#stack.notes() as readonly StackNote[];
  }

  /** Finds the URL for requests. Null: the targets use a protocol that the rehearsal lacks. @throws UserError */
  async entryPoint(): Promise<EntryPoint | null> {
    const { cloud } = this.#options;
    const others = this.#stacks.standing().filter(({ properties }) => otherProtocolOf(properties) !== null);
    const groups = this.#spec.workloads
      .flatMap((one) => one.targetGroupArns)
      .filter((arn) => !others.some(({ physicalId }) => physicalId === arn));
    if (groups.length === 0) return null;
    const found = await entryPointTo(groups, cloud, clientConfig(cloud));
    if (found !== null) return found;
    throw new UserError(
      `The cluster ${this.#spec.cluster} has no load balancer in the stack, so the rehearsal cannot send requests.`,
    );
  }

  update(): void {
    this.#change('update', this.desired, (template) => withNewLaunchTemplate(template, this.#spec.cluster));
  }

  /** Deploys a version of the app. Later changes wait until all nodes run it, or the update has stopped. */
  deployApp(app: DeployedApp, follow: () => Promise<Rollout>): void {
    const source = this.#options.stack.upgrade?.[app];
    if (source === undefined) return;
    this.#change('update', this.desired, () => source.template, source, app);
    this.#enqueue(async () => {
      const change = this.changes.at(-1);
      if (change?.problem === null) change.rollout = await follow();
      else if (change !== undefined) change.rollout = rolledBack(change, this.#options);
    });
  }

  /** True if the scenario has an action within this time. */
  hasActionWithin(ms: number): boolean {
    const { acts } = this.#options.settings.scenario;
    const deployedMs = this.changes.find(({ app }) => app === 'current')?.atMs ?? 0;
    const elapsedMs = Date.now() - deployedMs + (acts.find(({ act }) => act.type === 'deploy')?.atMs ?? 0);
    // The timer of an action can be late.
    return acts.some(({ atMs }) => atMs > elapsedMs - 1_000 && atMs <= elapsedMs + ms);
  }

  scale(nodes: number): void {
    this.#change('scale', nodes, (template) => withDesired(template, this.#spec.cluster, nodes));
  }

  /** Deletes the stack once, and adds the remaining resources to the facts. */
  delete(): Promise<void> {
    if (this.isDeleted) return this.#work;
    const change = this.#begin('delete', 0);
    this.#enqueue(async () => {
      try {
        await this.#remove();
        this.#end(change, null);
      } catch (error) {
        this.#end(change, messageOf(error));
      }
    });
    return this.#work;
  }

  async facts(): Promise<StackFacts> {
    await this.#work;
    const { cloud, stack } = this.#options;
    const last = this.changes.at(-1);
    if (last?.rollout?.restored !== undefined) last.rollout = { ...last.rollout, ...restoredSlots(this, cloud) };
    return {
      name: stack.name,
      resources: this.#resources,
      stubs: this.#stubs,
      imagesNotRun: stack.imagesNotRun,
      ...(stack.untested === undefined ? {} : { untested: stack.untested }),
      notes: this.notes,
      ...permissionFacts(cloud.iam, this.#names, this.#rolledBackCalls),
      reach: this.#reach,
      changes: this.changes,
      ...(this.reclaimedZones.size > 0 && {
        spotPlaces: Math.min(this.desired, spotPlaces(this.#spec, [...this.reclaimedZones])),
      }),
      eventsLost: this.#eventsLost,
      fallbackMs: this.#fallback ?? this.#delays(),
      ...(this.#removed ?? { left: null, kept: [], deletedMs: null }),
    };
  }

  /** Lets the user deploy the stacks again, unless the scenario has deleted them. */
  handOver(cloud: RunningEmulator): void {
    if (!this.isDeleted) this.#stacks.handOver(cloud);
  }

  close(): void {
    this.#stacks.close();
  }

  #change(
    what: 'update' | 'scale',
    desired: number,
    make: (template: unknown) => unknown,
    version?: AppSource,
    app?: DeployedApp,
  ): void {
    const { cloud, stack, report } = this.#options;
    this.#enqueue(async () => {
      const change = this.#begin(what, desired, app);
      const earlierCalls = cloud.iam.permissionLog.records().length;
      try {
        const source = { ...(version ?? this.#source), template: make(this.#source.template) };
        await this.#stacks.deploy(version?.before ?? [], { ...source, name: stack.name }, app !== undefined);
        this.#source = source;
        this.#reach = reachOf(this.#stacks.standing(), stack.cluster.cluster);
        this.#spec = specIn(cloud, stack.cluster.cluster);
        this.#options.recorder.launches.push(this.#spec.launch);
        this.#end(change, null);
        report(
          `stack update complete: ${countText(this.desired, 'node')}, launch template version ${this.#spec.launch.templateVersion}`,
        );
      } catch (error) {
        if (error instanceof RollbackError) change.leftovers = error.leftovers;
        this.#end(change, messageOf(error));
        this.#rolledBackCalls.push(...newlyAllowedCalls(cloud.iam.permissionLog.records(), earlierCalls));
        // The rollback has written the spec again.
        this.#spec = specIn(cloud, stack.cluster.cluster);
        report(`stack update failed: ${messageOf(error).split('\n')[0]}`);
      }
    });
  }

  #enqueue(act: () => Promise<void>): void {
    this.#open++;
    this.#work = this.#work.then(act).finally(() => this.#open--);
  }

  #begin(what: ChangeFact['what'], desired: number, app?: DeployedApp): Change {
    const { templateVersion } = this.#spec.launch;
    const base = { what, atMs: Date.now(), endedMs: null, desired, templateVersion, problem: null };
    const change = app === undefined ? base : { ...base, app };
    this.changes.push(change);
    this.#record(change);
    return change;
  }

  #end(change: Change, problem: string | null): void {
    change.endedMs = problem === null ? Date.now() : null;
    change.templateVersion = this.#spec.launch.templateVersion;
    change.problem = problem;
    this.#record(change);
  }

  /** Also at the end of a change, because nodes that launch meanwhile can have the version before it. */
  #record({ what, desired }: Change): void {
    this.#options.recorder.add({ type: 'change', atMs: Date.now(), what, desired });
  }

  async #remove(): Promise<void> {
    const { cloud, report, settings } = this.#options;
    const { describeLagMs, pace, waitScale } = settings.timings;
    // A deletion waits out the lag of Describe calls. It races no notice, so both are short, unless a flag sets the lag.
    if (settings.faults.describeLagMs === describeLagMs) cloud.setDescribeLag((describeLagMs * waitScale) / pace);
    const started = Date.now();
    const standing = this.#stacks.standing();
    // The facts are read after the deletion, when the queues and rules that have these delays are gone.
    this.#fallback = this.#delays();
    let problem: string | null = null;
    let retained: readonly Standing[] = [];
    try {
      retained = await this.#stacks.delete();
    } catch (error) {
      problem = messageOf(error);
    }
    const kept = retained.map(({ logicalId, type, physicalId }) => `${logicalId} (${type} ${physicalId})`);
    const there = await remainingResources(standing, cloud, clientConfig(cloud));
    const left = [
      ...(problem === null ? [] : [problem]),
      ...there.filter((one) => !retained.some(({ physicalId }) => one.endsWith(` ${physicalId}`))),
    ];
    this.#removed = { left, kept, deletedMs: Date.now() - started };
    report(`stack deleted: ${remainsText(left.length, kept.length)}`);
    if (problem !== null) throw new Error(problem);
  }

  #fallback: number | null = null;

  /** Longest time until a function receives an event. */
  #delays(): number {
    const { cloud, settings } = this.#options;
    const { pace, waitScale, noticeMs } = settings.timings;
    const delays = cloud.queues.list().map(({ attributes }) => attributes.DelaySeconds);
    const rates = cloud.bus.rules().map(({ ScheduleExpression = '' }) => secondsOf(ScheduleExpression));
    const seconds = this.#eventsLost ? Math.max(0, ...rates) * waitScale : Math.max(0, ...delays) * pace;
    return seconds * 1_000 + FUNCTION_MS + (this.#eventsLost ? noticeMs : 0);
  }

  get #eventsLost(): boolean {
    return (this.#options.settings.faults.events?.lossRate ?? 0) > 0;
  }
}

function remainsText(left: number, retained: number): string {
  if (left > 0) return countText(left + retained, 'resource remains', 'resources remain');
  if (retained === 0) return 'no resources remain';
  return `only ${countText(retained, 'retained resource remains', 'retained resources remain')}`;
}

/** Converts `rate(5 minutes)` to seconds. Returns 0 for other texts. */
function secondsOf(schedule: string): number {
  const [, count, unit] = /^rate\((\d+) (minute|hour|day)s?\)$/.exec(schedule) ?? [];
  return Number(count ?? 0) * ({ minute: 60, hour: 3_600, day: 86_400 }[unit ?? ''] ?? 0);
}

function specIn(cloud: AwsEmulator, cluster: string): Spec {
  const parsed = parseSpec(cloud.parameter(specParameterName(cluster)) ?? '');
  if (parsed.ok) return parsed.value;
  throw new Error(`The spec of the cluster ${cluster} is invalid: ${parsed.error}`);
}
