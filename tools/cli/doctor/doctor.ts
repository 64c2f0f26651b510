import type { Command } from 'commander';
import { addClusterAction, type ClusterFlags } from '../flags.js';

const EXAMPLES = `
Examples:
  # The only cluster in the Region.
  synkti doctor
  synkti doctor --cluster web --profile prod --region eu-central-1
  synkti doctor --json | jq -r '.findings[] | select(.level == "problem") | .fix'

Exit codes: 0 no problem found; 1 problem found; 2 invalid arguments,
credentials, or permissions. Warnings and skipped checks do not count as
problems.`;

/** `synkti doctor`: reads the whole setup, then evaluates it. It never changes anything. */
export function register(program: Command): void {
  const command = program
    .command('doctor')
    .description(
      'Checks credentials, clock, nodes, pools, spot placement scores, quotas, subnets, service-linked roles, launch template, AMI, and files. It also simulates the IAM permissions of the nodes, and checks gossip and target groups. For most problems, it prints the command or the change that fixes them. It changes nothing.',
    );
  addClusterAction(command, EXAMPLES, async (flags: ClusterFlags) => {
    const { diagnose } = await import('./text.js');
    process.exitCode = await diagnose(flags);
  });
}
