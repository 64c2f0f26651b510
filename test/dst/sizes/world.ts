/**
 * A fault schedule of a cluster that sizes its nodes for its tasks, with the real nodes, workers, and fallback functions.
 * Every task must complete, `totalVCpuMax` must hold, and the cluster must return to its minimum.
 */
import { DEFAULT_BEHAVIOR } from '../../../aws/behavior.js';
import type { AnyCall, AnyOutcome } from '../../../core/fallback/port.js';
import type { NodeEffect } from '../../../core/node/port.js';
import { success } from '../../../core/result.js';
import { forkRng, pick, seededRng } from '../../../core/rng.js';
import { instanceSize } from '../../../core/scaling/instance-sizes.js';
import { parseSpec } from '../../../core/spec/parse.js';
import { slotsOf } from '../../../core/spec/spec.js';
import { OPEN, openKey } from '../../../core/tasks/queue/keys.js';
import { taskKey } from '../../../core/tasks/queue/task.js';
import { freeResources } from '../../../core/tasks/worker/resources.js';
import { type Context, type Rng, wallMs } from '../../../core/time.js';
import { MINUTE_MS } from '../../../core/units.js';
import { advance, fail, interrupt } from '../../../tools/emulator/ec2/model/life.js';
import { setCapacity } from '../../../tools/emulator/ec2/model/pools.js';
import * as current from '../../formats/core.js';
import { Fallback, RACE } from '../../lambda/race.js';
import { Violation } from '../checkers.js';
import { BUCKET, ModelCloud, slotLaunchOf } from '../cloud.js';
import { contextAt, Machine, type Surroundings } from '../machine.js';
import { Network } from '../network.js';
import { EventQueue } from '../queue.js';
import { TaskCheckers } from '../tasks/checkers.js';
import type { Environment } from '../tasks/machine.js';
import { taskPlanOf } from '../tasks/plan.js';
import { ModelS3 } from '../tasks/s3.js';
import { Agent, WORKLOAD } from './agent.js';
import {
  drawSizedPlan,
  IDLE_TIMEOUT_MS,
  type SizedPlan,
  type SizedTask,
  STORM_MS,
  specOfTask,
  TYPES,
  TYPES_BY_SIZE,
} from './plan.js';

const LEASE_MS = MINUTE_MS;
/** Even if all tasks run one after another, each needs only its work and this time for a node of its size. */
const OVERHEAD_PER_TASK_MS = 5 * MINUTE_MS;
/** How long a node that has been given up may run beside the one that takes its place. */
const OVERLAP_MS = 2 * MINUTE_MS;
const RETURN_MS = 10 * MINUTE_MS;

export class SizedWorld implements Surroundings {
  readonly seed: number;
  readonly plan: SizedPlan;
  readonly rng: Rng;
  readonly queue = new EventQueue();
  readonly network: Network;
  readonly cloud: ModelCloud;
  readonly epochMs = Date.UTC(2026, 0, 1);
  readonly connections = { next: 1, replies: new Map() };
  readonly machines = new Map<string, Machine>();
  readonly agents = new Map<string, Agent>();
  readonly trace: string[] = [];
  /** Each start of a task, by the task's index in the plan. */
  readonly starts: { readonly task: number; readonly atMs: number; readonly agent: Agent }[] = [];
  readonly #checkers = new TaskCheckers(LEASE_MS, () => this.queue.nowMs);
  readonly #tasks: Environment;
  readonly #fallback: Fallback;
  readonly #keepsTrace: boolean;
  #overLimitSinceMs: number | null = null;
  #steps = 0;

  constructor(seed: number, options: { readonly trace?: boolean; readonly plan?: SizedPlan } = {}) {
    const rng = seededRng(`sizes ${seed}`);
    this.seed = seed;
    this.#keepsTrace = options.trace ?? false;
    this.plan = options.plan ?? drawSizedPlan(forkRng(rng, 'plan'));
    this.rng = forkRng(rng, 'run');
    this.network = new Network(forkRng(rng, 'network'));
    // The model's prices rise with the position of a type.
    const types = this.plan.hasPricesBySize ? TYPES_BY_SIZE : TYPES;
    const ec2 = { behavior: DEFAULT_BEHAVIOR, describeLagMs: 2_000, launchDelayMs: 30_000, types };
    this.cloud = new ModelCloud(ec2, this.context());
    this.cloud.spec = this.#specText();
    this.#tasks = this.#taskEnvironment();
    this.#fallback = new Fallback(this, {
      ...RACE,
      reconcileEveryMs: MINUTE_MS,
      readTasks: (call) => this.#readTasks(call),
    });
  }

  run() {
    const { queue, plan, cloud } = this;
    queue.at(0, () => this.#advance());
    for (const [index, task] of plan.tasks.entries()) queue.at(task.atMs, () => this.#submit(task, index));
    for (const { atMs, type } of plan.events) queue.at(atMs, () => this.#inject(type));
    this.#setFaultRate(plan.faultRate);
    this.#runUntil(STORM_MS + 1, () => false);
    this.#setFaultRate(0);
    const allowedMs = plan.tasks.reduce((sum, { workMs }) => sum + workMs + OVERHEAD_PER_TASK_MS, 0);
    this.#runUntil(STORM_MS + allowedMs, () => this.#checkers.completed.size === plan.tasks.length);
    const isAtMinimum = (): boolean => cloud.live().length === plan.min && this.#vCpus(cloud.live()) === 2 * plan.min;
    this.#runUntil(queue.nowMs + RETURN_MS, () => isAtMinimum() && this.#tasks.s3.under(OPEN).length === 0);
    for (const task of this.#checkers.submitted) {
      const state = this.#checkers.completed.get(task)?.state ?? 'still open';
      if (state !== 'done') throw this.#violation(`${task} is ${state}`);
    }
    if (!isAtMinimum())
      throw this.#violation(`the idle cluster keeps ${cloud.live().map((node) => node.instanceType)}`);
    return { steps: this.#steps, ended: { done: plan.tasks.length }, counters: { launches: cloud.ec2.instances.size } };
  }

  releaseOf = () => current;
  inFlightOn = () => 0;

  machineAt(host: string): Machine | undefined {
    return [...this.machines.values()].find((machine) => machine.running && machine.host === host);
  }

  context(): Context {
    return contextAt(this.queue, this.epochMs, 0, this.rng);
  }

  onEffect(machine: Machine, effect: NodeEffect): readonly NodeEffect[] {
    if (effect.type === 'log') this.#record(`${machine.id.slice(-4)} ${effect.code} ${JSON.stringify(effect.fields)}`);
    if (effect.type === 'call' && effect.call.op === 'writeSize') this.#record(effect.call.body);
    // The first effects come before the machine's agent exists.
    this.queue.after(0, () => this.agents.get(machine.id)?.carryOut(effect));
    return effect.type === 'start-workload' || effect.type === 'stop-workload' ? [] : [effect];
  }

  #runUntil(untilMs: number, isDone: () => boolean): void {
    while (this.queue.nowMs < untilMs && !isDone()) this.queue.runUntil(this.queue.nowMs + 1_000, () => this.#steps++);
  }

  #specText(): string {
    const { min, max, totalVCpuMax, maxTasks } = this.plan;
    const targets = [{ metric: 'tasks', perNode: maxTasks }];
    const parsed = parseSpec(
      JSON.stringify({
        format: 1,
        version: 1,
        cluster: 'dst',
        clusterUid: 'e1',
        desired: min,
        scaling: { min, max, totalVCpuMax, targets, scaleInCooldownMs: IDLE_TIMEOUT_MS },
        launch: { templateId: this.cloud.templateId, templateVersion: 1, pools: this.cloud.pools(), onDemandAfter: 3 },
        workloads: [{ name: WORKLOAD, kind: 'tasks', maxTasks, leaseMs: LEASE_MS }],
        gossip: { preset: 'lan', port: 7946, secretId: 'synkti/dst' },
        bucket: BUCKET,
      }),
    );
    if (!parsed.ok) throw new Error(parsed.error);
    return JSON.stringify(parsed.value);
  }

  #taskEnvironment(): Environment {
    const { queue, rng, epochMs } = this;
    const checkers = this.#checkers;
    const s3 = new ModelS3(
      {
        changed: (by, key, before, after) =>
          checkers.changed(by, key, before && { ...before, atMs: before.atMs - epochMs }, after),
      },
      () => epochMs + queue.nowMs,
    );
    checkers.s3 = s3;
    return {
      queue,
      s3,
      rng,
      epochMs,
      plan: { ...taskPlanOf(rng), maxTasks: this.plan.maxTasks, leaseMs: LEASE_MS, preset: 'lan', uploadMs: 500 },
      weather: { lostReply: 0, lostCall: 0, throttle: 0, slow: 0, lostNote: 0, uploadFails: 0 },
      machine: (id) => this.agents.get(id)?.worker,
      reaches: () => true,
      cutOff: () => false,
      recordChanged: () => {},
      began: () => 1,
      finished: (task, fencingToken) => checkers.finished.add(`${task}/${fencingToken}`),
      onEffect: (worker, effect) => {
        checkers.onEffect(worker, effect);
        const agent = this.agents.get(worker.id);
        if (effect.type === 'run-task' && agent !== undefined) this.#onStart(agent, Number(effect.spec.id.slice(1)));
        return [effect];
      },
      onTorn: (worker, task, why) => checkers.onTorn(worker, task, why),
      deadly: () => {},
    };
  }

  #onStart(agent: Agent, task: number): void {
    this.#record(`${agent.node.id.slice(-4)} runs t${task} ${JSON.stringify(this.plan.tasks[task])}`);
    this.starts.push({ task, atMs: this.queue.nowMs, agent });
    const { cpus, memoryMiB } = freeResources(agent.worker.worker);
    if (cpus < 0 || memoryMiB < 0) throw this.#violation(`${agent.node.id} has no room for t${task}`);
  }

  #readTasks(call: AnyCall): AnyOutcome | null {
    const { s3 } = this.#tasks;
    if (call.op === 'countOpenTasks') return success(s3.under(OPEN).length);
    if (call.op === 'readObject') return success(s3.objects.get(call.key)?.body ?? null);
    if (call.op !== 'findObjects') return null;
    const keys = s3.under(call.prefix).sort().slice(0, call.limit);
    return success({ objects: keys.map((key) => ({ key, bytes: 1, writtenMs: wallMs(0) })), more: false });
  }

  #submit(task: SizedTask, index: number): void {
    const spec = specOfTask(task, `t${index}`, this.epochMs + this.queue.nowMs);
    this.#checkers.submitted.add(taskKey(spec));
    this.#tasks.s3.put('cli', openKey(spec), JSON.stringify(spec));
    this.#fallback.onSubmission();
  }

  #setFaultRate(rate: number): void {
    const faults = { throttle: rate, lostReply: rate, lostCall: rate };
    Object.assign(this.cloud.faults, faults);
    Object.assign(this.#tasks.weather, faults);
    this.network.faults.loss = rate;
  }

  #inject(type: SizedPlan['events'][number]['type']): void {
    const { ec2 } = this.cloud;
    const running = this.cloud.live().filter(({ state, interruption }) => state === 'running' && interruption === null);
    const victim = pick(this.rng, running);
    this.#record(`plan ${type} ${victim?.instanceId.slice(-4)}`);
    if (type === 'no-capacity') {
      for (const instanceType of TYPES.filter((name) => /\.[48]xlarge/.test(name)))
        setCapacity(ec2, { instanceType }, 0);
      this.queue.after(2 * MINUTE_MS, () => setCapacity(ec2, {}, null));
    } else if (victim !== undefined && type === 'fail') {
      fail(ec2, victim.instanceId, 10_000, this.context());
    } else if (victim?.lifecycle === 'spot') {
      interrupt(ec2, victim.instanceId, { action: 'terminate', noticeMs: 120_000, announce: 'both' }, this.context());
    }
  }

  #advance(): void {
    for (const transition of advance(this.cloud.ec2, this.context())) {
      const record = this.cloud.ec2.instances.get(transition.instanceId)?.record;
      const slotLaunch = record === undefined ? null : slotLaunchOf(record);
      if (record === undefined || slotLaunch === null) continue;
      const change = transition.type === 'state' ? transition.to : transition.type;
      this.#record(`ec2 ${record.instanceId.slice(-4)} ${record.instanceType} slot ${slotLaunch.slot} ${change}`);
      if (change === 'running') {
        const machine = new Machine(this, record, slotLaunch);
        this.machines.set(machine.id, machine);
        this.agents.set(machine.id, new Agent(machine, this.#tasks));
      } else if (change === 'reclaimed' || change === 'failed' || change === 'shutting-down') {
        this.machines.get(record.instanceId)?.end();
        this.agents.get(record.instanceId)?.worker.end();
      }
    }
    for (const agent of this.agents.values()) agent.exchange(this.queue.nowMs);
    this.#checkLimit();
    this.queue.after(1_000, () => this.#advance());
  }

  /** A draining or failed node does not count, because its replacement must start before it is gone. */
  #checkLimit(): void {
    const { totalVCpuMax = Number.POSITIVE_INFINITY } = this.plan;
    const record = this.cloud.sizes.at(-1);
    const planned = record === undefined ? [] : [...slotsOf(record)].map((slot) => record.sizes?.[slot]?.vCpus ?? 2);
    if (planned.reduce((sum, vCpus) => sum + vCpus, 0) > totalVCpuMax)
      throw this.#violation(`the slots have ${planned} vCPUs`);
    const staying = this.cloud.live().filter(({ instanceId }) => {
      const machine = this.machines.get(instanceId);
      return machine === undefined || (machine.running && machine.controller.leaving === null);
    });
    this.#overLimitSinceMs = this.#vCpus(staying) > totalVCpuMax ? (this.#overLimitSinceMs ?? this.queue.nowMs) : null;
    if (this.queue.nowMs - (this.#overLimitSinceMs ?? this.queue.nowMs) > OVERLAP_MS) {
      throw this.#violation(`the nodes have ${this.#vCpus(staying)} vCPUs, but the limit is ${totalVCpuMax}`);
    }
  }

  #vCpus(nodes: readonly { readonly instanceType: string }[]): number {
    return nodes.reduce((sum, { instanceType }) => sum + (instanceSize(instanceType)?.vCpus ?? 0), 0);
  }

  #record(what: string): void {
    if (this.#keepsTrace) this.trace.push(`${(this.queue.nowMs / 1000).toFixed(1).padStart(7)} ${what}`);
  }

  #violation(message: string): Violation {
    return new Violation(`at ${(this.queue.nowMs / 1_000).toFixed(3)} s: ${message}`);
  }
}
