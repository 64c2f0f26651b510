import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { readDuration, readWhole } from '@synkti/core/text/values';
import type { Command } from 'commander';
import { addClusterOptions, type ClusterFlags, splitOperands } from '../flags.ts';

const EXAMPLES = `
Examples:
  # Run a command on the node in slot 3.
  synkti exec 3 -- systemctl status synkti
  # Run it on two nodes. A single argument after -- is a shell command.
  synkti exec 0 i-0a42 -- 'free -m | head -2'
  # Run it on every node, one at a time.
  synkti exec --all --max 1 -- uptime
  synkti exec --all --json -- uname -r | jq -r '.nodes[] | [.instanceId, .stdout] | @tsv'

The command runs as root. SSM keeps the first 24,000 characters of its output.
Exit codes: 0 the command returned 0 on every node; 1 it did not; 2 invalid
arguments, credentials, or permissions.`;

/** Matches what can name a task, but neither a slot nor an instance. */
const TASK_NAME = /^(?!\d{1,5}$|i-)[a-z0-9][a-z0-9.-]{0,69}$/;

const NO_COMMAND = 'Enter a command after --, for example:\n  synkti exec 3 -- uptime';

interface ExecFlags extends ClusterFlags {
  readonly all?: boolean;
  readonly max: string;
  readonly timeout: string;
}

/** `synkti exec`: runs a command on nodes. */
export function register(program: Command): void {
  const command = program
    .command('exec')
    .description(
      'Runs a command on the nodes of a cluster through SSM, without an open port or an SSH key, and prints its output per node. You need the permissions ssm:SendCommand and ssm:GetCommandInvocation. The construct gives nodes their SSM permissions.',
    )
    .usage('[options] <node...> -- <command...>')
    .argument('[words...]', 'Slots, instance IDs, or their first characters; then the command after --.')
    .option('--all', 'Run the command on every running node.')
    .option('--max <number>', 'Number of nodes at the same time.', '5')
    .option('--timeout <time>', 'Longest run time per node.', '10m');
  addClusterOptions(command)
    .addHelpText('after', EXAMPLES)
    .action(async (operands: readonly string[], flags: ExecFlags) => {
      const settings = {
        ...readTarget(operands, process.argv, flags.all === true),
        atOnce: readWhole(flags.max, '--max', 1, 50),
        timeoutMs: readDuration(flags.timeout, '--timeout', 1_000, 172_800_000),
      };
      const { exec } = await import('./run-exec.ts');
      process.exitCode = await exec(settings, flags);
    });
}

/**
 * Separates the nodes from the command. Without `--`, the first word is the node, as in `kubectl exec`.
 *
 * @throws UserError if it is not clear where the command must run
 */
export function readTarget(
  operands: readonly string[],
  argv: readonly string[],
  all: boolean,
): { readonly nodes: readonly string[]; readonly words: readonly string[] } {
  const { words: before, command } = splitOperands(operands, argv);
  const nodes = command === null && !all ? before.slice(0, 1) : command === null ? [] : before;
  const words = command ?? (all ? before : before.slice(1));
  if (all && nodes.length > 0) throw new UserError(`Use either --all or the node ${nodes[0]?.slice(0, 60)}, not both.`);
  if (!all && nodes.length === 0) {
    throw new UserError(
      'Name a node or a slot before the command, or add --all to use every node. For example:\n  synkti exec 3 -- uptime',
    );
  }
  const task = nodes.find((name) => TASK_NAME.test(name));
  if (task !== undefined) {
    const line = words.map(shellWord).join(' ') || 'COMMAND';
    throw new UserError(
      `${task} is not a node. To run a command in a task:\n  synkti tasks exec ${task} -- ${line}\n${words.length === 0 ? NO_COMMAND : 'To list the nodes:\n  synkti status'}`,
    );
  }
  if (words.length === 0) throw new UserError(NO_COMMAND);
  return { nodes, words };
}
