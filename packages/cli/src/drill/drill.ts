import { UserError } from '@synkti/core/text/user-error';
import { readWhole } from '@synkti/core/text/values';
import type { Command } from 'commander';
import { addActionOptions, runAction } from '../actions/run-action.ts';
import { collect } from '../flags.ts';
import type { DrillFlags } from './flags.ts';

const EXAMPLES = `
Examples:
  # Interrupt one spot node of the only cluster.
  synkti drill --role arn:aws:iam::123456789012:role/fis
  # Send requests during the drill, and count those that fail.
  synkti drill --role ... --url https://shop.example.com/products
  # Interrupt three, and stop if the alarm fires.
  synkti drill --role ... --nodes 3 --alarm arn:aws:cloudwatch:...
  # Interrupt all spot nodes of a zone that has at most five.
  synkti drill --role ... --zone us-east-1b --dry-run
  # Run a rehearsal; it gets the flags after --.
  synkti drill --local -- --reclaim-zone b@10s

AWS FIS assumes the role. It must trust fis.amazonaws.com and allow
ec2:SendSpotInstanceInterruptions and ec2:DescribeInstances. EC2 really
terminates the nodes, after two minutes' notice. AWS charges for FIS by the
minute.

Without --url, the drill counts the 5xx responses of your real traffic in the
load balancer's metrics, and compares them with the 15 minutes before. This
needs cloudwatch:GetMetricData. Only --url finds responses that break halfway.

A drill always waits for its result, so --no-wait has no effect.

Exit codes: 0 all checks passed; 1 a check failed; 2 invalid arguments,
credentials, or permissions.`;

/** `synkti drill`: interrupts nodes on purpose and checks the result. */
export function register(program: Command): void {
  const command = program
    .command('drill')
    .description(
      'Interrupts spot nodes of a cluster through AWS Fault Injection Service, watches Synkti replace them, and counts failed requests. It writes a record as JSON and HTML: who ran the drill, when, and the result of each check. With --local, it runs a rehearsal on this machine instead.',
    )
    .argument('[rehearse-flags...]', 'Flags for synkti rehearse, with --local and after --.')
    .option('--nodes <number>', 'Number of random spot nodes, 1 to 5 (default: 1).')
    .option('--node <node>', 'Instance ID, the start of one, or a slot (repeatable).', collect)
    .option('--zone <zone>', 'All spot nodes of this zone, if it has at most 5.')
    .option('--role <arn>', 'Role for FIS (or SYNKTI_FIS_ROLE).')
    .option('--alarm <arn>', 'A CloudWatch alarm that stops the experiment (repeatable).', collect)
    .option('--url <url>', "Send GET requests to this URL (default: read the load balancer's metrics).")
    .option('--header <header>', 'A header for --url, such as "Authorization: Bearer ..." (repeatable).', collect)
    .option('--rate <number>', 'Requests per second to --url (default: 10).')
    .option('--output <folder>', 'Directory for the record.', 'drill')
    .option('--local', 'Run a rehearsal instead.');
  addActionOptions(command)
    .addHelpText('after', EXAMPLES)
    .action(async (rest: readonly string[], flags: DrillFlags) => {
      if (flags.local === true) {
        const { drillLocally } = await import('./local.ts');
        process.exitCode = await drillLocally(rest, flags);
        return;
      }
      if (rest.length > 0) throw new UserError(`${rest[0]?.slice(0, 60)} needs --local.`);
      const choices = [flags.nodes, flags.node, flags.zone].filter((choice) => choice !== undefined);
      if (choices.length > 1) throw new UserError('Cannot combine --nodes, --node, and --zone. Use one of them.');
      const count = flags.nodes === undefined ? 1 : readWhole(flags.nodes, '--nodes', 1, 5);
      const { drillPlan } = await import('./run.ts');
      await runAction('drill', flags, (cluster, view) => drillPlan(flags, count, cluster, view));
    });
}
