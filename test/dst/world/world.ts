/**
 * One cluster in virtual time: the real nodes, task workers, fallback functions, and command line, on models of AWS and
 * of the machines. The commands of a story (story/) change it, and the checks (checks/) watch it.
 */

import { TURN_KEY } from '@synkti/core/cloud/calls';
import { launchFromTags, TAG } from '@synkti/core/cloud/tags';
import type { NodeEffect } from '@synkti/core/node/port';
import { parseReleaseOrNull, RELEASE_KEY, type ReleaseRecord, releaseState } from '@synkti/core/release/record';
import { rolloutState } from '@synkti/core/release/rollout';
import { forkRng, seededRng } from '@synkti/core/rng';
import { parseSize, SIZE_KEY, type SizeRecord, sizedSpec } from '@synkti/core/scaling/size';
import { parseSpec } from '@synkti/core/spec/parse';
import { type Spec, slotsOf } from '@synkti/core/spec/spec';
import type { WorkerEffect } from '@synkti/core/tasks/worker/port';
import { type Context, monoMs, type Rng, wallMs } from '@synkti/core/time';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { advance, type Ec2Model, shutDownFromInside, type Transition } from '@synkti/emulator/test/internals';
import { EventQueue } from '@synkti/testing/event-queue';
import { ModelS3, type StoredObject } from '@synkti/testing/model-s3';
import * as current from '../../formats/core.ts';
import type { Release } from '../../formats/release.ts';
import { Checks } from '../checks/checks.ts';
import { timeText } from '../story/words.ts';
import { Alarms } from './alarms.ts';
import { Cloud } from './cloud.ts';
import { download } from './downloads.ts';
import { launchFirstNodes } from './first-nodes.ts';
import { Functions } from './functions.ts';
import { Machine } from './machine.ts';
import type { Moment } from './moments.ts';
import { MOMENTS_BY_LOG_CODE, momentOfRequest } from './moments.ts';
import { CLEAR_WEATHER, Network } from './network.ts';
import { Node } from './node.ts';
import { type Breakage, defectIn, flawIn } from './services.ts';
import { firstSpec, type Setup } from './setup.ts';
import { Stack } from './stack.ts';
import { summaryOf } from './summary.ts';
import { Tasks } from './tasks.ts';
import { Traffic } from './traffic.ts';

export interface WorldOptions {
  /** Adds the logs of nodes and functions to the timeline. */
  readonly trace?: boolean;
  /** The releases of the template versions 1, 2, and so on, in turn. By default, all nodes run this release. */
  readonly releases?: readonly Release[];
  /** Lets the task workers be of those releases too. By default, only the nodes' controllers are. */
  readonly hasReleasedWorkers?: boolean;
  /** These change the effects of the controllers, to test that the checks notice. */
  readonly tamper?: (effect: NodeEffect, machine: Machine, world: World) => readonly NodeEffect[];
  readonly tamperWithWorker?: (effect: WorkerEffect, machine: Machine, world: World) => readonly WorkerEffect[];
}

/** Nodes reject datagrams from a clock that differs by more. */
const MAX_SKEW_MS = 2 * MINUTE_MS;
/** A deployment writes these only if the app sets them. */
const NEWER_FIELDS = [
  'repair',
  'taskWaitMs',
  'deregistrationDelayMs',
  'requestMs',
  'hurriedDrainMs',
  'trialMs',
  'templateDigest',
];

/** An undefined value removes the field. */
export type SpecChange = { readonly [K in keyof Spec]?: Spec[K] | undefined };

export class World {
  readonly setup: Setup;
  readonly options: WorldOptions;
  readonly rng: Rng;
  readonly queue = new EventQueue();
  /** The wall time at virtual time 0. */
  readonly epochMs: number;
  readonly weather = { ...CLEAR_WEATHER };
  readonly network: Network;
  readonly s3: ModelS3;
  readonly cloud: Cloud;
  readonly functions: Functions;
  readonly tasks = new Tasks(this);
  readonly stack = new Stack(this);
  readonly alarms: Alarms;
  readonly traffic: Traffic;
  readonly checks: Checks;
  /** All instances that were ever launched, and those that are pending or running. */
  readonly nodes = new Map<string, Node>();
  live: readonly Node[] = [];
  spec: Spec;
  /** The deployments so far, without the changes of operators. */
  readonly deployments: Spec[] = [];
  /** The size records, in order. */
  readonly sizes: SizeRecord[] = [];
  releaseRecord: ReleaseRecord | null = null;
  /** What has happened, for a person to read. */
  readonly timeline: string[] = [];
  logLines = 0;
  /** The seconds in which a slot did not serve, since all of them first did. */
  outageSeconds: number | null = null;

  readonly breakages = new Set<Breakage>();
  /** The instances that cannot reach S3. */
  readonly cutOff = new Set<string>();
  /** While it is true, `web` fails its checks on old and new nodes. */
  isDatabaseDown = false;
  /** How often the tag of the image of `web` was pushed, and the pushes that the registry has deleted. */
  readonly registry = { pushes: 1, deleted: new Set<string>() };
  /** The requests in flight in the whole cluster. */
  load = 0;
  /** The time of the last command, or the end of the last fault that ends. A story lasts at least until then. */
  calmFromMs = 0;

  readonly #byHost = new Map<string, Machine>();
  #waiters: { readonly moment: Moment; readonly run: (node: Node | undefined) => void }[] = [];
  #ec2DueMs = Number.POSITIVE_INFINITY;
  #sized: { readonly spec: Spec; readonly size: SizeRecord | null; readonly slots: ReadonlySet<number> } | null = null;
  #summary = '';

  /** @param types all instance types that EC2 offers */
  constructor(setup: Setup, types: readonly string[], options: WorldOptions = {}) {
    const rng = seededRng(setup.seed);
    this.setup = setup;
    this.options = options;
    this.rng = forkRng(rng, 'run');
    this.epochMs = Date.UTC(2026, 0, 1) + setup.startMs;
    this.network = new Network(forkRng(rng, 'network'), this.weather);
    const changed = this.#onObject.bind(this);
    this.s3 = new ModelS3({ changed }, () => this.epochMs + setup.s3SkewMs + this.queue.nowMs);
    this.cloud = new Cloud(this, types);
    this.functions = new Functions(this);
    this.alarms = new Alarms(this);
    this.traffic = new Traffic(this);
    this.checks = new Checks(this);
    this.spec = this.#writeSpec(firstSpec(setup, this.cloud.templateId));
    this.stack.create();
    launchFirstNodes(this);
    this.queue.every(SECOND_MS, () => this.#everySecond());
  }

  /** The size record that applies. After a deletion, only an agent that knows the record can restore it. */
  get size(): SizeRecord | null {
    const last = this.sizes.at(-1) ?? null;
    const isDeleted = last !== null && !this.checks.hasKeptRecords && this.s3.under(SIZE_KEY).length === 0;
    return isDeleted && this.machines.every(({ controller }) => controller.scaling.record === null) ? null : last;
  }

  /** The slots that the cluster should have now. */
  get slots(): ReadonlySet<number> {
    const { spec, size } = this;
    if (this.#sized?.spec !== spec || this.#sized.size !== size) {
      this.#sized = { spec, size, slots: slotsOf(sizedSpec(spec, size)) };
    }
    return this.#sized.slots;
  }

  /** The machines whose agents run. */
  get machines(): Machine[] {
    return this.live.flatMap(({ machine }) => (machine?.isRunning ? machine : []));
  }

  get servingSlots(): number {
    return [...this.slots].filter((slot) => this.live.some((n) => n.slot === slot && n.machine?.isServing)).length;
  }

  /** The state of the spec's version according to the release record. */
  get verdict(): string {
    return releaseState(this.spec, this.releaseRecord).state;
  }

  context(skewMs = 0): Context {
    const { nowMs } = this.queue;
    return { nowMs: monoMs(nowMs), wallMs: wallMs(this.epochMs + nowMs + skewMs), rng: this.rng };
  }

  releaseOf(templateVersion: number): Release {
    const { releases } = this.options;
    return releases?.[(templateVersion - 1) % releases.length] ?? current;
  }

  peerOf(sender: Machine, host: string): Machine | undefined {
    const peer = this.#byHost.get(host);
    return peer?.isRunning && Math.abs(peer.skewMs - sender.skewMs) <= MAX_SKEW_MS ? peer : undefined;
  }

  isCutOffFromS3(instanceId: string): boolean {
    return this.cutOff.has(instanceId) || this.cloud.outages.has('s3');
  }

  inFlightPerNode(): number {
    if (this.setup.scale !== 'load') return 2;
    return Math.round(this.load / Math.max(1, this.live.filter(({ machine }) => machine?.isServing).length));
  }

  /** The defect that a new node would get from its place or its template. */
  defectAt(zone: string, instanceType: string, digest: string | undefined): Breakage['defect'] | undefined {
    const matches = (one: Breakage): boolean =>
      (one.zone ?? zone) === zone &&
      (one.instanceType ?? instanceType) === instanceType &&
      (one.templateDigest ?? digest) === digest;
    // The boot script downloads the agent from S3.
    return this.cloud.outages.has('s3') ? 'boot' : [...this.breakages].find(matches)?.defect;
  }

  /** True if neither the workloads nor the template of a deployment have a defect. */
  isSound({ workloads, launch }: Pick<Spec, 'workloads'> & { launch: { templateDigest?: string } }): boolean {
    const hasBadTemplate = [...this.breakages].some(({ templateDigest }) => templateDigest === launch.templateDigest);
    return (
      !hasBadTemplate && workloads.every((workload) => defectIn(workload) === undefined && flawIn(workload) !== 'dies')
    );
  }

  publish(change: SpecChange): void {
    this.spec = this.#writeSpec({ ...this.spec, ...change, version: (this.cloud.parameter?.version ?? 0) + 1 });
  }

  /** Changes the model of EC2 from outside, and lets the machines and functions see the result. */
  changeEc2(change: (ec2: Ec2Model, ctx: Context) => void): void {
    change(this.cloud.ec2, this.context());
    this.queue.after(0, () => this.advanceEc2());
  }

  advanceEc2(): void {
    const { ec2 } = this.cloud;
    for (const transition of advance(ec2, this.context())) this.#onTransition(transition);
    let dueMs = Number.POSITIVE_INFINITY;
    for (const { due } of ec2.instances.values()) for (const { atMs } of due) dueMs = Math.min(dueMs, Math.ceil(atMs));
    if (dueMs === this.#ec2DueMs) return;
    this.#ec2DueMs = dueMs;
    this.queue.at(dueMs, () => dueMs === this.#ec2DueMs && this.advanceEc2());
  }

  /** Makes the timers of all nodes finer, because something is about to happen. */
  stir(): void {
    for (const { machine } of this.live) machine?.stir();
  }

  /** Runs the function once, at the next such moment. */
  when(moment: Moment, run: (node: Node | undefined) => void): void {
    this.#waiters.push({ moment, run });
  }

  dropWaiters(): void {
    this.#waiters = [];
  }

  onNodeEffect(machine: Machine, original: NodeEffect): readonly NodeEffect[] {
    const effects = this.options.tamper?.(original, machine, this) ?? [original];
    for (const effect of effects) {
      if (effect.type === 'log') this.log(machine.node.name, effect.code, effect.fields);
      if (effect.type === 'log' && effect.code === 'leaving') machine.node.cause = String(effect.fields.cause);
      const moment = effect.type === 'log' ? MOMENTS_BY_LOG_CODE[effect.code] : undefined;
      if (moment !== undefined) this.announce(moment, machine.node);
      this.checks.onEffect(machine, effect);
    }
    return effects;
  }

  onWorkerEffect(machine: Machine, original: WorkerEffect): readonly WorkerEffect[] {
    const effects = this.options.tamperWithWorker?.(original, machine, this) ?? [original];
    for (const effect of effects) {
      if (effect.type === 'log') this.log(machine.node.name, effect.code, effect.fields);
      const moment = effect.type === 'store' ? momentOfRequest(effect.call) : null;
      if (moment !== null) this.announce(moment, machine.node);
      if (effect.type !== 'run-task') continue;
      const { node } = machine;
      node.hasRunTask = true;
      this.tasks.all
        .get(effect.spec.id)
        ?.starts.push({ atMs: this.queue.nowMs, node, value: effect.spec.environment.VALUE });
      this.checks.leases.onStart(machine, effect.spec);
      this.announce('task-start', node);
    }
    return effects;
  }

  note(text: string): void {
    this.timeline.push(`${timeText(this.queue.nowMs).padStart(10)}  ${text}`);
  }

  log(source: string, code: string, fields: object): void {
    this.logLines++;
    if (this.options.trace) this.note(`    ${source} ${code} ${JSON.stringify(fields).slice(0, 400)}`);
  }

  announce(moment: Moment, node?: Node): void {
    const due = this.#waiters.filter((waiter) => waiter.moment === moment);
    this.#waiters = this.#waiters.filter((waiter) => waiter.moment !== moment);
    for (const { run } of due) run(node);
  }

  #writeSpec(json: object): Spec {
    const parsed = parseSpec(JSON.stringify(json));
    if (!parsed.ok) throw new Error(parsed.error);
    const omitted = this.options.releases === undefined || parsed.value.deployment ? [] : NEWER_FIELDS;
    const text = JSON.stringify(parsed.value, (key, value) => (omitted.includes(key) ? undefined : value));
    this.cloud.parameter = { text, version: parsed.value.version, changedMs: this.context().wallMs };
    this.cloud.parameterVersions.set(parsed.value.version, this.cloud.parameter);
    const stored = parseSpec(text);
    return stored.ok ? stored.value : parsed.value;
  }

  #onTransition(transition: Transition): void {
    const { instanceId: id } = transition;
    const { nowMs } = this.queue;
    const change = transition.type === 'state' ? transition.to : transition.type;
    const instance = this.cloud.ec2.instances.get(id);
    const slotLaunch = instance && launchFromTags(instance.record.tags);
    if (change === 'pending' && instance && slotLaunch)
      this.nodes.set(id, new Node(instance, slotLaunch, nowMs, this.cloud.launchers.get(id) ?? ''));
    const node = this.nodes.get(id);
    if (node === undefined) throw new Error(`${id} has no slot.`);
    this.log('ec2', change, { node: node.name, id, type: node.record.instanceType });
    this.functions.onTransition(transition);
    this.stir();
    if (change === 'pending') {
      this.live = [...this.live, node];
      this.checks.onLaunch(node);
      this.announce('launch', node);
    } else if (change === 'running') this.#boot(node);
    else if (change === 'failed') {
      node.failedMs ??= nowMs;
      node.observe(this);
      node.machine?.end();
    } else if (change === 'reclaimed' || change === 'shutting-down') {
      node.endedMs ??= nowMs;
      node.machine?.end();
      this.live = this.live.filter((other) => other !== node);
    }
  }

  #boot(node: Node): void {
    const { zone, instanceType, tags } = node.record;
    const defect = this.defectAt(zone, instanceType, tags[TAG.templateDigest] ?? '');
    node.runningMs = this.queue.nowMs;
    if (node.failedMs !== null || node.endedMs !== null || defect === 'hangs') return;
    if (defect === 'boot' || this.cloud.parameter === null || this.stack.isRevoked(tags[TAG.templateDigest])) {
      node.console = 'synkti: This node cannot boot: dnf failed\r\n';
      const powerOff = (): void => this.changeEc2((ec2, ctx) => shutDownFromInside(ec2, node.id, ctx));
      this.queue.after(MINUTE_MS, powerOff);
      return;
    }
    if (node.downloadMs > 0) return void download(this, node, () => this.#boot(node));
    node.machine = new Machine(this, node, defect);
    if (this.stack.isRevoked(tags[TAG.templateDigest], node.machine.workloads))
      node.machine.spoiled.set('web', 'exits');
    this.checks.verdicts.onBoot(node);
    this.#byHost.set(node.machine.host, node.machine);
    node.machine.deliver({ type: 'tick' });
    this.announce('boot', node);
  }

  #onObject(by: string, key: string, before: StoredObject | null, after: StoredObject | null): void {
    if (key.startsWith('tasks/')) this.checks.onTaskObject(by, key, before, after);
    else if (key.startsWith('launches/') && after !== null) this.checks.reconciler.onLaunch(JSON.parse(after.body));
    else if (key === TURN_KEY && after !== null) this.checks.reconciler.onTurn(by, JSON.parse(after.body));
    else if (key === SIZE_KEY && after !== null) {
      const size = parseSize(after.body);
      if (!size.ok) throw new Error(size.error);
      this.log(by, 'size', size.value);
      this.checks.onSize(size.value);
      this.sizes.push(size.value);
      if (by.startsWith('i-')) this.announce('resize');
    } else if (key === RELEASE_KEY) {
      this.releaseRecord = parseReleaseOrNull(after && { text: after.body });
      this.checks.onRecord(this.releaseRecord);
      this.log(by, 'release', { state: this.verdict, reason: this.releaseRecord?.trial?.reason });
      if (this.verdict === 'failed') this.announce('version-failed');
      if (rolloutState(this.spec, this.releaseRecord).phase === 'baking') this.announce('baking');
    }
  }

  #everySecond(): void {
    const { nowMs } = this.queue;
    let serving = 0;
    for (const node of this.live) {
      node.machine?.poll();
      node.observe(this);
      if (!node.machine?.isServing) continue;
      serving++;
      if (node.firstServedMs === null) this.announce('serving', node);
      node.firstServedMs ??= nowMs;
    }
    const isComplete = serving >= this.slots.size && this.servingSlots === this.slots.size;
    if (this.outageSeconds !== null || isComplete) this.outageSeconds = (this.outageSeconds ?? 0) + Number(!isComplete);
    this.traffic.everySecond();
    this.checks.everySecond();
  }

  /** Adds a line to the timeline if the cluster has changed. */
  summarize(): void {
    const summary = summaryOf(this);
    if (summary !== this.#summary) this.note(summary);
    this.#summary = summary;
  }
}
