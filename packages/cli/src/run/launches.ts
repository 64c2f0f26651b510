/** Shows the nodes that start while the task of `synkti run` waits. */

import type { Session } from '@synkti/client';
import { costOf, NO_PRICES, readOnDemand, readSpotHistory } from '@synkti/client/prices';
import { type OpsNode, readNodes } from '@synkti/client/view';
import type { Spec } from '@synkti/core/spec/spec';
import { HOUR_MS, SECOND_MS } from '@synkti/core/units';
import { dollarText } from '@synkti/jobs/reports';
import type { WaitReporter } from '../tasks/wait-reasons.ts';

const LOOK_MS = 3 * SECOND_MS;
const MAX_LOOK_MS = 30 * SECOND_MS;
/** A sweep can launch hundreds of nodes. */
const MAX_NODES = 10;

async function priceText(session: Session, node: OpsNode, nowMs: number): Promise<string> {
  const book =
    node.lifecycle === 'spot'
      ? { ...NO_PRICES, spot: await readSpotHistory(session, [node], nowMs, nowMs) }
      : { ...NO_PRICES, onDemand: await readOnDemand(session, [node.instanceType], NO_PRICES.onDemand, []) };
  const usd = costOf(node, nowMs, nowMs + HOUR_MS, book);
  return usd === null ? '' : `, ${dollarText(usd)} per hour${session.endpoint === null ? '' : ' (emulated)'}`;
}

/** Prints each launch, and then asks `next`. */
export function withLaunches(
  session: Session,
  spec: Spec,
  say: (text: string) => void,
  next: WaitReporter,
): WaitReporter {
  const seen = new Set<string>();
  let [dueMs, waitedMs, count] = [0, 0, 0];
  return async (tasks, nowMs) => {
    const sinceMs = tasks[0]?.submittedMs ?? nowMs;
    const ready = new Set(tasks.flatMap(({ lease }) => lease?.attempts.at(-1)?.instanceId ?? []));
    const isWaiting = tasks.some(({ state, blocked }) => state === 'waiting' && blocked === undefined);
    if (isWaiting) waitedMs = nowMs;
    // EC2 lists a new instance with a delay, so a node can take the task before a look has found it.
    const isUnseen = nowMs - waitedMs < MAX_LOOK_MS && [...ready].some((id) => !seen.has(id));
    if ((isWaiting || isUnseen) && nowMs >= dueMs) {
      dueMs = nowMs + Math.min(MAX_LOOK_MS, Math.max(LOOK_MS, (nowMs - sinceMs) / 20));
      // Users who may only submit tasks cannot see nodes, which the reason for the wait tells them.
      for (const node of await readNodes(session, spec).catch(() => [])) {
        const { instanceId: id, instanceType, zone, lifecycle, launchTimeMs, phase, state } = node;
        if (phase === 'serving') ready.add(id);
        if (seen.has(id) || (state !== 'pending' && state !== 'running')) continue;
        seen.add(id);
        const isNew = launchTimeMs >= sinceMs - SECOND_MS || (!ready.has(id) && phase !== 'draining');
        if (!isNew || ++count > MAX_NODES) continue;
        const price = await priceText(session, node, nowMs).catch(() => '');
        say(`Launched ${instanceType} (${lifecycle}) in ${zone}${price}\n`);
      }
    }
    return next(tasks, nowMs);
  };
}
