import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { packageRoot } from '@synkti/client/terminal';
import { mayBeSecretVariable } from '@synkti/core/text/credentials';
import { UserError } from '@synkti/core/text/user-error';
import { screenFiles } from '@synkti/jobs/submit';
import { type Command, Option } from 'commander';
import { writeOut } from '../terminal.ts';

const EXAMPLES = `
Examples:
  synkti snakemake-profile
  # Once: install Snakemake, its S3 storage, and the executor for Synkti.
  pip install "$(synkti snakemake-profile)"
  snakemake --profile "$(synkti snakemake-profile)" --default-storage-prefix s3://my-bucket/run

Exit codes: 0 the directory was printed; 2 the package lacks it.`;

/** `synkti snakemake-profile`: the package can be in a project, in npm's global folder, or in the cache of the wheel. */
export function register(program: Command): void {
  program
    .command('snakemake-profile')
    .description('Prints the directory with the profile and the executor with which Snakemake runs its jobs as tasks.')
    .option('--json', 'Print JSON instead of text.')
    .addOption(new Option('--screen').hideHelp())
    .addHelpText('after', EXAMPLES)
    .action(async ({ json, screen }: { readonly json?: boolean; readonly screen?: boolean }) => {
      if (screen === true) return screenUpload();
      const folder = join(packageRoot(), 'examples/snakemake');
      if (!existsSync(folder)) throw new UserError('The package is missing examples/snakemake. Install Synkti again.');
      writeOut(`${json === true ? JSON.stringify({ format: 1, folder }, null, 2) : folder}\n`);
    });
}

/** Answers the executor, which uploads a workflow's files and variables itself, but has no filter of its own. */
async function screenUpload(): Promise<void> {
  const { files, variables } = JSON.parse(await text(process.stdin)) as {
    files: string[];
    variables: Record<string, string>;
  };
  const secrets = Object.entries(variables).flatMap(([name, value]) => (mayBeSecretVariable(name, value) ? name : []));
  writeOut(`${JSON.stringify({ omitted: screenFiles(files), secrets })}\n`);
}
