/** What the tests of other packages need beyond the entry points. No source may import this file. */

export { describedType } from '../src/instance.ts';
export { Nodes } from '../src/nodes.ts';
export { removeTree } from '../src/scratch.ts';
export { startServices } from '../src/services.ts';
export { freeGossipPort, parametersOf } from '../src/spec.ts';
