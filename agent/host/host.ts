/**
 * Connects the node's controller (core/node) to the outside world. The controller only makes decisions: it takes an
 * event and returns effects. The host carries out those effects, and feeds their results back as new events.
 */
import type { Cloud } from '@synkti/aws/cloud';
import type { CloudErrorKind, Outcome } from '@synkti/core/cloud/calls';
import { nextDeadlineMs, stepNode } from '@synkti/core/node/node';
import { type NodeEffect, type NodeEvent, workloadLogKey } from '@synkti/core/node/port';
import type { NodeState } from '@synkti/core/node/state';
import { decisiveError } from '@synkti/core/slots/launch';
import { messageOf } from '@synkti/core/text/error-message';
import type { Context } from '@synkti/core/time';
import { EventLoop } from '../base/event-loop.ts';
import type { Log } from '../base/log.ts';
import type { recentLogs } from '../drivers/log-file.ts';
import type { GossipSocket } from '../gossip/gossip-socket.ts';
import type { Workloads } from './workloads.ts';

interface HostCounters {
  events: number;
  effectsFailed: number;
  /**
   * Counts AWS calls under keys such as `launch capacity`. There are only as many keys as operations times error kinds.
   */
  readonly calls: Record<string, number>;
}

export interface NodeHostOptions {
  /** The controller's initial state. */
  readonly state: NodeState;
  readonly clock: () => Context;
  readonly cloud: Pick<Cloud, 'call'>;
  readonly socket: Pick<GossipSocket, 'send' | 'exchange' | 'respond'>;
  readonly workloads: Pick<Workloads, 'start' | 'stop' | 'restart' | 'lastOutput' | 'setDraining'>;
  readonly log: Log;
  /** Returns the workloads' logs, which are uploaded together with the agent's final log. */
  readonly workloadLogs?: () => ReturnType<typeof recentLogs>;
  /** Called before a workload starts or is told to stop, so that it finds a current list of the nodes. */
  readonly refreshNodes?: () => void;
  /** Called with the controller's state after every step. */
  readonly observe?: (state: NodeState) => void;
  /** Called when the controller has finished, and the uploads of the final logs have ended. */
  readonly onExit: (powersOff: boolean) => void;
}

type Effect<Type extends NodeEffect['type']> = Extract<NodeEffect, { readonly type: Type }>;

/** The label under which an AWS call is counted. */
type CallLabel = 'ok' | CloudErrorKind;

const SAVE_LOG_TIMEOUT_MS = 5_000;

/**
 * Runs the controller. An effect that fails is counted and logged, and the agent continues. A broken invariant is also
 * only logged (see core/invariant.ts). An exception that the controller throws is not caught, so it ends the agent, and
 * systemd restarts it.
 */
export class NodeHost {
  readonly counters: HostCounters = { events: 0, effectsFailed: 0, calls: {} };
  readonly #options: NodeHostOptions;
  readonly #loop = new EventLoop<NodeEvent>(
    (event) => this.#step(event),
    () => nextDeadlineMs(this.#state) - this.#options.clock().nowMs,
  );
  #state: NodeState;
  /** Resolves when all uploads of final logs have ended. Each upload has a timeout, so the exit can wait for this. */
  #logUploads: Promise<unknown> = Promise.resolve();

  constructor(options: NodeHostOptions) {
    this.#options = options;
    this.#state = options.state;
  }

  get state(): NodeState {
    return this.#state;
  }

  push(event: NodeEvent): void {
    // Under overload, datagrams are dropped, as a full socket buffer would drop them. Gossip tolerates that.
    if (this.#loop.isFull && event.type === 'datagram') return;
    this.#loop.push(event);
  }

  stop(): void {
    this.#loop.stop();
  }

  #step(event: NodeEvent): void {
    const { clock, workloads, log, observe } = this.#options;
    this.counters.events += 1;
    const { state, effects } = stepNode(this.#state, event, clock());
    this.#state = state;
    for (const effect of effects) {
      try {
        this.#execute(effect);
      } catch (error) {
        this.counters.effectsFailed += 1;
        log.write('error', 'effect-failed', { effect: effect.type, why: messageOf(error) });
      }
    }
    workloads.setDraining(state.phase === 'leaving' || state.phase === 'drained');
    observe?.(state);
  }

  #execute(effect: NodeEffect): void {
    const { socket, workloads, log, refreshNodes, onExit } = this.#options;
    switch (effect.type) {
      case 'datagram':
        socket.send(effect.to, effect.messages);
        return;
      case 'exchange':
        void this.#exchangeState(effect);
        return;
      case 'exchange-reply':
        socket.respond(effect.connection, effect.exchange);
        return;
      case 'call':
        void this.#callAws(effect);
        return;
      case 'start-workload':
        refreshNodes?.();
        workloads.start(effect.name);
        return;
      case 'stop-workload':
        refreshNodes?.();
        workloads.stop(effect.name, effect.timeoutMs);
        return;
      case 'restart-workload':
        workloads.restart(effect.name, effect.timeoutMs);
        return;
      case 'read-output':
        void workloads.lastOutput(effect.name).then((text) => this.push({ type: 'output', name: effect.name, text }));
        return;
      case 'save-log':
        this.#logUploads = Promise.all([this.#logUploads, this.#uploadLogs(effect)]);
        return;
      case 'log':
        log.write(effect.level, effect.code, effect.fields);
        return;
      case 'exit':
        this.stop();
        void this.#logUploads.then(() => onExit(effect.powersOff));
    }
  }

  /** Sends this node's gossip state to a peer, and passes the peer's state to the controller. */
  async #exchangeState({ to, exchange: ownState }: Effect<'exchange'>): Promise<void> {
    const exchange = await this.#options.socket.exchange(to, ownState).catch(() => null);
    this.push(exchange === null ? { type: 'exchange-failed', to } : { type: 'exchange-answer', to, exchange });
  }

  /** Makes an AWS call, and returns its outcome to the controller under the call's ID. */
  async #callAws({ id, call, timeoutMs }: Effect<'call'>): Promise<void> {
    const { cloud, log } = this.#options;
    let outcome: Outcome;
    let label: CallLabel;
    if (call.op === 'launch') {
      const launchOutcome = await cloud.call(call, timeoutMs);
      outcome = launchOutcome;
      label = launchLabel(launchOutcome);
    } else {
      outcome = await cloud.call(call, timeoutMs);
      label = outcome.ok ? 'ok' : outcome.error.kind;
    }
    const key = `${call.op} ${label}`;
    this.counters.calls[key] = (this.counters.calls[key] ?? 0) + 1;
    if (!outcome.ok) {
      const { code, message } = outcome.error;
      log.write('debug', 'call-failed', { op: call.op, kind: label, error: code, message });
    }
    this.push({ type: 'outcome', id, outcome });
  }

  /** Uploads the agent's recent log and the workloads' logs to S3, so that they outlive the instance. */
  async #uploadLogs({ bucket, key: agentLogKey }: Effect<'save-log'>): Promise<void> {
    const { cloud, log, workloadLogs } = this.#options;
    const upload = async (key: string, body: string): Promise<void> => {
      const outcome = await cloud.call({ op: 'putObject', bucket, key, body }, SAVE_LOG_TIMEOUT_MS);
      if (!outcome.ok) log.write('warn', 'log-not-saved', { key, error: outcome.error.code });
    };
    const agentUpload = upload(agentLogKey, log.recent());
    const logs = (await workloadLogs?.()) ?? [];
    const nodeId = this.#state.identity.id;
    await Promise.all([
      agentUpload,
      ...logs.map(({ workload, text }) => upload(workloadLogKey(nodeId, workload), text)),
    ]);
  }
}

/**
 * `CreateFleet` can succeed without launching an instance. Such a call counts as the worst error of its capacity pools.
 */
function launchLabel(outcome: Outcome<'launch'>): CallLabel {
  if (!outcome.ok) return outcome.error.kind;
  return outcome.value.instanceIds.length === 0 ? decisiveError(outcome.value).kind : 'ok';
}
