/** Checks the target groups, the caller, the clock, and the nodes. */

import { AVOID_MS } from '@synkti/core/scaling/refused-sizes';
import { describeRefusedSize, refusalSummary } from '@synkti/core/slots/refusal';
import type { RefusedSize } from '@synkti/core/spec/obstacles';
import { countText, elapsedText } from '@synkti/core/text/format';
import { targetGroupsOf } from '../view/answers.ts';
import { diagnose } from '../view/diagnosis.ts';
import { servedText } from '../view/safety.ts';
import { awaitedSpec, type ClusterView } from '../view/view.ts';
import { type Add, checkOf, type Finding } from './check.ts';
import type { Facts, readGroups } from './gather.ts';

export type GroupFacts = Awaited<ReturnType<typeof readGroups>>[number];

const NOTICE_MS = 120_000;
/** Health checks should detect a failed node within this time. */
const SLOW_FIND_MS = 60_000;

const delayText = (ms: number): string => `${ms / 1_000} s`;

const TARGET_GROUPS = {
  name: 'target groups',
  needs: ['groups'],
  applies: ({ spec }: Facts) => targetGroupsOf(spec.workloads).length > 0,
} as const;

export const checkTargetGroups = checkOf(TARGET_GROUPS, (facts, add) => {
  for (const arn of targetGroupsOf(facts.spec.workloads)) {
    const group = facts.groups.find((one) => one.arn === arn);
    if (group === undefined) add.problem(`${arn} does not exist.`, 'Deploy the stack again: cdk deploy');
    else checkGroup(group, facts, add);
  }
  return facts.groups.map(
    ({ name, intervalMs, unhealthyAfter, deregistrationMs }) =>
      `${name}: health checks detect a failed target in ${delayText(intervalMs * unhealthyAfter)}. The deregistration delay is ${delayText(deregistrationMs)}.`,
  );
});

function checkGroup(group: GroupFacts, facts: Pick<Facts, 'spec' | 'subnets' | 'region'>, add: Add): void {
  const { spec, subnets, region } = facts;
  const { name, arn, deregistrationMs, slowStartMs } = group;
  const attribute = (key: string, value: number): string =>
    `aws elbv2 modify-target-group-attributes --target-group-arn ${arn} --attributes Key=${key},Value=${value} --region ${region}`;
  // A longer delay is of use only to a planned drain that may take longer than a notice.
  if (deregistrationMs >= NOTICE_MS && spec.policy.drainMs <= NOTICE_MS) {
    const text = `The deregistration delay of ${name} is ${delayText(deregistrationMs)}, and a node has ${delayText(NOTICE_MS)} after an interruption notice. Use 115 s.`;
    add.problem(text, attribute('deregistration_delay.timeout_seconds', 115));
  }
  if (slowStartMs > 0) {
    const text = `${name} has a slow start of ${elapsedText(slowStartMs)}. During this time, a replacement receives little traffic.`;
    add.warning(text, attribute('slow_start.duration_seconds', 0));
  }
  const findMs = group.intervalMs * group.unhealthyAfter;
  if (findMs > SLOW_FIND_MS) {
    const fix = `aws elbv2 modify-target-group --target-group-arn ${arn} --health-check-interval-seconds 10 --unhealthy-threshold-count 2 --region ${region}`;
    add.warning(`Health checks of ${name} need ${delayText(findMs)} to detect a failed target.`, fix);
  }
  if (group.targetType !== 'instance') {
    add.problem(`${name} has targets of type ${group.targetType}, but agents register targets of type instance.`);
  }
  if (group.balancers === 0) add.warning(`No load balancer uses ${name}, so its targets have no health checks.`);
  if (['TCP', 'UDP', 'TLS', 'TCP_UDP'].includes(group.protocol)) {
    const effect = 'which can send requests to a target for two minutes after its deregistration';
    add.warning(`${name} belongs to a Network Load Balancer, ${effect}.`);
  }
  if (subnets.ok && group.vpcId !== null && subnets.value.some(({ vpcId }) => vpcId !== group.vpcId)) {
    add.problem(`${name} is in ${group.vpcId}, but the subnets of the cluster are in another VPC.`);
  }
}

export const checkCaller = checkOf(
  { name: 'credentials', needs: ['identity'] },
  ({ identity }) => `${identity.arn} in account ${identity.account}.`,
);

/** AWS rejects signatures that are more than five minutes off. Leases and notices are affected earlier. */
const SKEW_MS = 5_000;

export const checkClock = checkOf({ name: 'clock' }, ({ clockAheadMs }, add) => {
  if (clockAheadMs === null) return undefined;
  // The date header has a precision of one second.
  const off = Math.abs(clockAheadMs);
  if (off <= SKEW_MS) return 'The clock of this machine matches the clock of AWS.';
  const side = clockAheadMs > 0 ? 'ahead of' : 'behind';
  const fix = 'Synchronize the clock, for example with: sudo chronyc makestep';
  return add.warning(`The clock of this machine is ${elapsedText(off)} ${side} the clock of AWS.`, fix);
});

const checkHealth = checkOf({ name: 'nodes', needs: ['view'] }, ({ view }, add) => {
  // The gossip check reports network partitions.
  const issues = diagnose(view.issues.filter(({ kind }) => kind !== 'partition'));
  for (const { level, text, command } of issues) {
    // For a slot without a node, the other checks are the next step.
    const fix = command === null || command === 'synkti doctor' ? undefined : command;
    if (level !== 'waiting') add[level === 'down' ? 'problem' : 'warning'](text, fix);
  }
  const reported = issues.flatMap(({ level, text }) => (level === 'waiting' ? [] : text));
  for (const text of refusedSizeTexts(view, reported)) add.warning(text);
  if (view.unknownHealth !== null) return add.unknown(`Not checked: ${view.unknownHealth}`);
  const serving = view.slots.filter(({ state }) => state === 'serving').length;
  return `${servedText(serving, view.spec.desired)}.`;
});

/**
 * The sizer drops the slots of a refused size, so no empty slot need show it. Each error names its smallest size.
 * @param reported the texts of other findings, whose refusals are not repeated
 */
function refusedSizeTexts({ spec, nodes, atMs }: ClusterView, reported: readonly string[]): string[] {
  const recent = (spec.refusedSizes ?? []).filter((refusal) => atMs - refusal.atMs < AVOID_MS);
  const byCode = new Map<string, RefusedSize>();
  for (const refusal of recent.toSorted((a, b) => b.size.vCpus - a.size.vCpus)) byCode.set(refusal.code, refusal);
  const isNew = ({ code, size }: RefusedSize): boolean =>
    !reported.some((text) => text.includes(code) && text.includes(`with ${countText(size.vCpus, 'vCPU')} `));
  return [...byCode.values()].filter(isNew).map((refusal) => {
    const isRetried = awaitedSpec({ spec, nodes }).desired < spec.desired;
    return refusalSummary({ ...describeRefusedSize(spec, refusal), sized: refusal, isRetried });
  });
}

/** The launch template installs the agent, so its version determines the version of the agent. */
const checkVersions = checkOf({ name: 'agent versions' }, ({ view, spec }, add) => {
  if (!view.ok || view.value.issues.some(({ kind }) => kind === 'update-stopped')) return undefined;
  const { nodes } = view.value;
  const old = nodes.filter((row) => row.old === true).length;
  const unknown = nodes.filter((row) => row.old === null).length;
  if (old > 0) {
    const what = `${old} of ${countText(nodes.length, 'node')} use an older template version and agent`;
    return add.warning(`${what}. A rolling update replaces them.`);
  }
  if (unknown > 0) return add.warning(`The template version of ${countText(unknown, 'node')} is unknown.`);
  if (nodes.length === 0) return undefined;
  return `All nodes use template version ${spec.launch.templateVersion} and the same agent version.`;
});

export const checkNodes = (facts: Facts): Finding[] => [...checkHealth(facts), ...checkVersions(facts)];
