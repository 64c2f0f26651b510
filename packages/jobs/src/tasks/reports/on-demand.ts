/** Says when a task asks for On-Demand nodes, which of its executions ran on one, and why. */
import { isLocalType } from '@synkti/core/hardware/instance-sizes';
import type { OnDemandReason } from '@synkti/core/tasks/queue/reports/attempt-extras';
import type { Attempt, Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, several } from '@synkti/core/text/format';

export interface OnDemandReport {
  /** The value of `--on-demand-after`, which is 0 for `--on-demand`, and null without either. */
  readonly after: number | null;
  /** Nodes count this only for a task with `--on-demand-after`. It is null for the others. */
  readonly lostNodes: number | null;
  /** The reason is null if the cluster had the node anyway. */
  readonly executions: readonly { readonly execution: number; readonly reason: OnDemandReason | null }[];
}

/** The text for each known reason. A later release can write other reasons. */
const REASONS: ReadonlyMap<string | null, string> = new Map([
  ['requested', 'the task asked for it'],
  ['lost-nodes', 'the task had lost too many nodes'],
  ['deadline', 'its deadline was at risk'],
  [null, 'the cluster had that node anyway'],
]);

const onDemandExecutions = (attempts: readonly Attempt[]): OnDemandReport['executions'] =>
  attempts
    .filter(({ lifecycle, instanceType }) => lifecycle === 'on-demand' && !isLocalType(instanceType))
    .map(({ fencingToken, onDemandReason }) => ({ execution: fencingToken, reason: onDemandReason ?? null }));

/** Returns a task's On-Demand option, the nodes that it has lost, and its executions on On-Demand nodes. */
export const onDemandReport = (spec: TaskSpec | null, lease: Lease | null): OnDemandReport => ({
  after: spec?.onDemandAfter ?? null,
  lostNodes: spec?.onDemandAfter ? (lease?.lostNodes ?? 0) : null,
  executions: onDemandExecutions(lease?.attempts ?? []),
});

/**
 * Returns the report for an array. It only counts the executions by their reason, because those of different members
 * have the same numbers.
 */
export function arrayOnDemandReport(spec: TaskSpec | null, attempts: readonly Attempt[]): object {
  const counts = [...byReason(onDemandExecutions(attempts))].map(([reason, { length }]) => ({ reason, count: length }));
  return { after: spec?.onDemandAfter ?? null, counts };
}

function byReason(executions: OnDemandReport['executions']): Map<OnDemandReason | null, number[]> {
  const groups = new Map<OnDemandReason | null, number[]>();
  for (const { execution, reason } of executions) {
    const group = groups.get(reason) ?? [];
    group.push(execution);
    groups.set(reason, group);
  }
  return groups;
}

/** Formats a report: one line for the option, and one for each reason. `name` says which executions a line is about. */
function reportLines({ after, lostNodes, executions }: OnDemandReport, name: (numbers: number[]) => string): string[] {
  const count = lostNodes === null ? '' : ` (it has lost ${lostNodes})`;
  const option = after === null ? [] : [after === 0 ? 'always' : `after ${countText(after, 'lost node')}${count}`];
  const reasons = [...byReason(executions)].map(([reason, numbers]) => {
    const why = REASONS.get(reason);
    return `${name(numbers)} ran On-Demand${why === undefined ? '' : `, because ${why}`}.`;
  });
  return [...option, ...reasons];
}

/** Describes a task's On-Demand option, and says which executions ran On-Demand and why. */
export const onDemandLines = (spec: TaskSpec | null, lease: Lease | null): string[] =>
  reportLines(
    onDemandReport(spec, lease),
    (numbers) => `${numbers.length === 1 ? 'Execution' : 'Executions'} ${several(numbers.map(String), 10)}`,
  );

/** Describes an array's On-Demand option, and says how many executions ran On-Demand for each reason. */
export const arrayOnDemandLines = (spec: TaskSpec | null, attempts: readonly Attempt[]): string[] =>
  reportLines(
    { ...onDemandReport(spec, null), lostNodes: null, executions: onDemandExecutions(attempts) },
    ({ length }) => countText(length, 'execution'),
  );
