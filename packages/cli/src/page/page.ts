/** Runs `synkti ui`: reads the cluster once, opens the page, and continues to read while a browser shows it. */

import { pause } from '@synkti/aws/pause';
import type { Selection } from '@synkti/client/terminal';
import type { ClusterView } from '@synkti/client/view';
import { messageOf } from '@synkti/core/text/error-message';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { DAY_MS } from '@synkti/core/units';
import {
  ClusterHistory,
  ClusterPoller,
  nextIntervalMs,
  openPageServer,
  type PageServer,
  PollFailed,
  pictureOf,
} from '@synkti/live-page';
import { type ClusterFlags, type Colors, colorsOf } from '../flags.ts';
import { writeOut } from '../terminal.ts';

interface ClusterPageOptions {
  readonly flags: ClusterFlags;
  readonly everyMs: number;
  readonly port: number | undefined;
  /** Stops the page. */
  readonly signal: AbortSignal;
  readonly write?: (text: string) => void;
}

/** Resolves when the page has stopped. @throws UserError when the first read fails or the port is not available */
export async function openClusterPage({
  flags,
  everyMs,
  port,
  signal,
  write = writeOut,
}: ClusterPageOptions): Promise<void> {
  const poller = new ClusterPoller(flags, everyMs);
  let intervalMs = everyMs;
  let waking = new AbortController();
  const wake = (): void => waking.abort();
  signal.addEventListener('abort', wake, { once: true });
  const sleep = async (ms: number): Promise<void> => {
    await pause(ms, waking.signal);
    waking = new AbortController();
  };
  let server: PageServer | null = null;
  try {
    const first = await unlessAborted(poller.look(), signal);
    if (first === null) return;
    const { view, reports } = first;
    let { tasks, traffic } = first;
    // The local cluster has another endpoint after each start.
    const endpoint = flags.local === true ? null : (poller.session?.endpoint ?? null);
    const recovery = `${flags.local === true ? 'The local cluster' : 'AWS'} responds again`;
    const around = { endpoint, flags: selectionOf(flags, view, endpoint) };
    const history = new ClusterHistory(view, reports);
    let lookedMs = Date.now();
    let trouble: string | null = null;
    const picture = () =>
      pictureOf({ ...history.state, ...around, ...tasks, traffic, everyMs: intervalMs, trouble }, Date.now());
    const colors = colorsOf(flags);
    const report = (json: object, text: string): void =>
      write(flags.json === true ? `${JSON.stringify({ format: 1, ...json })}\n` : text);
    server = await openPageServer({
      first: picture(),
      tasks: { answers: poller.tasks, flags: around.flags },
      ...(port === undefined ? {} : { port }),
      opened: wake,
    }).catch((error: unknown) => {
      throw portProblem(error, port);
    });
    report(
      { url: server.url, cluster: view.spec.cluster, region: view.region },
      openedText(server.url, view, flags, colors),
    );
    while (!signal.aborted) {
      const inMs = lookedMs + intervalMs - Date.now();
      if (server.watchers() === 0) await sleep(DAY_MS);
      else if (inMs > 0) await sleep(inMs);
      else {
        try {
          const look = await unlessAborted(poller.look(history.losses.awaitsReport(Date.now())), signal);
          if (look === null) break;
          history.update(look.view, look.reports);
          ({ tasks, traffic } = look);
          if (trouble !== null) {
            history.line(recovery, Date.now());
            report({ trouble: null }, `${recovery}.\n`);
          }
          trouble = null;
          intervalMs = nextIntervalMs(everyMs, intervalMs, look.throttled);
        } catch (error) {
          if (!(error instanceof PollFailed)) throw error;
          if (trouble !== error.message) {
            history.line(error.message, Date.now());
            report({ trouble: error.message }, `${colors.yellow(error.message)}\n`);
          }
          trouble = error.message;
          intervalMs = nextIntervalMs(everyMs, intervalMs, error.throttled);
        }
        lookedMs = Date.now();
        server.show(picture());
      }
    }
  } finally {
    await server?.close('synkti ui has stopped.');
    poller.close();
  }
}

function openedText(
  url: string,
  { spec, region, slots }: ClusterView,
  { local }: ClusterFlags,
  colors: Colors,
): string {
  const serving = slots.filter(({ state }) => state === 'serving').length;
  return [
    `${colors.bold(spec.cluster)} ${local === true ? 'on this machine' : `in ${region}`}: ${serving} of ${countText(spec.desired, 'slot')} serve.`,
    `Open ${colors.bold(url)}\nThe page changes nothing. Press Ctrl-C to stop it.\n`,
  ].join('\n');
}

/** Flags that select the same cluster in another command. */
export const selectionOf = (
  { profile, local }: ClusterFlags,
  { spec, region }: ClusterView,
  endpoint: string | null,
): Selection =>
  local === true ? { local } : { cluster: spec.cluster, profile, ...(endpoint === null ? { region } : { endpoint }) };

function portProblem(error: unknown, port: number | undefined): Error {
  const { code } = error as { code?: unknown };
  const other = 'Use another --port, or omit it to use any free port.';
  if (code === 'EADDRINUSE')
    return new UserError(`Port ${port} of 127.0.0.1 is already in use. ${other}`, { cause: error });
  if (code === 'EACCES') {
    const why = `Cannot listen on port ${port} because ports below 1024 require root.`;
    return new UserError(`${why} Use --port 8080.`, { cause: error });
  }
  return new UserError(`Cannot listen on ${port === undefined ? 'any port' : `port ${port}`}: ${messageOf(error)}.`, {
    cause: error,
  });
}

/** Null: the user stopped the page. Do not wait for AWS calls that are still being retried. */
function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | null> {
  return new Promise((resolve, reject) => {
    const end = (): void => resolve(null);
    signal.addEventListener('abort', end, { once: true });
    if (signal.aborted) end();
    work.then(resolve, reject).finally(() => signal.removeEventListener('abort', end));
  });
}
