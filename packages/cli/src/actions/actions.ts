/** `synkti drain`, `replace`, `scale`, `update`, `pause`, `resume`, and `avoid-zone`: commands that change a cluster. */

import { UserError } from '@synkti/core/text/user-error';
import { readDuration, readWhole } from '@synkti/core/text/values';
import type { Command } from 'commander';
import { type ActionFlags, addActionOptions, runAction } from './run-action.ts';

export function register(program: Command): void {
  addDrain(program.command('drain'));
  addReplace(program.command('replace'));
  addScale(program.command('scale'));
  addUpdate(program.command('update'));
  addPause(program.command('pause'));
  addResume(program.command('resume'));
  addAvoidZone(program.command('avoid-zone'));
}

const DRAIN_EXAMPLES = `
Examples:
  # The node in slot 3.
  synkti drain 3
  synkti drain i-0123456789abcdef0 --yes
  # Show the plan and the result of the safety check.
  synkti drain 3 --dry-run

If a slot has several nodes, the command drains the oldest one.
The slot serves no requests until the replacement is ready. To launch the
replacement first, use synkti replace.
Exit codes: 0 success; 1 the safety check failed, or a timeout; 2 no such node,
or invalid arguments.`;

function addDrain(command: Command): void {
  command.description(
    'Requests a drain from the agent through SSM. The agent launches a replacement, deregisters the node, finishes its requests, stops its workloads, and terminates the node.',
  );
  addNodeAction(command, DRAIN_EXAMPLES);
}

const REPLACE_EXAMPLES = `
Examples:
  # The node in slot 3.
  synkti replace 3
  synkti replace i-0123456789abcdef0 --yes
  synkti replace 3 --dry-run

If a slot has several nodes, the command replaces the oldest one. If it is
empty, the command launches a node at once, even while launches back off.
Exit codes: 0 success; 1 no capacity, a failed safety check, or a timeout; 2 no
such node, or invalid arguments.`;

function addReplace(command: Command): void {
  command.description(
    "Launches a replacement for a node with the same requests that agents and fallback functions use. It tries each pool, and does not wait for capacity. The node drains when its replacement serves. Your credentials need the launch permissions of the cluster's fallback functions.",
  );
  addNodeAction(command, REPLACE_EXAMPLES);
}

function addNodeAction(command: Command, examples: string): void {
  addActionOptions(command.argument('<node>', 'Instance ID, the start of one, or a slot.'))
    .addHelpText('after', examples)
    .action(async (node: string, flags: ActionFlags) => {
      const { drainPlan, replacePlan } = await import('@synkti/client/change');
      const planOf = command.name() === 'drain' ? drainPlan : replacePlan;
      await runAction(command.name(), flags, (cluster, view) => planOf(node, cluster, view));
    });
}

const SCALE_EXAMPLES = `
Examples:
  # 12 slots.
  synkti scale 12
  # Show which nodes would drain, and the safety check.
  synkti scale 4 --dry-run
  # Terminate all nodes and keep the stack.
  synkti scale 0 --yes
  # With auto scaling: change the limits.
  synkti scale --min 4 --max 40
  # With auto scaling: keep 12 slots for two hours.
  synkti scale 12 --for 2h
  # Return to auto scaling.
  synkti scale --auto

Exit codes: 0 success; 1 the safety check failed, or a timeout; 2 invalid
arguments.`;

interface ScaleFlags extends ActionFlags {
  readonly min?: string;
  readonly max?: string;
  readonly for?: string;
  readonly auto?: boolean;
}

const MAX_SLOTS = 10_000;

function addScale(command: Command): void {
  command
    .description(
      'Changes the number of slots in the spec of a cluster. Agents launch nodes for new slots. Nodes in removed slots drain one at a time after all other slots serve. With 0 slots, all nodes drain at the same time.',
    )
    .argument('[slots]', 'Number of slots, 0 to 10000.')
    .option('--min <slots>', 'Minimum, if the cluster scales with its load.')
    .option('--max <slots>', 'Maximum, if the cluster scales with its load.')
    .option('--for <time>', 'Keep this number of slots for a time, 1m to 30d.')
    .option('--auto', 'End --for, so that the size follows the load again.');
  addActionOptions(command)
    .addHelpText('after', SCALE_EXAMPLES)
    .action(async (text: string | undefined, flags: ScaleFlags) => {
      const whole = (given: string | undefined, what: string): number | null =>
        given === undefined ? null : readWhole(given, what, 0, MAX_SLOTS);
      const request = {
        desired: whole(text, 'The number of slots'),
        min: whole(flags.min, '--min'),
        max: whole(flags.max, '--max'),
        forMs: forIn(flags),
        auto: flags.auto === true,
      };
      const { desired, forMs, auto } = request;
      const hasLimits = request.min !== null || request.max !== null;
      if (desired === null && !hasLimits && !auto)
        throw new UserError('Enter a number of slots, for example:\n  synkti scale 12');
      if (desired === null && forMs !== null)
        throw new UserError('--for needs a number of slots:\n  synkti scale 12 --for 2h');
      if (desired !== null && auto) throw new UserError('Use either a number of slots or --auto, not both.');
      const { limitsPlan, scalePlan } = await import('@synkti/client/change');
      await runAction('scale', flags, (cluster, view) =>
        desired === null || forMs !== null || hasLimits || view.spec.scaling !== undefined
          ? limitsPlan(request, cluster, view)
          : scalePlan(desired, cluster, view),
      );
    });
}

/** Null: `--for` is not given. */
const forIn = (flags: { readonly for?: string }): number | null =>
  flags.for === undefined ? null : readDuration(flags.for, '--for', 60_000, 30 * 86_400_000);

const UPDATE_EXAMPLES = `
Examples:
  # Use the newest launch template version, and so its AMI.
  synkti update
  # Use another version, for example to roll back.
  synkti update --to 7
  # Replace every node, with a copy of the current version.
  synkti update --again
  synkti update --dry-run

If a rolling update is already running, such as after cdk deploy, this command
watches it to its end, including its bake time. Agents launch a replacement and
drain the old node when the replacement serves. If the new version fails, the
command prints the reason, such as an alarm, and the last lines of its log.
Exit codes: 0 every slot serves with the new version; 1 the version failed, the
safety check failed, or a timeout; 2 invalid arguments.`;

interface UpdateFlags extends ActionFlags {
  readonly to?: string;
  readonly again?: boolean;
}

function addUpdate(command: Command): void {
  command
    .description(
      'Writes another launch template version to the spec of a cluster, and watches the agents replace the nodes: one slot at a time, or as many as deployment.maxSurgePercent allows. To change the AMI or the user data, change the launch template first, preferably with a deployment.',
    )
    .option('--to <version>', 'Launch template version (default: the newest).')
    .option(
      '--again',
      'Replace all nodes with a copy of the current version, which resolves the tags of images again.',
    );
  addActionOptions(command, { hasTimeout: false })
    .addHelpText('after', UPDATE_EXAMPLES)
    .action(async (flags: UpdateFlags) => {
      const to = flags.to === undefined ? null : readWhole(flags.to, '--to', 1, 1_000_000);
      if (to !== null && flags.again === true) throw new UserError('Cannot combine --to and --again. Use one of them.');
      const { updatePlan } = await import('@synkti/client/change');
      await runAction('update', flags, (cluster, view) =>
        updatePlan({ to, again: flags.again === true }, cluster, view),
      );
    });
}

const PAUSE_EXAMPLES = `
Examples:
  # Before you investigate a problem.
  synkti pause
  # End the pause automatically after two hours.
  synkti pause --for 2h
  synkti pause --dry-run
  # End the pause.
  synkti resume

Exit codes: 0 success; 1 failure; 2 invalid arguments.`;

function addPause(command: Command): void {
  command.description(
    'Pauses voluntary disruptions: rolling updates, scale-in, early replacements, and the return to spot. Synkti still replaces nodes that fail or that EC2 interrupts. The pause ends with synkti resume, after --for, or when a deployment changes the spec.',
  );
  addActionOptions(command, { waits: false })
    .option('--for <time>', 'End the pause after this time, 1m to 30d (default: never).')
    .addHelpText('after', PAUSE_EXAMPLES)
    .action(async (flags: ActionFlags & { readonly for?: string }) => {
      const forMs = forIn(flags);
      const { pausePlan } = await import('@synkti/client/change');
      await runAction('pause', flags, (cluster, view) => pausePlan(true, cluster, view, forMs));
    });
}

const AVOID_ZONE_EXAMPLES = `
Examples:
  # AWS reports a problem in this zone.
  synkti avoid-zone us-east-1a
  synkti avoid-zone us-east-1a --dry-run
  # Use the zone again.
  synkti avoid-zone us-east-1a --end

Exit codes: 0 success; 1 failure, or a timeout; 2 no such zone, no other zone,
or invalid arguments.`;

function addAvoidZone(command: Command): void {
  command
    .description(
      'Replaces the nodes of an Availability Zone, one at a time, and keeps new nodes out of it until --end. Each node serves until its replacement does. Pauses and deployments do not change that.',
    )
    .argument('<zone>', 'Name of the zone, or its letter.')
    .option('--end', 'Allow nodes in the zone again.');
  addActionOptions(command)
    .addHelpText('after', AVOID_ZONE_EXAMPLES)
    .action(async (zone: string, flags: ActionFlags & { readonly end?: boolean }) => {
      const { avoidZonePlan } = await import('@synkti/client/change');
      await runAction('avoid-zone', flags, (cluster, view) => avoidZonePlan(zone, flags.end === true, cluster, view));
    });
}

const RESUME_EXAMPLES = `
Examples:
  synkti resume
  synkti resume --dry-run

Exit codes: 0 success; 1 failure; 2 invalid arguments.`;

function addResume(command: Command): void {
  command.description('Ends a pause. Blocked disruptions continue one at a time, each after its safety check passes.');
  addActionOptions(command, { waits: false })
    .addHelpText('after', RESUME_EXAMPLES)
    .action(async (flags: ActionFlags) => {
      const { pausePlan } = await import('@synkti/client/change');
      await runAction('resume', flags, (cluster, view) => pausePlan(false, cluster, view));
    });
}
