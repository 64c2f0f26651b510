/**
 * Synthesizes a user's CDK app, and finds the clusters in it. It also has the names of the default rehearsal's stack.
 */

export { ALL_ZONES, CLUSTER, STACK, subnetOf, TYPES } from '../src/pools.ts';
export { synthesize, synthesizeWithProgress } from '../src/stack/app.ts';
export { matcherOf, type StackFile, type StackSource, stackOfAssembly, stacksIn } from '../src/stack/assembly.ts';
export { type ClusterSketch, placesOf } from '../src/stack/places.ts';
