/**
 * The connection to ../server.ts: a stream of server-sent events, and requests for actions. It reads the stream with
 * `fetch`, because `EventSource` cannot send the token in a header.
 */
import type { Change, Picture } from '../picture.js';
import type { DetailsQuery, TableQuery, TaskDetails, TaskTable } from '../task-cards.js';
import { takeToken } from './address.js';
import { showStatus, showToast } from './status.js';

/** The events that carry data. The first event of each connection is a complete picture. */
export type Update =
  | { readonly event: 'picture'; readonly data: Picture }
  | { readonly event: 'change'; readonly data: Change }
  | { readonly event: 'beat'; readonly data: { readonly nowMs: number } };

type ServerEvent = Update | { readonly event: 'end'; readonly data: { readonly text: string } };

export type NodeAction = 'interrupt' | 'kill' | 'cut-off' | 'hang';

type Action =
  | { readonly act: NodeAction; readonly node: string }
  | { readonly act: 'reclaim-zone' | 'give-back'; readonly zone: string }
  | { readonly act: 'heal' | 'end' };

const RETRY_STEP_MS = 300;
const MAX_RETRY_MS = 5_000;
const NO_RESPONSE = 'Synkti does not respond. Check that it still runs in the terminal.';
const RECONNECTING = 'Connection to Synkti lost. Reconnecting.';

const headers = { 'x-synkti-token': takeToken() };
/** True once the server has ended the session or rejected the token. Reconnecting would not help. */
let hasEnded = false;
let failedAttempts = 0;

/** Receives updates until the session ends, and reconnects whenever the connection is lost. */
export async function connect(onUpdate: (update: Update) => void): Promise<void> {
  while (!hasEnded) {
    try {
      await readEvents(onUpdate);
    } catch (error) {
      if (hasEnded && error instanceof Error) showStatus(error.message);
    }
    if (hasEnded) return;
    failedAttempts++;
    showStatus(RECONNECTING);
    await new Promise((resolve) => setTimeout(resolve, Math.min(MAX_RETRY_MS, RETRY_STEP_MS * failedAttempts)));
  }
}

async function readEvents(onUpdate: (update: Update) => void): Promise<void> {
  const response = await fetch('/events', { headers });
  if (response.status === 401) {
    hasEnded = true;
    throw new Error(await messageIn(response));
  }
  if (!response.ok || response.body === null) throw new Error(NO_RESPONSE);
  failedAttempts = 0;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let incomplete = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const blocks = (incomplete + chunk.value).split('\n\n');
    incomplete = blocks.pop() ?? '';
    for (const block of blocks) {
      const message = parseEvent(block);
      if (message?.event === 'end') {
        hasEnded = true;
        showStatus(message.data.text);
      } else if (message !== null) onUpdate(message);
    }
  }
}

function parseEvent(block: string): ServerEvent | null {
  const [, event, json] = /^event: (\w+)\ndata: (.*)$/.exec(block) ?? [];
  return json === undefined ? null : ({ event, data: JSON.parse(json) } as ServerEvent);
}

/** Asks the server for an action and shows its response. Returns true if the server performed the action. */
export async function requestAction(action: Action): Promise<boolean> {
  try {
    const response = await fetch('/act', {
      method: 'POST',
      headers: { ...headers, 'content-type': 'application/json' },
      body: JSON.stringify(action),
    });
    showToast(await messageIn(response));
    return response.ok;
  } catch {
    showToast(NO_RESPONSE);
    return false;
  }
}

/** Asks the server about tasks. It returns the response, or a sentence that says why there is none. */
export async function queryTasks(path: 'table', query: TableQuery): Promise<TaskTable | string>;
export async function queryTasks(path: 'task', query: DetailsQuery): Promise<TaskDetails | string>;
export async function queryTasks(path: string, query: object): Promise<object | string> {
  try {
    const response = await fetch(`/${path}?${new URLSearchParams({ query: JSON.stringify(query) })}`, { headers });
    return response.ok ? ((await response.json()) as object) : await messageIn(response);
  } catch {
    return NO_RESPONSE;
  }
}

const messageIn = async (response: Response): Promise<string> => ((await response.json()) as { text: string }).text;
