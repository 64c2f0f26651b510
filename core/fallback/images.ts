/** Notices that a registry has lost an image while nodes still run it, so that an operator can act before one is lost. */

import { callAll, type Script } from '../cloud/script.ts';
import { pinEntries, pinnedImages } from '../release/pins.ts';
import type { ProvenVersion } from '../release/record.ts';
import { imagesOf } from '../spec/images.ts';
import type { Spec } from '../spec/spec.ts';

/**
 * Returns the names of the workloads whose image is missing, by its tag or by the digest that has passed the trial. A
 * registry without a clear answer does not count, but a node that has run a substitute does.
 */
export function* findMissingImages(spec: Spec, proven: ProvenVersion | null): Script<readonly string[]> {
  const used = [...imagesOf(spec), ...(proven === null ? [] : pinnedImages(proven))].filter(
    ({ hasLogin }) => !hasLogin,
  );
  const images = [...new Set(used.map(({ image }) => image))];
  const responses =
    images.length === 0 ? [] : yield* callAll(images.map((image) => ({ op: 'hasImage', image }) as const));
  const missing = responses.flatMap(({ call, outcome }) => (outcome.ok && !outcome.value ? call.image : []));
  const affected = [...used.filter(({ image }) => missing.includes(image)), ...pinEntries(proven?.substitutes)];
  return [...new Set(affected.map(({ name }) => name))];
}
