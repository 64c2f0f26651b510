import { UserError } from '@synkti/core/text/user-error';
import { readDuration, readWhole } from '@synkti/core/text/values';
import { DAY_MS } from '@synkti/core/units';
import type { Command } from 'commander';
import {
  addClusterAction,
  addClusterOptions,
  addPriceOptions,
  type ClusterFlags,
  onDemandPricesIn,
  type PriceFlags,
} from '../flags.ts';

const LIST_EXAMPLES = `
Examples:
  # The newest 20 of the only cluster in the Region.
  synkti incidents
  # Up to 500 of the last 12 hours.
  synkti incidents --since 12h --limit 500
  synkti incidents --json | jq '.incidents[] | select(.cause == "interruption") | .replacement.by'

Exit codes: 0 success; 1 AWS failed; 2 invalid arguments, credentials, or
permissions.`;

const ONE_EXAMPLES = `
Examples:
  # Select an incident by its node.
  synkti incident i-0a42d685c9d763f65
  synkti incident i-0a42d685c9d763f65 --html incident.html
  # Include the savings.
  synkti incident i-0a42 --on-demand-price m7g.large=0.0816

Exit codes: 0 success; 1 AWS failed; 2 no such incident, or the file cannot be
written.`;

interface ListFlags extends ClusterFlags, PriceFlags {
  readonly limit: string;
  readonly since: string;
}

interface OneFlags extends ClusterFlags, PriceFlags {
  readonly html?: string;
}

/** `synkti incidents` and `synkti incident ID`: show lost nodes, drain steps, replacements, and costs. */
export function register(program: Command): void {
  const list = program
    .command('incidents')
    .description(
      "Lists terminated nodes, the newest first. It reads the incident reports in the cluster's bucket. For nodes that failed without a report in the last hour, it asks EC2. This command changes nothing.",
    )
    .option('--since <time>', 'Age of the oldest incident.', '7d')
    .option('--limit <number>', 'Maximum number of incidents.', '20');
  addClusterAction(addPriceOptions(list), LIST_EXAMPLES, async (flags: ListFlags) => {
    const limit = readWhole(flags.limit, '--limit', 1, 1_000);
    const sinceMs = Date.now() - readDuration(flags.since, '--since', 60_000, 3_650 * DAY_MS);
    const onDemand = await onDemandPricesIn(flags);
    const { showIncidents } = await import('./show.ts');
    await showIncidents(flags, { sinceMs, limit, id: null, onDemand });
  });
  const one = program
    .command('incident')
    .description(
      'Shows the drain steps of a node with their budgets, the launch of its replacement, the cost, and the savings. This command changes nothing.',
    )
    .argument('<id>', 'ID of an incident or a node, or the start of one.')
    .option('--html <file>', 'Write an HTML page with the timeline.');
  addClusterOptions(addPriceOptions(one))
    .addHelpText('after', ONE_EXAMPLES)
    .action(async (id: string, flags: OneFlags) => {
      if (!/^i-[0-9a-f]{1,17}(-[0-9a-z]{1,20})?$/.test(id)) {
        throw new UserError(`Invalid ID "${id.slice(0, 60)}". To list incidents, run:\n  synkti incidents`);
      }
      const onDemand = await onDemandPricesIn(flags);
      const { showIncident } = await import('./show.ts');
      await showIncident(flags, id, onDemand, flags.html);
    });
}
