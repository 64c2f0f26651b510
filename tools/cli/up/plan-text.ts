/** Describes what `synkti up` would do. Pure. */
import { countText, several } from '../../../core/text/format.js';
import type { UpCost } from '../../client/up/cost.js';
import type { UpPlan, UpRequest } from '../../client/up/plan.js';
import { gpusText, MAX_NODES } from '../../client/up/settings.js';
import type { UpRecord } from '../../client/up/stack.js';

const HEADS = { create: 'Create', change: 'Change', upgrade: 'Upgrade', none: 'Keep' } as const;

export const questionOf = ({ action }: UpPlan): string => `${HEADS[action]} the cluster?`;

export function planLines(request: UpRequest, plan: UpPlan, place: string, cost: UpCost): string[] {
  const { action, before, after } = plan;
  const row = (name: string, text: string): string => `  ${name.padEnd(9)}${text}`;
  const value = (text: (record: UpRecord) => string): string =>
    before === null || action === 'create' || text(before) === text(after)
      ? text(after)
      : `${text(before)} -> ${text(after)}`;
  const gpus = value((record) => gpusText(record.gpus));
  const limit = value(({ maxVcpus }) => String(maxVcpus));
  const release = value((record) => record.release);
  const nodes = countText(Math.min(MAX_NODES, Math.floor(after.maxVcpus / 2)), 'node');
  return [
    `${HEADS[action]} the cluster "${request.cluster}" in ${place}:`,
    row('GPUs', gpus),
    row('vCPUs', `${limit} at most, on up to ${nodes}`),
    row('Python', value(({ python }) => python) + pythonReason(request, plan)),
    row('Synkti', release),
    row('Idle', `about $${cost.idleUsdPerMonth.toFixed(2)} a month, and the files that you store`),
    row('At most', `about $${cost.maxUsdPerHour.toFixed(2)} an hour, at the limit and with On-Demand prices`),
    'Spot usually costs less. Traffic, --disk, and nodes that drain are extra.',
    ...(cost.estimatedBecause === null
      ? []
      : [`The prices are estimates, and can be too low: ${cost.estimatedBecause}.`]),
    ...taskLines(plan),
  ];
}

function pythonReason({ named, ownPython }: UpRequest, { before, after }: UpPlan): string {
  if (named.python !== undefined || before !== null) return '';
  if (ownPython === null) return ', because this machine has none';
  return ownPython === after.python ? ', like yours' : `, because nodes cannot have your ${ownPython}`;
}

function taskLines({ openTasks, unfit }: UpPlan): string[] {
  if (openTasks.length === 0) return [];
  return [
    `It has ${countText(openTasks.length, 'open task')}. If this replaces the node of a task, the task continues from its checkpoint, or starts over without one.`,
    ...(unfit.length === 0 ? [] : [`Warning: no new node could run ${several(unfit)}.`]),
  ];
}
