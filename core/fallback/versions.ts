/** Selects the version that a function launches: see release/versions.ts. Functions only read the release record. */
import { formerVersion, releaseIn } from '../release/record.js';
import { isFormerUnbootable, newestSpec, provenSpec } from '../release/versions.js';
import { findNodes, inSlot } from '../slots/nodes.js';
import type { Spec } from '../spec/spec.js';
import { call, type Script } from './script.js';

/** An empty slot is worse than a version without a proof, so the function launches the newest one after these reads. */
const MAX_READS = 3;

export interface LaunchSpecs {
  readonly ofSlot: (slot: number) => Spec;
  /** For a launch that EC2 rejects with the former version; null: there is no former version. */
  readonly newest: Spec | null;
}

export function* readLaunchSpecs(spec: Spec): Script<LaunchSpecs> {
  const read = { op: 'readRelease', bucket: spec.bucket } as const;
  let outcome = yield* call(read);
  for (let reads = 1; !outcome.ok && reads < MAX_READS; reads++) outcome = yield* call(read);
  const record = outcome.ok ? releaseIn(outcome.value) : null;
  if (formerVersion(spec, record) === null) return { ofSlot: () => spec, newest: null };
  const [proven, newest] = [provenSpec(spec, record), newestSpec(spec, record)];
  const found = yield* call(findNodes(spec));
  return { ofSlot: (slot) => (found.ok && isFormerUnbootable(inSlot(slot, found.value)) ? newest : proven), newest };
}
