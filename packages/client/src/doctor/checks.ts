/** Runs all checks. Basic requirements come first. */
import { checkPools, checkQuotas, checkScores, checkSubnets } from './capacity-checks.ts';
import type { Finding } from './check.ts';
import { checkPlan } from './free-plan-check.ts';
import type { Facts } from './gather.ts';
import {
  checkContainers,
  checkFiles,
  checkGossip,
  checkImage,
  checkPermissions,
  checkRoles,
  checkTemplate,
} from './machine-checks.ts';
import { checkCaller, checkClock, checkNodes, checkTargetGroups } from './traffic-checks.ts';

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
