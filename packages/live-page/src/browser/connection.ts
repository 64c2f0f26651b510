/**
 * The connection to ../server.ts: a stream of server-sent events, and requests for actions. It reads the stream with
 * `fetch`, because `EventSource` cannot send the token in a header.
 *
 * A browser opens at most six connections to a server, so all tabs share one stream: the tab that holds a lock reads it,
 * and passes its events on to the others.
 */
import { BEAT_MS, type Change, type Picture } from '../picture.ts';
import type { DetailsQuery, TableQuery, TaskDetails, TaskTable } from '../task-cards.ts';
import { takeToken } from './address.ts';
import { showConnection, showToast } from './status.ts';

/** The events that carry data. The first event of each connection is a complete picture. */
export type Update =
  | { readonly event: 'picture'; readonly data: Picture }
  | { readonly event: 'change'; readonly data: Change }
  | { readonly event: 'beat'; readonly data: { readonly nowMs: number } };

/** After `end`, reconnecting would not help. The page itself creates `lost`. */
type StreamEvent = Update | { readonly event: 'end' | 'lost'; readonly data: { readonly text: string } };

export type NodeAction = 'interrupt' | 'kill' | 'cut-off' | 'hang';

type Action =
  | { readonly act: NodeAction; readonly node: string }
  | { readonly act: 'reclaim-zone' | 'give-back'; readonly zone: string }
  | { readonly act: 'heal' | 'end' };

const RETRY_STEP_MS = 300;
const MAX_RETRY_MS = 5_000;
/** A suspended server keeps its connections open, so only the missing beats show it. */
const SILENCE_MS = 2.5 * BEAT_MS;
const NO_RESPONSE = 'Synkti does not respond. Check that it still runs in the terminal.';
const RECONNECTING = 'Connection to Synkti lost. Reconnecting.';

const token = takeToken();
const headers = { 'x-synkti-token': token };
let hasEnded = false;

/** Receives updates until the session ends, and reconnects whenever the connection is lost. */
export async function connect(onUpdate: (update: Update) => void): Promise<void> {
  const watch = (): number => setTimeout(() => showConnection(NO_RESPONSE), SILENCE_MS);
  let silence = watch();
  const receive = (message: StreamEvent): void => {
    if (hasEnded) return;
    hasEnded = message.event === 'end';
    clearTimeout(silence);
    if (!hasEnded) silence = watch();
    if (isUpdate(message)) onUpdate(message);
    showConnection(isUpdate(message) ? null : message.data.text);
  };
  // The token in the names keeps out the tabs of an earlier server on this port.
  const tabs = new BroadcastChannel(token);
  tabs.addEventListener('message', ({ data }) => receive(data));
  const publish = (message: StreamEvent): void => {
    tabs.postMessage(message);
    receive(message);
  };
  // A new tab needs a complete picture, so it takes the lock from its holder, which then waits for it again.
  for (let steal = true; !hasEnded; steal = false) {
    const reading = new AbortController();
    await navigator.locks
      .request(`events ${token}`, { steal }, () => keepReading(publish, reading.signal))
      .catch(() => reading.abort());
  }
}

const isUpdate = (message: StreamEvent): message is Update => !('text' in message.data);

async function keepReading(publish: (message: StreamEvent) => void, signal: AbortSignal): Promise<void> {
  for (let attempt = 1; !hasEnded && !signal.aborted; attempt++) {
    await readEvents(signal, (message) => {
      attempt = 1;
      publish(message);
    }).catch(() => {});
    if (hasEnded || signal.aborted) return;
    publish({ event: 'lost', data: { text: RECONNECTING } });
    await new Promise((resolve) => setTimeout(resolve, Math.min(MAX_RETRY_MS, RETRY_STEP_MS * attempt)));
  }
}

async function readEvents(signal: AbortSignal, publish: (message: StreamEvent) => void): Promise<void> {
  const response = await fetch('/events', { headers, signal });
  if (response.status === 401) publish({ event: 'end', data: { text: await messageIn(response) } });
  if (!response.ok || response.body === null) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let incomplete = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const blocks = (incomplete + chunk.value).split('\n\n');
    incomplete = blocks.pop() ?? '';
    for (const block of blocks) {
      const [, event, json] = /^event: (\w+)\ndata: (.*)$/s.exec(block) ?? [];
      if (json !== undefined) publish({ event, data: JSON.parse(json) } as StreamEvent);
    }
  }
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
