/** Draws the panel with the details of the selected node. */
import type { NodeCard } from '../picture.ts';
import { drawCommands } from './commands.ts';
import { append, element, setText } from './dom.ts';
import { numberText, secondsText } from './format.ts';
import { parts, serverNowMs } from './state.ts';

type Fact = NonNullable<NodeCard['facts']>[number];

/** The node whose commands the panel lists. They are drawn once per node, so that updates keep a text selection. */
let commandsNodeId: string | null = null;

export function drawDetails(card: NodeCard): void {
  setText(element('detail-title'), `Slot ${card.slot ?? 'none'}, ${card.id}`);
  setText(element('detail-label'), card.label);
  const list = element('facts');
  list.replaceChildren();
  for (const [name, value, isBad] of listFacts(card)) {
    append(list, 'dt', name);
    append(list, 'dd', value, isBad ? 'bad' : '');
  }
  if (parts.head.acts || commandsNodeId === card.id) return;
  commandsNodeId = card.id;
  const commands = parts.head.commands.map(({ name, text }) => ({ name, text: text.replace('{id}', card.id) }));
  drawCommands(element('commands'), commands);
}

function listFacts(card: NodeCard): Fact[] {
  const facts: Fact[] =
    parts.head.spot === null
      ? []
      : [
          ['pool', `${card.pool} in ${card.zone}`],
          ['capacity type', card.capacityType],
        ];
  if (card.requests !== null) facts.push(['requests', numberText(card.requests)]);
  facts.push(...(card.facts ?? []));
  if (card.seenBy !== null) {
    const { alive, asked, suspect } = card.seenBy;
    const suspicion = suspect > 0 ? `, suspected by ${suspect}` : '';
    facts.push(['peers', `alive according to ${alive} of ${asked}${suspicion}`]);
  }
  if (card.deadlineMs !== null) facts.push(['terminates in', secondsText(card.deadlineMs - serverNowMs())]);
  return facts;
}
