/**
 * The help of `synkti rehearse` has two levels. `--help` shows the flags for rehearsing one's own program, and `--help-all`
 * shows all. Shell completion and docs/cli.md always have all.
 */

import { FLAGS, type FlagName, optionOf } from '@synkti/rehearsal';
import { type Command, type Help, Option } from 'commander';

/** The flags of the first level, by their heading. */
const COMMON: Readonly<Record<string, readonly FlagName[]>> = {
  'What to rehearse (default: an example service):': ['app', 'docker', 'workload', 'health', 'env', 'taskFile', 'run'],
  'What happens (default: random interruptions):': ['nodes', 'interrupt', 'kill', 'notice', 'sameResult', 'compare'],
  'Output:': ['ui', 'keep', 'verbose', 'json'],
};

const EXIT_CODES = `
Exit codes: 0 all checks passed; 1 a check failed; 2 invalid arguments; 130
canceled (Ctrl-C).`;

const COMMON_EXAMPLES = `
Examples:
  # Rehearse the CDK app of this directory.
  synkti rehearse --app
  # Run your own service; it listens on $PORT.
  synkti rehearse --workload "node server.js" --health /healthz
  # Check that interruptions do not change the results of your tasks.
  synkti rehearse --task-file tasks.jsonl --same-result
  # Run your own job against its cluster, while a node is interrupted.
  synkti rehearse --app --run "python job.py" --interrupt 1@5s`;

const MORE_EXAMPLES = `
  # Interrupt nodes as on a simulated spot market.
  synkti rehearse
  # Compare with a cluster that does not react to notices.
  synkti rehearse --compare
  # Repeat the same interruptions.
  synkti rehearse --seed 42
  # Interrupt half of the nodes at the same time.
  synkti rehearse --interrupt 0,1,2@5s
  # Crash a node without notice.
  synkti rehearse --kill 2@10s
  # Replay recorded spot capacity.
  synkti rehearse --trace us-east-1f_v100_1.json
  # Deploy a CDK app that cdk.json does not name.
  synkti rehearse --app "npx tsx bin/app.ts"
  # Scale with a load that triples for a minute.
  synkti rehearse --nodes 3 --load spike
  # Run batch tasks while nodes are interrupted.
  synkti rehearse --tasks 200
  # Stream responses of an LLM while nodes are interrupted.
  synkti rehearse --llm
  # Open a live page and interrupt nodes yourself.
  synkti rehearse --ui
  # Keep the cluster running, for example for the AWS CLI.
  synkti rehearse --keep`;

const ALL = '--help-all';

/** Adds `--help-all` and the examples to a command that has its other flags. */
export function addHelpLevels(command: Command): void {
  const showsAll = (): boolean => command.getOptionValue('helpAll') === true;
  const more = `Print all ${Object.keys(FLAGS).length} flags: more settings, upgrades, LLMs, and the faults that test Synkti itself.`;
  command.addOption(new Option(ALL, more).helpGroup('Output:')).on(`option:${ALL.slice(2)}`, () => command.help());
  // Only the printed help is shortened. Hidden options would also be missing in completions, and in hints after a typo.
  const createHelp = command.createHelp.bind(command);
  command.createHelp = (): Help => {
    const help = createHelp();
    const format = help.formatHelp.bind(help);
    help.formatHelp = (shown: Command, helper: Help): string => format(showsAll() ? shown : firstLevel(shown), helper);
    return help;
  };
  command.addHelpText('after', () => `${COMMON_EXAMPLES}${showsAll() ? MORE_EXAMPLES : ''}\n${EXIT_CODES}`);
}

/** Returns a view of the command that has only the common options, under the headings of the first level. */
function firstLevel(command: Command): Command {
  const copy = (flag: string, heading: string): Option[] =>
    command.options
      .filter(({ long }) => long === flag)
      .map(({ flags, description }) => new Option(flags, description).helpGroup(heading));
  const common = Object.entries(COMMON).flatMap(([heading, names]) =>
    names.flatMap((name) => copy(optionOf(name), heading)),
  );
  return Object.create(command, { options: { value: [...common, ...copy(ALL, 'Output:')] } });
}
