/** Finds the outage that health checks miss: a workload that passes them, but responds to its requests with 5xx. */
import type { MetricDataResult } from '@aws-sdk/client-cloudwatch';
import { timeText } from '@synkti/core/text/format';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import type { Session } from '../account/session.ts';
import { targetGroupsOf } from './answers.ts';
import { balancedGroupsOf, readMetrics } from './balancer-metrics.ts';
import { type ClusterView, type Issue, issueOf } from './view.ts';

/** Below this share of a minute's requests, failures are normal. The alarm FailedRequests uses the same. */
const NORMAL_SHARE = 0.01;
const OUTAGE_SHARE = 0.1;
/** With little traffic, a single failure would be a large share. */
const MIN_FAILURES = 5;
/** CloudWatch's data is at most this late. */
const LATE_MS = 5 * MINUTE_MS;
const TIMEOUT_MS = 5 * SECOND_MS;

/** CloudWatch charges for each read, and has new data only once a minute. */
const lastReads = new WeakMap<Session, { readonly endMs: number; readonly issues: Promise<Issue[]> }>();

/** Adds issues from the load balancer's metrics, unless the view shows an outage already or they cannot be read. */
export async function withFailedRequests(session: Session, view: ClusterView): Promise<ClusterView> {
  // While every slot serves, a failing node may be only a replacement, which does not explain failed requests.
  const isComplete = view.slots.every(({ state }) => state === 'serving');
  if (!isComplete && view.issues.some(({ level }) => level === 'down')) return view;
  const endMs = Math.floor(view.atMs / MINUTE_MS) * MINUTE_MS;
  const last = lastReads.get(session);
  const read = last?.endMs === endMs ? last : { endMs, issues: readIssues(session, view, endMs).catch(() => []) };
  lastReads.set(session, read);
  return { ...view, issues: [...(await read.issues), ...view.issues] };
}

async function readIssues(session: Session, view: ClusterView, endMs: number): Promise<Issue[]> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const groups = await balancedGroupsOf(session, targetGroupsOf(view.spec.workloads), signal);
  if (groups.length === 0) return [];
  const results = await readMetrics(session, groups, endMs - LATE_MS, endMs, signal);
  return groups.flatMap(({ group }, index) => {
    const workload = view.spec.workloads.find((one) => one.targetGroupArns.some((arn) => arn.endsWith(group)));
    const result = (name: string): MetricDataResult => results.find(({ Id }) => Id === `${name}${index}`) ?? {};
    return workload === undefined ? [] : failuresIn(workload.name, result('requests'), result('failed'));
  });
}

/** Judges the last minute with requests. The load balancer's own errors do not count: other services may share it. */
export function failuresIn(workload: string, requests: MetricDataResult, failures: MetricDataResult): Issue[] {
  const atMs = Number(requests.Timestamps?.at(-1));
  const failed = failures.Values?.[failures.Timestamps?.findIndex((at) => Number(at) === atMs) ?? -1] ?? 0;
  const sent = Math.max(failed, requests.Values?.at(-1) ?? 0);
  if (failed < MIN_FAILURES || failed <= NORMAL_SHARE * sent) return [];
  const minute = timeText(atMs).slice(11, 16);
  const text = `The workload ${workload} responded with 5xx to ${failed} of ${sent} requests at ${minute} UTC, the last minute with data.`;
  const level = failed >= OUTAGE_SHARE * sent ? 'down' : 'risk';
  return [{ ...issueOf('failed-requests', text), level, command: `synkti logs --workload ${workload}` }];
}
