/** Finds the issues of one node. */

import { repairText } from '@synkti/core/cloud/repair-tag';
import { splitFailedCheck } from '@synkti/core/cloud/tags';
import { isStuckInBoot, REMOVAL_MS } from '@synkti/core/slots/failed-attempts';
import { isBootOverdue } from '@synkti/core/slots/nodes';
import type { Spec } from '@synkti/core/spec/spec';
import { failedPart, withoutPort } from '@synkti/core/stored/cloud/tags';
import { unservedLifeMs } from '@synkti/core/tasks/queue/nodes/unserved';
import { elapsedText } from '@synkti/core/text/format';
import { wallMs } from '@synkti/core/time';
import { type Issue, issueOf, type NodeRow } from './view.ts';

export function findNodeIssues(row: NodeRow, spec: Spec): Issue[] {
  const { node, condition, ageMs } = row;
  if (condition === 'ending') return [];
  const { check, fullDisk } = splitFailedCheck(node.failedCheck);
  const found: Issue[] = [];
  if (node.slotLaunch === null) {
    const text = `${node.instanceId} has the tags of the cluster but no slot. The reconciler terminates it.`;
    found.push(issueOf('no-slot', text, [row]));
  }
  const bad = row.health.filter(({ isHealthy }) => !isHealthy);
  // The number of the slot would select its newest node, which may soon be a canary.
  const logs = `synkti logs ${node.instanceId}`;
  const output = (workload = suspectWorkload(bad, spec)): string =>
    workload === undefined ? logs : `${logs} --workload ${workload}`;
  const add = (kind: Issue['kind'], text: string, cause: string, command: string, key = withoutPort(cause)): void =>
    void found.push({ ...issueOf(kind, text, [row]), cause, causeKey: key, command });
  if (condition === 'unhealthy' && bad.length > 0) {
    const reason = bad.map((one) => one.failedCheck ?? one.reason ?? one.state ?? 'not registered').join('; ');
    const text = `${place(row)} runs but is not healthy: ${reason}.`;
    if (bad.some((one) => one.reason === 'Target.NotInUse')) {
      const fix = `The load balancer does not use ${node.zone}. Enable that zone, or run: synkti avoid-zone ${node.zone}`;
      found.push(issueOf('unhealthy', `${text} ${fix}`, [row]));
    } else add('unhealthy', text, `Not healthy: ${check || reason}.`, output());
  } else if (check && failedPart(check) === 'image') {
    const reason = check.replace(/\.$/, '');
    add('unhealthy', `${place(row)} has no image: ${reason}.`, `No image: ${reason}.`, 'synkti doctor');
  } else if (check && failedPart(check) === 'worker') {
    // The issue of a repair says the same.
    if (node.repair == null)
      add('unhealthy', `${place(row)} is not healthy: ${check}.`, `Not healthy: ${check}.`, logs);
  } else if (check && (condition === 'serving' || condition === 'unhealthy')) {
    const text = `${place(row)} fails the health check of its agent: ${check}.`;
    add('unhealthy', text, `Not healthy: ${check}.`, output());
  } else if (check && condition === 'booting') {
    const text = `${place(row)} is not healthy yet. Its last check: ${check}.`;
    add('starting', text, `Not healthy yet: ${check}.`, output());
  }
  if (fullDisk !== null) {
    const cause = `The disk of ${fullDisk} is full. A new node helps until its disk fills too, so write less, or raise machine.rootVolumeSize.`;
    add('full-disk', `${place(row).replace(/,$/, '')}: ${cause}`, cause, output());
  }
  if (node.launchDenied) {
    const cause = `EC2 denies its launches (${node.launchDenied}), so replacements wait for a Lambda function.`;
    add('launch-denied', `${place(row).replace(/,$/, '')}: ${cause} For the reason: ${logs}`, cause, logs);
  }
  const looping = node.crashLoop ?? null;
  if (looping !== null) {
    const command = output(looping.split(' ')[0]);
    const text = `${place(row)} restarts ${looping} again and again. For its output: ${command}`;
    add('crash-loop', text, `The agent restarts ${looping} again and again.`, command);
  }
  const repair = node.repair ?? null;
  if (repair !== null) {
    const isWorker = spec.workloads.some(({ kind, name }) => kind === 'tasks' && name === repair.workload);
    const command = isWorker ? logs : output(repair.workload);
    const cause = `${isWorker ? 'The task worker cannot read the queue, or cannot start tasks. ' : ''}${repairText(repair, spec.policy.repair)}`;
    const text = `${place(row).replace(/,$/, '')}: ${cause} For its output: ${command}`;
    // Nodes with the same problem differ in their number of restarts.
    add(
      repair.action === 'shared' ? 'shared-failure' : 'repair',
      text,
      cause,
      command,
      `${repair.action} ${repair.workload}`,
    );
  }
  const nowMs = wallMs(node.launchTimeMs + ageMs);
  if (condition === 'booting' && isBootOverdue(node, spec.policy, nowMs)) {
    const limit = elapsedText(spec.policy.bootTimeoutMs);
    const late = `${place(row)} was launched ${elapsedText(ageMs)} ago but does not serve yet.`;
    // The reconciler spares a node for its long tasks.
    if (isStuckInBoot(node, spec.policy, nowMs, REMOVAL_MS) && node.longTasksSinceMs == null) {
      const text = `${late} It should have been terminated, and still costs money. To end it, run: aws ec2 terminate-instances --instance-ids ${node.instanceId}`;
      found.push({ ...issueOf('stuck-boot', text, [row]), command: logs });
    } else if (node.longTasksSinceMs != null) {
      const kept = `It is kept for its tasks, which would start over elsewhere, for at most ${elapsedText(unservedLifeMs(spec.policy))} after its launch (failover.taskWaitTime).`;
      add('stuck-boot', `${late} ${kept}`, `Still not serving after ${limit}. ${kept}`, logs);
    } else {
      add(
        'stuck-boot',
        `${late} After ${limit}, the cluster replaces it.`,
        `Still not serving after ${limit}, so the cluster replaces it.`,
        logs,
      );
    }
  }
  return found;
}

/** Returns the workload behind a failing target, or the only one. Otherwise, only the agent's log can name it. */
function suspectWorkload(bad: NodeRow['health'], { workloads }: Spec): string | undefined {
  const services = workloads.filter(({ kind }) => kind !== 'tasks');
  const failing = services.find(({ targetGroupArns }) => bad.some(({ arn }) => targetGroupArns.includes(arn)));
  return (failing ?? (services.length === 1 ? services[0] : undefined))?.name;
}

const place = ({ node }: NodeRow): string =>
  node.slotLaunch === null ? node.instanceId : `Slot ${node.slotLaunch.slot}, ${node.instanceId},`;
