/** What the tests of other packages need beyond the entry points. No source may import this file. */

export { NODE_PACKAGES } from '../src/verify/agent-start.ts';
export {
  clockErrorMs,
  keyBehavior,
  type Launch,
  poolBehavior,
  type TokenObservations,
  tokenBehavior,
} from '../src/verify/decide.ts';
export { nodeStatements } from '../src/verify/node-statements.ts';
export { lastMissMs } from '../src/verify/run/instances.ts';
export { principalOf, SHUTDOWN } from '../src/verify/template.ts';
