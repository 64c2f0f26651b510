import { readDuration } from '@synkti/core/text/values';
import type { Command } from 'commander';
import { addClusterAction } from '../flags.ts';
import type { StatusFlags } from './flags.ts';

const EXAMPLES = `
Examples:
  # The only cluster in the Region.
  synkti status
  # Update every 5 s until Ctrl-C.
  synkti status --cluster web --watch
  synkti status --cluster web --json | jq '.issues[].text'
  # A running rehearsal: synkti rehearse --keep.
  synkti status --endpoint http://127.0.0.1:4566

Exit codes: 0 success, even with issues; 1 AWS failed; 2 invalid arguments,
credentials, or permissions. To get an exit code for problems, use synkti
doctor.`;

/** `synkti status`: shows nodes, slots, pools, prices, health, and issues. */
export function register(program: Command): void {
  const command = program
    .command('status')
    .description(
      'Shows the current state of a cluster: slots and their nodes, pools and spot prices, workload health, issues, and blocked disruptions. This command changes nothing.',
    )
    .option('--watch', 'Update until Ctrl-C.')
    .option('--interval <time>', 'Time between updates.', '5s')
    .option('--all', 'Show all nodes and pools.');
  addClusterAction(command, EXAMPLES, async (flags: StatusFlags) => {
    const intervalMs = readDuration(flags.interval, '--interval', 2_000, 3_600_000);
    const { showStatus, watchStatus } = await import('./show.ts');
    await (flags.watch === true ? watchStatus(flags, intervalMs) : showStatus(flags));
  });
}
