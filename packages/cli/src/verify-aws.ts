import { UserError } from '@synkti/core/text/user-error';
import { chosenSteps, STEP_NAMES } from '@synkti/diagnostics/end-to-end';
import { ALL, chosenExperiments } from '@synkti/diagnostics/experiments';
import type { Command } from 'commander';
import { addSessionOptions } from './flags.ts';
import { writeOut } from './terminal.ts';
import type { EndToEndFlags } from './verify/end-to-end.ts';

interface Flags extends EndToEndFlags {
  readonly endToEnd?: boolean;
  readonly only?: string;
  readonly permissions?: boolean;
}

const ARCHIVE = 'synkti-end-to-end.zip';

const EXAMPLES = `
Examples:
  # Deploy Synkti, test what it promises, and delete it again.
  synkti verify-aws --end-to-end
  synkti verify-aws --end-to-end --gpus L4 --dry-run
  # Show the experiments, their cost and duration.
  synkti verify-aws --dry-run
  # Run two experiments that need no instance.
  synkti verify-aws --only parameters,clock
  # Print the IAM policy that the command needs.
  synkti verify-aws --permissions
  # Remove the resources of a run that was killed.
  synkti verify-aws --clean-up
  synkti rehearse --aws-behavior aws-behavior.json

Exit codes: 0 every experiment has an answer; 1 one has none, or a step failed;
2 invalid arguments, credentials, or permissions; 130 canceled (Ctrl-C). With
--end-to-end: 0 every step has passed; 1 one has failed; 3 none has failed,
but one was skipped.`;

/** `synkti verify-aws`: finds out how AWS answers where its documentation says nothing. */
export function register(program: Command): void {
  const command = program
    .command('verify-aws')
    .description(
      'Runs short experiments in your own account, and prints which assumptions about AWS hold. With --end-to-end, it tests real clusters instead. It shows cost and duration first and asks for consent. It deletes everything that it creates.',
    )
    .option('--end-to-end', 'Instead of the experiments, deploy real clusters, and test jobs, services, and releases.')
    .option('--gpus <models>', 'With --end-to-end, also test a task on one of these GPU models, such as L4,A10G.')
    .option(
      '--only <names>',
      `Run these experiments only: ${ALL.join(',')}. With --end-to-end, these steps: ${STEP_NAMES.join(',')}.`,
    )
    .option('--dry-run', 'Show the plan and do nothing.')
    .option('-y, --yes', 'Run without asking.')
    .option('--clean-up [run]', 'Remove the resources of earlier runs. With --end-to-end, an ID selects one run.')
    .option('--permissions', 'Print the IAM policy that the command needs.')
    .option(
      '--output <file>',
      `Write the report to this file. With --end-to-end, it is an archive, and ${ARCHIVE} replaces the default.`,
      'aws-behavior.json',
    );
  addSessionOptions(command)
    .addHelpText('after', EXAMPLES)
    .action(async (flags: Flags) => {
      if (flags.endToEnd === true) {
        return testEndToEnd(
          command.getOptionValueSource('output') === 'default' ? { ...flags, output: ARCHIVE } : flags,
        );
      }
      if (flags.gpus !== undefined) throw new UserError('--gpus needs --end-to-end.');
      const { cleanUp } = flags;
      if (typeof cleanUp === 'string') throw new UserError('The ID of a run needs --end-to-end.');
      const names = chosenExperiments(flags.only?.split(',').map((name) => name.trim()) ?? []);
      if (flags.permissions === true) {
        const { permissionsFor } = await import('@synkti/diagnostics/experiments');
        writeOut(`${JSON.stringify(permissionsFor(names), null, 2)}\n`);
        return;
      }
      const { verifyAws } = await import('./verify/verify.ts');
      process.exitCode = await verifyAws({ ...flags, cleanUp: cleanUp === true }, names);
    });
}

async function testEndToEnd(flags: Flags): Promise<void> {
  const steps = chosenSteps(flags.only, flags.gpus);
  if (flags.permissions === true) {
    const { END_TO_END_POLICY } = await import('@synkti/diagnostics/end-to-end');
    writeOut(`${JSON.stringify(END_TO_END_POLICY, null, 2)}\n`);
    return;
  }
  process.exitCode = await (await import('./verify/end-to-end.ts')).endToEnd(flags, steps);
}
