/** What the tests of other packages need beyond the entry points. No source may import this file. */

export { readEndpoint, readRegion } from '../src/account/session.ts';
export { userS3Options } from '../src/account/user-client.ts';
export { REMEDIES, type Remedy } from '../src/advice/remedies.ts';
export { CHUNK_BYTES, chunkLine, parseChunk } from '../src/change/live-log.ts';
export { endOf } from '../src/change/run-command.ts';
export { edited } from '../src/cluster/change-spec.ts';
export { filesIn } from '../src/doctor/gather.ts';
export { permissionChecksOf } from '../src/doctor/gather-iam.ts';
export { incidentOf } from '../src/incidents/incident.ts';
export { parseLaunchRecord } from '../src/incidents/record.ts';
export { openLocal, reasonToRestart } from '../src/local/connect.ts';
export { explainLocally } from '../src/local/ended.ts';
export { nextPollMs } from '../src/stacks/poll.ts';
export { existingResources } from '../src/stacks/read.ts';
export { IDLE_USD_PER_MONTH, maxPriceWithinLimits, rootVolumeOf } from '../src/up/cost.ts';
export { chooseTypes, GPU_MODELS } from '../src/up/instance-types.ts';
export { LIST_RULES } from '../src/up/team-settings.ts';
export { queriesOf } from '../src/view/balancer-metrics.ts';
export { describeTargetsWithChecks } from '../src/view/failed-checks.ts';
export { readAnswers } from '../src/view/read.ts';
