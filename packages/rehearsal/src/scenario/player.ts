import type { NodeRow } from '@synkti/client/view';
import { messageOf } from '@synkti/core/text/error-message';
import type { AwsEmulator } from '@synkti/emulator';
import { holdersOf, isNoticed, type Look, targetOf } from '../answers.ts';
import type { Recorder } from '../checks/recorder.ts';
import type { StackRun } from '../stack/stack-run.ts';
import { type Action, type DeployedApp, describeAction, type PlannedAction } from './plan.ts';

/** The parts of a rehearsal that actions change. They exist after the deployment. */
interface PlayerHost {
  readonly stack: Pick<StackRun, 'desired' | 'busy' | 'update' | 'scale' | 'delete' | 'agePast' | 'reclaimedZones'>;
  readonly deployApp: (app: DeployedApp) => void;
  /** Time until queues use their delay again after a race. */
  readonly noticeMs: number;
  /** Called before the deletion of the stack. */
  readonly endTraffic: () => Promise<unknown>;
}

/** Plays a scenario on the emulator. */
export class Player {
  readonly #cloud: AwsEmulator;
  readonly #look: Look;
  readonly #recorder: Recorder;
  readonly #timers = new Set<NodeJS.Timeout>();
  #deleting = false;
  host: PlayerHost | null = null;
  /** True if nodes are interrupted at the end of their notices, but neither agents nor functions learn of them. */
  hidesNotices = false;
  /** Set if the rehearsal has tasks. Suspends a node for some time. */
  pause: (row: NodeRow, lastsMs: number) => void = () => {};

  constructor(cloud: AwsEmulator, look: Look, recorder: Recorder) {
    this.#cloud = cloud;
    this.#look = look;
    this.#recorder = recorder;
  }

  start(acts: readonly PlannedAction[]): void {
    for (const { atMs, act } of acts) {
      const timer = setTimeout(() => {
        this.#timers.delete(timer);
        this.play(act);
      }, atMs);
      this.#timers.add(timer);
    }
  }

  /** True when all actions are complete. */
  get done(): boolean {
    return this.#timers.size === 0 && !this.#deleting && this.host?.stack.busy !== true;
  }

  /** True while a node runs that EC2 is about to interrupt. */
  get isInterrupting(): boolean {
    return this.#doomed().size > 0;
  }

  #doomed(): ReadonlySet<string> {
    const instances = this.hidesNotices ? this.#cloud.instances() : [];
    return new Set(
      instances.flatMap((one) => (one.interruption !== null && one.state === 'running' ? [one.instanceId] : [])),
    );
  }

  /** Number of remaining actions. */
  get left(): number {
    return this.#timers.size;
  }

  stop(): void {
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
  }

  play(act: Action): void {
    this.#report(describeAction(act));
    switch (act.type) {
      case 'interrupt':
        for (const slot of act.slots) this.#on(slot, (row) => this.#interrupt(row, act.announced, act.noticeMs));
        return;
      case 'kill':
        for (const slot of act.slots) this.#on(slot, (row) => this.#cloud.fail(row.node.instanceId));
        return;
      case 'rebalance':
        for (const slot of act.slots) this.#on(slot, (row) => this.#cloud.recommendRebalance(row.node.instanceId));
        return;
      case 'reclaim-zone':
        this.#limit(act.zone, 0, act.announced);
        return;
      case 'capacity':
        this.#limit(act.zone, act.nodes, act.announced);
        return;
      case 'partition': {
        const view = this.#look();
        const idsOf = (slot: number): string[] => holdersOf(view, slot).map(({ node }) => node.instanceId);
        this.#cloud.network.partition(act.groups.map((slots) => slots.flatMap(idsOf)));
        return;
      }
      case 'heal':
        this.#cloud.network.heal();
        return;
      case 'pause':
        for (const slot of act.slots) this.#on(slot, (row) => this.pause(row, act.lastsMs));
        return;
      case 'shortage': {
        const [capacityType, over] = [act.pool.capacityType ?? null, act.nodes === null];
        this.#cloud.setCapacity(act.pool, act.nodes);
        this.#recorder.add({ type: 'shortage', atMs: Date.now(), capacityType, over });
        if (!over || capacityType === 'on-demand') return;
        if (act.pool.zone !== undefined) this.host?.stack.reclaimedZones.delete(act.pool.zone);
        this.host?.stack.agePast();
        return;
      }
      case 'kill-agent': {
        const all = Array.from({ length: this.host?.stack.desired ?? 0 }, (_, slot) => slot);
        for (const slot of act.slots === 'all' ? all : act.slots) this.#on(slot, (row) => this.#hang(row));
        return;
      }
      case 'race':
        this.#withoutDelay();
        for (const slot of act.slots) this.#on(slot, (row) => this.#interrupt(row, true));
        return;
      case 'update':
        this.host?.stack.update();
        return;
      case 'deploy':
        this.host?.deployApp(act.app);
        return;
      case 'scale':
        this.host?.stack.scale(act.nodes);
        return;
      case 'delete':
        void this.#delete();
        return;
    }
  }

  /** Records an action, its failure, or that it is skipped. */
  #report(text: string, isSkipped = false): void {
    this.#recorder.add({ type: 'act', atMs: Date.now(), text, ...(isSkipped ? { isSkipped } : {}) });
  }

  #on(slot: number, act: (row: NodeRow) => void): void {
    const row = targetOf(this.#look(), slot);
    if (row === null) this.#report(`slot ${slot} has no node now, so this action is skipped`, true);
    else this.#try(row, act);
  }

  /** Limits the spot capacity of a zone to `nodes`, and interrupts nodes beyond it. */
  #limit(zone: string, nodes: number | null, announced: boolean): void {
    this.#cloud.setCapacity({ zone, capacityType: 'spot' }, nodes);
    this.host?.stack.reclaimedZones[nodes === null ? 'delete' : 'add'](zone);
    if (nodes === null) return;
    // Nodes that are already leaving do not count against the limit, or too many others could be interrupted.
    const doomed = this.#doomed();
    const held = (this.#look()?.nodes ?? [])
      .filter(({ node }) => node.zone === zone && node.lifecycle === 'spot' && !doomed.has(node.instanceId))
      .filter((row) => row.condition !== 'ending' && !isNoticed(row));
    for (const row of held.slice(0, Math.max(0, held.length - nodes))) {
      this.#try(row, () => this.#interrupt(row, announced));
    }
  }

  #interrupt({ node }: NodeRow, announced: boolean, noticeMs?: number): void {
    if (node.lifecycle === 'on-demand') {
      this.#report(`slot ${node.slotLaunch?.slot} has an on-demand node, so its interruption is skipped`, true);
      return;
    }
    const length = noticeMs === undefined ? {} : { noticeMs };
    this.#cloud.interrupt(
      node.instanceId,
      !announced ? { announce: 'none', noticeMs: 0 } : this.hidesNotices ? { announce: 'none' } : length,
    );
  }

  /** Suspends the agent between two instructions. systemd does not restart it, because its process still exists. */
  #hang({ node: { instanceId } }: NodeRow): void {
    const pid = this.#cloud.instances().find((one) => one.instanceId === instanceId)?.pid ?? null;
    if (pid === null) throw new Error('no agent runs');
    process.kill(pid, 'SIGSTOP');
    this.#recorder.add({ type: 'agent-dead', atMs: Date.now(), instanceId });
  }

  /** Removes the delay of all queues until the end of the notice. */
  #withoutDelay(): void {
    const { queues } = this.#cloud;
    const delays = queues.list().flatMap(({ arn, attributes: { DelaySeconds } }) => {
      return DelaySeconds === 0 ? [] : [{ arn, DelaySeconds }];
    });
    for (const { arn } of delays) queues.setAttributes(arn, { DelaySeconds: 0 });
    const restore = (): void => {
      for (const { arn, DelaySeconds } of delays) {
        if (queues.find(arn) !== null) queues.setAttributes(arn, { DelaySeconds });
      }
    };
    // `stop` must not cancel this timer, because the checks read the delays after the last action.
    setTimeout(restore, this.host?.noticeMs).unref();
  }

  async #delete(): Promise<void> {
    this.#deleting = true;
    try {
      await this.host?.endTraffic();
      await this.host?.stack.delete();
    } finally {
      this.#deleting = false;
    }
  }

  #try(row: NodeRow, act: (row: NodeRow) => void): void {
    try {
      act(row);
    } catch (error) {
      this.#report(`${row.node.instanceId}: ${messageOf(error)}`);
    }
  }
}
