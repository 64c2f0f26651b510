import type { Command } from 'commander';
import { UserError } from '../../../core/text/user-error.js';
import { packagePath } from '../../client/own-files.js';

const EXAMPLES = `
Examples:
  # A cluster for batch tasks, which has no nodes while it has no tasks.
  synkti init tasks
  # The same, with a GPU on each node.
  synkti init tasks --gpu
  # A web server on two nodes, behind a public load balancer.
  synkti init service

Exit codes: 0 the folder has the app; 2 invalid arguments, or a file is in the
way.`;

const KINDS = `  synkti init tasks      # batch tasks; add --gpu for GPUs
  synkti init service    # a web server behind a load balancer`;

export function register(program: Command): void {
  program
    .command('init')
    .description(
      'Writes a small CDK app and a sample program into this folder, and adds the scripts rehearse, deploy, and destroy to package.json. It overwrites nothing, and calls neither AWS nor a registry. The name of the folder becomes the name of the cluster. The app is deployed to the Region of your AWS settings.',
    )
    .usage('tasks|service [options]')
    .argument('[kind]', 'tasks for batch tasks, or service for a web server.')
    .option('--gpu', 'With tasks: use nodes with a GPU.')
    .option('--json', 'Print JSON instead of text.')
    .addHelpText('after', EXAMPLES)
    .action(async (kind: string | undefined, { gpu, json }: { readonly gpu?: boolean; readonly json?: boolean }) => {
      if (kind !== 'tasks' && kind !== 'service') {
        const problem = kind === undefined ? 'The kind of app is missing' : `Unknown kind "${kind.slice(0, 40)}"`;
        throw new UserError(`${problem}. Run one of these commands:\n${KINDS}`);
      }
      if (kind === 'service' && gpu === true) {
        throw new UserError(`--gpu applies only to tasks. To serve an LLM, see\n${packagePath('docs/llm.md')}`);
      }
      const { initialize } = await import('./run.js');
      await initialize(gpu === true ? 'gpu-tasks' : kind, process.cwd(), json === true);
    });
}
