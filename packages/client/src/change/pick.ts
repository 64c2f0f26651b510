/** Finds the node that an argument of the command line names. */
import { generationOf } from '@synkti/core/slots/nodes';
import { suggestion } from '@synkti/core/text/nearest';
import { UserError } from '@synkti/core/text/user-error';
import type { OpsNode } from '../view/answers.ts';
import type { ClusterView, NodeRow } from '../view/view.ts';

const isSlot = (text: string): boolean => /^\d{1,5}$/.test(text);

const nodesIn = (slot: number, { nodes }: ClusterView): NodeRow[] =>
  nodes.filter(({ node, condition }) => condition !== 'ending' && node.slotLaunch?.slot === slot);

/**
 * Finds a node by instance ID, by the start of its ID, or by slot. If the slot has several nodes, it is the newest one.
 *
 * @throws UserError
 */
export function pickNode(text: string, view: ClusterView): NodeRow {
  const { cluster } = view.spec;
  const live = view.nodes.filter(({ condition }) => condition !== 'ending');
  if (isSlot(text)) {
    const slot = Number(text);
    const [newest] = nodesIn(slot, view);
    if (newest !== undefined) return newest;
    const slots = view.slots.map((row) => row.slot);
    if (slots.includes(slot)) throw new UserError(`Slot ${slot} of cluster "${cluster}" is empty.`);
    throw new UserError(`Cluster "${cluster}" has no slot ${slot}: ${slotsText(slots)}.`);
  }
  const exact = live.find(({ node }) => node.instanceId === text);
  if (exact !== undefined) return exact;
  const begins = text.length >= 4 ? live.filter(({ node }) => node.instanceId.startsWith(text)) : [];
  if (begins.length === 1 && begins[0] !== undefined) return begins[0];
  if (begins.length > 1) {
    const ids = begins.slice(0, 3).map(({ node }) => node.instanceId);
    throw new UserError(`"${text}" matches ${ids.join(' and ')}. Enter more characters of the ID.`);
  }
  throw new UserError(strangerText(text, view, live));
}

/**
 * Finds the node that a drain or a replacement removes. If the slot has several nodes, it is the oldest one, so that a
 * repeated command does not affect the replacement. The notes name the other nodes.
 *
 * @throws UserError
 */
export function pickOutgoing(text: string, view: ClusterView): { readonly row: NodeRow; readonly notes: string[] } {
  const newest = pickNode(text, view);
  const nodes = isSlot(text) ? nodesIn(Number(text), view) : [];
  nodes.sort((a, b) => generationOf(a.node) - generationOf(b.node) || a.node.launchTimeMs - b.node.launchTimeMs);
  const [row = newest, ...others] = nodes;
  const names = others.map(({ node, condition }) => `${node.instanceId} (${condition})`);
  const notes = names.length === 0 ? [] : [`Slot ${text} also has ${names.join(' and ')}. To select it, use its ID.`];
  return { row, notes };
}

const MAX_LISTED = 8;

/** After a scale-in, the numbers can have gaps. */
function slotsText(slots: readonly number[]): string {
  const last = slots.at(-1);
  if (last === undefined) return 'it has 0 slots';
  if (slots.length === 1) return `its only slot is ${last}`;
  if (last === slots.length - 1) return `its slots are 0 to ${last}`;
  const more = slots.length - MAX_LISTED;
  return `its slots are ${slots.slice(0, MAX_LISTED).join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}

function strangerText(text: string, view: ClusterView, live: readonly NodeRow[]): string {
  const { cluster } = view.spec;
  const known = [...view.ended, ...view.nodes.map(({ node }) => node)].find((node) => node.instanceId === text);
  if (known !== undefined) return `${text} no longer runs. Its EC2 state is ${known.state}.${heldBy(known, view)}`;
  const shown = text.slice(0, 60);
  const ids = live.map(({ node }) => node.instanceId);
  const close = suggestion(shown, ids);
  if (close !== '') return `${shown} is not a node of cluster "${cluster}".${close}`;
  return `${shown} is not a node of cluster "${cluster}". To list the nodes, run:\n  synkti status`;
}

function heldBy(node: OpsNode, { slots }: ClusterView): string {
  const holder = slots.find(({ slot }) => slot === node.slotLaunch?.slot)?.nodes[0];
  return holder === undefined ? '' : ` ${holder.node.instanceId} is now in slot ${node.slotLaunch?.slot}.`;
}

/** Returns all nodes that can run a command, or the named ones without duplicates. @throws UserError */
export function pickNodes(names: readonly string[], view: ClusterView): readonly NodeRow[] {
  if (names.length === 0) return view.nodes.filter(({ node }) => node.state === 'running');
  const rows = names.flatMap((name) => name.split(',')).map((name) => pickNode(name.trim(), view));
  return [...new Set(rows)];
}

/** Returns `i-0123... in slot 3`. */
export const nodeText = ({ node }: NodeRow): string =>
  node.slotLaunch === null ? node.instanceId : `${node.instanceId} in slot ${node.slotLaunch.slot}`;
