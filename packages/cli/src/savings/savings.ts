import { readWhole } from '@synkti/core/text/values';
import type { Command } from 'commander';
import { addClusterAction, addPriceOptions, type ClusterFlags, onDemandPricesIn, type PriceFlags } from '../flags.ts';

const EXAMPLES = `
Examples:
  # The last 30 days of the only cluster in the Region.
  synkti savings
  synkti savings --days 7 --json | jq .total.savedUsd
  synkti savings --on-demand-price m7g.large=0.0816 --on-demand-price m6g.large=0.077

Spot prices come from the EC2 price history, on-demand prices from the AWS price
list (permission pricing:GetProducts). You can also set on-demand prices with
flags, which a rehearsal requires.
Exit codes: 0 success; 1 AWS failed; 2 invalid arguments, credentials, or
permissions.`;

interface Flags extends ClusterFlags, PriceFlags {
  readonly days: string;
}

/** `synkti savings`: compares the cost of a cluster with the cost of on-demand. */
export function register(program: Command): void {
  const command = program
    .command('savings')
    .description(
      "Compares the cost of a cluster's nodes with on-demand, by day and by pool. It subtracts overlap and repeated work from the savings. The data comes from launch records, incident reports, the EC2 spot price history, and the AWS price list. This command changes nothing.",
    )
    .option('--days <number>', 'Number of days including today, at most 90.', '30');
  addClusterAction(addPriceOptions(command), EXAMPLES, async (flags: Flags) => {
    const days = readWhole(flags.days, '--days', 1, 90);
    const onDemand = await onDemandPricesIn(flags);
    const { showSavings } = await import('./text.ts');
    await showSavings(flags, days, onDemand);
  });
}
