/** Notices that a registry has lost an image while nodes still run it, so that an operator can act before one is lost. */

import { callAll, type Script } from '../cloud/script.js';
import { imagesOf } from '../spec/images.js';
import type { Spec } from '../spec/spec.js';

/** Returns the names of the workloads whose image is missing. A registry without a clear answer does not count. */
export function* findMissingImages(spec: Spec): Script<readonly string[]> {
  const used = imagesOf(spec).filter(({ hasLogin }) => !hasLogin);
  if (used.length === 0) return [];
  const images = [...new Set(used.map(({ image }) => image))];
  const responses = yield* callAll(images.map((image) => ({ op: 'hasImage', image }) as const));
  const missing = responses.flatMap(({ call, outcome }) => (outcome.ok && !outcome.value ? call.image : []));
  return used.filter(({ image }) => missing.includes(image)).map(({ name }) => name);
}
