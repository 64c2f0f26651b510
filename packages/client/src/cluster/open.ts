/**
 * Finds and opens clusters in AWS or in a rehearsal, to read and change them from a program. Each method loads only the
 * SDK clients that it needs. Each cluster has an SSM parameter with its spec: /synkti/<name>/spec.
 */
import { GetParameterCommand, GetParametersByPathCommand } from '@aws-sdk/client-ssm';
import { classify } from '@synkti/aws/errors';
import { AwsFailure } from '@synkti/aws/explain';
import { deniedAction } from '@synkti/aws/failure';
import { allOf } from '@synkti/aws/pages';
import { s3Calls } from '@synkti/aws/s3';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { parseSize, sizedSpec } from '@synkti/core/scaling/size';
import { parseSpec } from '@synkti/core/spec/parse';
import { countedSpec, type Spec, specParameterName } from '@synkti/core/spec/spec';
import { suggestion } from '@synkti/core/text/nearest';
import { UserError } from '@synkti/core/text/user-error';
import { type Access, openSession, type Session } from '../account/session.ts';
import type { Incidents, Wanted } from '../incidents/read.ts';
import { LOCAL_CLUSTER } from '../local/place.ts';
import type { Known } from '../view/read.ts';
import type { ClusterView } from '../view/view.ts';
import type { SpecChange, SpecEdit } from './change-spec.ts';

export interface ClusterAccess extends Access {
  /** Absent: `SYNKTI_CLUSTER`, or the only cluster of the Region. */
  readonly cluster?: string;
}

/** Returns null if no name is set. @throws UserError */
export function clusterNameIn(access: ClusterAccess, env: NodeJS.ProcessEnv = process.env): string | null {
  if (access.local === true) return LOCAL_CLUSTER;
  const name = access.cluster ?? (env.SYNKTI_CLUSTER || undefined);
  if (name === undefined) return null;
  if (/^[a-z][a-z0-9-]{0,23}$/.test(name)) return name;
  throw new UserError(
    `Invalid cluster name "${name.slice(0, 60)}". Use at most 24 lowercase letters, digits, and hyphens, and start with a letter.`,
  );
}

interface FoundCluster {
  readonly name: string;
  readonly parameter: string;
  readonly spec: Spec;
  /** Version of the parameter. It increases with each change. */
  readonly parameterVersion: number;
  readonly changedMs: number | null;
}

export interface Cluster extends FoundCluster {
  readonly session: Session;
  /** Reads the current state. The spec is the one that was read when the cluster was opened. */
  readView(known?: Known): Promise<ClusterView>;
  readIncidents(wanted: Wanted): Promise<Incidents>;
  /** Changes the spec, and keeps simultaneous changes by others. @throws AwsFailure if the spec changed since it was read */
  change(edit: SpecEdit): Promise<SpecChange>;
  /** The queue of tasks. @throws UserError if the cluster runs no tasks */
  tasks(): Promise<{ readonly store: QueueStore; readonly reader: QueueReader }>;
  close(): void;
}

export class NoSuchCluster extends UserError {}

interface FindOptions {
  /** False: the number of slots in the spec may be outdated, if the cluster scales with its load. */
  readonly needsSize?: boolean;
}

/**
 * Opens the named cluster, or the only cluster of the Region.
 *
 * @param opened a session to use, instead of a new one. It stays open if this function throws.
 * @throws UserError if there is no such cluster, and errors of the SDK
 */
export async function openCluster(access: ClusterAccess, opened?: Session, options?: FindOptions): Promise<Cluster> {
  const session = opened ?? (await openSession(access));
  try {
    const found = await findCluster(session, access, options);
    const { spec } = found;
    return {
      ...found,
      session,
      readView: async (known) => {
        const [{ readAnswers }, { viewOf }] = await Promise.all([
          import('../view/read.ts'),
          import('../view/build.ts'),
        ]);
        const answers = await readAnswers(session, spec, known);
        return viewOf(spec, session.region, { ...answers, specChangedMs: found.changedMs });
      },
      readIncidents: async (wanted) => (await import('../incidents/read.ts')).readIncidents(session, spec, wanted),
      change: async (edit) => {
        const { changeSpec } = await import('./change-spec.ts');
        return changeSpec({ ...found, ssm: await session.client('ssm') }, edit);
      },
      tasks: async () => {
        const [{ queueReader }, { tasksOf }, { queueStore }] = await Promise.all([
          import('@synkti/aws/tasks/reader'),
          import('@synkti/aws/tasks/room'),
          import('@synkti/aws/tasks/store'),
        ]);
        const { leaseMs } = tasksOf(spec);
        const store = queueStore(await session.client('s3'), spec.bucket);
        return { store, reader: queueReader(store, leaseMs, { repairsIndex: true }) };
      },
      close: () => session.close(),
    };
  } catch (error) {
    if (opened === undefined) session.close();
    throw error;
  }
}

/** GetParametersByPath returns at most ten parameters per page. */
const PAGE = 10;
const READ_MS = 10_000;

/**
 * Finds the named cluster, or the only cluster of the Region. Users who only submit tasks have no permission to read the
 * current number of slots.
 *
 * @throws UserError if there is no such cluster
 */
export async function findCluster(
  session: Session,
  flags: ClusterAccess,
  { needsSize = true }: FindOptions = {},
): Promise<FoundCluster> {
  const named = clusterNameIn(flags);
  const name = named ?? (await onlyCluster(session));
  const parameter = specParameterName(name);
  try {
    const ssm = await session.client('ssm');
    const { Parameter } = await ssm.send(new GetParameterCommand({ Name: parameter, WithDecryption: true }));
    const parameterVersion = Parameter?.Version ?? 0;
    const changedMs = Parameter?.LastModifiedDate?.getTime() ?? null;
    const parsed = parseSpec(countedSpec(Parameter?.Value ?? '', parameterVersion, changedMs));
    if (!parsed.ok) throw new AwsFailure(`Cannot read the spec of cluster "${name}" (${parameter}): ${parsed.error}`);
    // AWS_REGION may be meant for AWS and not for a rehearsal, so only an explicit --region is an error.
    const elsewhere = otherRegion(parsed.value, session);
    if (elsewhere !== null && flags.region !== undefined) {
      throw new UserError(`Cluster "${name}" is in ${elsewhere}, not in ${session.region}. Use --region ${elsewhere}.`);
    }
    session.region = elsewhere ?? session.region;
    const spec = needsSize ? await withSize(session, parsed.value) : parsed.value;
    return { name, parameter, spec, parameterVersion, changedMs };
  } catch (error) {
    if (classify(error).code !== 'ParameterNotFound') throw error;
    await checkForLostSpec(session, name);
    throw new NoSuchCluster(await missing(session, name), { cause: error });
  }
}

/** Adds the current number of slots to the spec of a cluster that scales with its load. */
export async function withSize(session: Session, spec: Spec): Promise<Spec> {
  if (spec.scaling === undefined) return spec;
  const s3 = await session.client('s3');
  const options = { abortSignal: AbortSignal.timeout(READ_MS) };
  const stored = await s3Calls(() => s3).readSize(spec, options);
  const parsed = stored === null ? null : parseSize(stored.text);
  return sizedSpec(spec, parsed?.ok ? parsed.value : null);
}

/**
 * Returns the Region of a rehearsal's cluster if it differs from the session's. A rehearsal answers for every Region.
 */
function otherRegion({ launch }: Spec, { endpoint, region }: Session): string | null {
  const [pool] = launch.pools;
  if (endpoint === null || pool === undefined || launch.pools.some(({ zone }) => zone.startsWith(region))) return null;
  return /^[a-z]{2,4}(-[a-z]{2,12}){1,3}-\d{1,2}/.exec(pool.zone)?.[0] ?? null;
}

export async function listClusters(session: Session): Promise<string[]> {
  const ssm = await session.client('ssm');
  const pages = (NextToken?: string) =>
    ssm.send(new GetParametersByPathCommand({ Path: '/synkti', Recursive: true, MaxResults: PAGE, NextToken }));
  const names = await allOf(pages, ({ Parameters = [] }) =>
    Parameters.flatMap(({ Name = '' }) => /^\/synkti\/([^/]+)\/spec$/.exec(Name)?.[1] ?? []),
  );
  return names.sort();
}

async function onlyCluster(session: Session): Promise<string> {
  const names = await listClusters(session).catch((error: unknown) => {
    if (deniedAction(error) === null) throw error;
    throw new UserError(`${session.explain(error).message} With --cluster, this permission is not needed.`, {
      cause: error,
    });
  });
  const [first] = names;
  if (first === undefined) {
    await checkForLostSpec(session, null);
    throw new NoSuchCluster(
      `No cluster found in ${session.region}. Use --region to select the cluster's Region.\nTo create one for tasks, run:\n  synkti up`,
    );
  }
  if (names.length === 1) return first;
  const shown = names.slice(0, 10).join(', ');
  throw new UserError(`Found ${names.length} clusters in ${session.region}. Use --cluster to select one: ${shown}.`);
}

/** The client of EC2 is large, so it is loaded only when a parameter is missing. */
const checkForLostSpec = async (session: Session, name: string | null): Promise<void> =>
  (await import('./lost-spec.ts')).checkForLostSpec(session, name);

async function missing(session: Session, name: string): Promise<string> {
  const what = `Cluster "${name}" not found in ${session.region}`;
  try {
    const names = await listClusters(session);
    if (names.length === 0) return `${what}, which has no clusters. Use --region to select the cluster's Region.`;
    const close = suggestion(name, names);
    return close === '' ? `${what}. Existing clusters: ${names.slice(0, 10).join(', ')}.` : `${what}.${close}`;
  } catch (error) {
    // The list of names is optional.
    if (deniedAction(error) !== null)
      return `${what}. To see the existing names, add the permission ssm:GetParametersByPath.`;
    throw error;
  }
}
