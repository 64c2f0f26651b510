/** Judges a `Timeline` of interruptions, in the same way for a rehearsal and for a drill. Start with `evaluate`. */

export { clusterChecks, seconds, who, withinText } from '../src/checks/checks.ts';
export { type CutResponse, exitsOf, failuresByCause, isCut } from '../src/checks/failures.ts';
export {
  type Evidence,
  endOf,
  firstOf,
  incidentsOf,
  isHealthyAt,
  type Loss,
  type Story,
  slotsAt,
  stories,
  subjectOf,
} from '../src/checks/incidents.ts';
export { NO_ADDRESS_FIX, noAddressText, subnetsWithoutAddress } from '../src/checks/public-addresses.ts';
export { checkLines, evaluate, evidenceOf, type Report, summaryText } from '../src/checks/report.ts';
export { type Check, type CheckResult, checksOf, type Finding, resultOf } from '../src/checks/results.ts';
export {
  type DeniedCall,
  type FailedRequest,
  type Leftovers,
  type Limits,
  MAX_FAILURES,
  type NodeInfo,
  type StackChange,
  type TargetState,
  type Timeline,
  type TimelineEvent,
  type Traffic,
} from '../src/checks/timeline.ts';
