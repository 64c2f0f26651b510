import { setTimeout as sleep } from 'node:timers/promises';
import { classify } from '@synkti/aws/errors';
import { tasksOf } from '@synkti/aws/tasks/room';
import {
  clusterNameIn,
  deleteSecret,
  findCluster,
  listClusters,
  listSecrets,
  RECOVERY_DAYS,
  type SecretStore,
  setSecret,
} from '@synkti/client';
import { columns } from '@synkti/client/terminal';
import { DEFAULT_NAME, readClusterOrigin, upCommand } from '@synkti/client/up';
import { VARIABLE } from '@synkti/core/spec/secrets';
import type { Spec } from '@synkti/core/spec/spec';
import { clusterSecretIn, setSecretCommand } from '@synkti/core/tasks/cluster-secrets';
import { several, timeText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import type { Command } from 'commander';
import { addClusterOptions, type ClusterFlags } from '../flags.ts';
import { writeNotes } from '../notes.ts';
import { type CommandSession, printResult, withSession } from '../session.ts';
import { writeError } from '../terminal.ts';
import { readValue } from './value.ts';

const EXIT_CODES = `Exit codes: 0 success; 1 AWS failed; 2 invalid arguments, credentials, or
permissions.`;

const EXAMPLES = `
Examples:
  synkti secrets set API_TOKEN
  synkti secrets list
  synkti secrets delete API_TOKEN
`;

const SET_EXAMPLES = `
Examples:
  synkti secrets set API_TOKEN
  synkti secrets set API_TOKEN < token.txt
  synkti run --secret API_TOKEN train.py

A single line is stored without its trailing newline. Everyone who can submit
tasks to the cluster can use the secret. With --cluster, you can store a secret
before the cluster exists.`;

const LIST_EXAMPLES = `
Examples:
  synkti secrets list --cluster training

Secrets Manager can take five minutes to show a change in the list. With
--cluster, the command also works after the cluster is deleted.`;

const DELETE_EXAMPLES = `
Examples:
  synkti secrets delete API_TOKEN --cluster training

With --cluster, the command also works after the cluster is deleted.`;

type Work = (session: CommandSession, flags: ClusterFlags, words: readonly string[]) => Promise<void>;

/** `synkti secrets`: manages the secrets that tasks get with `--secret NAME`. */
export function register(program: Command): void {
  const complete = (command: Command, examples: string, work: Work): Command =>
    addClusterOptions(command)
      .addHelpText('after', `${examples}\n${EXIT_CODES}`)
      .action(() => {
        const flags = command.optsWithGlobals<ClusterFlags>();
        return withSession(flags, (session) => work(session, flags, command.args));
      });
  const secrets = program
    .command('secrets')
    .description("Lists the secrets of a cluster's tasks. Subcommands set and delete them in Secrets Manager.");
  complete(secrets, EXAMPLES, list);
  const add = (usage: string, description: string, examples: string, work: Work): Command =>
    complete(secrets.command(usage).description(description), examples, work);
  // The parser's own error would repeat a value that follows the name.
  add('set <name>', 'Store a value from a prompt or from standard input.', SET_EXAMPLES, set).allowExcessArguments();
  add('list', 'List the names of the secrets.', LIST_EXAMPLES, list);
  add('delete <name>', 'Delete a secret. Running tasks keep its value.', DELETE_EXAMPLES, remove);
}

/** The user may have typed the value here, so no message repeats the words. @throws UserError */
function nameIn([name = '', ...others]: readonly string[]): string {
  if (others.length > 0 || name.includes('=')) {
    throw new UserError(
      'Give only the name of the secret. A value on the command line stays in the history of your shell, so the command reads it from a prompt or from standard input.',
    );
  }
  if (VARIABLE.test(name) && !name.startsWith('SYNKTI_')) return name;
  throw new UserError(
    'A secret is named after its environment variable, such as API_TOKEN. Use letters, digits, and underscores, and do not start with a digit or SYNKTI_.',
  );
}

const set: Work = async (session, flags, words) => {
  const name = nameIn(words);
  const { cluster, spec } = await findOrName(session, flags);
  // No node of a cluster without tasks could read the secret.
  if (spec !== null) tasksOf(spec);
  const value = await readValue(name);
  if (value === null) {
    process.exitCode = 130;
    return;
  }
  const client = await session.client('secrets');
  const replaced = await setSecret({ client, cluster }, name, value, sleep);
  printResult(session, { cluster, name, replaced }, () =>
    replaced
      ? `Replaced the secret ${name} of cluster ${cluster}.\nRunning tasks keep the old value.\n`
      : `Stored the secret ${name} for cluster ${cluster}.\nTo give it to a task, submit the task with --secret ${name}\n`,
  );
  const note = (text: string | null): void => writeNotes(text === null ? [] : [{ text: session.suggest(text) }]);
  if (spec !== null) return note(await noteIfForInstaller(session, spec, name));
  const others = await listClusters(session).catch(() => []);
  const existing = others.length === 0 ? '' : `\nThese clusters exist: ${several(others, 10)}.`;
  const secrets = [
    ...new Set([name, ...(await listSecrets({ client, cluster }).catch(() => [])).map((one) => one.name)]),
  ];
  note(
    `there is no cluster "${cluster}" in ${session.region} yet.${existing}\nTo create it, and give its secrets to all of its tasks, run:\n  ${upCommand(cluster, { secrets: secrets.sort() })}`,
  );
};

/** `up --secret` needs its secrets before the cluster exists, so the spec of a named cluster can be null. */
async function findOrName(
  session: CommandSession,
  flags: ClusterFlags,
): Promise<{ readonly cluster: string; readonly spec: Spec | null }> {
  try {
    const { name, spec } = await findCluster(session, flags, { needsSize: false });
    return { cluster: name, spec };
  } catch (error) {
    if (!(error instanceof UserError)) throw error;
    const cluster = clusterNameIn(flags) ?? null;
    if (cluster !== null && classify(error.cause).code === 'ParameterNotFound') return { cluster, spec: null };
    if (cluster !== null) throw error;
    throw new UserError(
      `${error.message}\nTo store a secret for a cluster that you will create later, add --cluster ${DEFAULT_NAME}, or the name that it will have.`,
    );
  }
}

/** A task's own secret does not reach pip or uv, which would then silently install from the public index. */
async function noteIfForInstaller(session: CommandSession, spec: Spec, name: string): Promise<string | null> {
  const shared = Object.keys(tasksOf(spec).secrets ?? {});
  if (!/^(PIP|UV|POETRY)_/.test(name) || shared.includes(name) || session.local) return null;
  const command = (await readClusterOrigin({ session, spec })).upCommand({ secrets: [...shared, name].sort() });
  const advice =
    command === null ? 'add it to the secrets of Workload.tasks.' : `give it to the whole cluster:\n  ${command}`;
  return `a task's own secrets are not available while dependencies are installed.\nTo use this one for that, ${advice}`;
}

/** Returns a warning if all tasks get this secret, because none of them can start without it. */
async function warningIfRequired(session: CommandSession, cluster: string, name: string): Promise<string> {
  const found = await findCluster(session, { cluster }, { needsSize: false }).catch(() => null);
  const { secrets = {} } = found?.spec.workloads.find(({ kind }) => kind === 'tasks') ?? {};
  if (found === null || clusterSecretIn(cluster, secrets[name] ?? '') !== name) return '';
  const others = Object.keys(secrets).filter((one) => one !== name);
  const command = (await readClusterOrigin({ session, spec: found.spec })).upCommand({ secrets: others });
  return `Warning: this cluster gives ${name} to every task, so new tasks will fail.\nSet the secret again, or remove it from the cluster${command === null ? "'s app." : `:\n  ${command}`}\n`;
}

/** Secrets outlive their cluster, so a named cluster need not exist. */
async function storeOf(session: CommandSession, flags: ClusterFlags): Promise<SecretStore> {
  const cluster = clusterNameIn(flags) ?? (await findCluster(session, flags, { needsSize: false })).name;
  return { client: await session.client('secrets'), cluster };
}

const list: Work = async (session, flags) => {
  const store = await storeOf(session, flags);
  const { cluster } = store;
  const secrets = await listSecrets(store);
  const rows = secrets.map(({ name, changedMs }) => [name, changedMs === null ? '-' : timeText(changedMs)]);
  printResult(session, { cluster, secrets }, () =>
    rows.length > 0
      ? `${columns([['NAME', 'CHANGED (UTC)'], ...rows]).trimEnd()}\n`
      : session.suggest(
          `Found no secrets for cluster ${cluster} in ${session.region}.\nA new one can take five minutes to appear. To set one, run:\n  ${setSecretCommand(cluster, 'NAME')}\n`,
        ),
  );
};

const remove: Work = async (session, flags, words) => {
  const name = nameIn(words);
  const store = await storeOf(session, flags);
  const { cluster } = store;
  if (!(await deleteSecret(store, name))) {
    throw new UserError(
      `Cluster "${cluster}" has no secret ${name}${session.local ? '' : ` in ${session.region}`}. To see the names, run:\n  synkti secrets list --cluster ${cluster}`,
    );
  }
  printResult(
    session,
    { cluster, name },
    () =>
      `Deleted the secret ${name} of cluster ${cluster}.\n${session.local ? '' : `Secrets Manager can restore it for ${RECOVERY_DAYS} days, and does not charge for it.\n`}`,
  );
  writeError(session.suggest(await warningIfRequired(session, cluster, name)));
};
