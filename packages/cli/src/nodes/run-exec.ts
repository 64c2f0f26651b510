/** Runs a command on several nodes in parallel. It prints the output of each node when the command ends there. */

import { AwsFailure } from '@synkti/aws/explain';
import { inParallel } from '@synkti/aws/parallel';
import { openCluster, type Session } from '@synkti/client';
import { type CommandEnd, type NodeCommand, nodeText, pickNodes, runOnNode, shellCommand } from '@synkti/client/change';
import { wrap } from '@synkti/client/terminal';
import type { NodeRow } from '@synkti/client/view';
import { countText } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import type { ClusterFlags } from '../flags.ts';
import { type CommandSession, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { terminalWidth } from '../table.ts';
import { writeError, writeOut } from '../terminal.ts';

interface ExecSettings {
  readonly words: readonly string[];
  readonly nodes: readonly string[];
  readonly atOnce: number;
  readonly timeoutMs: number;
}

interface Ran {
  readonly row: NodeRow;
  readonly end: CommandEnd;
  /** The credentials or permissions do not suffice. */
  readonly isRefused?: boolean;
}

/** @returns the exit code */
export async function exec(settings: ExecSettings, flags: ClusterFlags): Promise<number> {
  return stoppable((signal) => withSession(flags, (session) => run(settings, flags, session, signal)));
}

async function run(
  settings: ExecSettings,
  flags: ClusterFlags,
  session: CommandSession,
  signal: AbortSignal,
): Promise<number> {
  const cluster = await openCluster(flags, session);
  const { name } = cluster;
  const view = await cluster.readView();
  const rows = pickNodes(settings.nodes, view);
  const line = shellLine(settings.words);
  if (rows.length === 0) writeError(`Cluster "${name}" has no running node.\n`);
  const ran = await inParallel(
    rows,
    async (row): Promise<Ran> => {
      const one = await runOn(session, row, shellCommand(line, settings.timeoutMs), signal);
      if (!session.json) show(session, one);
      return one;
    },
    { atOnce: settings.atOnce },
  );
  const failed = ran.filter(({ end }) => !isWell(end));
  if (session.json) {
    writeOut(`${JSON.stringify(execJson(name, line, ran), null, 2)}\n`);
  } else if (signal.aborted) writeError(`${session.suggest(interruptedText(ran))}\n`);
  else if (failed.length > 0) {
    const names = failed.slice(0, 8).map(({ row }) => nodeText(row));
    const more = failed.length - names.length;
    const summary = `The command failed on ${failed.length} of ${countText(ran.length, 'node')}: ${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}.`;
    writeError(`${wrap(summary, terminalWidth()).join('\n')}\n`);
  }
  if (signal.aborted) return 130;
  if (ran.some(({ isRefused }) => isRefused)) return 2;
  return failed.length === 0 && rows.length > 0 ? 0 : 1;
}

/** Reports an error of AWS as the result of the node, so that the results of the other nodes are kept. */
export async function runOn(session: Session, row: NodeRow, command: NodeCommand, signal: AbortSignal): Promise<Ran> {
  if (signal.aborted) return { row, end: { type: 'left', commandId: null } };
  try {
    return { row, end: await runOnNode(session, row.node.instanceId, command, signal) };
  } catch (error) {
    const failure = session.explain(error);
    const isRefused = failure instanceof UserError;
    if (!isRefused && !(failure instanceof AwsFailure)) throw failure;
    return { row, end: { type: 'failed', why: failure.message }, isRefused };
  }
}

const isWell = (end: CommandEnd): boolean => end.type === 'ended' && end.exitCode === 0;

/** Passes a single argument to the shell, and quotes several arguments as one command. */
export const shellLine = (words: readonly string[]): string =>
  words.length === 1 ? (words[0] ?? '') : words.map(shellWord).join(' ');

/** For example `3 i-0123...`. */
export const prefixOf = ({ node }: NodeRow): string =>
  `${node.slotLaunch === null ? '-' : String(node.slotLaunch.slot)} ${node.instanceId}`;

function show(session: CommandSession, { row, end }: Ran): void {
  const { colors } = session;
  const prefix = `${colors.dim(`${prefixOf(row)} |`)} `;
  const lines = (text: string): string =>
    text === ''
      ? ''
      : text
          .replace(/\n$/, '')
          .split('\n')
          .map((line) => `${prefix}${line}\n`)
          .join('');
  switch (end.type) {
    case 'ended': {
      writeOut(lines(printable(end.stdout)));
      writeError(lines(printable(end.stderr)));
      const { exitCode, cut } = end;
      if (cut) writeError(lines(colors.yellow('(output truncated by SSM)')));
      if (exitCode !== 0) writeError(lines(colors.red(`exit code ${exitCode}`)));
      else if (end.stdout === '' && end.stderr === '') writeOut(lines(colors.dim('(no output)')));
      return;
    }
    case 'failed':
      writeError(lines(colors.red(printable(end.why))));
      return;
    case 'left':
      return;
  }
}

/** Reports the completed nodes after Ctrl-C, and how to continue. Exported for its tests. */
export function interruptedText(ran: readonly Ran[]): string {
  const ended = ran.filter(({ end }) => end.type !== 'left').length;
  const running = ran.flatMap(({ row, end }) => (end.type === 'left' && end.commandId !== null ? [{ row, end }] : []));
  const fresh = ran.filter(({ end }) => end.type === 'left' && end.commandId === null);
  const parts = [`Canceled. The command ended on ${ended} of ${countText(ran.length, 'node')}.`];
  for (const { row, end } of running.slice(0, 5)) {
    parts.push(
      `It may still run on ${nodeText(row)}. To cancel it:\n  aws ssm cancel-command --command-id ${end.commandId}`,
    );
  }
  if (fresh.length > 0) {
    const named = fresh.slice(0, 20).map(({ row }) => row.node.instanceId);
    const more = fresh.length - named.length;
    parts.push(
      `To run it on ${more > 0 ? `the first ${named.length} of ` : ''}the other nodes:\n  synkti exec ${named.join(' ')} -- ...`,
    );
  }
  return parts.join('\n');
}

function execJson(cluster: string, command: string, ran: readonly Ran[]): object {
  return {
    format: 1,
    cluster,
    command,
    nodes: ran.map(({ row, end }) => ({
      instanceId: row.node.instanceId,
      slot: row.node.slotLaunch?.slot ?? null,
      ...(end.type === 'ended'
        ? { exitCode: end.exitCode, stdout: end.stdout, stderr: end.stderr, cut: end.cut, problem: null }
        : {
            exitCode: null,
            stdout: '',
            stderr: '',
            cut: false,
            problem: end.type === 'failed' ? end.why : `Canceled: ${end.commandId ?? 'not started'}.`,
          }),
    })),
  };
}
