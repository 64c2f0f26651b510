/** Checks that the calls of Python's Executor can run on a cluster, and finds those of an earlier program. */

export { type EarlierBatch, readEarlierWork } from '../src/calls/earlier-work.ts';
export { callsAtOnce, refuseOtherPython } from '../src/calls/fit.ts';
export { HASH_SEED, hasHashSeed, withHashSeed } from '../src/calls/hash-seed.ts';
