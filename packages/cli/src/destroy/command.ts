import type { Command } from 'commander';
import { writeOut } from '../terminal.ts';

const EXAMPLES = `
Examples:
  # The only stack of the app in cdk.json, in the account of AWS_PROFILE.
  synkti cdk-destroy
  # All of its stacks, without a question.
  synkti cdk-destroy --all --force

Exit codes: 0 each stack was found and deleted; 1 a stack was not found, or
still exists; 2 invalid arguments, credentials, or permissions.`;

export function register(program: Command): void {
  program
    .command('cdk-destroy')
    .description(
      'Runs cdk destroy for the stacks that exist, and names the account and the Region. It fails for a stack that it does not find, which the CDK would report as destroyed. It is the script destroy of the apps that init writes.',
    )
    .argument('[arguments...]', 'Stacks and options for cdk destroy.')
    .usage('[arguments...] [options]')
    .option('--json', 'Print JSON instead of text.')
    .allowUnknownOption()
    .addHelpText('after', EXAMPLES)
    .action(async (words: readonly string[], { json = false }: { readonly json?: boolean }) => {
      const { destroy, projectCdk } = await import('./run.ts');
      const { exitCode, ...result } = await destroy(words, projectCdk(json));
      if (json) writeOut(`${JSON.stringify({ format: 1, ...result }, null, 2)}\n`);
      process.exitCode = exitCode;
    });
}
