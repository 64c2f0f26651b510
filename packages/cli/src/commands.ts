/**
 * All commands. Each loads its file only when it runs, so that help texts and errors do not load the SDK, the simulator,
 * or the AWS emulator. The summaries are in this file because the list of commands needs them.
 */
import type { Command } from 'commander';

interface CommandFile {
  readonly names: Readonly<Record<string, string>>;
  readonly load: () => Promise<{ readonly register: (program: Command) => void }>;
}

/** The files of the commands by the heading of their group in the help. */
const GROUPS: Readonly<Record<string, readonly CommandFile[]>> = {
  'Batch tasks:': [
    {
      names: { run: 'Run a program of this directory, and download its results.' },
      load: () => import('./run/run.ts'),
    },
    {
      names: {
        up: 'Create or change a cluster for tasks, without an app.',
        down: 'Delete a cluster that up has deployed.',
      },
      load: () => import('./up/commands.ts'),
    },
    { names: { submit: 'Submit batch tasks to a cluster.' }, load: () => import('./tasks/submit.ts') },
    { names: { tasks: 'List, show, follow, cancel, and retry tasks.' }, load: () => import('./tasks/tasks.ts') },
    { names: { secrets: 'Set, list, and delete the secrets of tasks.' }, load: () => import('./secrets/secrets.ts') },
  ],
  'Inspect a cluster:': [
    {
      names: { status: 'Show nodes, slots, pools, prices, health, and issues.' },
      load: () => import('./status/status.ts'),
    },
    { names: { ui: 'Open a live page of a cluster in the browser.' }, load: () => import('./page/ui.ts') },
    {
      names: {
        incidents: 'List lost nodes and their replacements.',
        incident: 'Show one incident: drain steps, replacement, and cost.',
      },
      load: () => import('./incidents/incidents.ts'),
    },
    { names: { savings: 'Compare your cost with the cost of on-demand.' }, load: () => import('./savings/savings.ts') },
    {
      names: { forecast: 'Forecast the cost of the next days by policy.' },
      load: () => import('./forecast/command.ts'),
    },
    { names: { doctor: "Check the cluster's AWS setup and suggest fixes." }, load: () => import('./doctor/doctor.ts') },
    { names: { exec: 'Run a command on nodes through SSM.' }, load: () => import('./nodes/exec.ts') },
    {
      names: { logs: 'Show logs of agents and workloads, also of terminated nodes.' },
      load: () => import('./nodes/logs.ts'),
    },
  ],
  'Change a cluster:': [
    {
      names: {
        drain: 'Drain a node.',
        replace: 'Launch a replacement, then drain the node.',
        scale: 'Change the number of slots.',
        update: 'Roll out another launch template version.',
        pause: 'Pause updates, scale-in, and other voluntary disruptions.',
        resume: 'End a pause.',
        'avoid-zone': 'Move the nodes out of an Availability Zone.',
      },
      load: () => import('./actions/actions.ts'),
    },
    { names: { drill: 'Interrupt nodes on purpose and check the result.' }, load: () => import('./drill/drill.ts') },
  ],
  'CDK apps, simulations, and tools:': [
    {
      names: { init: 'Write a CDK app for batch tasks or for a web service.' },
      load: () => import('./init/init.ts'),
    },
    {
      names: { 'cdk-destroy': 'Run cdk destroy, and fail if a stack is not found.' },
      load: () => import('./destroy/command.ts'),
    },
    {
      names: { rehearse: 'Rehearse spot interruptions on this machine.' },
      load: () => import('./rehearse/rehearse.ts'),
    },
    {
      names: { simulate: 'Compare the cost of policies on spot capacity.' },
      load: () => import('./simulate/simulate.ts'),
    },
    { names: { sweep: 'Simulate costs for every combination of a grid.' }, load: () => import('./simulate/sweep.ts') },
    {
      names: { 'snakemake-profile': 'Print the directory of the profile for Snakemake.' },
      load: () => import('./tasks/snakemake.ts'),
    },
    {
      names: { 'bundle-criu': 'Download CRIU, with which nodes suspend tasks.' },
      load: () => import('./tasks/bundle-criu.ts'),
    },
    {
      names: { 'verify-aws': 'Test undocumented API behavior in your own account.' },
      load: () => import('./verify-aws.ts'),
    },
    {
      names: { completion: 'Print a completion script for bash, zsh, or fish.' },
      load: () => import('./completion/completion.ts'),
    },
  ],
};

/** Names of all commands, in the order of the help. */
export const commandNames = (): string[] =>
  Object.values(GROUPS).flatMap((files) => files.flatMap(({ names }) => Object.keys(names)));

/** Returns the command at the start of the command line. Null: there is none, or the user asks for help. */
export function wantedCommand(argv: readonly string[]): string | null {
  const [first, second] = argv.filter((word) => !word.startsWith('-'));
  return (first === 'help' ? second : first) ?? null;
}

/**
 * Adds all commands. Loads the wanted one completely, and the others only by name and summary.
 * @param wanted the name of a command, or 'all'
 */
export async function addCommands(program: Command, wanted: string | null): Promise<void> {
  // A completion script describes the options of all commands.
  const wantsAll = wanted === 'all' || wanted === 'completion';
  for (const [head, files] of Object.entries(GROUPS)) {
    for (const { names, load } of files) {
      if (wantsAll || (wanted !== null && wanted in names)) (await load()).register(program);
      else for (const name of Object.keys(names)) program.command(name);
      for (const [name, summary] of Object.entries(names)) {
        program.commands
          .find((command) => command.name() === name)
          ?.summary(summary)
          .helpGroup(head);
      }
    }
  }
}
