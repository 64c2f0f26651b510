/** Reads `--git none` and the like. A switch takes no value, so the argument parser takes that word for the program. */

import { UserError } from '@synkti/core/text/user-error';
import { settingsFor } from '@synkti/jobs/run';
import { ALL_FLAGS, flagKey, flagName } from '@synkti/jobs/submit';
import { Command, type ParseOptionsResult } from 'commander';

const SWITCHES = ALL_FLAGS.filter(([, , form]) => form === 'switch');

function parse(command: Command, args: string[], switches: typeof SWITCHES): ParseOptionsResult {
  const parsed = Command.prototype.parseOptions.call(command, args);
  const [first, ...rest] = parsed.operands;
  const flag = switches.find((one) => flagName(one) === args.at(-rest.length - 2));
  // Otherwise the task would run the program `true`, and succeed without doing anything.
  if ((first === 'true' || first === 'false') && rest.length > 0 && args.at(-rest.length - 2) === '--on-demand') {
    throw new UserError(`--on-demand takes no value. Leave out "${first}", or write --on-demand none to stay on Spot.`);
  }
  if (first !== 'none' || flag === undefined || parsed.unknown.length > 0) return parsed;
  command.setOptionValueWithSource(flagKey(flag), 'none', 'cli');
  return parse(command, rest, switches);
}

/**
 * Returns the switches that the project turns on, and `--on-demand`, whose `none` also overrides a continued task. Any of
 * the flags can select the project, so all are read first.
 */
function storedSwitches({ options }: Command, args: string[]): typeof SWITCHES {
  const trial = new Command()
    .passThroughOptions()
    .exitOverride()
    .configureOutput({ writeErr: () => {} });
  for (const option of options) trial.addOption(option);
  try {
    parse(trial, args, SWITCHES);
    const file = settingsFor(trial.opts(), () => {});
    return SWITCHES.filter((flag) => flagKey(flag) === 'onDemand' || file?.settings.has(flagName(flag).slice(2)));
  } catch {
    // The command itself meets the same error, and reports it.
    return SWITCHES;
  }
}

export function acceptNoneAfterSwitches(command: Command): void {
  command.parseOptions = (args) => parse(command, args, args.includes('none') ? storedSwitches(command, args) : []);
}
