import { UserError } from '@synkti/core/text/user-error';
import { readDuration, readWhole } from '@synkti/core/text/values';
import type { Command } from 'commander';
import { addClusterOptions, type ClusterFlags } from '../flags.ts';

const EXAMPLES = `
Examples:
  # The last lines of each node's agent.
  synkti logs
  # The node in slot 3.
  synkti logs 3 --lines 500
  # Also new lines, until Ctrl-C.
  synkti logs 3 -f
  # The output of the workload on this node. With several workloads, add a name.
  synkti logs 3 --workload
  # The final log of a terminated node, from the cluster's bucket.
  synkti logs i-0123456789abcdef0
  synkti logs --since 10m --json | jq -r 'select(.level == "error")'

This command reads the journal of synkti.service through SSM, so the nodes need
no log shipper. If the lines exceed the limit of SSM, it omits the oldest ones
and prints "(truncated)" instead. For the log of a batch task, use
synkti tasks logs.
Exit codes: 0 every node answered; 1 a node did not; 2 invalid arguments,
credentials, or permissions; 130 canceled (Ctrl-C).`;

interface LogsFlags extends ClusterFlags {
  readonly follow?: boolean;
  readonly since?: string;
  readonly workload?: string | true;
  readonly lines: string;
  readonly max: string;
  readonly interval: string;
}

/** `synkti logs`: shows agent logs. */
export function register(program: Command): void {
  const command = program
    .command('logs')
    .description(
      'Shows the logs of agents or workloads. For running nodes, it reads them through SSM. For the complete ID of a terminated node, it reads the final log from S3, which exists unless the node failed without notice.',
    )
    .argument('[nodes...]', 'Instance IDs, their first characters, or slots (default: all running nodes).')
    .option('--workload [name]', 'Show the output of the workload instead of the agent log.')
    .option('-f, --follow', 'Print new lines until Ctrl-C, for at most 10 nodes.')
    .option('--since <time>', 'Maximum age of lines, such as 10m; not with --workload.')
    .option('--lines <number>', 'Number of lines per node.', '100')
    .option('--max <number>', 'Number of nodes to read at the same time.', '5')
    .option('--interval <time>', 'Time between reads, with --follow.', '5s');
  addClusterOptions(command)
    .addHelpText('after', EXAMPLES)
    .action(async (nodes: readonly string[], flags: LogsFlags) => {
      if (flags.follow !== true && command.getOptionValueSource('interval') === 'cli') {
        throw new UserError('--interval needs --follow.');
      }
      if (flags.workload !== undefined && flags.since !== undefined) {
        throw new UserError('--since applies only to agent logs. With --workload, use --lines.');
      }
      const settings = {
        nodes,
        workload: flags.workload ?? null,
        follow: flags.follow === true,
        sinceMs: flags.since === undefined ? null : readDuration(flags.since, '--since', 1_000, 30 * 86_400_000),
        lines: readWhole(flags.lines, '--lines', 1, 10_000),
        atOnce: readWhole(flags.max, '--max', 1, 50),
        intervalMs: readDuration(flags.interval, '--interval', 2_000, 3_600_000),
      };
      const { logs } = await import('./read-logs.ts');
      process.exitCode = await logs(settings, flags);
    });
}
