/**
 * Publishes the events of deployments (release/deployment-events.ts). The lifecycle function looks whenever a stack
 * changes the spec, because a deployment can fail and be rolled back between two runs of the reconciler. The reconciler
 * sees all that happens while no stack waits.
 *
 * The state is stored only after its events are out. If a function fails or overwrites a newer state, the next look
 * finds the same events again, and their markers (publish.ts) keep them from being repeated.
 */
import type { CloudError } from '../cloud/calls.ts';
import type { ClusterEvent } from '../cloud/fallback-calls.ts';
import { call, now, type Script } from '../cloud/script.ts';
import { FORMAT } from '../formats.ts';
import { followDeployment, type StackReport, type WatchedDeployment } from '../release/deployment-events.ts';
import type { ReleaseRecord } from '../release/record.ts';
import { isObject, jsonIn } from '../text/json.ts';
import { DAY_MS } from '../units.ts';
import type { ClusterSnapshot } from './action.ts';
import { publishEvents } from './publish.ts';

/** Only the functions may write in this folder. */
const KEY = 'events/deployment';
const MAX_BYTES = 65_536;

export interface WatchResult {
  /** The events that this look has found and published. */
  readonly events: readonly ClusterEvent[];
  readonly error: CloudError | null;
}

export function* watchDeployment(
  { spec, nodes }: ClusterSnapshot,
  record: ReleaseRecord | null,
  stack: StackReport | null,
): Script<WatchResult> {
  const { bucket } = spec;
  const stored = yield* call({ op: 'readObject', bucket, key: KEY, maxBytes: MAX_BYTES });
  if (!stored.ok) return { events: [], error: stored.error };
  const { wallMs } = yield* now();
  const { deployment, events } = followDeployment(deploymentIn(stored.value), { spec, nodes, record, wallMs, stack });
  const error = yield* publishEvents(events, spec);
  if (error !== null) return { events: [], error };
  // The objects of this folder expire, so the day makes sure that this one is written again.
  const body = JSON.stringify({ ...deployment, format: FORMAT.deploymentState, day: Math.floor(wallMs / DAY_MS) });
  const written = body === stored.value ? stored : yield* call({ op: 'putObject', bucket, key: KEY, body });
  return { events, error: written.ok ? null : written.error };
}

/** A damaged object counts as missing, and is then written again. */
function deploymentIn(text: string | null): WatchedDeployment | null {
  const json = jsonIn(text ?? '');
  const isVersion = (one: unknown): boolean =>
    isObject(one) && typeof one.revision === 'string' && isObject(one.version) && Array.isArray(one.version.images);
  const isValid =
    isObject(json) &&
    json.format === FORMAT.deploymentState &&
    isVersion(json) &&
    (json.previous === null || isVersion(json.previous)) &&
    Number.isSafeInteger(json.startedMs);
  return isValid ? (json as unknown as WatchedDeployment) : null;
}
