/** Flags of all commands that call AWS, and their evaluation before any call. */

import type { Access, ClusterAccess } from '@synkti/client';
import { UserError } from '@synkti/core/text/user-error';
import type { Command } from 'commander';
import pc from 'picocolors';

/** As the argument parser returns them. */
export interface SessionFlags extends Access {
  readonly json?: boolean;
  /** False for `--no-color`. */
  readonly color?: boolean;
}

export interface ClusterFlags extends SessionFlags, ClusterAccess {}

export type Colors = ReturnType<typeof pc.createColors>;

/** `status` and `logs` take `--local` because messages of the others suggest them. In `drill`, it has another meaning. */
const LOCAL_COMMANDS = ['run', 'submit', 'tasks', 'ui', 'secrets', 'down', 'status', 'logs'];

/** Adds `--profile`, `--region`, `--endpoint`, `--json`, and `--no-color` as a group at the end of the help. */
export function addSessionOptions(command: Command): Command {
  if ([command, command.parent].some((one) => LOCAL_COMMANDS.includes(one?.name() ?? ''))) {
    command.option('--local', 'Use the cluster on this machine, without AWS.');
  }
  return command
    .optionsGroup('AWS:')
    .option('--profile <name>', 'Profile in ~/.aws/config and ~/.aws/credentials (or AWS_PROFILE).')
    .option('--region <name>', 'AWS Region (or AWS_REGION, AWS_DEFAULT_REGION, or the profile).')
    .option('--endpoint <url>', 'Address of a running rehearsal (or AWS_ENDPOINT_URL).')
    .optionsGroup('Output:')
    .option('--json', 'Print JSON instead of text.')
    .option('--no-color', 'Print without color (or NO_COLOR).');
}

/** Adds {@link addSessionOptions} and `--cluster`, which is optional if a Region has only one cluster. */
export function addClusterOptions(command: Command): Command {
  command.option('--cluster <name>', 'Name of the cluster (or SYNKTI_CLUSTER; default: the only one in the Region).');
  return addSessionOptions(command);
}

/** Completes a command whose only argument is the cluster: `synkti status web`. */
export const addClusterAction = <T extends ClusterFlags>(
  command: Command,
  examples: string,
  run: (flags: T) => Promise<void>,
): Command =>
  addClusterOptions(command.argument('[cluster]', 'The same as --cluster.'))
    .addHelpText('after', examples)
    .action((cluster: string | undefined, flags: T) => run(withCluster(cluster, flags)));

/** @throws UserError when the argument and `--cluster` differ */
export function withCluster<T extends ClusterFlags>(word: string | undefined, flags: T): T {
  if (word === undefined || word === flags.cluster) return flags;
  if (flags.cluster === undefined) return { ...flags, cluster: word };
  const [a, b] = [word.slice(0, 60), flags.cluster.slice(0, 60)];
  throw new UserError(`The argument "${a}" and --cluster "${b}" name different clusters. Use one of them.`);
}

/** Collects the values of a repeatable option. */
export const collect = (value: string, before: readonly string[] = []): readonly string[] => [...before, value];

/** The parser drops the `--`. This function separates the words before it from the command again. */
export function splitOperands(
  operands: readonly string[],
  argv: readonly string[],
): { readonly words: readonly string[]; readonly command: readonly string[] | null } {
  const cut = argv.indexOf('--');
  if (cut < 0) return { words: operands, command: null };
  const after = argv.length - cut - 1;
  return { words: operands.slice(0, operands.length - after), command: argv.slice(cut + 1) };
}

/** Uses color on terminals. https://no-color.org: any value of NO_COLOR except an empty one disables it. */
export function colorsOf(
  flags: SessionFlags,
  env: NodeJS.ProcessEnv = process.env,
  stream: { readonly isTTY?: boolean } = process.stdout,
): Colors {
  const refused = flags.color === false || (env.NO_COLOR ?? '') !== '' || env.TERM === 'dumb';
  const forced = (env.FORCE_COLOR ?? '') !== '' && env.FORCE_COLOR !== '0';
  return pc.createColors(!refused && flags.json !== true && (forced || stream.isTTY === true));
}

/** On-demand prices that the user sets with flags or in a file. */
export interface PriceFlags {
  readonly onDemandPrice?: readonly string[];
  readonly onDemandPrices?: string;
}

export function addPriceOptions(command: Command): Command {
  return command
    .option('--on-demand-price <type=usd>', 'USD per hour of an instance type (repeatable).', collect)
    .option('--on-demand-prices <file>', 'JSON file with USD per hour for many types.');
}

/** Prices from flags override those from the file. @throws UserError */
export async function onDemandPricesIn({
  onDemandPrice,
  onDemandPrices,
}: PriceFlags): Promise<ReadonlyMap<string, number>> {
  const prices = new Map<string, number>();
  if (onDemandPrices !== undefined) {
    const { readOnDemandPrices } = await import('@synkti/client/prices');
    for (const [type, usd] of readOnDemandPrices(onDemandPrices, '--on-demand-prices')) prices.set(type, usd);
  }
  for (const text of onDemandPrice ?? []) {
    const [, type, usd] = /^([a-z][a-z0-9-]{0,19}\.[a-z0-9-]{1,19})=(\d{1,4}(?:\.\d{1,8})?)$/.exec(text) ?? [];
    if (type === undefined || !(Number(usd) > 0)) {
      throw new UserError(
        `Invalid --on-demand-price "${text}". Use a type and USD per hour, for example m7g.large=0.0816.`,
      );
    }
    prices.set(type, Number(usd));
  }
  return prices;
}
