/** What the tests of other packages need beyond the entry points. No source may import this file. */

export { getExperiment, hasFailed } from '../src/drill/fis.ts';
export { type CountedRequests, countsIn } from '../src/drill/metrics.ts';
export { NODE_PACKAGES } from '../src/verify/agent-start.ts';
export { nodeStatements } from '../src/verify/node-statements.ts';
export { SHUTDOWN, templateFor } from '../src/verify/template.ts';
