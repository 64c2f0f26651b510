/** The job of journeys/llm.ts. Six conversations go on until the update has replaced all nodes of the model. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';

const url = new URL(`${process.env.SYNKTI_OUTPUT_Url}/chat/completions`);
// The listeners of a rehearsal use another port than 80.
url.port = new URL(process.env.SYNKTI_URL ?? '').port;
const status = (...args: string[]): Promise<string> =>
  new Promise((resolve) => execFile('synkti', ['status', ...args], (_, output) => resolve(output)));
let isOver = false;

/** Returns the node of each turn. */
async function converse(id: number): Promise<string[]> {
  const nodes: string[] = [];
  // A penalty keeps an answer from continuing, so these show that drains wait for direct requests.
  const kind = [{ stream: true }, { stream: true, presence_penalty: 1 }, { presence_penalty: 1 }][id % 3];
  const messages = [{ role: 'user', content: `Task ${id}` }];
  while (!isOver) {
    // As in a real chat, each request begins with the one before. That is how a relay knows the conversation.
    messages.push({ role: 'assistant', content: 'Yes.' }, { role: 'user', content: `Turn ${nodes.length}` });
    const body = JSON.stringify({ messages, user: String(id), max_tokens: 20, ignore_eos: true, ...kind });
    const response = await fetch(url, { method: 'POST', body });
    assert.match(await response.text(), /"finish_reason":"length"/);
    nodes.push(response.headers.get('x-node') ?? '');
  }
  return nodes;
}

while ((await fetch(new URL('/health', url))).status !== 200) await sleep(500);
const conversations = Promise.all(Array.from({ length: 6 }, (_, id) => converse(id)));
while (!isOver) {
  await sleep(10_000);
  const { nodes }: { nodes: { templateVersion: number }[] } = JSON.parse(await status('--json'));
  isOver = nodes.every(({ templateVersion }) => templateVersion > 1);
}
const all = await conversations;
const turns = all.flat();
const stays = all.flatMap((nodes) =>
  nodes.filter((node, turn) => node !== 'load balancer' && node === nodes[turn - 1]),
);
const shown = await status('--cluster', 'llm-relay');
process.stdout.write(
  `${shown}\n${turns.length} turns on ${new Set(turns).size} nodes, none lost, ${stays.length} on the node of the turn before\n`,
);
assert(stays.length > 0.8 * turns.length && new Set(turns).size >= 5);
assert.match(shown, /Cache hit rate of the engines: \d\d%/);
