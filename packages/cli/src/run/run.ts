/** `synkti run`: submits the current folder, waits, and downloads the results. */

import { roomOf } from '@synkti/aws/tasks/room';
import { type Cluster, openCluster } from '@synkti/client';
import { isLocalPath } from '@synkti/core/tasks/queue/data/data-urls';
import { UserError } from '@synkti/core/text/user-error';
import {
  adviseOnRun,
  applyDefaults,
  checkData,
  createResultsRoot,
  type InheritedSettings,
  isUnmet,
  projectRoot,
  readInherited,
  readOnDemandPrice,
  recordConsent,
  refuseExcludedPython,
  requireConsent,
  runsHere,
  textsAt,
  withSettings,
} from '@synkti/jobs/run';
import { ALL_OPTIONS, checkTasks, lineOfFlags, type Submission, type TaskFlags } from '@synkti/jobs/submit';
import { type Command, Option } from 'commander';
import { addClusterOptions, type ClusterFlags, collect } from '../flags.ts';
import { traceRemedy, writeNotes } from '../notes.ts';
import { type CommandSession, withSession } from '../session.ts';
import { continuedJson, differencesText } from '../tasks/continued.ts';
import { addTaskOptions, startWithExamples } from '../tasks/options.ts';
import { send, writeLine } from '../tasks/submit.ts';
import { writeError, writeOut } from '../terminal.ts';
import { commandWith, droppedAdvice, failureText, refuse, writeAdvice, writeFollowing } from './advice.ts';
import { attach, checkAttachFlags, writeDetached } from './attach.ts';
import { note, planCommand, settingsJson, writePlan } from './describe.ts';
import { finish } from './finish.ts';
import { type Input, lateInputText, missingInputAdvice, readInput, refusePendingData, requireInput } from './input.ts';
import { wantedStdout } from './output.ts';
import { acceptNoneAfterSwitches } from './switches.ts';
import { withWarnings } from './warnings.ts';

const EXAMPLES = `  # Run on this machine, without an AWS account.
  synkti run --local train.py --lr 0.1
  # Check that the results are the same after an interruption.
  synkti run --rehearse train.py
  # Run in AWS with a GPU, a directory of data, and a secret.
  synkti run --gpus L4:1 --data ./data --secret API_TOKEN train.py
  # Run a sweep with one task for each value of LR.
  synkti run --each LR=0.1,0.01 train.py --lr '{LR}'
  # Run from a subdirectory, with the packages of your active environment.
  synkti run --project .. --active fit.ipynb
  # Start a task now, and collect its results later from any machine.
  synkti run --detach --id fit train.py
  synkti run --attach fit
  # After fixing a bug, resume the failed task from its last checkpoint.
  synkti run --continue fit`;

const NOTES = `
Synkti installs dependencies from the first of these that it finds: the
script's inline metadata, uv.lock, poetry.lock, environment.yml,
requirements.txt, pyproject.toml.

To avoid repeating flags, put lines such as memory = "16GiB" in synkti.toml, or
under [tool.synkti] in pyproject.toml. Flags override these settings, and the
value none drops one, as in --memory none.

Exit codes: the program's own exit code; 1 the task ended without one, its
cluster was deleted, or redirected input or output is incomplete; 2 invalid
arguments; 130 you stopped waiting (Ctrl-C).
With --rehearse, 0 means that the results match.`;

/** The help of the flags whose defaults differ from those of `submit`. */
const HELP = {
  continue:
    'Resume a failed or canceled task with your current files. It keeps its settings unless you override them with flags.',
  image: 'Run this container image. The program and its arguments are passed to the image.',
  cpus: 'Number of vCPUs to reserve. It also sets the thread count of numerical libraries (default: 2).',
  memory: 'Memory to reserve, such as 16G (default: 4GiB).',
  output: 'Download only this directory (default: all files that the program writes).',
  retries: 'Number of retries after a failure (default: 0).',
  workdir: 'Send this directory, and run the program in it (default: the current one).',
  setup: 'Install dependencies with this shell command instead of detecting them.',
};

type RunFlags = ClusterFlags &
  TaskFlags & { readonly dryRun?: boolean; readonly attach?: string; readonly continue?: string };

export function register(program: Command): void {
  const command = program
    .enablePositionalOptions()
    .command('run')
    .description(
      'Runs a program on a cluster. Synkti uploads the current directory, installs its dependencies, shows the log, and downloads the files that the program wrote into synkti-results/.',
    )
    .usage('[options] <program> [its arguments...]')
    .argument(
      '[program...]',
      'A .py, .ipynb, or .R file, or any command. Everything after it is passed to the program.',
    )
    .passThroughOptions()
    .addOption(
      new Option('--detach', 'Submit the task, print its ID, and return without waiting.').conflicts([
        'wait',
        'rehearse',
      ]),
    )
    .addOption(
      new Option('--attach <id>', 'Follow a task that is already submitted, and download its results.').conflicts([
        'detach',
        'dryRun',
        'rehearse',
        'exclude',
        'taskLimit',
      ]),
    )
    .option('--dry-run', 'Show the plan without submitting anything.')
    .option(
      '--rehearse',
      'Run the command several times on this machine, interrupt it, and check that its results stay the same.',
    )
    .option(
      '--exclude <pattern>',
      "With --rehearse, leave files such as '*.log', or a JSON field such as 'result.json#eta', out of the comparison (repeatable).",
      collect,
    )
    .option('--task-limit <time>', 'With --rehearse, the time limit for each run (default: 15m for the first).');
  // `run` waits by default, but it takes each flag of `submit`.
  command.addOption(command.createOption('--wait').hideHelp());
  acceptNoneAfterSwitches(command);
  startWithExamples(addClusterOptions(addTaskOptions(command, HELP, ALL_OPTIONS)), EXAMPLES)
    .addHelpText('after', NOTES)
    .action(async (words: readonly string[], flags: RunFlags) => {
      const { attach: id } = flags;
      if (id !== undefined) {
        checkAttachFlags(words, flags);
        process.exitCode = await withSession(flags, (session) => attach(session, id, flags));
        return;
      }
      if (words.length === 0 && flags.continue === undefined && flags.image === undefined) {
        throw new UserError('Specify a program, for example:\n  synkti run train.py');
      }
      projectRoot(String(flags.workdir ?? '.'));
      if (flags.rehearse === true) {
        // The emulator loads slowly, so other runs do not load it.
        process.exitCode = await (await import('./rehearse.ts')).rehearse(words, flags);
        return;
      }
      if (flags.exclude !== undefined)
        throw new UserError('--exclude needs --rehearse. To keep files from being sent, list them in .synktiignore.');
      if (flags.taskLimit !== undefined)
        throw new UserError('--task-limit needs --rehearse. To limit a task, use --time-limit.');
      // This reports mistakes in the flags and the settings before a cluster is started or contacted.
      lineOfFlags(applyDefaults(flags, () => {}).flags, true);
      const stdin = readInput();
      process.exitCode = await withSession(flags, (session) => run(session, words, flags, stdin), {
        submits: !flags.dryRun,
        isBrief: flags.dryRun,
      });
    });
}

/** @returns the exit code. @throws UserError, AwsFailure */
async function run(
  session: CommandSession,
  command: readonly string[],
  flags: RunFlags,
  stdin?: Input,
): Promise<number> {
  const cluster = await openCluster(flags, session, { needsSize: false });
  const queue = async () => ({ cluster: cluster.name, ...(await cluster.tasks()) });
  const room = await roomOf(session, cluster.spec);
  const { flags: all, defaults } = applyDefaults(
    flags,
    note,
    (option, setting) => session.local !== undefined && isUnmet(option, setting, cluster.spec, room),
  );
  requireConsent(cluster, defaults);
  const named = { command, fields: lineOfFlags(all, true) };
  const settings: InheritedSettings =
    flags.continue === undefined ? { ...named, kept: [] } : await readInherited(await queue(), flags.continue, named);
  const folder = String(settings.fields.workdir ?? '.');
  const root = projectRoot(folder);
  // This comes first, because it also explains a program that is missing here.
  if ((settings.oldRoot ?? root) !== root) {
    note(`the folder has changed. ${flags.continue} came from ${settings.oldRoot}, but this command sends ${root}.`);
  }
  if (settings.hasProjectData) {
    // The user has never typed these paths, and what they lead to can have changed.
    const origin = {
      name: `the settings of ${flags.continue}`,
      folder: projectRoot(String(settings.fields.project ?? folder)),
    };
    for (const path of textsAt(settings.fields, 'data').filter(isLocalPath)) checkData(origin, path);
  }
  const hasProjectData = defaults?.flags.data !== undefined || settings.hasProjectData;
  requireInput(stdin, settings.oldInput, flags.continue);
  const typed = { ...settings, flags, input: stdin?.path };
  const stdout = wantedStdout(flags, settings.fields);
  const plan = await planCommand(typed, { ...settings, folder, queue, stdin, stdout }, defaults, room);
  if (plan.packages.python !== undefined) await refuseExcludedPython(cluster, plan.packages.python);
  const price = await readOnDemandPrice(session, plan.task, cluster.spec, room);
  writePlan(plan, placeText(cluster), named.command, defaults, settings.kept, price);
  const given: Submission = { ...plan.submission, commandWith: (changes) => commandWith(typed, changes) };
  const advice = [
    ...(await adviseOnRun(cluster, room, { ...plan, submission: given })),
    ...droppedAdvice(settings, plan),
  ];
  await refuse(typed, plan, advice, runsHere(session));
  // A run that waits can tell at its end whether packages without a pin really got other versions.
  const certain = flags.dryRun || flags.detach ? advice : advice.filter(({ versions }) => versions === undefined);
  writeAdvice(typed, certain);
  const task = withWarnings(withSettings(plan.task, { ...settings.fields, hasProjectData }, root), advice);
  const submission = { ...given, tasks: [task] };
  const access = { ...flags, cluster: cluster.name };
  if (flags.dryRun === true) {
    const { continued, comparisons } = await checkTasks(session, access, submission, {
      onWait: writeLine,
    });
    continued?.forEach(writeLine);
    writeError(differencesText(comparisons, true));
    const result = {
      format: 1,
      cluster: cluster.name,
      ...plan.choices,
      ...(price !== null && { onDemand: price }),
      kept: settings.kept,
      ...settingsJson(defaults),
      ...continuedJson(comparisons),
    };
    if (session.json) writeOut(`${JSON.stringify(result, null, 2)}\n`);
    writeError('This was a dry run, so nothing was submitted.\n');
    return 0;
  }
  // The program before a pipe can have needed this long for its first line.
  refusePendingData();
  if (flags.detach !== true) createResultsRoot();
  const accepted = await send(session, submission, access);
  if (accepted === null) return 130;
  recordConsent(cluster, flags, defaults, note);
  if (flags.detach === true) {
    writeDetached(session, accepted);
    return 0;
  }
  const { code, tasks, notes = [], flaw = '' } = await finish(session, accepted, cluster.spec);
  if (code === 130) return code;
  writeNotes(missingInputAdvice(stdin, tasks));
  const hasOtherVersions = notes.some(({ versions }) => versions !== undefined);
  const open = hasOtherVersions ? advice : certain;
  if (code === 0 && hasOtherVersions) advice.filter((one) => !certain.includes(one)).forEach(traceRemedy);
  // A failure gets its own command.
  if (code === 0 && open.some(({ isRepeated, versions, changes }) => (isRepeated || versions) && changes))
    writeFollowing(typed, open);
  if (code !== 0) writeError(await failureText(session, typed, { plan, accepted, tasks }).catch(() => ''));
  const flaws = flaw + (code === 0 ? lateInputText() : '');
  writeError(flaws);
  return code || Number(flaws !== '');
}

function placeText({ name, session }: Cluster): string {
  if (session.local) return 'this machine';
  return `cluster ${name} ${session.endpoint === null ? `in AWS, ${session.region}` : `at ${session.endpoint}`}`;
}
