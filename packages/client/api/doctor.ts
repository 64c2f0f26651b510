/**
 * Checks an account or a cluster. `gather` and `gatherAccount` read the facts, and `examine` and `examineAccount` judge
 * them.
 */

export { BOOTSTRAP_CHECK, examineAccount, UNCHECKED_DRY_RUN } from '../src/doctor/account-checks.ts';
export { quotaGroup, quotaOf } from '../src/doctor/capacity-checks.ts';
export type { Finding, Level } from '../src/doctor/check.ts';
export { examine } from '../src/doctor/checks.ts';
export { DEFAULT_IMAGE, tryLaunch } from '../src/doctor/dry-run.ts';
export { allowsNoNode, checkPlan } from '../src/doctor/free-plan-check.ts';
export {
  gather,
  type Identity,
  readContainerImages,
  readIdentity,
  readImage,
  readTemplate,
} from '../src/doctor/gather.ts';
export {
  gatherAccount,
  type PlannedCluster,
  type PlannedNetwork,
  type PlannedStack,
  readOfferedTypes,
} from '../src/doctor/gather-account.ts';
export { readQuotas } from '../src/doctor/gather-quotas.ts';
