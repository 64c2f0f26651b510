/** Restores a larger size from `synkti scale` after a deployment has overwritten the spec: see spec/size-override.ts. */
import type { CloudResult } from '../cloud/calls.ts';
import { type RetryOptions, withRetries } from '../cloud/retry.ts';
import { call, now, pause, type Script } from '../cloud/script.ts';
import { success } from '../result.ts';
import { parseSpec } from '../spec/parse.ts';
import { keptSize } from '../spec/size-override.ts';
import { type Spec, ssmJson } from '../spec/spec.ts';
import { SECOND_MS } from '../units.ts';
import { isDeploying } from './proof-wait.ts';

/** SSM can return the earlier value for a while after a write. */
const STALE_READS = 3;
const STALE_PAUSE_MS = 3 * SECOND_MS;

/** Returns an empty text, or a sentence for the deployment's result if AWS has kept the function from its work. */
export function* keepLargerSize(parameter: string, stackId: string, options: RetryOptions): Script<string> {
  const result = yield* withRetries(() => writeKeptSize(parameter, stackId), options);
  return result.ok ? '' : `If "synkti scale" had set a larger size, set it again (${result.error.code}).`;
}

function* writeKeptSize(parameter: string, stackId: string): Script<CloudResult<null>> {
  let current = yield* readSpec(parameter);
  // No deployment writes `appSize`, so such a spec is either outdated or has its size already.
  for (let reads = 0; reads < STALE_READS && current.ok && current.value?.spec.appSize; reads++) {
    yield* pause(STALE_PAUSE_MS);
    current = yield* readSpec(parameter);
  }
  if (!current.ok) return current;
  if (current.value === null) return success(null);
  const { spec, text, version } = current.value;
  // The spec of a failed deployment lacks the note if it has changed the app's size. So a rollback looks before it.
  for (let back = 1; back <= 2 && back < version; back++) {
    const earlier = yield* readSpec(`${parameter}:${version - back}`);
    if (!earlier.ok) return earlier;
    if (earlier.value?.spec.appSize === undefined) continue;
    const kept = keptSize(earlier.value.spec, spec, (yield* now()).wallMs);
    if (kept === null || (back === 2 && (yield* isDeploying(stackId)) !== false)) break;
    const next = ssmJson({ ...JSON.parse(text), ...kept, version: version + 1 });
    return yield* call({ op: 'writeSpecParameter', parameter, text: next });
  }
  return success(null);
}

/** The value is null if that version of the parameter is gone, or has no valid spec. */
function* readSpec(parameter: string): Script<CloudResult<{ spec: Spec; text: string; version: number } | null>> {
  const stored = yield* call({ op: 'readSpecParameter', parameter });
  if (!stored.ok) return stored.error.kind === 'not-found' ? success(null) : stored;
  const parsed = parseSpec(stored.value.text);
  return success(parsed.ok ? { ...stored.value, spec: parsed.value } : null);
}
