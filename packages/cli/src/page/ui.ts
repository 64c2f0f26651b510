import { readDuration, readWhole } from '@synkti/core/text/values';
import type { Command } from 'commander';
import { addClusterAction, type ClusterFlags } from '../flags.ts';
import { stoppable } from '../signals.ts';

const EXAMPLES = `
Examples:
  # The only cluster in the Region.
  synkti ui
  synkti ui web --profile prod --region eu-central-1
  # A fixed port; the token in the address still changes.
  synkti ui web --port 8080 --every 30s
  # A running rehearsal: synkti rehearse --keep.
  synkti ui --endpoint http://127.0.0.1:4566

The command prints an address on 127.0.0.1 with a secret token. The page changes
nothing: for each node and task, it shows commands that you can copy. Select a
task to see its curves, its log, and the timeline of its executions.

Synkti reads from AWS only while a browser shows the page. Each update needs one
call for the spec, one for the release record, one per 1,000 nodes, and one per
target group. It reads prices every 5 minutes, and incident reports after each
loss and every minute. With one target group, that is about 26 calls per minute
at --every 10s, and 31 while nodes drain. If AWS throttles, the page updates
half as often, down to once in 5 minutes.

Tasks add about 24 list calls per minute at --every 10s, reads of what has
changed, and up to two calls per update for each running task. So a long queue
is updated less often, down to once per minute. If more than 25 tasks run, the
page updates their progress and their reported values in turn.

Requests, failures, and p99 latency come from CloudWatch and application load
balancers. They cover the last hour by minute, with some minutes of delay.
Synkti reads 4 metrics per target group and 1 per balancer each minute, at $0.01
per 1,000 metrics. With one of each, that is $0.003 per hour. Of the other
calls, AWS charges only for those to S3.

Exit codes: 0 stopped with Ctrl-C; 1 AWS failed at the first read; 2 invalid
arguments, credentials, or permissions.`;

interface UiFlags extends ClusterFlags {
  readonly port?: string;
  readonly every: string;
}

/** `synkti ui`: opens a live page of a cluster in AWS. */
export function register(program: Command): void {
  const command = program
    .command('ui')
    .description(
      'Shows a cluster as a live page on this machine: tasks with their logs and timelines, nodes by zone and pool, gossip, workloads, traffic, issues, and incidents with their drain steps. It uses your credentials and changes nothing.',
    )
    .option('--every <time>', 'Time between updates while a browser shows the page.', '10s')
    .option('--port <number>', 'Port of 127.0.0.1 (default: any free port).');
  addClusterAction(command, EXAMPLES, run);
}

async function run(flags: UiFlags): Promise<void> {
  const everyMs = readDuration(flags.every, '--every', 2_000, 3_600_000);
  const port = flags.port === undefined ? undefined : readWhole(flags.port, '--port', 1, 65_535);
  const { openClusterPage } = await import('./page.ts');
  await stoppable((signal) => openClusterPage({ flags, everyMs, port, signal }));
  process.exitCode = 0;
}
