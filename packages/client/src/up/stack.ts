/**
 * Reads the stack of `synkti up`. Its settings are in the metadata of its template, and not in tags or outputs: a
 * deployment of another app removes them there, a rollback restores them, and a stack whose creation failed has them too.
 */

import { unescape as percentDecode } from 'node:querystring';
import { GetTemplateCommand, type Stack } from '@aws-sdk/client-cloudformation';
import { deniedAction } from '@synkti/aws/failure';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { isFinal, type TaskView } from '@synkti/aws/tasks/view';
import { isLaterRelease } from '@synkti/core/releases';
import { several } from '@synkti/core/text/format';
import { jsonIn } from '@synkti/core/text/json';
import { UserError } from '@synkti/core/text/user-error';
import { z } from 'zod';
import type { Session } from '../account/session.ts';
import { listClusters, openCluster } from '../cluster/open.ts';
import { bucketIn, existingResources, findStack, outputsOf, stackEvents } from '../stacks/read.ts';
import { DEFAULT_QUALIFIER, QUALIFIER } from './bootstrap.ts';
import type { Network } from './network.ts';
import { KEY_ARN, type UpSettings } from './settings.ts';
import { forEachList, LIST_RULES } from './team-settings.ts';

export const METADATA_KEY = 'Synkti::Up';

/**
 * The settings and choices from which the app of a cluster is generated. Later releases may add fields, but must keep
 * `release`.
 */
export interface UpRecord extends UpSettings {
  readonly release: string;
  /** The zones and the types are stored, so that additions to the Region change nothing that the user has not named. */
  readonly zones: readonly string[];
  readonly types: readonly string[];
  /** The stack is deployed with the CDK bootstrap that has this qualifier. */
  readonly qualifier: string;
  /** This describes `subnets`. It is absent if the stack has its own VPC. */
  readonly network?: Network | undefined;
}

/** Accepts only harmless characters, because these words become part of a template. */
const safeWord = z.string().regex(/^[\w.+ -]+$/);
const upTemplateSchema = z.object({ Metadata: z.object({ [METADATA_KEY]: z.looseObject({ release: safeWord }) }) });
const decoded = z.string().transform((text) => percentDecode(text));
const subnetSchema = z.object({ subnetId: safeWord, zone: safeWord, routeTableId: safeWord, gateway: safeWord });
const recordSchema = z.object({
  release: safeWord,
  gpus: z.array(safeWord),
  maxVcpus: z.int().positive(),
  python: safeWord,
  zones: z.array(safeWord).min(1),
  types: z.array(safeWord).min(1),
  // A stack can lack the following fields.
  ...forEachList((name) => z.array(decoded.pipe(z.string().regex(LIST_RULES[name].pattern))).default([])),
  qualifier: z.string().regex(QUALIFIER).default(DEFAULT_QUALIFIER),
  network: z.object({ vpcId: safeWord, subnets: z.array(subnetSchema).min(1) }).optional(),
  permissionsBoundary: z.string().regex(LIST_RULES.policies.pattern).nullable().default(null),
  volumeKey: z.string().regex(KEY_ARN).nullable().default(null),
  idleTimeoutSeconds: z.int().nonnegative().nullable().default(null),
});

/**
 * Returns a record as the template's metadata stores it. `GetTemplate` returns a question mark for each character
 * outside ASCII, so tags are stored with percent-encoding. CloudFormation refuses a template that contains a null, so
 * such settings are left out.
 *
 * @see https://github.com/aws-cloudformation/cloudformation-coverage-roadmap/issues/814
 */
export const storedForm = (record: UpRecord): object => ({
  ...Object.fromEntries(Object.entries(record).filter(([, value]) => value !== null)),
  tags: record.tags.map(encodeURI),
});

export interface UpStack {
  readonly cluster: string;
  readonly stack: Stack;
  readonly stored: { readonly release: string };
}

export const stackNameOf = (cluster: string): string => `synkti-${cluster}`;

/**
 * Finds the stack that `up` has deployed for a cluster. Returns null if the name is free.
 * @throws UserError if the stack or the cluster is that of an app
 */
export async function findUpStack(session: Session, cluster: string): Promise<UpStack | null> {
  const cloudformation = await session.client('cloudformation');
  const stack = await findStack(cloudformation, stackNameOf(cluster));
  if (stack === null && !(await clusterNames(session)).includes(cluster)) return null;
  if (stack !== null) {
    const { TemplateBody = '' } = await cloudformation.send(new GetTemplateCommand({ StackName: stack.StackId }));
    const parsed = upTemplateSchema.safeParse(jsonIn(TemplateBody));
    if (parsed.success) return { cluster, stack, stored: parsed.data.Metadata[METADATA_KEY] };
  }
  const what = stack === null ? `cluster "${cluster}"` : `stack ${stack.StackName}`;
  throw new UserError(
    `The ${what} in ${session.region} is managed by a CDK app, so up and down cannot change it. Use that app, for example with npm run deploy or npm run destroy, or select another cluster with --cluster.`,
  );
}

/** Returns the stack that `up` has deployed for a cluster. @throws UserError if there is none */
export async function requireUpStack(session: Session, cluster: string, account: string): Promise<UpStack> {
  const found = await findUpStack(session, cluster);
  if (found !== null) return found;
  const names = await clusterNames(session);
  const others = names.length === 0 ? '' : `\nThese clusters exist there: ${several(names, 10)}.`;
  throw new UserError(
    `There is no cluster "${cluster}" in account ${account}, Region ${session.region}.${others}\nIf you deployed it elsewhere, it is still running. Select it with --profile or --region.`,
  );
}

/**
 * Lists the clusters of the Region, or none if the user lacks the permission. CloudFormation then still refuses a
 * second cluster of the same name.
 */
export const clusterNames = (session: Session): Promise<string[]> =>
  listClusters(session).catch((error: unknown) => {
    if (deniedAction(error) === null) throw error;
    return [];
  });

/**
 * Validates and returns the settings that a stack has stored.
 *
 * @param release that of this command.
 * @throws UserError if the stack is of a newer release, or its settings are invalid
 */
export function recordOf({ cluster, stored }: UpStack, release: string): UpRecord {
  if (isLaterRelease(stored.release, release)) {
    throw new UserError(
      `The cluster "${cluster}" runs Synkti ${stored.release}, but you have ${release} installed.\nInstall ${stored.release} or later.`,
    );
  }
  const parsed = recordSchema.safeParse(stored);
  if (parsed.success) return parsed.data;
  const field = String(parsed.error.issues[0]?.path[0]);
  throw new UserError(
    `"${field}" in the metadata ${METADATA_KEY} of the stack ${stackNameOf(cluster)} is invalid.\nRestore its template, or delete the cluster:\n  synkti down --cluster ${cluster}`,
  );
}

/**
 * True if the stack was created. It is false after a creation that failed, which the CDK can repeat.
 * @throws UserError if no deployment can start
 */
export function isDeployed({ cluster, stack: { StackName, StackStatus: status } }: UpStack): boolean {
  if (status?.endsWith('_COMPLETE')) return status !== 'ROLLBACK_COMPLETE';
  const advice = status?.endsWith('_IN_PROGRESS')
    ? 'Wait until CloudFormation has finished, and run this command again.'
    : `Repair it in the CloudFormation console, or delete it:\n  synkti down --cluster ${cluster}`;
  throw new UserError(`The stack ${StackName} is in the state ${status}.\n${advice}`);
}

/** Returns the name of the bucket that stays after the stack is deleted, or null if the stack has never created it. */
export async function findKeptBucket(session: Session, { stack }: UpStack): Promise<string | null> {
  const [, output] = Object.entries(outputsOf(stack)).find(([key]) => key.includes('KeptBucket')) ?? [];
  if (output !== undefined) return output.split(' ')[0] ?? null;
  // A stack whose creation failed has no outputs, but its bucket stays too.
  return bucketIn(existingResources(await stackEvents(await session.client('cloudformation'), stack.StackId ?? '')));
}

/** Returns the tasks that run, wait, or are blocked. */
export async function readOpenTasks(
  session: Session,
  cluster: string,
): Promise<{ readonly store: QueueStore; readonly tasks: readonly TaskView[] }> {
  const { store, reader } = await (await openCluster({ cluster }, session, { needsSize: false })).tasks();
  return { store, tasks: (await reader.readOpen()).tasks.filter(({ state }) => !isFinal(state)) };
}
