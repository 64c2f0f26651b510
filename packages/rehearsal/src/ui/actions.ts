/** Runs the actions that a user selects on the page. They are the same as in a script. */
import type { ClusterView, NodeRow } from '@synkti/client/view';
import { type Look, targetOf } from '../answers.ts';
import type { Action } from '../scenario/plan.ts';

/** What the actions read and change. */
interface RehearsalControls {
  readonly look: Look;
  readonly zones: readonly string[];
  readonly play: (act: Action) => void;
  /** Suspends the agent but not the workload. Returns false if the node has no running agent. */
  readonly hang: (row: NodeRow) => boolean;
  readonly end: () => void;
  /** Reason why actions are not possible: nodes do not serve yet, or the rehearsal is ending. */
  readonly closed: () => string | null;
}

/** The reason why an action is not possible, in one sentence. */
export class Refusal extends Error {}

/** Validates and runs the user's actions. It remembers reclaimed zones. */
export class PageActions {
  readonly reclaimed = new Set<string>();
  readonly #controls: RehearsalControls;

  constructor(controls: RehearsalControls) {
    this.#controls = controls;
  }

  /** @returns a sentence about the action @throws Refusal */
  perform(body: unknown): string {
    const closed = this.#controls.closed();
    if (closed !== null) throw new Refusal(closed);
    const { act, node, zone } = (typeof body === 'object' && body !== null ? body : {}) as Record<string, unknown>;
    switch (act) {
      case 'interrupt': {
        const { slot, row } = this.#node(node);
        if (row.node.lifecycle === 'on-demand')
          throw new Refusal(`Slot ${slot} has an on-demand node. EC2 interrupts only spot nodes.`);
        return this.#play(
          { type: 'interrupt', slots: [slot], announced: true },
          `Slot ${slot} received an interruption notice.`,
        );
      }
      case 'kill': {
        const { slot } = this.#node(node);
        return this.#play({ type: 'kill', slots: [slot] }, `Slot ${slot} failed without notice.`);
      }
      case 'cut-off': {
        const { slot, view } = this.#node(node);
        return this.#play(
          { type: 'partition', groups: groupsWithout(slot, view) },
          `Slot ${slot} is disconnected from its peers. AWS and the load balancer still reach it.`,
        );
      }
      case 'hang': {
        const { slot, row } = this.#node(node);
        if (row.node.hidden?.agentHangs === true || !this.#controls.hang(row))
          throw new Refusal(`The agent of slot ${slot} is not running.`);
        return `The agent of slot ${slot} hangs.`;
      }
      case 'heal':
        return this.#play({ type: 'heal' }, 'The network partition ended.');
      case 'reclaim-zone': {
        const name = this.#zone(zone);
        this.reclaimed.add(name);
        return this.#play(
          { type: 'reclaim-zone', zone: name, announced: true },
          `All spot nodes in ${name} are interrupted.`,
        );
      }
      case 'give-back': {
        const name = this.#zone(zone);
        this.reclaimed.delete(name);
        return this.#play(
          { type: 'capacity', zone: name, nodes: null, announced: true },
          `${name} has spot capacity again.`,
        );
      }
      case 'end':
        this.#controls.end();
        return 'The scenario stops. The report will follow in the terminal.';
      default:
        throw new Refusal('Unknown action. Use interrupt, kill, cut-off, hang, heal, reclaim-zone, give-back, or end.');
    }
  }

  #play(act: Action, text: string): string {
    this.#controls.play(act);
    return text;
  }

  /** Actions select slots, so the node must be the one that an action on its slot affects. */
  #node(id: unknown): { readonly slot: number; readonly row: NodeRow; readonly view: ClusterView } {
    const view = this.#controls.look();
    const row = view?.nodes.find(({ node }) => node.instanceId === id);
    if (view === null || row === undefined) throw new Refusal('This node does not exist.');
    const slot = row.node.slotLaunch?.slot;
    if (slot === undefined) throw new Refusal(`${row.node.instanceId} has no slot.`);
    if (targetOf(view, slot) !== row) throw new Refusal(`${row.node.instanceId} is already terminating.`);
    return { slot, row, view };
  }

  #zone(name: unknown): string {
    const found = this.#controls.zones.find((zone) => zone === name);
    if (found === undefined) throw new Refusal('This zone does not exist.');
    return found;
  }
}

/** Isolates this slot and each disconnected node. All other nodes still reach each other. */
function groupsWithout(slot: number, { nodes }: ClusterView): number[][] {
  const slots = new Set<number>();
  const alone = new Set([slot]);
  for (const { node, condition } of nodes) {
    if (node.slotLaunch === null || condition === 'ending') continue;
    slots.add(node.slotLaunch.slot);
    if (node.hidden?.isDisconnected === true) alone.add(node.slotLaunch.slot);
  }
  return [...[...alone].map((one) => [one]), [...slots].filter((one) => !alone.has(one))];
}
