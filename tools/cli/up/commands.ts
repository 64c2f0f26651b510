/** The flags of `synkti up` and `synkti down`. */
import type { Command } from 'commander';
import { DEFAULT_NAME, DEFAULTS, NODE_PYTHONS } from '../../client/up/settings.js';
import { addSessionOptions, withCluster } from '../flags.js';
import type { DownFlags } from './down.js';
import type { UpFlags } from './up.js';

const UP_EXAMPLES = `
Examples:
  # A cluster without GPUs, which has no nodes while it has no tasks.
  synkti up
  # The same cluster, with two GPU models too.
  synkti up --gpus L4,A10G
  # A second cluster, within the quota of a new account.
  synkti up lab --max-vcpus 5

Exit codes: 0 the cluster has the settings; 1 you declined, the account has a
problem, or the deployment failed; 2 invalid arguments, credentials, or
permissions, or a change that is refused.`;

const DOWN_EXAMPLES = `
Examples:
  synkti down
  synkti down lab --yes

Exit codes: 0 the cluster is deleted; 1 you declined, or the deletion failed;
2 invalid arguments, credentials, or permissions, or no such cluster of up.`;

/** Unlike other commands, these never choose the only cluster of a Region, which could be that of a colleague. */
const addCommonOptions = (command: Command): Command =>
  addSessionOptions(
    command
      .argument('[cluster]', 'The same as --cluster.')
      .option('--cluster <name>', `Name of the cluster (or SYNKTI_CLUSTER; default: "${DEFAULT_NAME}").`)
      .option('-y, --yes', 'Do not ask for confirmation.'),
  );

export function register(program: Command): void {
  const up = program
    .command('up')
    .description(
      'Deploys a cluster for tasks, without a CDK app. It checks your account, shows the cost, and asks first. The stack stores the settings, so a later call changes only those that it names. Without settings, it upgrades a cluster of an earlier release.',
    )
    .option(
      '--gpus <models>',
      'All GPU models of the cluster, such as L4,A10G, or none (at first: none).',
      (value: string, before?: string) => (before === undefined ? value : `${before},${value}`),
    )
    .option('--max-vcpus <n>', `Limit of the vCPUs of all nodes together (at first: ${DEFAULTS.maxVcpus}).`)
    .option(
      '--python <version>',
      `Python of the nodes, from ${NODE_PYTHONS[0]} to ${NODE_PYTHONS.at(-1)} (at first: yours, or else ${DEFAULTS.python}).`,
    );
  addCommonOptions(up)
    .addHelpText('after', UP_EXAMPLES)
    .action(async (cluster: string | undefined, flags: UpFlags) => {
      process.exitCode = await (await import('./up.js')).up(withCluster(cluster, flags));
    });

  const down = program
    .command('down')
    .description(
      'Deletes a cluster that up has deployed. It names the account, the Region, and the open tasks, and asks first. The bucket with the results and checkpoints stays.',
    );
  addCommonOptions(down)
    .addHelpText('after', DOWN_EXAMPLES)
    .action(async (cluster: string | undefined, flags: DownFlags) => {
      const end = flags.local === true ? (await import('./down-local.js')).downLocal : (await import('./down.js')).down;
      process.exitCode = await end(withCluster(cluster, flags));
    });
}
