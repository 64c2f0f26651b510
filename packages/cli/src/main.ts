import { parseArgs } from 'node:util';
import { completeCommands, packagePath, type Selection } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { FOREIGN_NAMES, suggestion } from '@synkti/core/text/nearest';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { type Argument, Command, CommanderError } from 'commander';
import { addCommands, commandNames, wantedCommand } from './commands.ts';
import { keepFlags, writeError } from './terminal.ts';

declare const SYNKTI_VERSION: string | undefined;

const USAGE = `Usage: synkti run train.py           Run a program on EC2 Spot Instances.
       synkti run --local train.py   Run it on this machine, without AWS.
       synkti help <command>         Show the examples and flags of a command.`;

/** The parser's own list would fill a third screen of 24 lines. */
function overview({ commands }: Command): string {
  const width = Math.max(...commands.map((one) => one.name().length));
  const lines = commands.flatMap((one, at) => [
    ...(one.helpGroup() === commands[at - 1]?.helpGroup() ? [] : ['', one.helpGroup()]),
    `  ${one.name().padEnd(width)} ${one.summary()}`,
  ]);
  return `${[USAGE, ...lines].join('\n')}\n\nManual: ${packagePath('docs')}\nSample projects: ${packagePath('examples')}\n`;
}

/**
 * Runs the command line. Exit codes: 0 success; 1 failure or issue found; 2 invalid arguments, credentials, or permissions;
 * 130 canceled (Ctrl-C).
 */
export async function main(argv: readonly string[]): Promise<void> {
  // The SDK warns about old versions of Node. That does not concern users of this bundle.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED ??= 'true';
  // A closed output, as with `| head`, is not an error here. Long commands handle it themselves.
  process.stdout.on('error', () => {});
  if (argv[0] === 'run') process.stderr.on('error', () => {});
  let selection = selectionIn(argv);
  try {
    checkCommand(argv, selection);
    const program = await programFor(wantedCommand(argv));
    program.hook('preAction', (_, command) => {
      selection = selectionOf(command);
      keepFlags(selection);
    });
    // Without arguments, print the help to stdout.
    await program.parseAsync(argv.length === 0 ? ['--help'] : withVersion(withSubcommandHelp(argv, program)), {
      from: 'user',
    });
  } catch (error) {
    process.exitCode = exitCodeOf(error, selection);
  } finally {
    keepFlags({});
  }
}

/** The advice for a command that does not exist must not lead to another cluster either. */
function selectionIn(argv: readonly string[]): Selection {
  const text = { type: 'string' } as const;
  const options = { cluster: text, profile: text, region: text, endpoint: text };
  const { values } = parseArgs({ args: [...argv], options, strict: false });
  const given = Object.entries(values).filter(([name, value]) => name in options && typeof value === 'string');
  return { ...Object.fromEntries(given), local: values.local === true };
}

function selectionOf(command: Command): Selection {
  const named = command.registeredArguments[0]?.name() === 'cluster' ? command.args[0] : undefined;
  return { cluster: named, ...command.optsWithGlobals() };
}

/** @param wanted the command to load completely, or 'all' */
export async function programFor(wanted: string | null): Promise<Command> {
  const program = new Command('synkti')
    .description('Run services and batch tasks on EC2 Spot Instances.')
    .version(typeof SYNKTI_VERSION === 'string' ? SYNKTI_VERSION : 'source', '--version', 'Print the version.')
    .helpOption('-h, --help', 'Print this help.')
    .helpCommand('help [command]', 'Print the help of a command.')
    .showSuggestionAfterError(true)
    .exitOverride()
    .configureHelp({
      subcommandTerm: (command) => [command.name(), ...command.registeredArguments.map(argumentTerm)].join(' '),
      optionDescription: ({ description, defaultValue }) =>
        typeof defaultValue === 'string'
          ? `${description.replace(/\.$/, '')} (default: ${defaultValue}).`
          : description,
    })
    .configureOutput({ outputError: (text, write) => write(complaint(text, 'synkti help')) });
  await addCommands(program, wanted);
  for (const command of program.commands) {
    command.exitOverride().copyInheritedSettings(program);
    for (const one of [command, ...command.commands]) {
      one.helpOption('-h, --help', 'Print this help.');
      // The parser takes `--region` for a typo of the program's `--version` if a command has no such flag.
      const own = (text: string): string => withOwnFlag(text.replace('\n(Did you mean --version?)', ''), one);
      const help = `synkti help ${command.name()}${one === command ? '' : ` ${one.name()}`}`;
      one.configureOutput({ outputError: (text, write) => write(complaint(own(text), help)) });
    }
  }
  return program.configureHelp({ ...program.configureHelp(), formatHelp: overview });
}

/** Points from the flag of another tool to ours, if the command has it. */
function withOwnFlag(text: string, { options }: Command): string {
  const [, name = ''] = /unknown option '--([\w-]+)/.exec(text) ?? [];
  const flag = options.find(({ long }) => long === `--${FOREIGN_NAMES.get(name)}`)?.long;
  return flag === undefined ? text : `${text.split('\n')[0]}\n(Did you mean ${flag}?)\n`;
}

/** `-v` is not an option of the program, because the parser would also accept it after each command. */
const withVersion = (argv: readonly string[]): string[] =>
  /^(-v|-V|version)$/.test(argv.join(' ')) ? ['--version'] : [...argv];

const DEPLOY = 'To deploy a cluster for tasks, run:\n  synkti up\nTo deploy your AWS CDK app, run:\n  npx cdk deploy';
const LOCAL_START = 'The local cluster starts automatically when you run a program:\n  synkti run train.py';
const START = `A cluster is a construct in an AWS CDK app. To write an app, run one of these:
  npx synkti init tasks
  npx synkti init service`;
/** In the wrong account or Region, `cdk destroy` itself reports success while the cluster keeps running. */
const DESTROY =
  'To delete a cluster of up, run:\n  synkti down\nTo delete the stack of your AWS CDK app, run:\n  npx synkti cdk-destroy';

/** Commands that users know from other tools, with the way that works here. */
const OF_THE_CDK: ReadonlyMap<string, string> = new Map([
  ...['deploy', 'apply', 'launch'].map((name) => [name, DEPLOY] as const),
  ...['new', 'create'].map((name) => [name, START] as const),
  ...['destroy', 'delete'].map((name) => [name, DESTROY] as const),
]);

const RUN = `To run your program as a batch task:
  synkti run train.py
To learn how to run a command on the nodes themselves:
  synkti help exec`;

const SWEEP = `The command "sweep" simulates costs. To run your program with each value:
  synkti run --each LR=0.1,0.01 train.py`;

/** Commands that users expect for batch tasks, with the command that has this job. */
const OF_TASKS: ReadonlyMap<string, string> = new Map([
  ['sbatch', RUN],
  ...['ssh', 'attach', 'shell'].map(
    (name) => [name, 'Tasks have no terminal. To run a command in one:\n  synkti tasks exec ID -- COMMAND'] as const,
  ),
  ...['cancel', 'retry', 'follow', 'show', 'get'].map(
    (name) => [name, `For a batch task, run:\n  synkti tasks ${name} ID`] as const,
  ),
]);

/** The parser takes only one name after `help`, and would print the help of `tasks` for `help tasks retry`. */
function withSubcommandHelp(argv: readonly string[], program: Command): readonly string[] {
  const words = argv.slice(0, 3);
  if (!words.slice(0, 2).includes('help')) return argv;
  const [name, wanted] = words.filter((word) => word !== 'help');
  const names = program.commands.find((one) => one.name() === name)?.commands.map((one) => one.name()) ?? [];
  if (name === undefined || wanted === undefined || !names.includes(wanted)) return argv;
  return [name, wanted, '--help'];
}

/**
 * Points from `synkti deploy` to the CDK, and from `synkti cancel` to the tasks.
 * Also reports an unknown command in `synkti help X`, for which the parser would print the whole list. @throws UserError
 */
function checkCommand(argv: readonly string[], { local }: Selection): void {
  const name = wantedCommand(argv) ?? '';
  if (name === 'exec' && local) {
    throw new UserError('To run a command in a task of the local cluster:\n  synkti tasks exec ID --local -- COMMAND');
  }
  const usual = OF_THE_CDK.get(name) ?? OF_TASKS.get(name);
  const way = local && usual === DEPLOY ? LOCAL_START : usual;
  if (way !== undefined) {
    const id = argv[0] === name && /^[a-z0-9][a-z0-9.-]{0,69}$/.test(argv[1] ?? '') ? argv[1] : 'ID';
    const advice = way.replace(/ ID(?=$| --)/, ` ${id}`);
    throw new UserError(`There is no command "${name}".\n${advice}`);
  }
  if (name === 'sweep' && argv.includes('--each')) throw new UserError(SWEEP);
  const [first, wanted] = argv.filter((word) => !word.startsWith('-'));
  const names = [...commandNames(), 'help'];
  if (first !== 'help' || wanted === undefined || names.includes(wanted)) return;
  const close = suggestion(wanted.slice(0, 60), names);
  throw new UserError(
    `Unknown command "${wanted.slice(0, 60)}".${close === '' ? ' To list all commands, run:\n  synkti help' : close}`,
  );
}

/** Returns the parser's message, with a reference to the help if an argument is missing, unexpected, or unknown. */
function complaint(text: string, help: string): string {
  const message = text.replace(/^error: /, 'synkti: ');
  const lost =
    /missing required argument|too many arguments|unknown (command|option)/.test(message) &&
    !/Did you mean/.test(message);
  if (lost && help === 'synkti help run') {
    return `${message}Put your program's flags after its name, even with --continue.\nTo list Synkti's flags, run:\n  ${help}\n`;
  }
  return lost ? `${message}For help, run:\n  ${help}\n` : message;
}

const argumentTerm = (argument: Argument): string => {
  const text = `${argument.name()}${argument.variadic ? '...' : ''}`;
  return argument.required ? `<${text}>` : `[${text}]`;
};

/** Version 24 passes, so that a rehearsal can run the agent as a node in AWS does. Exported for its tests. */
export const isTooOld = (nodeVersion: string): boolean => Number.parseInt(nodeVersion, 10) < 24;

function exitCodeOf(error: unknown, selection: Selection): number {
  // The parser has already printed its message. Help and version exit with 0.
  if (error instanceof CommanderError) return error.exitCode === 0 || error.code === 'commander.help' ? 0 : 2;
  if (error instanceof UserError) {
    writeError(`synkti: ${printable(completeCommands(error.message, selection))}\n`);
    return 2;
  }
  // On an old version, the error most likely names a missing function, which would not lead the user to the fix.
  if (isTooOld(process.versions.node)) {
    writeError(`synkti: This is Node.js ${process.versions.node}. Synkti needs version 26 or later.\n`);
    return 2;
  }
  writeError(`synkti: ${printable(completeCommands(messageOf(error), selection))}\n`);
  if (process.env.SYNKTI_DEBUG !== undefined && error instanceof Error) writeError(`${error.stack}\n`);
  return 1;
}
