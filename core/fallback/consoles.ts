/**
 * Finds out why nodes could not start, for the error of a deployment. The rollback of a first deployment deletes the logs
 * and the bucket, and EC2 keeps a console only for about an hour, so that error is all that remains.
 *
 * EC2 documents that it posts a console's output "shortly after" an instance starts or ends. Users report minutes. It also
 * offers the latest output, but only for Nitro instances, and no document says whether it does so after their end. So
 * we ask for both, and accept that either fails or is empty.
 *
 * @see https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_GetConsoleOutput.html
 */
import { isDenied, type NodeView } from '../cloud/calls.ts';
import { callAll, now, pause, type Script } from '../cloud/script.ts';
import { NODE_TIMINGS } from '../node/timings.ts';
import { isLiveNode } from '../slots/nodes.ts';
import type { Spec } from '../spec/spec.ts';
import { bootReportIn, withoutBootCommand } from '../text/boot-report.ts';
import { printable } from '../text/printable.ts';
import { after, earliest, type MonoMs } from '../time.ts';

/** Most nodes fail for the same reason. */
const MAX_CONSOLES = 3;
/** The wait for late output, and the pause between two reads, in polls of the spec. On AWS, they are 2 minutes and 15 s. */
const WAIT_IN_SPEC_POLLS = 2;
const PAUSE_IN_SPEC_POLLS = 0.25;
/** This is enough for a denial by IAM, and leaves room for the command in the response to CloudFormation. */
const MAX_REPORT_LENGTH = 700;

/** With any other reason, EC2 has ended the instance, usually before it could print anything. */
export const isShutdown = (endReason: string): boolean => /^Client\.(Instance|User)InitiatedShutdown$/.test(endReason);

/**
 * Returns sentences that quote the report of one of the nodes, or null if no console has one in time.
 * @param nodes the nodes whose agents have never reported a phase
 */
export function* quoteConsole(nodes: readonly NodeView[], { gossip }: Spec, untilMs: MonoMs): Script<string | null> {
  const { specPollMs } = NODE_TIMINGS[gossip.preset];
  const pauseMs = PAUSE_IN_SPEC_POLLS * specPollMs;
  const endMs = earliest(untilMs, after((yield* now()).nowMs, WAIT_IN_SPEC_POLLS * specPollMs));
  // The output of the oldest nodes is the most likely to have arrived.
  const chosen = nodes
    .filter((node) => isLiveNode(node) || isShutdown(node.endReason ?? ''))
    .sort((a, b) => a.launchTimeMs - b.launchTimeMs)
    .slice(0, MAX_CONSOLES);
  const reads = chosen.flatMap(({ instanceId }) =>
    [true, false].map((isLatest) => ({ op: 'readConsole', instanceId, isLatest }) as const),
  );
  while (reads.length > 0) {
    const answers = yield* callAll(reads);
    for (const [index, { outcome }] of answers.entries()) {
      const report = outcome.ok ? bootReportIn(outcome.value) : null;
      if (report !== null) return quotation(reads[index]?.instanceId ?? '', report);
    }
    if (answers.every(({ outcome }) => !outcome.ok && isDenied(outcome.error))) break;
    if ((yield* now()).nowMs + pauseMs > endMs) break;
    yield* pause(pauseMs);
  }
  return null;
}

function quotation(instanceId: string, report: string): string {
  const text = printable(withoutBootCommand(report)).slice(0, MAX_REPORT_LENGTH).replace(/\.$/, '');
  return `The node ${instanceId} reported: "${text}". For about an hour, EC2 keeps its console: aws ec2 get-console-output --instance-id ${instanceId}`;
}
