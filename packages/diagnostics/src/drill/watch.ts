import { AwsFailure } from '@synkti/aws/explain';
import { pause } from '@synkti/aws/pause';
import type { Cluster } from '@synkti/client';
import type { ActionContext } from '@synkti/client/change';
import { newestOf, parseReport, readText } from '@synkti/client/incidents';
import { countText, secondsText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { type Experiment, getExperiment, hasFailed } from './fis.ts';
import { DRILL_POLL_MS, type DrillObserver, type HitProgress } from './observe.ts';

/** A node uploads its report with its final log, so wait a little longer for reports. */
const REPORTS_MS = 20_000;

interface Traffic {
  counts(): { readonly sent: number; readonly failed: number };
}

/** Reads the cluster until the interrupted slots serve again, the timeout ends, or the user cancels. */
export async function watchDrill(
  session: Cluster['session'],
  started: Experiment,
  observer: DrillObserver,
  { ids, traffic }: { readonly ids: readonly string[]; readonly traffic: Traffic | null },
  { signal, timeoutMs, say, readView }: ActionContext,
): Promise<void> {
  let experiment = started;
  const read = new Set<string>();
  const began = performance.now();
  const untilMs = began + timeoutMs;
  let healed = false;
  let reportsUntilMs = Number.POSITIVE_INFINITY;
  let shown = '';
  while (performance.now() < Math.min(untilMs, reportsUntilMs) && !signal.aborted) {
    try {
      experiment = isOver(experiment) ? experiment : await getExperiment(session, experiment.id);
      if (hasFailed(experiment)) throw new AwsFailure(failedText(experiment));
      const now = await readView();
      observer.observe(now);
      for (const { key, instanceId } of newestOf(now.reports)) {
        if (!ids.includes(instanceId) || read.has(key)) continue;
        const report = parseReport((await readText(session, now.spec.bucket, key)) ?? '');
        read.add(key);
        // A fallback function writes a report if the node did not.
        if (report?.writtenBy === 'node') observer.report(report, now.atMs);
      }
      healed = observer.progress.every(({ isGone, isServing }) => isGone && isServing);
    } catch (error) {
      const failure = session.explain(error);
      // A failed read may be temporary, and the nodes continue in any case.
      if (hasFailed(experiment) || failure instanceof UserError) throw failure;
      say(failure.message);
    }
    const { sent = 0, failed = 0 } = traffic?.counts() ?? {};
    const text = observer.progress.map(progressText).join('; ');
    const counts = sent === 0 ? '' : `; ${failed} of ${countText(sent, 'request')} failed`;
    if (text !== shown) say(`${secondsText(performance.now() - began).padStart(7)}  ${text}${counts}`);
    shown = text;
    if (healed && observer.progress.every(({ isReported }) => isReported)) break;
    if (healed) reportsUntilMs = Math.min(reportsUntilMs, performance.now() + REPORTS_MS);
    await pause(DRILL_POLL_MS, signal);
  }
}

const progressText = ({ slot, isDraining, isGone, isServing }: HitProgress): string =>
  `slot ${slot} ${isServing ? 'serves again' : isGone ? 'empty or starting' : isDraining ? 'draining' : 'not interrupted yet'}${isServing && !isGone ? ', old node still running' : ''}`;

const isOver = (experiment: Experiment): boolean => experiment.status === 'completed' || hasFailed(experiment);

const failedText = ({ status, reason }: Experiment): string =>
  `FIS ended the experiment: ${status}${reason === null ? '' : `, ${reason}`}.`;
