import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import {
  FLAGS,
  type FlagName,
  type FlagRow,
  type Flags,
  firstGiven,
  HEADINGS,
  LIST,
  optionOf,
  rehearse,
} from '@synkti/rehearsal';
import { type Command, Option } from 'commander';
import { collect } from '../flags.ts';
import { deployCommandIn } from '../init/deploy-command.ts';
import { onSignals } from '../signals.ts';
import { writeOut } from '../terminal.ts';
import { addHelpLevels } from './help.ts';

export function register(program: Command): void {
  const command = program
    .command('rehearse')
    .usage('[options]')
    .argument('[other...]')
    .description(
      'Starts a cluster on a local AWS emulator, sends requests to it, interrupts nodes, and checks that Synkti replaces them without failed requests. It needs no AWS account.',
    );
  for (const [name, [declaration, help, read, standard]] of Object.entries<FlagRow>(FLAGS)) {
    const heading = HEADINGS[name as FlagName];
    if (heading !== undefined) command.optionsGroup(heading);
    const option = new Option(
      declaration,
      standard === undefined ? help : `${help.replace(/\.$/, '')} (default: ${standard}).`,
    );
    // `--no-relay` sets `noRelay`, not `relay`.
    option.negate = false;
    command.addOption(read === LIST ? option.argParser(collect) : option);
  }
  addHelpLevels(command);
  command.action(async (other: readonly string[], flags: Flags) => {
    if (other.length > 0) {
      const text = other.join(' ').slice(0, 80);
      const name = firstGiven(flags, ['run', 'workload', 'app']);
      if (name !== undefined && typeof flags[name] === 'string') {
        const command = shellWord(`${flags[name]} ${text}`);
        throw new UserError(`Unexpected "${text}". Put the whole command in quotes: ${optionOf(name)} ${command}`);
      }
      if (flags.sameResult === true) {
        throw new UserError(
          `Unexpected "${text}". To rehearse a program, run:\n  synkti run --rehearse ${other.map(shellWord).join(' ')}`,
        );
      }
      throw new UserError(`Unexpected "${text}". To rehearse it, run: synkti rehearse --workload "${text}"`);
    }
    process.exitCode = await rehearse(flags, { write: writeOut, onSignals, deployCommand: () => deployCommandIn('.') });
  });
}
