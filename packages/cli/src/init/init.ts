import { packagePath } from '@synkti/client/terminal';
import { UserError } from '@synkti/core/text/user-error';
import type { Command } from 'commander';
import { addSessionOptions, type SessionFlags } from '../flags.ts';

const EXAMPLES = `
Examples:
  # A cluster for batch tasks, which has no nodes while it has no tasks.
  synkti init tasks
  # The same, with a GPU on each node.
  synkti init tasks --gpu
  # The app of the cluster that up has deployed.
  synkti init tasks --from default
  # A web server on two nodes, behind a public load balancer.
  synkti init service

Exit codes: 0 the directory has the app; 2 invalid arguments, or a file is in
the way.`;

const KINDS = `  synkti init tasks      # batch tasks; add --gpu for GPUs
  synkti init service    # a web server behind a load balancer`;

interface InitFlags extends SessionFlags {
  readonly gpu?: boolean;
  readonly from?: string;
}

export function register(program: Command): void {
  const command = program
    .command('init')
    .description(
      'Writes a small CDK app and a sample program into this directory, and adds the scripts rehearse, deploy, and destroy to package.json. It overwrites nothing, and calls no registry. Without --from, it does not call AWS, the name of the directory becomes the name of the cluster, and the app is deployed to the Region of your AWS settings.',
    )
    .usage('tasks|service [options]')
    .argument('[kind]', 'tasks for batch tasks, or service for a web server.')
    .option('--gpu', 'With tasks: use nodes with a GPU.')
    .option('--from <cluster>', 'With tasks: write the app of a cluster that up has deployed.');
  addSessionOptions(command)
    .addHelpText('after', EXAMPLES)
    .action(async (kind: string | undefined, flags: InitFlags) => {
      const { gpu, json, from } = flags;
      if (kind !== 'tasks' && kind !== 'service') {
        const problem = kind === undefined ? 'The kind of app is missing' : `Unknown kind "${kind.slice(0, 40)}"`;
        throw new UserError(`${problem}. Run one of these commands:\n${KINDS}`);
      }
      if (kind === 'service' && gpu === true) {
        throw new UserError(`--gpu applies only to tasks. To serve an LLM, see\n${packagePath('docs/llm.md')}`);
      }
      if (from !== undefined && (kind !== 'tasks' || gpu === true)) {
        throw new UserError(
          '--from takes all settings from a cluster for tasks. Use it with tasks, and without --gpu.',
        );
      }
      const unused = (['profile', 'region', 'endpoint'] as const).find((name) => flags[name] !== undefined);
      if (from === undefined && unused !== undefined) {
        throw new UserError(
          `--${unused} needs --from. A new app follows AWS_PROFILE and AWS_REGION when you deploy it.`,
        );
      }
      const [{ initialize }, { ownPackage }] = await Promise.all([import('./run.ts'), import('./own-package.ts')]);
      const own = ownPackage();
      const app = from === undefined ? undefined : await (await import('./from.ts')).appOfCluster(from, flags, own);
      await initialize(gpu === true ? 'gpu-tasks' : kind, process.cwd(), json === true, own, app);
    });
}
