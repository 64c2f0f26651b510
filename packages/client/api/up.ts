/** Clusters without an app: their settings, their stack, and the plan of `synkti up`. Start with `planUp`. */

export { BOOTSTRAP_STACK, type Bootstrap, DEFAULT_QUALIFIER } from '../src/up/bootstrap.ts';
export { readCost, type UpCost } from '../src/up/cost.ts';
export { emulateBootstrap, isRehearsal } from '../src/up/emulated-bootstrap.ts';
export { isImageCurrent } from '../src/up/image.ts';
export { ALL_TYPES, largestCpuSize, sizeOf } from '../src/up/instance-types.ts';
export type { Network } from '../src/up/network.ts';
export { adviceWithoutApp, readClusterOrigin, UP_ATTRIBUTE, upAttributes } from '../src/up/origin.ts';
export { planUp, type UpPlan, type UpRequest, upgradeFirstError } from '../src/up/plan.ts';
export { appFiles } from '../src/up/program.ts';
export { checkResources } from '../src/up/resources.ts';
export {
  DEFAULT_NAME,
  DEFAULTS,
  idleTimeoutText,
  listText,
  MAX_NODES,
  NODE_PYTHONS,
  namedSettings,
  type SettingFlags,
  type UpSettings,
  upCommand,
} from '../src/up/settings.ts';
export {
  clusterNames,
  findKeptBucket,
  isDeployed,
  METADATA_KEY,
  readOpenTasks,
  recordOf,
  requireUpStack,
  storedForm,
  type UpRecord,
  type UpStack,
} from '../src/up/stack.ts';
export {
  bucketsOf,
  hasTaskRole,
  LIST_NAMES,
  type ListName,
  NO_TEAM_SETTINGS,
  refuseSpacedList,
  splitTag,
} from '../src/up/team-settings.ts';
export { checkVolumeKey } from '../src/up/volume-key.ts';
