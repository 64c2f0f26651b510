import { UserError } from '@synkti/core/text/user-error';
import { type BundleSource, makeBundle } from '@synkti/jobs/criu';
import type { Command } from 'commander';
import { writeError, writeOut } from '../terminal.ts';

const EXAMPLES = `
Examples:
  # Write the directory criu, for Workload.tasks({ suspend: { criu: 'criu' } }).
  synkti bundle-criu

Exit codes: 0 the bundle was written; 2 invalid arguments, or a download failed.`;

export function register(program: Command): void {
  program
    .command('bundle-criu')
    .description(
      "Downloads Debian's CRIU for x86 and Arm into a directory, with which nodes can suspend tasks (experimental).",
    )
    .argument('[folder]', 'Directory for the bundle. An earlier bundle in it is replaced.', 'criu')
    .option('--mirror <url>', 'Mirror of Debian.', 'https://deb.debian.org/debian')
    .option('--suite <name>', 'Release of Debian. It must have CRIU 4.2 or later.', 'forky')
    .option('--json', 'Print JSON instead of text.')
    .addHelpText('after', EXAMPLES)
    .action(async (folder: string, { json, ...source }: BundleSource & { readonly json?: boolean }) => {
      if (!/^https?:\/\//.test(source.mirror) || !URL.canParse(source.mirror)) {
        throw new UserError('--mirror must be an address such as https://deb.debian.org/debian.');
      }
      if (json !== true) writeError(`Downloading from ${source.mirror}\n`);
      const version = await makeBundle(folder, source);
      const text = `Wrote CRIU ${version} to ${folder}. Keep it with your app, and set:\n  Workload.tasks({ suspend: { criu: ${JSON.stringify(folder)} } })`;
      writeOut(`${json === true ? JSON.stringify({ format: 1, folder, version }, null, 2) : text}\n`);
    });
}
