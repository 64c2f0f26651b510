/** The sabotages of On-Demand nodes for tasks: see catalog.ts. */
import type { Sabotage } from './sabotage.ts';

export const ON_DEMAND_SABOTAGES: readonly Sabotage[] = [
  {
    name: 'a Spot node claims a task that requires On-Demand',
    breaks: 'hardware.md: --on-demand runs a task only on On-Demand nodes',
    file: 'core/tasks/worker/resources.ts',
    from: "options.identity.lifecycle === 'on-demand'",
    to: 'true',
    hint: / submit .* on-demand/,
  },
  {
    name: 'a replacement ignores the deadline of its task',
    breaks: 'hardware.md: a task that saves checkpoints meets its deadline',
    file: 'core/spec/on-demand.ts',
    from: 'return !(last.hasHandedOver && spec.urgentSlots?.length);',
    to: 'return false;',
    hint: /id=chased/,
  },
  {
    name: 'every deadline gets On-Demand nodes',
    breaks: 'hardware.md: a task with a deadline stays on Spot while it has time to spare',
    file: 'core/tasks/deadline-view.ts',
    from: 'changeoverMs: startMs +',
    to: 'changeoverMs: 1e9 +',
    hint: /id=(due|added).*deadline=/,
  },
  {
    name: 'a planned move counts as a lost node',
    breaks: 'task-reference.md: updates, rebalancing, scale-in, and drains are no lost nodes',
    file: 'core/tasks/worker/running/next-lease.ts',
    from: 'state.drain?.isLoss === true &&',
    to: 'state.drain !== null &&',
    hint: /id=flagged.*on-demand-after/,
  },
  {
    name: 'an update does not wait for its preparation',
    breaks: 'task-reference.md: in a planned move, the successor fetches the inputs while the task still runs',
    file: 'core/node/drain/tasks.ts',
    from: 'unpreparedTasks === 0 || isMoveUrgent(state)',
    to: 'unpreparedTasks === 0 || state.update !== null || isMoveUrgent(state)',
    hint: /prepare=[\s\S]*id=saves[\s\S]*deploy \w+=good/,
  },
  {
    name: 'a sick node waits for the package index',
    breaks: 'versions.md: only a planned move waits for the package index',
    file: 'core/node/drain/tasks.ts',
    from: 'if (isMoveUrgent(state)) return false;',
    to: '',
    hint: /index-down=70m/,
  },
  {
    name: 'a deadline at risk overtakes a higher priority',
    breaks: 'hardware.md: a task whose deadline is at risk goes first only among those of its priority',
    file: 'core/tasks/worker/queue/at-risk.ts',
    from: 'all.sort((a, b) => b.entry.priority - a.entry.priority)',
    to: 'all',
    hint: /id=high/,
  },
  {
    name: 'a deadline at risk waits in line',
    breaks: 'hardware.md: a task whose deadline is at risk goes first among those of its priority',
    file: 'core/tasks/worker/queue/at-risk.ts',
    from: 'if (entries.length === 0) return candidates;',
    to: 'return candidates;',
    hint: /id=backlog[\s\S]*deadline=|deadline=[\s\S]*id=backlog/,
  },
];
