/**
 * The host of one node. It plays the agent process, its sockets, and the metadata service.
 *
 * Nearly all steps of a node change nothing: they are probes that get their answer, and polls that find what the last one
 * found. With `timers=coarse`, a host therefore reports only changes, and a node that has been calm for a while wakes up
 * only every 4 or 16 seconds. With `timers=exact`, it gets every event of a real agent.
 */

import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import { TAG } from '@synkti/core/cloud/tags';
import type { Exchange } from '@synkti/core/gossip/member';
import type { NodeEffect, NodeEvent, WorkloadStatus } from '@synkti/core/node/port';
import type { NodeState } from '@synkti/core/node/state';
import { specToRun } from '@synkti/core/release/versions';
import { chance, hash32, randomBetween } from '@synkti/core/rng';
import type { Spec } from '@synkti/core/spec/spec';
import { after, type Context } from '@synkti/core/time';
import { shutDownFromInside } from '@synkti/emulator/test/internals';
import type { Release } from '../../formats/release.ts';
import { Bridge } from './bridge.ts';
import type { Node } from './node.ts';
import { type Defect, defectIn, Services } from './services.ts';
import { diskInTags, MEMORY_MIB, targetGroupArn } from './setup.ts';
import { readExchange, readMessages } from './wire.ts';
import type { World } from './world.ts';

const PORT = 7946;
const WEB_TARGETS = targetGroupArn('web');
/** A load report expires after five seconds, so a node must wake up sooner. */
export const COARSE_MS = 4_000;
/** How long the timers of a node stay exact after it has logged something. */
const BUSY_MS = 3_000;
/** After a calm minute, a node that sends no load reports to a peer wakes up even less often. */
const SLEEPY_AFTER_MS = 60_000;
const SLEEPY_MS = 4 * COARSE_MS;
const NEVER = Number.POSITIVE_INFINITY;

export class Machine {
  readonly id: string;
  readonly host: string;
  readonly slotLaunch: SlotLaunch;
  readonly release: Release;
  readonly node: Node;
  readonly services: Services;
  controller: NodeState;
  /** The connection to the task worker, once that has started. */
  bridge: Bridge | null = null;
  /** False after the machine has ended or its agent has exited. */
  isRunning = true;
  /** When the agent was asked to stop, or null if it was not. */
  stopRequestedMs: number | null = null;
  /** Makes `web` fail its checks. A restart cures `hung`, but not `lasting`. */
  illness: 'hung' | 'lasting' | null = null;
  /** The defects that workloads have on this machine, whatever their versions. */
  readonly spoiled = new Map<string, Defect>();
  /** How far the machine's clock is ahead. */
  skewMs: number;
  /** The workloads of the version that this machine runs. */
  workloads: Spec['workloads'] = [];
  /** What the place or the image of this machine does to its first workload. */
  readonly #ownDefect: Defect | undefined;
  /** Monotonic clocks start at different times, so their values mean nothing on another machine. */
  readonly monoOffsetMs: number;
  readonly #world: World;
  readonly #reported = new Map<string, WorkloadStatus>();
  readonly #replies = new Map<number, (exchange: Exchange) => void>();
  readonly #isExact: boolean;
  /** The events that wait for the end of a freeze, or null if the machine is not frozen. */
  #waiting: (() => void)[] | null = null;
  #timerMs = NEVER;
  #busyUntilMs = 0;
  #isCoarse = false;
  #knownRiskMs: number | null = null;
  #connections = 0;
  /** Increases whenever the agent process ends, which cancels the callbacks of that process. */
  #incarnation = 0;

  constructor(world: World, node: Node, ownDefect: Defect | undefined) {
    this.#world = world;
    this.#ownDefect = ownDefect;
    this.#isExact = world.setup.timers === 'exact';
    this.node = node;
    this.id = node.id;
    this.host = node.record.privateIp;
    this.slotLaunch = node.slotLaunch;
    this.skewMs = Math.round(randomBetween(world.rng, -50, 50));
    this.monoOffsetMs = (hash32(node.id) % 256) * SLEEPY_MS;
    this.release = world.releaseOf(Number(node.record.tags[TAG.template]));
    this.services = new Services(world, this);
    this.controller = this.#boot();
  }

  get isSick(): boolean {
    return this.illness !== null || this.#world.isDatabaseDown;
  }

  /** True if the first workload does its job. */
  get isWorking(): boolean {
    if (!this.#world.setup.hasWeb) return this.bridge?.health === 'healthy';
    return this.services.serves('web') && !this.isSick && this.defectOf('web') === undefined;
  }

  get isTarget(): boolean {
    return this.#world.cloud.targetsIn(WEB_TARGETS).has(this.id);
  }

  get isServing(): boolean {
    return this.isWorking && (this.isTarget || !this.#world.setup.hasWeb);
  }

  get isResponsive(): boolean {
    return this.isRunning && this.#waiting === null;
  }

  get isLeaving(): boolean {
    return this.controller.leaving !== null;
  }

  defectOf(workload: string): Defect | undefined {
    if (this.spoiled.has(workload)) return this.spoiled.get(workload);
    const index = this.workloads.findIndex(({ name }) => name === workload);
    return (index === 0 ? this.#ownDefect : undefined) ?? defectIn(this.workloads[index]);
  }

  context(): Context {
    const { nowMs, wallMs, rng } = this.#world.context(this.skewMs);
    return { nowMs: after(nowMs, this.monoOffsetMs), wallMs, rng };
  }

  stir(): void {
    this.#busyUntilMs = Math.max(this.#busyUntilMs, this.#world.queue.nowMs);
    if (this.#isCoarse && this.isResponsive) this.#scheduleTick();
  }

  /** Suspends the agent process. */
  freeze(forMs: number): void {
    if (!this.isResponsive) return;
    const waiting: (() => void)[] = [];
    this.#waiting = waiting;
    this.#isCoarse = false;
    this.#world.queue.after(forMs, () => {
      this.#waiting = null;
      for (const run of waiting) run();
      this.deliver({ type: 'tick' });
    });
  }

  /** Restarts the agent process. All programs end with it. */
  restart(): void {
    if (!this.isResponsive) return;
    this.#endProcess();
    this.stopRequestedMs = null;
    if (this.illness === 'hung') this.illness = null;
    this.controller = this.#boot();
    this.deliver({ type: 'tick' });
  }

  /** systemd stops the agent. */
  stop(): void {
    this.whenAwake(() => {
      this.stopRequestedMs ??= this.#world.queue.nowMs;
      this.#step({ type: 'stop', reason: 'signal' });
    });
  }

  end(): void {
    this.isRunning = false;
    this.#endProcess();
  }

  deliver(event: NodeEvent): void {
    if (this.isResponsive) this.#step(event);
    else this.whenAwake(() => this.#step(event));
  }

  /** Runs the function now or after the freeze, but never after this agent process has ended. */
  whenAwake(run: () => void): void {
    const incarnation = this.#incarnation;
    if (this.isResponsive) run();
    else this.#waiting?.push(() => incarnation === this.#incarnation && run());
  }

  /** Like `whenAwake`, after a delay. */
  after(delayMs: number, run: () => void): void {
    const incarnation = this.#incarnation;
    this.#world.queue.after(delayMs, () => incarnation === this.#incarnation && this.whenAwake(run));
  }

  /** Runs once per second. */
  poll(): void {
    if (!this.isResponsive) return;
    this.#pollImds();
    this.services.report();
    this.bridge?.report();
    this.#reportUsage();
  }

  /** Each request in flight uses a percent of the CPU and of the GPU. With a queue, the load is its messages. */
  #reportUsage(): void {
    const { setup, load } = this.#world;
    if (setup.metric === 'concurrency' || setup.metric === 'requests') return;
    const percent = this.isTarget ? this.#world.inFlightPerNode() : 0;
    this.deliver({ type: 'usage', cpuPercent: percent, gpuPercent: percent, openTasks: null, messages: load });
  }

  reportWorkload(name: string, status: WorkloadStatus): void {
    const last = this.#reported.get(name);
    const isSame = last?.health === status.health && last.inFlight === status.inFlight && last.exits === status.exits;
    // A drain trusts only a recent number of requests.
    if (isSame && !this.#isExact && !this.isLeaving && !this.controller.replicas?.stopping?.size) return;
    this.#reported.set(name, status);
    this.deliver({ type: 'workload', name, status });
  }

  #endProcess(): void {
    this.#incarnation++;
    this.#timerMs = NEVER;
    this.#knownRiskMs = null;
    this.#reported.clear();
    this.services.clear();
    this.bridge = null;
  }

  #boot(): NodeState {
    const world = this.#world;
    const { tags, zone, subnetId, instanceType, lifecycle } = this.node.record;
    const { [TAG.template]: version, [TAG.templateDigest]: templateDigest = null, [TAG.trial]: trial = null } = tags;
    const origin = { templateVersion: Number(version), templateDigest, trial };
    const release = world.releaseRecord;
    // As with each later read, an agent knows when the spec was written.
    const changedMs = world.cloud.parameter?.changedMs;
    const spec = changedMs === undefined ? world.spec : { ...world.spec, changedMs };
    this.workloads = specToRun(origin, spec, release).workloads;
    const identity = {
      id: this.id,
      address: { host: this.host, port: PORT },
      slotLaunch: this.slotLaunch,
      ...origin,
      zone,
      subnetId,
      instanceType,
      lifecycle,
      freeMemoryMiB: MEMORY_MIB,
      freeGpuMemoryMiB: world.setup.replicaGpuMiB === undefined ? 0 : MEMORY_MIB,
      diskGiB: diskInTags(tags),
    };
    return this.release.createNode({ identity, spec, keepInstance: false, release }, this.context());
  }

  #step(event: NodeEvent): void {
    const { controller } = this;
    if (controller.phase === 'gone') return;
    // Gossip takes a late timer as a sign that this node is slow, and would then wait longer for all its peers.
    const { awareness } = controller.gossip;
    const { effects } = this.release.stepNode(controller, event, this.context());
    if (this.#isCoarse) controller.gossip.awareness = awareness;
    for (const original of effects) {
      for (const effect of this.#world.onNodeEffect(this, original)) this.#carryOut(effect);
    }
    this.bridge?.observe();
    this.#scheduleTick();
  }

  #isCalm(): boolean {
    if (this.#isExact || this.#world.queue.nowMs < this.#busyUntilMs) return false;
    const { phase, gossip } = this.controller;
    const hasNews = gossip.queue.byId.size > 0 && gossip.roster.order.length > 0;
    return phase === 'serving' && !hasNews && gossip.probes.size + gossip.relays.size + gossip.suspicions.size === 0;
  }

  #scheduleTick(): void {
    const { queue, setup, live } = this.#world;
    const deadlineMs = this.release.nextDeadlineMs(this.controller);
    const wakeMs = Math.max(deadlineMs - this.monoOffsetMs, queue.nowMs + 1);
    this.#isCoarse = this.#isCalm();
    // All nodes wake up together. Otherwise, the probe of each one would wake the others.
    const reportsLoad = setup.scale !== 'never' && live.length > 1;
    const isSleepy = !reportsLoad && queue.nowMs > this.#busyUntilMs + SLEEPY_AFTER_MS;
    const stepMs = !this.#isCoarse ? 1 : isSleepy ? SLEEPY_MS : COARSE_MS;
    const dueMs = Math.ceil(wakeMs / stepMs) * stepMs;
    if (dueMs === this.#timerMs || dueMs === NEVER) return;
    this.#timerMs = dueMs;
    queue.at(dueMs, () => {
      if (this.#timerMs !== dueMs) return;
      this.#timerMs = NEVER;
      this.deliver({ type: 'tick' });
    });
  }

  #carryOut(effect: NodeEffect): void {
    const world = this.#world;
    switch (effect.type) {
      case 'datagram':
        for (const delayMs of world.network.datagram(this.host, effect.to.host)) {
          world.queue.after(delayMs, () => {
            const peer = world.peerOf(this, effect.to.host);
            const messages = peer && readMessages(this.release, peer.release, effect.messages);
            if (messages) peer?.deliver({ type: 'datagram', from: { host: this.host, port: PORT }, messages });
          });
        }
        return;
      case 'exchange':
        this.#exchange(effect);
        return;
      case 'exchange-reply':
        this.#replies.get(effect.connection)?.(effect.exchange);
        this.#replies.delete(effect.connection);
        return;
      case 'call': {
        const incarnation = this.#incarnation;
        if (this.controller.calls.pending.get(effect.id)?.purpose === 'script') world.cloud.inTurns.add(effect.call);
        world.cloud.send(effect.call, this.id, effect.timeoutMs, (outcome) => {
          if (incarnation === this.#incarnation) this.deliver({ type: 'outcome', id: effect.id, outcome } as NodeEvent);
        });
        return;
      }
      case 'exit':
        // systemd does not restart an agent that exited on purpose.
        this.end();
        if (effect.powersOff) world.changeEc2((ec2, ctx) => shutDownFromInside(ec2, this.id, ctx));
        return;
      case 'log':
        if (effect.level !== 'debug') this.#busyUntilMs = world.queue.nowMs + BUSY_MS;
        return;
      case 'save-log':
        return;
      default:
        if (effect.name === 'tasks' && effect.type === 'start-workload' && this.defectOf('tasks') === undefined) {
          this.bridge ??= new Bridge(world, this);
        } else if (effect.name === 'tasks' && effect.type === 'stop-workload' && this.bridge !== null) {
          this.bridge.stop(effect.timeoutMs);
        } else this.services.carryOut(effect);
    }
  }

  #exchange({ to, exchange }: NodeEffect & { readonly type: 'exchange' }): void {
    const world = this.#world;
    const incarnation = this.#incarnation;
    const deliverAfter = (delayMs: number, event: NodeEvent): void =>
      world.queue.after(delayMs, () => incarnation === this.#incarnation && this.deliver(event));
    const fail = (): void => deliverAfter(1_000, { type: 'exchange-failed', to });
    const outboundMs = world.network.stream(this.host, to.host);
    const peer = world.peerOf(this, to.host);
    const sent = peer && readExchange(this.release, peer.release, exchange);
    if (outboundMs === null || !peer?.isResponsive || !sent) {
      fail();
      return;
    }
    world.queue.after(outboundMs, () => {
      const connection = ++peer.#connections;
      peer.#replies.set(connection, (reply) => {
        const returnMs = world.network.stream(to.host, this.host);
        const received = readExchange(peer.release, this.release, reply);
        if (returnMs === null || received === null) fail();
        else deliverAfter(returnMs, { type: 'exchange-answer', to, exchange: received });
      });
      peer.deliver({ type: 'exchange', connection, exchange: sent });
    });
  }

  #pollImds(): void {
    const { rng } = this.#world;
    const { interruption: notice, rebalanceNoticeMs: riskMs, maintenance } = this.node.record;
    if (this.#isExact && chance(rng, 0.01)) {
      this.#step({ type: 'imds', signal: 'interruption', status: chance(rng, 0.5) ? 503 : 0, body: '' });
    } else if (notice !== null && notice.announce !== 'none') {
      const body = JSON.stringify({ action: notice.action, time: new Date(notice.atMs).toISOString() });
      this.#step({ type: 'imds', signal: 'interruption', status: 200, body });
    } else if (this.#isExact) {
      this.#step({ type: 'imds', signal: 'interruption', status: 404, body: '<html>Not Found</html>' });
    }
    if (maintenance.length > 0) {
      const body = JSON.stringify(
        maintenance.map(({ InstanceEventId }) => ({ EventId: InstanceEventId, State: 'active' })),
      );
      this.#step({ type: 'imds', signal: 'maintenance', status: 200, body });
    }
    if (riskMs !== null && (this.#isExact || riskMs !== this.#knownRiskMs)) {
      this.#knownRiskMs = riskMs;
      const body = JSON.stringify({ noticeTime: new Date(riskMs).toISOString() });
      this.#step({ type: 'imds', signal: 'rebalance', status: 200, body });
    }
  }
}
