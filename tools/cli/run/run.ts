/** `synkti run`: submits the current folder, waits, and downloads the results. */
import type { Command } from 'commander';
import { roomOf } from '../../../aws/tasks/room.js';
import { wrap } from '../../../core/text/format.js';
import { UserError } from '../../../core/text/user-error.js';
import { type Cluster, openCluster } from '../../client/cluster/open.js';
import { Correctable } from '../../client/run/correction.js';
import { planRun, type RunPlan } from '../../client/run/plan.js';
import { projectRoot } from '../../client/run/project.js';
import { otherPythonNotes, refuseExcludedPython } from '../../client/run/python-version.js';
import { prepareResults } from '../../client/run/results.js';
import { type Inherited, readInherited, type Settings, withSettings } from '../../client/run/settings.js';
import type { Submission } from '../../client/tasks/submission.js';
import { checkTasks } from '../../client/tasks/submit.js';
import { ALL_OPTIONS, lineOfFlags, type TaskFlags } from '../../client/tasks/task-flags.js';
import { addClusterOptions, type ClusterFlags } from '../flags.js';
import { type CommandSession, withSession } from '../session.js';
import { addTaskOptions, startWithExamples } from '../tasks/options.js';
import { send, writeNotes } from '../tasks/submit.js';
import { writeError, writeOut } from '../terminal.js';
import { commandWith, failureText, forecastText, refusalText } from './advice.js';
import { finish } from './finish.js';
import { hasInput } from './input.js';

const EXAMPLES = `  # On this machine, without an AWS account.
  synkti run --local train.py --lr 0.1
  # In AWS, with a GPU, a folder of data, and a token.
  synkti run --gpus L4:1 --data ./data --secret API_TOKEN train.py
  # One task for each value of LR.
  synkti run --each LR=0.1,0.01 train.py --lr '{LR}'
  # From a subfolder, with the packages of your active environment.
  synkti run --project .. --active fit.ipynb
  # The task fit has failed. Run your fix from its last checkpoint.
  synkti run --continue fit`;

const NOTES = `
The packages come from the first of these: the script's inline metadata,
uv.lock, poetry.lock, environment.yml, requirements.txt, pyproject.toml.
Exit codes: that of the program; 1 the task ended without one; 2 invalid
arguments; 130 stopped waiting (Ctrl-C).`;

/** The help of the flags whose defaults differ from those of `submit`. */
const HELP = {
  continue: 'Continue this failed or canceled task with your new files, and with the settings that you do not name.',
  image: 'Container image; the program is its arguments.',
  cpus: 'Number of vCPUs to reserve, and of threads for libraries (default: 2).',
  memory: 'Memory on the node, such as 16G (default: 4GiB).',
  output: 'Download only this folder (default: all files that the program writes).',
  retries: 'Number of retries after a failure (default: 0).',
  workdir: 'Send this folder, and run the program in it (default: the current one).',
  setup: "Shell command that installs the packages, in place of the project's files.",
};

type RunFlags = ClusterFlags & TaskFlags & { readonly dryRun?: boolean; readonly continue?: string };

export function register(program: Command): void {
  const command = program
    .enablePositionalOptions()
    .command('run')
    .description(
      'Sends the current folder, installs its packages, runs a program, and downloads the files that it wrote into synkti-results/.',
    )
    .usage('[options] <program> [its arguments...]')
    .argument('[program...]', "A .py, .ipynb, or .R file, or any command. All later words are the program's.")
    .passThroughOptions()
    .option('--dry-run', 'Show the choices, and submit nothing.');
  // `run` always waits, but it takes each flag of `submit`.
  command.addOption(command.createOption('--wait').hideHelp());
  startWithExamples(addClusterOptions(addTaskOptions(command, HELP, ALL_OPTIONS)), EXAMPLES)
    .addHelpText('after', NOTES)
    .action(async (words: readonly string[], flags: RunFlags) => {
      if (words.length === 0 && flags.continue === undefined && flags.image === undefined) {
        throw new UserError('Name a program, for example: synkti run train.py');
      }
      projectRoot(String(flags.workdir ?? '.'));
      const named = { command: words, fields: lineOfFlags(flags, true) };
      process.exitCode = await withSession(flags, (session) => run(session, named, flags), { submits: true });
    });
}

/** @returns the exit code. @throws UserError, AwsFailure */
async function run(session: CommandSession, named: Settings, flags: RunFlags): Promise<number> {
  const cluster = await openCluster(flags, session, { needsSize: false });
  const queue = async () => ({ cluster: cluster.name, ...(await cluster.tasks()) });
  const settings: Inherited =
    flags.continue === undefined ? { ...named, kept: [] } : await readInherited(await queue(), flags.continue, named);
  const folder = String(settings.fields.workdir ?? '.');
  const root = projectRoot(folder);
  const note = (text: string): void => writeError(`${wrap(`Note: ${text}`, 80).join('\n')}\n`);
  // This comes first, because it also explains a program that is missing here.
  if ((settings.oldRoot ?? root) !== root) {
    note(`the folder has changed. ${flags.continue} came from ${settings.oldRoot}, but this command sends ${root}.`);
  }
  const request = { ...settings, folder, queue, isFlags: true, reportsLostFiles: true };
  const typed = { ...settings, flags };
  const plan = await planRun(request, await roomOf(session, cluster.spec)).catch((error) => {
    if (!(error instanceof Correctable)) throw error;
    throw new UserError(refusalText(typed, error.correction.cause, error.correction.changes));
  });
  if (plan.requiredPython !== undefined) await refuseExcludedPython(cluster, plan.requiredPython);
  const submission: Submission = {
    ...plan.submission,
    tasks: [withSettings(plan.task, settings.fields, root)],
    commandWith: (changes) => commandWith(typed, changes),
  };
  writeError(choicesText(cluster, plan, settings.kept));
  writeNotes(submission, process.argv.slice(0, process.argv.length - named.command.length));
  for (const text of otherPythonNotes(cluster, plan.expectedPython)) note(text);
  if (hasInput())
    note("the program does not get this command's standard input. To pass data, save it as a file in this folder.");
  writeError(await forecastText(typed, plan).catch(() => ''));
  const access = { ...flags, cluster: cluster.name };
  if (flags.dryRun === true) {
    await checkTasks(session, access, submission);
    const result = { format: 1, cluster: cluster.name, ...plan.choices, kept: settings.kept };
    if (session.json) writeOut(`${JSON.stringify(result, null, 2)}\n`);
    writeError('This was a dry run, so nothing was submitted.\n');
    return 0;
  }
  prepareResults();
  const accepted = await send(session, submission, access, false);
  if (accepted === null) return 130;
  const { code, tasks } = await finish(session, accepted, cluster.spec);
  if (code !== 0 && code !== 130)
    writeError(await failureText(session, typed, { plan, accepted, tasks }).catch(() => ''));
  return code;
}

function choicesText({ name, session }: Cluster, { choices, project }: RunPlan, kept: readonly string[]): string {
  const place = session.endpoint === null ? `in AWS, ${session.region}` : `at ${session.endpoint}`;
  const rows = {
    Program: choices.program,
    ...(project.directory !== '.' && { Project: `${project.root}, in its folder ${project.directory}` }),
    'Runs on': session.local ? 'this machine' : `cluster ${name} ${place}`,
    Packages: choices.packages,
    Resources: choices.resources,
    Interruption: choices.interruption,
    ...(kept.length > 0 && { 'As before': kept.join(', ') }),
  };
  return `${Object.entries(rows)
    .flatMap(([label, text]) => wrap(text, 80, label.padEnd(14)))
    .join('\n')}\n`;
}
