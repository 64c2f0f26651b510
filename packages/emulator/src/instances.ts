import type { Tunnel } from '@synkti/core/loopback';
import { messageOf } from '@synkti/core/text/error-message';
import { nextDeadlineMs } from './ec2/model/launch.ts';
import { advance, shutDownFromInside } from './ec2/model/life.ts';
import type { InstanceRecord, Transition } from './ec2/model/types.ts';
import type { Elbv2 } from './elbv2/elbv2.ts';
import type { EventServices } from './event-services.ts';
import { ec2Event } from './events/service-events.ts';
import { IMDS_PORT, Imds } from './imds/server.ts';
import { type ImdsSubject, imdsTree } from './imds/view.ts';
import type { MachineEvent } from './machines/machine.ts';
import { Machines } from './machines/machines.ts';
import type { BootingNode, MachineOptions } from './options.ts';
import type { InstanceView, Run } from './run.ts';

/** Port for traffic between nodes. */
export const NODE_PORT = 7946;
/** Longest sleep. `setTimeout` supports at most 24 days. */
const MAX_SLEEP_MS = 60_000;
/** Share of the time between shutting-down and terminated that a machine has after SIGTERM. */
const GRACE_SHARE = 0.8;

/**
 * Advances the EC2 model with the clock. Provides the resources of running instances: a network interface, an IMDS, and
 * processes. Handles the actions for each instance in order.
 */
export class Instances {
  /** Null when instances have no processes. */
  readonly machines: Machines | null;
  readonly #run: Run;
  readonly #elb: Elbv2;
  readonly #events: EventServices;
  readonly #machine: MachineOptions | null;
  readonly #imds = new Map<string, Imds>();
  readonly #queues = new Map<string, Promise<void>>();
  /** `BootPlan.failurePrefix` by instance. */
  readonly #failurePrefixes = new Map<string, string>();
  #timer: NodeJS.Timeout | undefined;
  #isAdvancing = false;
  #closed = false;

  /** `machine` is null when instances have no processes. */
  constructor(run: Run, elb: Elbv2, events: EventServices, machine: MachineOptions | null) {
    this.#run = run;
    this.#elb = elb;
    this.#events = events;
    this.#machine = machine;
    this.machines =
      machine &&
      new Machines({
        runDir: run.dir,
        command: machine.command,
        unit: machine.unit,
        containers: machine.containers,
        restarts: { finalExitCodes: machine.powerOffExitCodes ?? [] },
        onEvent: (event) => this.#machineEvent(event),
      });
  }

  /** Call it after every change of the model. */
  changed(): void {
    // A listener that changes the model calls this method again. The loop below handles its transitions.
    if (this.#isAdvancing || this.#closed) return;
    this.#isAdvancing = true;
    const { model, context } = this.#run;
    try {
      for (;;) {
        const transitions = advance(model, context());
        if (transitions.length === 0) break;
        for (const transition of transitions) this.#act(transition);
      }
    } finally {
      this.#isAdvancing = false;
    }
    clearTimeout(this.#timer);
    const inMs = Math.min(Math.max(Math.ceil(nextDeadlineMs(model) - context().nowMs), 0), MAX_SLEEP_MS);
    this.#timer = setTimeout(() => this.changed(), inMs);
  }

  /** Powers an instance off from inside, which terminates it. */
  release(instanceId: string): void {
    shutDownFromInside(this.#run.model, instanceId, this.#run.context());
    this.changed();
  }

  viewOf(record: InstanceRecord): InstanceView {
    return {
      ...record,
      insideIp: this.#run.addresses.insideOf(record.privateIp),
      localPorts: Object.fromEntries(this.#run.addresses.portsOf(record.privateIp)),
      cut: this.#run.network.isDisconnected(record.instanceId),
      pid: this.machines?.get(record.instanceId)?.mainPid ?? null,
    };
  }

  /** Stops all processes, waits for actions in progress, and closes every IMDS. */
  async close(): Promise<void> {
    this.#closed = true;
    clearTimeout(this.#timer);
    await this.machines?.stop();
    await Promise.all(this.#queues.values());
    await Promise.all([...this.#imds.values()].map((imds) => imds.close()));
  }

  #act(transition: Transition): void {
    const { model, report } = this.#run;
    const { instanceId, wallMs } = transition;
    const record = model.instances.get(instanceId)?.record;
    switch (transition.type) {
      case 'state':
        this.#stateChanged(transition, record);
        break;
      case 'interruption-notice':
      case 'rebalance-recommendation':
      case 'maintenance': {
        const { wallMs: _, ...what } = transition;
        report(what, wallMs);
        break;
      }
      case 'failed':
      case 'reclaimed':
        // The machine stops immediately and drops its packets.
        this.#run.network.disconnect(instanceId);
        // Skip the queue, because a shutdown in progress would delay it.
        this.machines?.powerOff(instanceId).catch((error) => this.#trouble(instanceId, error));
        this.#elb.instanceDisconnected(instanceId);
        report(
          { type: 'cut-off', instanceId, cause: transition.type === 'failed' ? 'failure' : 'interruption' },
          wallMs,
        );
        break;
    }
    const { bus, deliverer } = this.#events;
    const event = ec2Event(transition, record?.zone ?? null, bus);
    if (event !== null) deliverer.emit(event);
  }

  #stateChanged(
    { instanceId, from, to, cause, wallMs }: Extract<Transition, { readonly type: 'state' }>,
    record: InstanceRecord | undefined,
  ): void {
    if (record !== undefined) {
      const instance = { ...this.viewOf(record), state: to };
      this.#run.report({ type: 'instance-state', instanceId, from, to, cause, instance }, wallMs);
      if (to === 'running')
        this.#enqueue(instanceId, () => this.#boot(record).catch((error) => this.#bootFailed(instanceId, error)));
    }
    if (to === 'shutting-down' && (cause === 'user' || cause === 'guest')) {
      const graceMs = Math.floor(this.#run.model.options.shutdownMs * GRACE_SHARE);
      this.#enqueue(instanceId, async () => this.machines?.terminate(instanceId, graceMs));
    }
    if (to === 'terminated' || to === 'stopped') {
      this.#remove(instanceId);
      this.#elb.instanceEnded(instanceId);
    }
  }

  #remove(instanceId: string): void {
    const { network, credentials } = this.#run;
    network.disconnect(instanceId);
    credentials.forget(instanceId);
    this.#failurePrefixes.delete(instanceId);
    this.#enqueue(instanceId, async () => {
      network.detach(instanceId);
      await this.machines?.powerOff(instanceId);
      await this.#imds.get(instanceId)?.close();
      this.#imds.delete(instanceId);
    });
  }

  #machineEvent(event: MachineEvent): void {
    this.#run.report({ type: 'machine', instanceId: event.instanceId, event });
    if (event.type !== 'ended' || event.next === null || event.next.restart) return;
    const { reason } = event.next;
    // A unit that had to be killed has failed, and then the machine powers off.
    if (reason === 'stop-timeout' || reason === 'final-code') this.release(event.instanceId);
    const prefix = this.#failurePrefixes.get(event.instanceId);
    if (reason !== 'start-limit' || prefix === undefined) return;
    const lastLine = this.machines?.consoleOf(event.instanceId).trimEnd().split('\n').at(-1);
    this.machines?.print(event.instanceId, `${prefix}${lastLine}`);
    this.release(event.instanceId);
  }

  #alive(instanceId: string): InstanceRecord | null {
    const record = this.#run.model.instances.get(instanceId)?.record;
    return !this.#closed && record?.state === 'running' && record.statusOk ? record : null;
  }

  async #boot({ instanceId, privateIp }: InstanceRecord): Promise<void> {
    const { network, faults, clock, addresses } = this.#run;
    if (this.#alive(instanceId) === null) return;
    await addresses.secure(privateIp);
    const imds = await Imds.start({
      ...addresses.placeOf(privateIp, IMDS_PORT),
      tree: () => this.#tree(instanceId),
      interruption: () => faults.imds(instanceId, clock.now()),
      now: clock.now,
    });
    this.#imds.set(instanceId, imds);
    const local = addresses.portsOf(privateIp);
    const services = new Map(this.#machine?.privatePorts?.map((port) => [port, local.get(port) ?? port]));
    const tunnel = await network.attach({
      instanceId,
      eni: privateIp,
      inside: addresses.insideOf(privateIp),
      port: addresses.isShared ? (local.get(NODE_PORT) ?? NODE_PORT) : NODE_PORT,
      services,
    });
    const record = this.#alive(instanceId);
    if (record === null) {
      // The instance terminated during its boot.
      network.disconnect(instanceId);
      return;
    }
    const machine = this.#machine;
    if (machine === null || this.machines === null) return;
    const environment = this.#environment(record, imds.url, tunnel);
    if (machine.plan === undefined) {
      this.machines.boot(instanceId, environment);
      return;
    }
    try {
      const { command, environment: its, failurePrefix } = await machine.plan(this.#bootingNode(record));
      if (failurePrefix !== undefined) this.#failurePrefixes.set(instanceId, failurePrefix);
      if (this.#alive(instanceId) !== null) this.machines.boot(instanceId, { ...its, ...environment }, command);
    } catch (error) {
      this.#trouble(instanceId, error);
      // User data that fails powers the instance off.
      this.release(instanceId);
    }
  }

  /** This computer lacks something that the instance needs, such as a port. */
  #bootFailed(instanceId: string, error: unknown): void {
    const advice =
      (error as NodeJS.ErrnoException).code === 'EADDRINUSE' ? '. Stop the program that uses this port.' : '';
    this.#run.report({ type: 'trouble', instanceId, message: messageOf(error) + advice, preventsBoot: true });
  }

  #environment(
    { instanceId, privateIp }: InstanceRecord,
    imdsUrl: string,
    tunnel: Tunnel | null,
  ): Record<string, string> {
    const { addresses, dir, endpoint } = this.#run;
    return {
      ...this.#machine?.environment?.({
        address: addresses.insideOf(privateIp),
        ports: addresses.portsOf(privateIp),
        tunnel,
        directory: this.machines?.directoryOf(instanceId) ?? dir.path,
        mark: this.machines?.markOf(instanceId) ?? '',
      }),
      AWS_ENDPOINT_URL: endpoint,
      AWS_EC2_METADATA_SERVICE_ENDPOINT: imdsUrl,
    };
  }

  #bootingNode(record: InstanceRecord): BootingNode {
    const { addresses, endpoint, region, dir } = this.#run;
    const { instanceId, privateIp, userData } = record;
    return {
      instanceId,
      address: addresses.insideOf(privateIp),
      userData,
      credentials: () => this.#roleOf(record)?.credentials() ?? null,
      runDir: dir.path,
      print: (line) => this.machines?.print(instanceId, line),
      endpoint,
      region,
    };
  }

  #tree(instanceId: string): ReturnType<typeof imdsTree> | null {
    const { instances, options } = this.#run.model;
    const record = instances.get(instanceId)?.record;
    if (record === undefined || record.metadata.HttpEndpoint === 'disabled') return null;
    const isHidden = this.#run.faults.options.imds.hidesNotices;
    return imdsTree({
      record: isHidden ? { ...record, interruption: null, rebalanceNoticeMs: null } : record,
      options,
      role: this.#roleOf(record),
    });
  }

  #roleOf(record: InstanceRecord): ImdsSubject['role'] {
    const { credentials, clock } = this.#run;
    const { instanceId, instanceProfile } = record;
    if (instanceProfile === null) return null;
    const { name, arn } = this.#events.iam.roleOfProfile(instanceProfile);
    const principal = { kind: 'node', instanceId, roleArn: arn } as const;
    return { name, credentials: () => credentials.issue(instanceId, principal, clock.wall()) };
  }

  #enqueue(instanceId: string, act: () => Promise<unknown>): void {
    const before = this.#queues.get(instanceId) ?? Promise.resolve();
    const after = before
      .then(act)
      .catch((error) => this.#trouble(instanceId, error))
      .then(() => {
        if (this.#queues.get(instanceId) === after) this.#queues.delete(instanceId);
      });
    this.#queues.set(instanceId, after);
  }

  #trouble(instanceId: string, error: unknown): void {
    this.#run.trouble(instanceId, messageOf(error));
  }
}
