/** Runs all checks. Basic requirements come first. */
import { checkPools, checkQuotas, checkScores, checkSubnets } from './capacity-checks.js';
import type { Finding } from './check.js';
import { checkPlan } from './free-plan-check.js';
import type { Facts } from './gather.js';
import {
  checkContainers,
  checkFiles,
  checkGossip,
  checkImage,
  checkPermissions,
  checkRoles,
  checkTemplate,
} from './machine-checks.js';
import { checkCaller, checkClock, checkNodes, checkTargetGroups } from './traffic-checks.js';

const CHECKS: readonly ((facts: Facts) => Finding[])[] = [
  checkCaller,
  checkPlan,
  checkClock,
  checkNodes,
  checkPools,
  checkScores,
  checkQuotas,
  checkSubnets,
  checkRoles,
  checkTemplate,
  checkImage,
  checkFiles,
  checkContainers,
  checkPermissions,
  checkGossip,
  checkTargetGroups,
];

export const examine = (facts: Facts): Finding[] => CHECKS.flatMap((check) => check(facts));
