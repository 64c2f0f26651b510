import { UserError } from '@synkti/core/text/user-error';
import type { Command } from 'commander';
import { addClusterAction, type ClusterFlags } from '../flags.ts';

const EXAMPLES = `
Examples:
  # The only cluster in the Region.
  synkti doctor
  synkti doctor --cluster web --profile prod --region eu-central-1
  # Before the first deployment, in the directory of a CDK app.
  synkti doctor --app
  # Write one file with the evidence for a bug report.
  synkti doctor --archive report.zip
  synkti doctor --json | jq -r '.findings[] | select(.level == "problem") | .fix'

Exit codes: 0 no problem found; 1 problem found; 2 invalid arguments,
credentials, or permissions; 3 with --app, the only problem is the bootstrap
of the CDK. Warnings and skipped checks do not count as problems.`;

interface DoctorFlags extends ClusterFlags {
  readonly app?: string | true;
  readonly stack?: string;
  readonly archive?: string;
}

/** `synkti doctor`: reads the whole setup, then evaluates it. It never changes anything. */
export function register(program: Command): void {
  const command = program
    .command('doctor')
    .description(
      'Checks credentials, clock, nodes, pools, spot placement scores, quotas, subnets, service-linked roles, launch template, AMI, and files. It also simulates the IAM permissions of the nodes, and checks gossip and target groups. For most problems, it prints the command or the change that fixes them. With --app, it checks the account before a deployment. It changes nothing.',
    )
    .option('--app [command]', 'CDK app to check the account for (without a value: the app in cdk.json).')
    .option(
      '--stack <name>',
      'Stack of the app, if several contain a SynktiCluster. With --archive, a stack whose creation has failed.',
    )
    .option('--archive <file>', 'Instead of the checks, write a zip file with the evidence for a bug report.');
  addClusterAction(command, EXAMPLES, async (flags: DoctorFlags) => {
    if (flags.archive !== undefined) {
      if (flags.app !== undefined) throw new UserError('Cannot combine --archive and --app. Use one of them.');
      await (await import('./archive.ts')).archiveCluster({ ...flags, archive: flags.archive });
      return;
    }
    if (flags.app !== undefined) {
      const { diagnoseApp } = await import('./app.ts');
      process.exitCode = await diagnoseApp({ ...flags, app: flags.app });
      return;
    }
    if (flags.stack !== undefined) throw new UserError('--stack needs --app or --archive.');
    const { diagnose } = await import('./text.ts');
    process.exitCode = await diagnose(flags);
  });
}
