/** Reads the output of tasks and workloads from running nodes with SSM, in chunks. */
import type { WorkloadSpec } from '@synkti/core/spec/spec';
import { KEPT_LOG_BYTES } from '@synkti/core/tasks/queue/reports/live-log';
import type { TaskWork } from '@synkti/core/tasks/queue/task';
import type { Session } from '../account/session.ts';
import { runOnNode, shellCommand } from './run-command.ts';

/** SSM returns at most 24,000 characters, and base64 needs four characters for three bytes. */
export const CHUNK_BYTES = 16_000;
const READ_MS = 60_000;

interface Chunk {
  readonly bytes: Buffer;
  /** Position after these bytes. */
  readonly nextByte: number;
  /** The output already has more bytes. */
  readonly more: boolean;
}

type ChunkRead =
  | { readonly type: 'read'; readonly chunk: Chunk }
  /** The log does not exist on the node yet, or no longer. */
  | { readonly type: 'absent' }
  | { readonly type: 'failed'; readonly why: string };

/** A log on a node: a file in the agent's state folder, or the output of a container. */
type LogSource =
  { readonly type: 'file'; readonly path: string } | { readonly type: 'container'; readonly name: string };

/** @param task `id.run` */
export const taskLog = (task: string, fencingToken: number, kind: TaskWork['kind']): LogSource =>
  kind === 'container'
    ? { type: 'container', name: `synkti-task-${task}.${fencingToken}` }
    : { type: 'file', path: `tasks/${task}.${fencingToken}/task.log` };

export const workloadLog = ({ name, kind }: Pick<WorkloadSpec, 'name' | 'kind'>): LogSource =>
  kind === 'container' ? { type: 'container', name: `synkti-${name}` } : { type: 'file', path: `logs/${name}.log` };

/** @param fromByte position of the first byte. Null: start with the last {@link CHUNK_BYTES} bytes */
export async function readChunk(
  session: Session,
  instanceId: string,
  source: LogSource,
  fromByte: number | null,
  signal: AbortSignal,
): Promise<ChunkRead> {
  const end = await runOnNode(session, instanceId, shellCommand(chunkLine(source, fromByte), READ_MS), signal);
  if (end.type === 'left') return { type: 'absent' };
  if (end.type === 'failed') return { type: 'failed', why: end.why };
  return end.exitCode === 0 ? { type: 'read', chunk: parseChunk(end.stdout) } : { type: 'absent' };
}

/**
 * The first line of the output has the size of the log and the position. If the log is shorter than the position, the
 * agent has emptied it, because its size is limited.
 */
export function chunkLine(source: LogSource, fromByte: number | null): string {
  // A task's log can be very long, so a file is not read from its start. The node frees the old part of such a file.
  const isFile = source.type === 'file';
  const path = isFile ? `"\${SYNKTI_STATE_DIR:-/var/lib/synkti}/${source.path}"` : '';
  return [
    // Nodes of a rehearsal share an engine.
    `host=\${SYNKTI_DOCKER_SOCKET:+--host unix://$SYNKTI_DOCKER_SOCKET}`,
    `owner=$(echo "\${SYNKTI_CONTAINER_OWNER:+.$SYNKTI_CONTAINER_OWNER}" | tr / .)`,
    isFile ? `log() { "$@" <${path}; } 2>/dev/null` : `log() { docker $host logs ${source.name}$owner 2>&1 | "$@"; }`,
    `exists() { ${isFile ? `[ -r ${path} ]` : `docker $host logs ${source.name}$owner >/dev/null 2>&1`}; }`,
    'exists || exit 1',
    'size=$(log wc -c)',
    `from=${fromByte ?? `$((size - ${CHUNK_BYTES}))`}`,
    `if [ "$from" -lt 0 ] || [ "$from" -gt "$size" ]; then from=0; fi`,
    `if [ $((size - from)) -gt ${KEPT_LOG_BYTES} ]; then from=$((size - ${CHUNK_BYTES})); fi`,
    'echo $size $from',
    `log tail -c +$((from + 1)) | head -c ${CHUNK_BYTES} | base64`,
    // If the container was removed meanwhile, Docker's complaint would pass for the program's output.
    'exists || exit 1',
  ].join('\n');
}

export function parseChunk(text: string): Chunk {
  const cut = text.indexOf('\n');
  const [size = 0, from = 0] = text.slice(0, cut).trim().split(/\s+/).map(Number);
  const bytes = Buffer.from(text.slice(cut), 'base64');
  return { bytes, nextByte: from + bytes.length, more: from + bytes.length < size };
}
