/** `synkti doctor --archive`: writes the evidence about a cluster to one file, and lists what that holds. */
import { readFileSync, statSync } from 'node:fs';
import { VERSION } from '@synkti/aws/version';
import { clusterNameIn, findCluster, NoSuchCluster } from '@synkti/client';
import { findStack, stackResources } from '@synkti/client/stacks';
import { columns, requireWritable, wrap, writeWhole } from '@synkti/client/terminal';
import { countText } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { MIB } from '@synkti/core/units';
import { collectEvidence, type Evidence, zipArchive } from '@synkti/diagnostics/archive';
import type { ClusterFlags } from '../flags.ts';
import { type CommandSession, printResult, withSession } from '../session.ts';
import { terminalWidth } from '../table.ts';
import { writeError } from '../terminal.ts';

interface ArchiveFlags extends ClusterFlags {
  readonly archive: string;
  readonly stack?: string;
}

const CONTENTS: Readonly<Record<string, string>> = {
  'about.json': 'the release of Synkti, the cluster, and the Region',
  'spec.json': 'the settings, without commands and variables',
  'status.json': 'the slots, and the kinds of their problems',
  'stack-events.jsonl': "CloudFormation's events",
  'rules.jsonl': 'whether the rules that start the functions are enabled',
  'nodes.json': 'the nodes that EC2 still lists',
  'incidents.jsonl': 'the reports on lost nodes',
  'launches.jsonl': 'who has launched each node',
  'slots.jsonl': 'refused launches, the size, and the versions',
  'denied-calls.json': 'the calls that AWS has denied, as far as logs name them',
  'missing.json': 'the parts that could not be read',
  functions: "the functions' logs of the last day",
  agents: "the agents' logs",
  consoles: 'the lines in which nodes say why they cannot start',
};

export async function archiveCluster(flags: ArchiveFlags): Promise<void> {
  requireArchivePath(flags.archive);
  await withSession(flags, async (session) => {
    const cluster = await findName(session, flags);
    writeError(`Collecting the evidence about the cluster "${cluster}". This can take a few minutes.\n`);
    const evidence = await collectEvidence(session, { cluster, stack: flags.stack });
    const about = { release: VERSION, cluster, region: session.region, time: new Date().toISOString() };
    const files = { 'about.json': about, ...evidence.files };
    writeWhole(flags.archive, [zipArchive(files)], '--archive');
    const result = { cluster, archive: flags.archive, files: Object.keys(files), missing: evidence.missing };
    printResult(session, result, () => listText(flags.archive, result.files, evidence.missing));
  });
}

const MAX_ARCHIVE_BYTES = 100 * MIB;

/** Only an earlier archive is replaced. @throws UserError */
function requireArchivePath(path: string): void {
  if (path.startsWith('--')) throw new UserError('--archive needs the name of a file, as in --archive report.zip.');
  requireWritable(path, '--archive');
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (size > MAX_ARCHIVE_BYTES || (size > 0 && !readFileSync(path).includes('denied-calls.json'))) {
    throw new UserError(`${path} exists, and is not an archive of Synkti. Choose another name for --archive.`);
  }
}

/** A cluster whose creation has failed may have no spec. Its stack is enough then. @throws UserError */
async function findName(session: CommandSession, flags: ArchiveFlags): Promise<string> {
  const named = clusterNameIn(flags);
  if (flags.stack === undefined) {
    try {
      return (await findCluster(session, flags, { needsSize: false })).name;
    } catch (error) {
      // A damaged spec is a reason for a bug report.
      if (named !== null && !(error instanceof UserError)) return named;
      if (!(error instanceof NoSuchCluster)) throw error;
      throw new UserError(`${error.message}\nIf its deployment has failed, add --stack with the name of the stack.`);
    }
  }
  const cloudformation = await session.client('cloudformation');
  if ((await findStack(cloudformation, flags.stack)) === null) {
    throw new UserError(`There is no stack ${flags.stack} in ${session.region}. Check --stack and --region.`);
  }
  const names = (await stackResources(cloudformation, flags.stack)).flatMap(
    ({ PhysicalResourceId = '' }) => /^\/synkti\/([^/]+)\/spec$/.exec(PhysicalResourceId)?.[1] ?? [],
  );
  if (named !== null && (names.length === 0 || names.includes(named))) return named;
  if (named !== null) {
    throw new UserError(
      `The stack ${flags.stack} has the cluster ${names.join(' and ')}, not ${named}. Check --stack and --cluster.`,
    );
  }
  if (names[0] !== undefined && names.length === 1) return names[0];
  throw new UserError(`Cannot tell which cluster the stack ${flags.stack} has. Add --cluster with its name.`);
}

function listText(archive: string, paths: readonly string[], missing: Evidence['missing']): string {
  const rows = Object.entries(CONTENTS).flatMap(([name, what]) => {
    const inFolder = paths.filter((path) => path.startsWith(`${name}/`)).length;
    if (inFolder > 0) return [[`  ${name}/`, `${what} (${countText(inFolder, 'file')})`]];
    return paths.includes(name) ? [[`  ${name}`, what]] : [];
  });
  const width = terminalWidth();
  return [
    `Wrote ${archive}, a zip file with:`,
    columns(rows).trimEnd(),
    ...missing.flatMap(({ path, why }) => wrap(`${path}: ${why}.`, width, 'Missing: ')),
    ...wrap(
      'It names your cluster, workloads, images, tasks, and AWS resources. It has no secrets, variables, commands, files, or output of your programs, and account IDs and the names of people are masked. Nothing was sent anywhere.',
      width,
    ),
    '',
  ].join('\n');
}
