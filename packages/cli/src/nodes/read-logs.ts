/**
 * Reads logs of agents and workloads: from running nodes through SSM, and the final logs of terminated nodes from S3.
 */
import { GetObjectCommand } from '@aws-sdk/client-s3';
import { inParallel } from '@synkti/aws/parallel';
import { pause } from '@synkti/aws/pause';
import { listPage } from '@synkti/aws/s3';
import { openCluster } from '@synkti/client';
import {
  journalLine,
  pickNode,
  pickNodes,
  readChunk,
  readJournal,
  runOnNode,
  shellCommand,
  workloadLog,
} from '@synkti/client/change';
import type { ClusterView, NodeRow } from '@synkti/client/view';
import { workloadLogKey } from '@synkti/core/node/port';
import type { Spec, WorkloadSpec } from '@synkti/core/spec/spec';
import { TASK_ID, TASK_KEY } from '@synkti/core/tasks/queue/fields';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import type { ClusterFlags } from '../flags.ts';
import { type CommandSession, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { writeError, writeOut } from '../terminal.ts';
import { prefixOf } from './run-exec.ts';

interface LogsSettings {
  readonly nodes: readonly string[];
  /** Name of the workload whose output is shown. True: the only one. Null: show the agent log. */
  readonly workload: string | true | null;
  readonly follow: boolean;
  /** Null: no limit. */
  readonly sinceMs: number | null;
  readonly lines: number;
  readonly atOnce: number;
  readonly intervalMs: number;
}

/** A node whose log is shown. */
interface Source {
  readonly prefix: string;
  readonly instanceId: string;
  /** Journal position of the last line that was read. Null: none yet. */
  cursor: string | null;
  /** Position in the output of the workload. */
  byte: number | null;
  /** The start of a line that is not complete yet. */
  open: string;
}

interface Reading {
  readonly settings: LogsSettings;
  readonly session: CommandSession;
  readonly signal: AbortSignal;
  /** Null: read the agent log. */
  readonly workload: Workload | null;
}

type Workload = Pick<WorkloadSpec, 'name' | 'kind'>;

const MAX_FOLLOWED = 10;
const ASK_MS = 60_000;
const MAX_FINAL_LOGS = 5;

/** @returns the exit code */
export const logs = (settings: LogsSettings, flags: ClusterFlags): Promise<number> =>
  stoppable((signal) => withSession(flags, (session) => run(settings, flags, session, signal)));

async function run(
  settings: LogsSettings,
  flags: ClusterFlags,
  session: CommandSession,
  signal: AbortSignal,
): Promise<number> {
  const cluster = await openCluster(flags, session);
  const { name, spec } = cluster;
  const workload = settings.workload === null ? null : pickWorkload(spec, settings.workload);
  const reading: Reading = { settings, session, signal, workload };
  const view = await cluster.readView();
  const rows: NodeRow[] = [];
  const cutoff = settings.sinceMs === null ? null : Date.now() - settings.sinceMs;
  let finalLogs = 0;
  for (const node of settings.nodes) {
    const live = view.nodes.some((row) => row.node.instanceId === node && row.condition !== 'ending');
    // A complete ID of a node that no longer runs may have a final log.
    const texts = !live && /^i-[0-9a-f]{17}$/.test(node) ? await readFinalLogs(reading, spec, node) : [];
    for (const text of texts) print(reading, { prefix: `- ${node}`, instanceId: node }, newest(text, settings), cutoff);
    finalLogs += texts.length;
    if (texts.length === 0) rows.push(pickLogger(node, view));
  }
  if (settings.nodes.length === 0) rows.push(...pickNodes([], view));
  if (rows.length === 0) {
    if (finalLogs === 0) writeError(`Cluster "${name}" has no running node.\n`);
    return finalLogs > 0 ? 0 : 1;
  }
  if (settings.follow && rows.length > MAX_FOLLOWED) {
    throw new UserError(
      `Cannot follow ${rows.length} nodes. Name at most ${MAX_FOLLOWED}, for example:\n  synkti logs 0 1 --follow`,
    );
  }
  const sources = rows.map(
    (row): Source => ({ prefix: prefixOf(row), instanceId: row.node.instanceId, cursor: null, byte: null, open: '' }),
  );
  let well = await readSources(reading, sources, cutoff);
  while (settings.follow && !signal.aborted) {
    await pause(settings.intervalMs, signal);
    if (!signal.aborted) well = await readSources(reading, sources, null);
  }
  if (signal.aborted) return 130;
  return well ? 0 : 1;
}

const newest = (text: string, { lines }: LogsSettings): string[] =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .slice(-lines);

/** @throws UserError that explains how to read the log of a terminated node or of a task. Exported for its tests. */
export function pickLogger(text: string, view: ClusterView): NodeRow {
  try {
    return pickNode(text, view);
  } catch (error) {
    if (!(error instanceof UserError)) throw error;
    if (!/^i-[0-9a-f]{2,17}$/.test(text)) {
      const mayBeTask = (TASK_ID.test(text) || TASK_KEY.test(text)) && !/^\d+$/.test(text);
      if (!mayBeTask || !view.spec.workloads.some(({ kind }) => kind === 'tasks')) throw error;
      const what = `${text} is not a node of cluster "${view.spec.cluster}".`;
      throw new UserError(`${what}\nFor the log of a task, run:\n  synkti tasks logs ${text}`, { cause: error });
    }
    const hint =
      text.length === 19
        ? 'It has no final log, or the bucket has already deleted it.'
        : 'For a terminated node, use the complete ID. To find it, run:\n  synkti incidents';
    throw new UserError(`${error.message}\n${hint}`, { cause: error });
  }
}

/** Reads each node once. Returns true if all nodes answered. */
async function readSources(reading: Reading, sources: readonly Source[], cutoff: number | null): Promise<boolean> {
  const { session, settings, signal, workload } = reading;
  const answers = await inParallel(
    sources,
    async (source) => {
      if (signal.aborted) return true;
      const problem = await (workload === null
        ? readAgent(reading, source, cutoff)
        : readWorkload(reading, source, workload));
      if (problem !== null) {
        writeError(`${source.prefix} | ${session.colors.red(printable(problem.slice(0, 400)))}\n`);
      }
      return problem === null;
    },
    { atOnce: settings.atOnce },
  );
  return answers.every((well) => well);
}

/** Prints the new lines of the agent. Returns why the node did not answer, or null. */
async function readAgent(reading: Reading, source: Source, cutoff: number | null): Promise<string | null> {
  const { session, settings, signal } = reading;
  const line = journalLine(source.cursor, settings, cutoff);
  const end = await runOnNode(session, source.instanceId, shellCommand(line, ASK_MS), signal);
  if (end.type === 'left') return null;
  if (end.type === 'failed') return end.why;
  // Without any entry since the given time, journalctl prints nothing and ends with 1.
  if (end.exitCode !== 0 && end.stderr.trim() !== '') {
    return `journalctl ended with ${end.exitCode}: ${end.stderr.trim()}`;
  }
  const { lines, cursor } = readJournal(end.stdout);
  source.cursor = cursor ?? source.cursor;
  print(reading, source, lines, cutoff);
  return null;
}

/** Prints the new output of the workload. Returns why the node did not answer, or null. */
async function readWorkload(reading: Reading, source: Source, workload: Workload): Promise<string | null> {
  const { session, settings, signal } = reading;
  const isFirst = source.byte === null;
  for (let more = true; more && !signal.aborted;) {
    const read = await readChunk(session, source.instanceId, workloadLog(workload), source.byte, signal);
    if (read.type === 'failed') return read.why;
    if (read.type === 'absent') return null;
    source.byte = read.chunk.nextByte;
    more = read.chunk.more;
    const lines = (source.open + read.chunk.bytes.toString('utf8')).split('\n');
    source.open = settings.follow ? (lines.pop() ?? '') : '';
    print(reading, source, isFirst ? newest(lines.join('\n'), settings) : lines, null);
  }
  return null;
}

/** @throws UserError if the spec has no such workload, or several */
export function pickWorkload(
  { workloads, cluster }: Pick<Spec, 'workloads' | 'cluster'>,
  name: string | true,
): Workload {
  const services = workloads.filter(({ kind }) => kind !== 'tasks');
  const withSidecars = services.flatMap((one): Workload[] => [
    one,
    ...(one.kind === 'container' ? (one.sidecars ?? []) : []).map((sidecar) => ({
      name: `${one.name}.${sidecar.name}`,
      kind: one.kind,
    })),
  ]);
  const found = name === true ? services : withSidecars.filter((one) => one.name === name);
  const [only] = found;
  if (only !== undefined && found.length === 1) return only;
  if (services.length === 0) {
    throw new UserError(
      `Cluster "${cluster}" runs only tasks. To show the output of a task, run:\n  synkti tasks logs ID`,
    );
  }
  const names = withSidecars.map((one) => one.name).join(', ');
  throw new UserError(
    name === true
      ? `Cluster "${cluster}" has several workloads. Add one of these names to --workload: ${names}.`
      : `Cluster "${cluster}" has no workload "${name.slice(0, 60)}". Its workloads: ${names}.`,
  );
}

function print(
  { session, workload }: Reading,
  { prefix, instanceId }: Pick<Source, 'prefix' | 'instanceId'>,
  lines: readonly string[],
  cutoff: number | null,
): void {
  const shown = lines.filter((line) => line !== '' && (cutoff === null || !isOlder(line, cutoff)));
  for (const line of shown) {
    if (session.json) {
      const fields = { instanceId, workload: workload?.name, text: line };
      writeOut(`${workload === null ? jsonLine(line, instanceId) : JSON.stringify(fields)}\n`);
    } else {
      writeOut(`${session.colors.dim(`${prefix} |`)} ${workload === null ? readable(line) : printable(line)}\n`);
    }
  }
}

function isOlder(line: string, cutoff: number): boolean {
  const time = /"time":"([^"]+)"/.exec(line)?.[1];
  return time !== undefined && Date.parse(time) < cutoff;
}

/** Formats an agent's log line for people. In other lines, it only replaces control characters. */
export function readable(line: string): string {
  const value = objectIn(line);
  if (value === null || typeof value.time !== 'string' || typeof value.code !== 'string') return printable(line);
  const { time, level, code, node: _node, ...rest } = value;
  // The prefix already shows the node's own slot. For other nodes, show slot and generation.
  const fields = Object.entries(rest).filter(
    ([key, one]) => one !== null && (rest.member !== undefined || (key !== 'slot' && key !== 'generation')),
  );
  const shown = fields.map(([key, one]) => `${key}=${typeof one === 'string' ? one : JSON.stringify(one)}`);
  return printable([time.slice(11, 23), String(level).padEnd(5), code, ...shown].join(' '));
}

/** Agents write JSON lines. This puts any other text into a field. */
export function jsonLine(line: string, instanceId: string): string {
  return JSON.stringify({ instanceId, ...(objectIn(line) ?? { text: line }) });
}

function objectIn(line: string): Record<string, unknown> | null {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null && !Array.isArray(value)
      ? (value as Record<string, unknown>)
      : null;
  } catch {
    return null;
  }
}

/** The newest log is last. A node whose drain was shortened may have written two. */
async function readFinalLogs(
  { session, workload }: Reading,
  { bucket }: Spec,
  instanceId: string,
): Promise<readonly string[]> {
  const s3 = await session.client('s3');
  const { objects } = await listPage(s3, {
    Bucket: bucket,
    Prefix: workload === null ? `final-logs/${instanceId}` : workloadLogKey(instanceId, workload.name),
    MaxKeys: MAX_FINAL_LOGS,
  });
  return inParallel(objects, async ({ key: Key }) => {
    const { Body } = await s3.send(new GetObjectCommand({ Bucket: bucket, Key }));
    return (await Body?.transformToString()) ?? '';
  });
}
