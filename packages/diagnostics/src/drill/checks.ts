/** The checks of a drill: those of a rehearsal, as far as they can be observed from outside of the nodes. Pure. */

import {
  type Check,
  clusterChecks,
  type Evidence,
  evaluate,
  type Finding,
  failuresByCause,
  type Report,
  type Timeline,
} from '@synkti/client/checks';
import { countText } from '@synkti/core/text/format';
import { type CountedRequests, findingOf } from './metrics.ts';

/**
 * @param counted the metrics of the load balancer or the reason why there are none, or null if the drill sent requests
 * @param saves whether the tasks have saved their work, or the reason why that is unknown. It is absent for a service
 */
export function evaluateDrill(
  timeline: Timeline,
  counted: CountedRequests | string | null,
  saves?: Finding | string,
): Report {
  const counts = typeof counted === 'string' || counted?.during.sent === 0 ? null : counted;
  const adapted = (check: Check, evidence: Evidence): Check => {
    if (check.id === 'no-failed-request' && counts !== null) return { ...check, finding: findingOf(counts) };
    // Reads show a deregistration seconds late, so they cannot prove the order.
    if (check.id === 'deregister-first') return { ...check, finding: null };
    if (check.id !== 'service-runs' || check.finding === null) return check;
    // A drill does not see the exits of a workload.
    const { length } = failuresByCause(evidence, []).service;
    const figure = `${length} of ${countText(timeline.traffic?.sent ?? 0, 'request')} failed because of it`;
    return { ...check, finding: { ...check.finding, figure } };
  };
  const report = evaluate(timeline, (evidence) => [
    ...clusterChecks(evidence).map((check) => adapted(check, evidence)),
    ...(saves === undefined ? [] : [{ ...SAVES, finding: typeof saves === 'string' ? null : saves }]),
  ]);
  const unmeasured = typeof counted === 'string' ? counted : 'the load balancer had no requests';
  const reasons: Readonly<Record<string, string>> = {
    'no-failed-request': `${unmeasured}. To send requests, add --url`,
    [SAVES.id]: typeof saves === 'string' ? saves : 'no task that saves was interrupted',
    'no-other-failure': 'needs --url',
    'service-runs': 'needs --url',
    'outage-bounded': WITHOUT_NOTICE,
    'failure-detected': WITHOUT_NOTICE,
  };
  const checks = report.checks.map((check) =>
    check.state === 'skip' ? { ...check, figure: reasons[check.id] ?? 'only a rehearsal can observe it' } : check,
  );
  return { ...report, checks };
}

const SAVES = { id: 'saves-complete', text: 'Every interrupted task saves its last state' };
const WITHOUT_NOTICE = 'no node fails without a notice in a drill';
