import type { Loss } from '@synkti/client/checks';
import type { IncidentCard, StepLine, StepName } from '@synkti/live-page';
import type { Readiness } from '../checks/recorder.ts';

const STOPPED = { target: 'drained and stopped', tasks: 'tasks stopped', tag: 'workloads stopped' } as const;
const REPLACED = {
  target: 'replacement serves',
  tasks: 'replacement polls for tasks',
  tag: 'replacement is ready',
} as const;

/**
 * Describes an incident for the page, from the drain steps that the node reported and the events that others observed.
 *
 * @param readiness unless it is `target`, no load balancer is involved
 */
export function incidentCard(incident: Loss, readiness: Readiness = 'target'): IncidentCard {
  const serves = readiness === 'target';
  const { atMs, slotLaunch, kind, deadlineMs } = incident;
  const step = (name: StepName, ms: number | null, budgetMs: number | null = null): StepLine => ({
    name,
    afterMs: ms === null ? null : Math.max(0, ms - atMs),
    budgetMs,
  });
  // A node that was still booting has no requests to hand over, so it may never take these steps.
  const handover = (name: StepName, ms: number | null, budgetMs?: number | null): StepLine[] =>
    incident.served || ms !== null ? [step(name, ms, budgetMs)] : [];
  // All times count from the notice, so the limit of the drain must do so, too.
  const noticeMs = deadlineMs === null ? null : deadlineMs - atMs;
  const isEarly = (incident.replacementRequestedMs ?? atMs) < atMs;
  const requested = step(
    isEarly ? 'replacement already launched' : 'replacement requested',
    incident.replacementRequestedMs,
  );
  const replaced = step(REPLACED[readiness], incident.replacementServingMs);
  const announced = [
    ...(isEarly ? [requested] : []),
    ...(incident.detectedMs === null ? [] : [step('notice received', incident.detectedMs)]),
    ...(isEarly ? [] : [requested]),
    ...(serves ? handover('deregistered', incident.deregisteredMs) : []),
    ...handover(STOPPED[readiness], incident.drainedMs, noticeMs),
    replaced,
  ];
  const silent = [
    ...(isEarly ? [requested] : []),
    ...(serves ? handover('removed by the load balancer', incident.outOfServiceMs) : []),
    ...(isEarly ? [] : [requested]),
    replaced,
  ];
  return {
    id: `${incident.instanceId}-${atMs}`,
    node: incident.instanceId,
    slot: slotLaunch.slot,
    title: `Slot ${slotLaunch.slot}: ${kind === 'announced' ? 'interruption' : 'node failure'}, ${incident.zone}`,
    kind,
    atMs,
    healedMs: incident.replacementServingMs && Math.max(atMs, incident.replacementServingMs),
    steps: kind === 'announced' ? announced : silent,
  };
}
