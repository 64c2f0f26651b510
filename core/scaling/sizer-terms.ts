/** The terms within which the sizer plans. The deciding node and the reconciler derive them in the same way. */

import type { Resources } from '../hardware/resources.ts';
import type { ReleaseRecord } from '../release/record.ts';
import { provenSpec } from '../release/versions.ts';
import { type Catalog, catalogOf, sizesHolding } from '../sizes/node-sizes.ts';
import { isPaused, type Spec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { slotRange } from './scaler.ts';
import type { SizerView } from './sizer-draft.ts';

export type SizerTerms = Pick<SizerView, 'catalog' | 'slotRange' | 'isPaused'>;

/**
 * Until a deployment has proved itself, launches use the former instance types, so only those are planned. Returns null
 * if the cluster does not scale, or if no size is known.
 * @param uniform stands in for types of unknown size
 */
export function sizerTerms(
  spec: Spec,
  release: ReleaseRecord | null,
  waiting: readonly Resources[],
  wallMs: WallMs,
  uniform: Catalog | null = null,
): SizerTerms | null {
  const newest = catalogOf(spec);
  const proven = catalogOf(provenSpec(spec, release)) ?? newest ?? uniform;
  if (spec.scaling === undefined || proven === null) return null;
  const fitsSome = (catalog: Catalog, need: Resources): boolean => sizesHolding(catalog, need).length > 0;
  // The proof is the rolling update of a node, so a task that waits for a new type needs one node of any size.
  const needsProof =
    newest !== null && newest !== proven && waiting.some((need) => !fitsSome(proven, need) && fitsSome(newest, need));
  const { min, max } = slotRange(spec.scaling, wallMs);
  // Once a slot is planned for such a task, the spec has it, and all nodes know that they differ.
  const isMixed = proven.isMixed || (proven.onDemandSlots > 0 && waiting.some(({ onDemand }) => onDemand));
  return {
    // The node of a trial has one of the new types.
    catalog: { ...proven, isMixed, byType: new Map([...(newest?.byType ?? []), ...proven.byType]) },
    slotRange: { min: Math.min(max, Math.max(min, Number(needsProof))), max },
    isPaused: isPaused(spec.policy, wallMs),
  };
}
