/**
 * The state of a cluster, and what follows from it: its issues, its rollout, and why a task waits. Start with
 * `ClusterView`.
 */

export { cacheHits } from '../src/view/affinity.ts';
export {
  type Answers,
  groupName,
  type HiddenState,
  type OpsNode,
  poolName,
  REPORTS,
  type ReportHead,
  targetGroupsOf,
  type Unseen,
} from '../src/view/answers.ts';
export {
  type BalancedGroup,
  balancedGroupsOf,
  pairsOf,
  readBalancers,
  readMetrics,
} from '../src/view/balancer-metrics.ts';
export { viewOf } from '../src/view/build.ts';
export { contextNotes } from '../src/view/context-notes.ts';
export { type Diagnosis, diagnose, diagnosisText } from '../src/view/diagnosis.ts';
export { failedCheckText, statusIn } from '../src/view/failed-checks.ts';
export { withFailedRequests } from '../src/view/failed-requests.ts';
export { untriedImageIssue } from '../src/view/pin-issues.ts';
export { opsNode, optional, readNodes, readSlotRecords } from '../src/view/read.ts';
export { trialLog } from '../src/view/release-issues.ts';
export { rolloutJson, rolloutText } from '../src/view/rollout.ts';
export { type Safety, safe, unsafe } from '../src/view/safety.ts';
export { rejectedNodes, versionLines } from '../src/view/versions.ts';
export {
  type ClusterView,
  healthySlots,
  type Issue,
  isLeaving,
  isReplacement,
  issueOf,
  LEVELS,
  type Level,
  type NodeCondition,
  type NodeRow,
  type PoolRow,
  priceWithVolume,
  type SlotRow,
  servesEarly,
  servesOnTrial,
  type WorkloadRow,
  waitsForTasks,
} from '../src/view/view.ts';
export {
  type SlotFacts,
  type WaitFacts,
  type WaitingTask,
  type WaitReason,
  whyBlocked,
  whyWaiting,
} from '../src/view/wait-reason.ts';
