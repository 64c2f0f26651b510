/** Collects the evidence about a cluster, with only the fields that may leave the account. */

export { zipArchive } from '../src/archive/archive.ts';
export { collectEvidence, type Evidence } from '../src/archive/evidence.ts';
export { masked } from '../src/archive/safe-fields.ts';
