/**
 * Checks that no task of the user loses work, whether it comes from `--task-file` or from the job of `--run`. The job
 * itself decides whether its tasks must succeed, but it cannot see that one has started over. Pure.
 */

import { type Check, checksOf, type Finding, seconds } from '@synkti/client/checks';
import { countText } from '@synkti/core/text/format';
import type { RehearsalEvidence } from '../../report/timeline.ts';
import { OWN_TASK_CHECK_TEXT, ownTaskFindings } from './checks.ts';
import { executionsOf } from './executions.ts';
import type { JobTaskFacts } from './facts.ts';

const LEASE_CHECK_TEXT = { 'leases-kept': 'No task of your job loses its work on a healthy node' } as const;

export function userTaskChecks({ timeline, incidents }: RehearsalEvidence): Check[] {
  const { jobTasks } = timeline;
  const own = timeline.tasks?.own;
  if (jobTasks === undefined) return own === undefined ? [] : checksOf(OWN_TASK_CHECK_TEXT, ownTaskFindings(own));
  const ofFile = ownTaskFindings(own ?? { ...jobTasks, tasks: [] });
  const findings = {
    ...ownTaskFindings({ ...jobTasks, tasks: [...(own?.tasks ?? []), ...jobTasks.tasks] }),
    'tasks-succeed': ofFile['tasks-succeed'],
    'outputs-stored': ofFile['outputs-stored'],
  };
  const lost = new Set(incidents.map(({ instanceId }) => instanceId));
  return [
    ...checksOf(OWN_TASK_CHECK_TEXT, findings),
    ...checksOf(LEASE_CHECK_TEXT, { 'leases-kept': leasesKept(jobTasks, lost) }),
  ];
}

/** @param lost the nodes that the scenario has interrupted or broken */
function leasesKept({ tasks, notices, leaseMs, disturbsLeases }: JobTaskFacts, lost: ReadonlySet<string>): Finding {
  const executions = tasks.flatMap((task) =>
    executionsOf(task, notices)
      .map((execution) => ({ ...execution, task, node: task.lease?.attempts[execution.number - 1]?.instanceId ?? '' }))
      .filter(({ node }) => !lost.has(node)),
  );
  if (disturbsLeases || executions.length === 0) return null;
  const because = executions
    .filter(({ leaseExpiredMs }) => leaseExpiredMs !== null)
    .map(
      ({ task, number, node }) =>
        `${task.key}, execution ${number}: ${node} could not renew the lease for ${seconds(leaseMs)}, so the work since its last checkpoint was repeated. To use the longer leases of AWS, add --real-time.`,
    );
  return { figure: `${executions.length - because.length} of ${countText(executions.length, 'execution')}`, because };
}
