/** The flags of `synkti up` and `synkti down`. */

import { DEFAULT_NAME, DEFAULTS, NODE_PYTHONS, refuseSpacedList } from '@synkti/client/up';
import type { Command } from 'commander';
import { addSessionOptions, withCluster } from '../flags.ts';
import type { DownFlags } from './down.ts';
import type { UpFlags } from './up.ts';

const UP_EXAMPLES = `
Examples:
  # Create a cluster without GPUs. It starts nodes only when there are tasks.
  synkti up
  # Add two GPU models to that cluster.
  synkti up --gpus L4,A10G
  # Let its tasks read one S3 bucket and write to another.
  synkti up --read-bucket my-data --write-bucket my-results
  # Create a second cluster that fits the quota of a new account.
  synkti up lab --max-vcpus 5
  # Pick up the latest patches of Amazon Linux.
  synkti up --update-image

To pass several values, separate them with commas or repeat the flag. They
replace the stored list, and "none" clears it. Subnets cannot be changed later.

Exit codes: 0 the cluster is up to date; 1 you declined, the account has a
problem, or the deployment failed; 2 invalid arguments, credentials, or
permissions, or a change that is not allowed.`;

const DOWN_EXAMPLES = `
Examples:
  synkti down
  synkti down lab --yes

Exit codes: 0 the cluster is deleted; 1 you declined, or the deletion failed;
2 invalid arguments, credentials, or permissions, or the cluster does not exist
or is managed by a CDK app.`;

/** Unlike other commands, these never choose the only cluster of a Region, which could be that of a colleague. */
const addCommonOptions = (command: Command): Command =>
  addSessionOptions(
    command
      .argument('[cluster]', 'The same as --cluster.')
      .option('--cluster <name>', `Name of the cluster (or SYNKTI_CLUSTER; default: "${DEFAULT_NAME}").`)
      .option('-y, --yes', 'Do not ask for confirmation.'),
  );

const joined = (value: string, before?: string): string => (before === undefined ? value : `${before},${value}`);

export function register(program: Command): void {
  const up = program
    .command('up')
    .description(
      'Creates or updates a cluster for tasks in your AWS account. It checks the account, shows the plan and its cost, and asks for confirmation. Settings are stored with the cluster, so you only need to pass those that you want to change. After you install a newer Synkti, run it without settings to upgrade the cluster.',
    )
    .option('--gpus <models>', 'GPU models that tasks can request, such as L4,A10G (initially none).', joined)
    .option('--max-vcpus <n>', `Maximum number of vCPUs across all nodes (initially ${DEFAULTS.maxVcpus}).`)
    .option(
      '--python <version>',
      `Python version on the nodes, from ${NODE_PYTHONS[0]} to ${NODE_PYTHONS.at(-1)} (initially your own, or ${DEFAULTS.python} if yours is older, or ${NODE_PYTHONS.at(-1)} if it is newer).`,
    )
    .option(
      '--idle-timeout <time>',
      'How long a node stays after its last task, such as 30m, so that your next run starts at once. You pay for that time. With "default", the initial value, a GPU node stays for 5 minutes.',
    )
    .option('--read-bucket <names>', 'S3 buckets that tasks can read, with --data or from your code.', joined)
    .option('--write-bucket <names>', 'S3 buckets in which tasks can read, write, and delete objects.', joined)
    .option('--policy <arns>', 'Managed IAM policies to attach to the role that tasks use.', joined)
    .option(
      '--subnets <ids>',
      'Create the cluster in these existing subnets, one per zone, instead of a new VPC.',
      joined,
    )
    .option('--tag <key=value>', 'Tags for the stack, the nodes, and their volumes.', joined)
    .option('--system-packages <names>', 'Amazon Linux 2023 packages to install on every node.', joined)
    .option(
      '--secret <names>',
      'Secrets that every task gets, including while it installs its dependencies. Store them first with "synkti secrets set".',
      joined,
    )
    .option(
      '--permissions-boundary <policy>',
      'Name or ARN of the managed policy that limits all roles of the cluster, or none (initially that of your CDK bootstrap).',
    )
    .option(
      '--volume-key <key>',
      "ARN, ID, or alias of the KMS key that encrypts the nodes' volumes, or none for the account's default key.",
    )
    .option('--update-image', 'Start new nodes from the latest machine image, if AWS has published a newer one.');
  addCommonOptions(up)
    .addHelpText('after', UP_EXAMPLES)
    .action(async (cluster: string | undefined, flags: UpFlags) => {
      refuseSpacedList(program.args);
      process.exitCode = await (await import('./up.ts')).up(withCluster(cluster, flags));
    });

  const down = program
    .command('down')
    .description(
      'Deletes a cluster that you created with up. It shows the account, the Region, and any unfinished tasks, and asks for confirmation. The bucket with your results, logs, and checkpoints is kept.',
    );
  addCommonOptions(down)
    .addHelpText('after', DOWN_EXAMPLES)
    .action(async (cluster: string | undefined, flags: DownFlags) => {
      const end = flags.local === true ? (await import('./down-local.ts')).downLocal : (await import('./down.ts')).down;
      process.exitCode = await end(withCluster(cluster, flags));
    });
}
