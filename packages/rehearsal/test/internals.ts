/** What the tests of other packages need beyond the entry points. No source may import this file. */

export { openBoot } from '../src/boot/network.ts';
export { BOOTED_SHUTDOWN_MS, type BootSettings, planOfBoot } from '../src/boot/node.ts';
export { evaluateRehearsal } from '../src/checks/checks.ts';
export { LlmEngine, MODEL } from '../src/llm/engine.ts';
export { LlamaEngine } from '../src/llm/llama.ts';
export { NODE_MACHINE, planFromUserData } from '../src/node/boot.ts';
export { readUserData } from '../src/node/user-data.ts';
export type { HeldOpen } from '../src/report/session.ts';
export { type RunEnd, run } from '../src/run.ts';
export { findEngine } from '../src/service/docker.ts';
export { readSettings } from '../src/settings.ts';
export { pythonDifference, specTimes, stubFor } from '../src/stack/adapt-spec.ts';
export type { FoundStack } from '../src/stack/assembly.ts';
export { withoutWait } from '../src/stack/change.ts';
export { requiredResources, templateHooks } from '../src/stack/hooks.ts';
export { remainingResources } from '../src/stack/inventory.ts';
export { answerTo } from '../src/stack/lookups.ts';
export { ACCOUNT_ID } from '../src/stack/places.ts';
export { DeployedStacks } from '../src/stack/stacks.ts';
export { clientConfig, offerTypesOfUp } from '../src/stage.ts';
export { timings } from '../src/timings.ts';
export { incidentCard } from '../src/ui/incident-card.ts';
