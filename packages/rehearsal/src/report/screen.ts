import { seconds } from '@synkti/client/checks';
import { wrap } from '@synkti/client/terminal';
import type { ClusterView, NodeRow } from '@synkti/client/view';
import { countText } from '@synkti/core/text/format';
import { visible } from '@synkti/core/text/printable';
import type { AwsEmulator } from '@synkti/emulator';
import Table from 'cli-table3';
import { createLogUpdate } from 'log-update';
import pc from 'picocolors';
import { progressText, type TaskCounts } from '../tasks/register.ts';
import { PLAIN_TABLE } from './report-details.ts';

/** Data on the screen in addition to the cluster. */
export interface Stats {
  readonly nowMs: number;
  /** Start of the scenario, or of the program while the cluster boots. */
  readonly startedMs: number;
  readonly boot: boolean;
  /** Null: no requests are sent. */
  readonly traffic: { readonly sent: number; readonly failed: number } | null;
  /** Null: the rehearsal has no tasks. */
  readonly tasks: TaskCounts | null;
  /** Number of requests per instance. */
  readonly requests: ReadonlyMap<string, number>;
}

/** Shows the progress of a run. */
export interface Screen {
  /** Prints an event with its time after the start of the scenario. `boot`: after the start of the program. */
  line(text: string, atMs: number, boot: boolean): void;
  /** Prints a line that stays visible, such as an address. */
  pin(text: string, atMs: number): void;
  /** Prints a text without a time, above the live part. */
  print(text: string): void;
  refresh(view: ClusterView | null, stats: Stats): void;
  /** Ends the live part. Later events are plain lines. */
  close(): void;
}

type Write = (text: string) => void;

/** Prints plain lines with the time since the start, for logs and pipes. */
export function plainScreen(write: Write): Screen {
  const line: Screen['line'] = (text, atMs, boot) => write(`${wrap(text, 80, `${stamp(atMs, boot)} `).join('\n')}\n`);
  return {
    line,
    pin: (text, atMs) => line(text, atMs, true),
    print: (text) => write(`${text}\n`),
    refresh: () => {},
    close: () => {},
  };
}

const stamp = (ms: number, boot: boolean): string =>
  `[${boot ? 'boot' : '    '}${(ms / 1_000).toFixed(1).padStart(6)} s]`;

const RECENT_LINES = 10;
const MIN_RECENT_LINES = 3;

/** Shows a live table with the newest events below it. */
export function liveScreen(stream: NodeJS.WriteStream): Screen {
  const update = createLogUpdate(stream);
  const recent: string[] = [];
  const pinned: string[] = [];
  let table = '';
  let height = 0;
  let isClosed = false;
  const plain = plainScreen((text) => stream.write(visible(text)));
  const draw = (): void => {
    if (isClosed) return;
    const top = [...pinned, ...table.split('\n')];
    // The table has priority over older events.
    const room = Math.max(MIN_RECENT_LINES, (stream.rows > 0 ? stream.rows : 24) - top.length - 1);
    const frame = [...top, ...recent.slice(-room)];
    // log-update leaves old lines on the screen if it changes only a part of a frame whose height has changed.
    if (frame.length !== height) update.clear();
    height = frame.length;
    update(visible(frame.join('\n')));
  };
  return {
    line: (text, atMs, boot) => {
      if (isClosed) return plain.line(text, atMs, boot);
      const head = `${stamp(atMs, boot)} `;
      const paint = text.startsWith('>>') ? pc.yellow : String;
      for (const line of wrap(text, stream.columns > 0 ? stream.columns : 80, head))
        recent.push(pc.dim(line.slice(0, head.length)) + paint(line.slice(head.length)));
      recent.splice(0, recent.length - RECENT_LINES);
      draw();
    },
    print: (text) => {
      update.clear();
      plain.print(text);
      draw();
    },
    pin: (text) => {
      pinned.push(text);
      draw();
    },
    refresh: (view, stats) => {
      table = tableOf(view, stats);
      draw();
    },
    close: () => {
      draw();
      isClosed = true;
      update.done();
    },
  };
}

export function tableOf(view: ClusterView | null, stats: Stats): string {
  const { traffic, tasks } = stats;
  // Nodes that run only tasks receive no requests.
  const onlyTasks = traffic === null && tasks !== null;
  const table = new Table({
    head: ['SLOT', 'NODE', 'TYPE', 'ZONE', 'STATE', onlyTasks ? 'TASKS' : traffic === null ? '' : 'REQUESTS'],
    ...PLAIN_TABLE,
  });
  for (const row of view?.nodes ?? []) {
    const { node } = row;
    const work = onlyTasks ? tasks.held.get(node.instanceId) : stats.requests.get(node.instanceId);
    table.push([
      String(node.slotLaunch?.slot ?? '-'),
      node.instanceId,
      `${node.instanceType}${node.lifecycle === 'on-demand' ? ' on-demand' : ''}`,
      node.zone,
      stateOf(row, stats.nowMs),
      traffic === null && tasks === null ? '' : String(work ?? 0),
    ]);
  }
  const failed = traffic === null || traffic.failed === 0 ? 'none failed' : pc.red(`${traffic.failed} failed`);
  const parts = [
    ...(traffic === null ? [] : [`${countText(traffic.sent, 'request')}, ${failed}`]),
    ...(tasks === null ? [] : [progressText(tasks)]),
  ];
  const time = `${Math.floor((stats.nowMs - stats.startedMs) / 1_000)} s`;
  const headline = stats.boot
    ? `Starting the cluster: ${time}`
    : `After ${time}: ${parts.join('; ') || 'the nodes run'}`;
  return `${table.toString()}\n\n${pc.bold(headline)}\n`;
}

function stateOf(row: NodeRow, nowMs: number): string {
  const { condition, node } = row;
  const { deadlineMs = null, atRisk, agentHangs, isDisconnected } = node.hidden ?? {};
  if (condition === 'ending') return pc.dim('terminating');
  if (deadlineMs !== null) return pc.yellow(`notice, ${seconds(Math.max(0, deadlineMs - nowMs))}`);
  if (agentHangs) return pc.red('agent hangs');
  if (isDisconnected) return pc.red('disconnected');
  if (condition !== 'serving') return condition;
  return atRisk ? pc.yellow('at risk') : pc.green(condition);
}

/**
 * The commands that let another terminal use the emulator. Booted nodes and their emulator have a network of their own,
 * so the commands need a shell in that.
 */
export function exportLines({ environment }: Pick<AwsEmulator, 'environment'>, isBooted: boolean): string[] {
  const lines = Object.entries(environment).map(([name, value]) => `  export ${name}=${value}`);
  if (!isBooted) return lines;
  // A machine on which the user is root may lack sudo. Elsewhere, sudo would take Node.js off the PATH.
  const sudo = process.env.SUDO_USER === undefined ? '' : 'sudo ';
  return [
    "  # Its addresses work only in the rehearsal's own network. Open a shell there:",
    `  ${sudo}nsenter --net=/proc/${process.pid}/ns/net env "PATH=$PATH" bash`,
    '  # Then run the other commands in that shell:',
    ...lines,
  ];
}
