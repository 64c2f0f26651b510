/**
 * Gives a service that its schedule or its queue has emptied one node for the time of a deployment. The size record says
 * until when, and each stage of the wait extends that. So the node also leaves if the deployment's function dies.
 */
import type { AnyCall } from '../cloud/fallback-calls.ts';
import { conditionalUpdate, type Decision, now, type Script } from '../cloud/script.ts';
import { resized, sizedSpec, sizeText } from '../scaling/size.ts';
import { withoutPlan } from '../scaling/slot-plan.ts';
import type { Spec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { readSize } from './cluster-snapshot.ts';

/**
 * Returns the spec with its new size, or null if the size record could not be written.
 * @param heldUntilMs undefined to let the node go
 */
export function* holdNode(spec: Spec, heldUntilMs: WallMs | undefined): Script<Spec | null> {
  return yield* conditionalUpdate(function* (): Script<Decision<Spec, AnyCall> | null> {
    const stored = yield* readSize(spec);
    if (!stored.ok) return null;
    const { record, etag } = stored.value;
    const current = sizedSpec(spec, record);
    const { wallMs: atMs } = yield* now();
    const change = { cause: 'deployment', load: null, headroom: 0, from: 0, atMs, by: 'lifecycle' } as const;
    const starts = heldUntilMs !== undefined && current.desired === 0;
    const sized = starts ? { ...withoutPlan(record), ...resized(current, 1, []), change } : record;
    if (sized === null) return { result: current };
    const next = { ...sized, heldUntilMs, revision: (record?.revision ?? 0) + 1, specVersion: spec.version };
    return {
      write: { op: 'writeSize', bucket: spec.bucket, body: sizeText(next), etag },
      result: sizedSpec(spec, next),
    };
  });
}
