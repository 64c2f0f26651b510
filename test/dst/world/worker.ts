/** The host of one task worker. It carries out the worker's requests to S3 and to its peers, and runs its programs. */

import type { NodeView } from '@synkti/core/cloud/calls';
import type { StoreOutcome } from '@synkti/core/cloud/store-calls';
import { taskCapacity } from '@synkti/core/hardware/instance-sizes';
import { chance, randomInt } from '@synkti/core/rng';
import { asLaunched } from '@synkti/core/sizes/fit';
import { idleDevices } from '@synkti/core/sizes/gpus';
import type { TasksWorkload } from '@synkti/core/spec/spec';
import { CRIU_PROBLEMS, LEASES } from '@synkti/core/tasks/queue/keys';
import type { PeerMessage, WorkerEffect, WorkerEvent } from '@synkti/core/tasks/worker/port';
import { AFTER_OUTAGE_NOTE } from '@synkti/core/tasks/worker/running/ending';
import type { WorkerState } from '@synkti/core/tasks/worker/worker';
import { fail } from '@synkti/emulator/test/internals';
import { failure } from '@synkti/testing/model-s3';
import * as current from '../../formats/core.ts';
import type { Release } from '../../formats/release.ts';
import { checkIdleNote } from './activity.ts';
import type { Bridge } from './bridge.ts';
import { Inputs } from './inputs.ts';
import type { Machine } from './machine.ts';
import { Programs } from './programs.ts';
import { diskInTags, type Setup, sizeOf } from './setup.ts';
import type { World } from './world.ts';

type Effect<Type> = Extract<WorkerEffect, { readonly type: Type }>;

/** What a machine of this type offers to tasks. */
export function capacityOf(instanceType: string, { taskMiB }: Setup) {
  const { cpus, memoryMiB, gpus, gpuMemoryMiB } = taskCapacity(sizeOf(instanceType));
  const devices = idleDevices(Array<number>(gpus).fill(gpuMemoryMiB / gpus));
  return { cpus, memoryMiB: taskMiB ?? memoryMiB, gpuMemoryMiB, devices };
}

/** Sends a message through the wire format. Returns null if the reader is of an earlier release, and rejects it. */
function received(note: PeerMessage, writer: Release, reader: Release): PeerMessage | null {
  const parsed = reader.parseNote(writer.writeNote(note));
  if (!parsed.ok && reader === current) throw new Error(`Cannot read a note: ${parsed.error}`);
  return parsed.ok ? parsed.value : null;
}

export class Worker {
  readonly state: WorkerState;
  readonly programs: Programs;
  readonly #inputs: Inputs;
  readonly #release: Release;
  readonly #world: World;
  readonly #machine: Machine;
  readonly #bridge: Bridge;
  readonly #connections = new Map<number, (note: PeerMessage) => void>();
  #nextConnection = 1;
  #timerMs = Number.POSITIVE_INFINITY;

  constructor(world: World, machine: Machine, bridge: Bridge) {
    const { id } = machine;
    const { instanceType, zone, lifecycle, tags } = machine.node.record;
    const { preset, criu } = world.setup;
    this.#release = world.options.hasReleasedWorkers ? machine.release : current;
    this.#world = world;
    this.#machine = machine;
    this.#bridge = bridge;
    this.#inputs = new Inputs(machine, world.setup);
    this.programs = new Programs({
      id,
      inputs: this.#inputs,
      world,
      deliver: (event) => this.deliver(event),
      after: (delayMs, run) => machine.after(delayMs, run),
      nowMs: () => machine.context().nowMs,
      isDraining: () => machine.isLeaving,
      deadly: () => world.changeEc2((ec2, ctx) => fail(ec2, id, 5_000, ctx)),
    });
    const workload = machine.workloads.find(({ kind }) => kind === 'tasks') as TasksWorkload;
    const measured = capacityOf(instanceType, world.setup);
    // An agent without GPUs takes the GPU memory from the workload all the same.
    const gpuMemoryMiB = measured.gpuMemoryMiB || (workload.gpuMemoryMiB ?? 0);
    const launched = asLaunched({ instanceType, diskGiB: diskInTags(tags) }, world.spec.launch.pools);
    const options = {
      identity: { id, instanceType, zone, lifecycle },
      workload,
      capacity: { ...measured, gpuMemoryMiB, ...launched },
      preset,
      cpu: criu === 'works' ? 'graviton3' : undefined,
    };
    this.state = this.#release.createWorker(options, machine.context());
    // The bridge and the checks read fields that an earlier release lacks.
    if (this.#release !== current) this.state = { ...current.createWorker(options, machine.context()), ...this.state };
    if (criu === 'fails') world.s3.put(id, `${CRIU_PROBLEMS}${id}`, 'the self-test of CRIU failed');
  }

  /** The machine must be awake. */
  deliver(event: WorkerEvent): void {
    const { effects } = this.#release.stepWorker(this.state, event, this.#machine.context());
    for (const original of effects) {
      this.#world.checks.onWorkerEffect(this.#machine, original);
      for (const effect of this.#world.onWorkerEffect(this.#machine, original)) this.#carryOut(effect);
    }
    const { nowMs } = this.#world.queue;
    const dueMs = Math.max(Math.ceil(this.state.wakeMs - this.#machine.monoOffsetMs), nowMs + 1);
    if (dueMs === this.#timerMs || dueMs === Number.POSITIVE_INFINITY) return;
    this.#timerMs = dueMs;
    this.#machine.after(dueMs - nowMs, () => {
      if (this.#timerMs !== dueMs) return;
      this.#timerMs = Number.POSITIVE_INFINITY;
      this.deliver({ type: 'tick' });
    });
  }

  #carryOut(effect: WorkerEffect): void {
    const programs = this.programs;
    if (effect.type === 'log' && ['task-waits-for-s3', 'task-has-s3-again'].includes(effect.code))
      programs.onWait(
        String(effect.fields.task),
        Number(effect.fields.fencingToken),
        effect.code === 'task-waits-for-s3',
      );
    switch (effect.type) {
      case 'store':
        this.#store(effect);
        return;
      case 'describe-node':
        this.#describeNode(effect);
        return;
      case 'find-nodes':
        this.#findNodes(effect);
        return;
      case 'ask':
        this.#ask(effect);
        return;
      case 'answer':
        this.#connections.get(effect.connection)?.(effect.note);
        this.#connections.delete(effect.connection);
        return;
      case 'run-task':
        programs.run(effect.spec, effect.fencingToken, effect.restore);
        return;
      case 'prepare-inputs':
        this.#inputs.prepare(effect.id, effect.spec, (event) => this.deliver(event));
        return;
      case 'release-inputs':
        this.#inputs.release(effect.id);
        return;
      case 'notify-task':
        programs.tell(effect.task, effect.fencingToken);
        return;
      case 'stop-task':
        programs.stop(effect.task, effect.fencingToken, effect.timeoutMs);
        return;
      case 'save-task':
        programs.save(effect.task, effect.fencingToken, effect.seq, effect.byMs);
        return;
      case 'save-output':
        programs.saveOutput(effect.task, effect.fencingToken, effect.prefix);
        return;
      case 'keep-files':
        programs.keepFiles(effect);
        return;
      case 'prune':
        programs.prune(effect);
        return;
      case 'add-note':
        if (effect.text.includes('its deadline')) this.#world.checks.onDemand.lateNotes.push(effect.text);
        else if (effect.text.startsWith('This execution starts from'))
          programs.onEarlierSave(effect.task, effect.fencingToken, effect.text);
        else if (effect.text !== AFTER_OUTAGE_NOTE) checkIdleNote(this.state.tasks.get(effect.task)?.spec, effect.text);
        return;
      case 'drop-task':
        programs.drop(effect.task, effect.fencingToken);
        return;
      default:
        this.#bridge.onWorkerEffect(effect);
    }
  }

  /** The request arrives even if its sender is frozen or gone by then. */
  #store({ id, call, timeoutMs }: Effect<'store'>): void {
    const world = this.#world;
    const { queue, s3, rng, weather } = world;
    const machine = this.#machine;
    const respond = (outcome: StoreOutcome, delayMs: number): void => {
      if (machine.bridge !== this.#bridge) return;
      machine.after(delayMs, () => {
        if (call.op === 'list') this.#bridge.onListing(outcome.ok);
        this.deliver({ type: 'stored', id, outcome });
      });
    };
    if (world.isCutOffFromS3(machine.id) || chance(rng, weather.lostCalls)) {
      respond(failure('unknown', 'Timeout'), timeoutMs);
      return;
    }
    const wayMs = 5 + randomInt(rng, 60) + (chance(rng, weather.slow) ? randomInt(rng, weather.slowMs + 1) : 0);
    const isAnswered = wayMs < timeoutMs && !chance(rng, weather.lostReplies);
    const pageKeys = call.op === 'list' && call.prefix.startsWith(LEASES) ? world.setup.leasesPerPage : undefined;
    const isRefused = chance(rng, weather.throttle);
    if (!isAnswered) respond(failure('unknown', 'Timeout'), timeoutMs);
    queue.after(wayMs, () => {
      const outcome = isRefused ? failure('throttle', 'SlowDown') : s3.carryOut(machine.id, call, pageKeys);
      if (isAnswered) respond(outcome, 5 + randomInt(rng, 40));
    });
  }

  #describeNode({ instanceId, timeoutMs }: Effect<'describe-node'>): void {
    const machine = this.#machine;
    this.#world.cloud.send({ op: 'describeNode', instanceId }, machine.id, timeoutMs, (outcome) => {
      const node = outcome.ok ? (outcome.value as NodeView | null) : null;
      if (machine.bridge === this.#bridge)
        machine.after(0, () => this.deliver({ type: 'node-described', instanceId, node }));
    });
  }

  #findNodes({ timeoutMs }: Effect<'find-nodes'>): void {
    const machine = this.#machine;
    const { cluster, clusterUid } = this.#world.spec;
    this.#world.cloud.send({ op: 'findNodes', cluster, clusterUid, slot: null }, machine.id, timeoutMs, (outcome) => {
      if (outcome.ok && machine.bridge === this.#bridge)
        machine.after(0, () => this.deliver({ type: 'nodes-found', nodes: outcome.value as NodeView[] }));
    });
  }

  #ask({ id, to, note, timeoutMs }: Effect<'ask'>): void {
    const world = this.#world;
    const { rng, weather } = world;
    const machine = this.#machine;
    const arrives = (): boolean => !chance(rng, weather.lostNotes) && world.network.reachable(machine.host, to.host);
    let isAnswered = false;
    const answerAfter = (delayMs: number, answer: PeerMessage | null): void => {
      if (machine.bridge !== this.#bridge) return;
      machine.after(delayMs, () => {
        if (!isAnswered) this.deliver({ type: 'answered', id, note: answer });
        isAnswered = true;
      });
    };
    answerAfter(timeoutMs, null);
    const peer = world.peerOf(machine, to.host);
    const worker = peer?.bridge?.worker;
    if (worker === undefined || !arrives()) return;
    const request = received(note, this.#release, worker.#release);
    if (request === null) return;
    const connection = worker.#nextConnection++;
    worker.#connections.set(
      connection,
      (answer) => arrives() && answerAfter(5 + randomInt(rng, 60), received(answer, worker.#release, this.#release)),
    );
    const event = { type: 'asked', connection, from: machine.id, note: request } as const;
    peer?.after(5 + randomInt(rng, 60), () => worker.deliver(event));
  }
}
