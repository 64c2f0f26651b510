import { UserError } from '@synkti/core/text/user-error';
import { readDuration, readWhole } from '@synkti/core/text/values';
import type { Command } from 'commander';
import { addClusterAction, addPriceOptions, onDemandPricesIn } from '../flags.ts';
import { type ForecastFlags, MONTH_HOURS } from './flags.ts';

const EXAMPLES = `
Examples:
  # Forecast 30 days for the only cluster in the Region.
  synkti forecast
  # The same cluster with 12 nodes.
  synkti forecast --nodes 12 --days 7
  # Use a rate from the Spot Instance Advisor.
  synkti forecast --interruptions 5%
  # Forecast the cost of the cluster in your CDK app before you deploy it.
  synkti forecast --app "npx tsx bin/app.ts"
  # Forecast the cost without an app.
  synkti forecast --nodes 4 --pools m7g.large/eu-central-1a,m7g.large/eu-central-1b

Spot prices come from the EC2 price history, on-demand prices from the AWS price
list (permission pricing:GetProducts). You can also set on-demand prices with
flags, which a rehearsal requires.
Exit codes: 0 success; 1 AWS failed; 2 invalid arguments, credentials, or
permissions.`;

/** `synkti forecast`: forecasts the cost of the next days by policy, from past prices. */
export function register(program: Command): void {
  const command = program
    .command('forecast')
    .description(
      "Simulates a cluster on EC2's spot price history under several policies, and prints the cost of each with a confidence interval. The history contains no interruptions, so you set or accept an assumed rate. This command changes nothing.",
    )
    .option('--days <number>', 'Length of the forecast.', '30')
    .option('--app [command]', 'CDK app with the cluster, deployed or not (without a value: the app in cdk.json).')
    .option('--stack <name>', 'Stack of the app, if several contain a SynktiCluster.')
    .option('--nodes <number>', 'Number of nodes (default: as in the cluster).')
    .option('--pools <list>', 'Pools as type/zone, separated by commas (default: as in the cluster).')
    .option('--interruptions <rate>', 'Share of nodes per month, such as 5%, or rate per node, such as 0.01/h.', '20%')
    .option('--boot <time>', 'Time from launch until a node serves.', '2m')
    .option('--history <number>', 'Days of price history, at most 90.', '90')
    .option('--runs <number>', 'Number of runs, each from another time in the history.', '10')
    .option('--seed <number>', 'Random seed; with the same prices, it repeats a forecast.', '1');
  addClusterAction(addPriceOptions(command), EXAMPLES, async (flags: ForecastFlags) => {
    const assumptions = {
      days: readWhole(flags.days, '--days', 1, 365),
      runs: readWhole(flags.runs, '--runs', 2, 1_000),
      seed: readWhole(flags.seed, '--seed', 0, Number.MAX_SAFE_INTEGER),
      interruptionsPerHour: ratePerHour(flags.interruptions),
      bootMs: readDuration(flags.boot, '--boot', 1_000, 3_600_000),
    };
    const historyDays = readWhole(flags.history, '--history', 1, 90);
    const onDemand = await onDemandPricesIn(flags);
    const nodes = flags.nodes === undefined ? null : readWhole(flags.nodes, '--nodes', 1, 1_000);
    const pools = flags.pools === undefined ? null : poolsIn(flags.pools);
    if (flags.stack !== undefined && flags.app === undefined) throw new UserError('--stack needs --app.');
    const { showForecast } = await import('./read.ts');
    await showForecast(flags, { assumptions, historyDays, onDemand, nodes, pools });
  });
}

/** Converts a monthly share to an hourly rate: the share is `1 - exp(-rate x 730 h)`. @throws UserError */
export function ratePerHour(text: string): number {
  const [, share] = /^(\d{1,2}(?:\.\d{1,3})?)%$/.exec(text) ?? [];
  if (share !== undefined) return -Math.log(1 - Number(share) / 100) / MONTH_HOURS;
  const [, rate] = /^(\d{1,2}(?:\.\d{1,8})?)\/h$/.exec(text) ?? [];
  if (rate !== undefined && Number(rate) <= 60) return Number(rate);
  throw new UserError(
    `Invalid --interruptions "${text.slice(0, 40)}". Use a share of nodes per month such as 5%, or a rate such as 0.01/h.`,
  );
}

const MAX_POOLS = 100;

/** @throws UserError */
export function poolsIn(text: string): { instanceType: string; zone: string }[] {
  const pools = text.split(',').map((part) => {
    const [, instanceType, zone] =
      /^\s*([a-z][a-z0-9-]{0,19}\.[a-z0-9-]{1,19})\/([a-z0-9-]{3,40})\s*$/.exec(part) ?? [];
    if (instanceType === undefined || zone === undefined) {
      throw new UserError(
        `Invalid pool "${part.slice(0, 60)}" in --pools. Use type/zone, for example m7g.large/eu-central-1a.`,
      );
    }
    return { instanceType, zone };
  });
  if (pools.length > MAX_POOLS) throw new UserError(`--pools has ${pools.length} pools. Use at most ${MAX_POOLS}.`);
  return pools;
}
