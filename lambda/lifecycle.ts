/**
 * The `lifecycle` function, which implements the stack's custom resources. They launch the first nodes and terminate
 * the last ones, wait for a new version to prove itself, store the variables of workloads, empty the bucket, and select
 * instance types.
 *
 * The function responds to CloudFormation even if it fails, because a stack that gets no response is blocked.
 */

import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { deploymentCalls } from '@synkti/aws/fallback/deployment-calls';
import { runScript } from '@synkti/aws/fallback/run';
import { fetchFrom } from '@synkti/aws/signed-call';
import { type RetryOptions, withRetries } from '@synkti/core/cloud/retry';
import { call } from '@synkti/core/cloud/script';
import { readClusterWithRetries } from '@synkti/core/fallback/cluster-snapshot';
import {
  detectFailedLaunch,
  emptyBucket,
  fillEmptySlots,
  removeAllNodes,
  untilDeleted,
} from '@synkti/core/fallback/deployment';
import { keepLargerSize } from '@synkti/core/fallback/kept-size';
import { assess } from '@synkti/core/fallback/outcome';
import {
  type BucketContents,
  emptyBucketResponse,
  failed,
  launchResponse,
  parsePhysicalId,
  physicalId,
  readStackRequest,
  refusalToEmpty,
  removalResponse,
  responseBody,
  type StackRequest,
  type StackResponse,
  selectTypes,
  succeeded,
  withRemark,
} from '@synkti/core/fallback/stack';
import { whyTooOld } from '@synkti/core/releases';
import { readTypeRequirements } from '@synkti/core/sizes/allowed-types';
import { Field, parsed } from '@synkti/core/spec/field';
import { sizeOverrideText } from '@synkti/core/spec/size-override';
import { specParameterName } from '@synkti/core/spec/spec';
import { parseVariables, variablesInProperty, variablesKey, variablesText } from '@synkti/core/spec/variables';
import { messageOf } from '@synkti/core/text/error-message';
import { after, type Context, earliest, type MonoMs } from '@synkti/core/time';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { reportDeployment } from './deployment-events.ts';
import { callDeadline, type HandlerParts, type LambdaContext, lambdaHandler, ownCluster, readCluster } from './host.ts';
import { reportResponse, succeedDuringRollback, waitForProof } from './proof.ts';
import { countActionResults } from './telemetry.ts';

/** How long a deployment retries its calls. If launches still fail by then, the agents and the reconciler take over. */
const RETRY_MS = 5 * MINUTE_MS;
/**
 * How long new permissions, roles, instance profiles, and launch template versions can take to propagate through AWS.
 * AWS's own tests allow up to 200 s.
 */
export const CONFIG_RETRY_MS = 3 * MINUTE_MS;
/** How long a deletion retries reading the spec before it continues without one. */
const DELETION_READ_MS = MINUTE_MS;
/** The time reserved for sending the response, including its retries. */
const RESPONSE_RESERVE_MS = 45 * SECOND_MS;

type SendResponse = (url: string, body: string) => Promise<void>;

const MAX_RESPONSE_ATTEMPTS = 4;
const RESPONSE_TIMEOUT_MS = 10 * SECOND_MS;
const RESPONSE_BACKOFF_MS = 500;

export const createLifecycleHandler =
  (parts: HandlerParts, sendResponse: SendResponse = putResponse) =>
  async (event: unknown, context: LambdaContext): Promise<void> => {
    const { telemetry } = parts;
    const request = readStackRequest(event);
    if (request === null) {
      telemetry.log('error', 'invalid-message', { why: 'It is not a CloudFormation request.' });
      throw new Error('The event is not a CloudFormation request: it has no RequestType or ResponseURL.');
    }
    let response: StackResponse;
    try {
      response = await handleRequest(parts, request, context);
    } catch (error) {
      const reason = messageOf(error);
      telemetry.log('error', 'lifecycle-failed', { stack: error instanceof Error ? (error.stack ?? reason) : reason });
      response = failed(reason);
    }
    response = await succeedDuringRollback(parts, request, response);
    const id = physicalIdFor(parts, request);
    const level = response.status === 'SUCCESS' ? 'info' : 'error';
    telemetry.log(level, 'answered', { type: request.type, id, ...response });
    await sendResponse(request.responseUrl, responseBody(request, id, response));
  };

/** Dispatches a request by the kind of its resource. */
async function handleRequest(
  parts: HandlerParts,
  request: StackRequest,
  context: LambdaContext,
): Promise<StackResponse> {
  const { isKnown, releases, proof, programs, contents, requirements } = request;
  if (!isKnown) {
    return request.type === 'Delete'
      ? succeeded('No action is necessary.')
      : failed('This release of Synkti does not know the type of this resource.');
  }
  const tooOld = releases && whyTooOld(parts.settings.cluster, releases.before, releases.after);
  if (tooOld) return failed(tooOld);
  if (proof !== null) return waitForProof(parts, request, proof, workDeadline(context, parts.clock()));
  if (programs !== undefined) return storeVariables(parts, request, retryOptions(context, parts.clock()));
  if (contents !== null) return handleBucketContents(parts, request, contents, context);
  if (requirements !== null) return handleInstanceTypes(parts, request, requirements, context);
  if (request.type === 'Delete') return removeNodes(parts, request, context);
  const oldName = nameBeforeRename(parts, request);
  if (oldName === null) {
    const keeping = keepLargerSize(parts.settings.specParameter, request.stackId, retryOptions(context, parts.clock()));
    const sizeProblem = request.type === 'Update' ? await runScript(keeping, parts) : '';
    await reportDeployment(parts, { awaitedUntilMs: parts.clock().wallMs + context.getRemainingTimeInMillis() });
    const response = withRemark(await launchNodes(parts, request, context), sizeProblem);
    await reportResponse(parts, request, response);
    return response;
  }
  // The function has no permissions for nodes with the old name, so a rename would leave them running.
  return failed(
    `Cannot rename the cluster ${oldName}. Deploy ${parts.settings.cluster} as a new stack, and then delete the stack of ${oldName}.`,
  );
}

/** Returns the cluster's old name if the request is an update that renames the cluster, and null otherwise. */
function nameBeforeRename({ settings }: HandlerParts, { type, physicalResourceId }: StackRequest): string | null {
  const previous = type === 'Update' ? parsePhysicalId(physicalResourceId) : null;
  return previous === null || previous.cluster === settings.cluster ? null : previous.cluster;
}

/**
 * Returns the physical ID for the response. If it differs from the previous one, CloudFormation treats the update as a
 * replacement and deletes the old resource. For the nodes, that means terminating all of them.
 */
function physicalIdFor(parts: HandlerParts, request: StackRequest): string {
  const { type, physicalResourceId: previousId, clusterUid, proof, contents, requirements } = request;
  const { cluster } = parts.settings;
  if (proof !== null) return previousId ?? `proof of ${cluster}`;
  if (requirements !== null) return previousId ?? `instance types of ${cluster}`;
  // The ID is the bucket's name, so that CloudFormation deletes the old bucket's contents when the bucket is replaced.
  if (contents !== null) return type === 'Delete' ? (previousId ?? contents.bucket) : contents.bucket;
  const currentId = clusterUid === null ? null : physicalId({ cluster, clusterUid });
  const mustKeepId = type === 'Delete' || nameBeforeRename(parts, request) !== null;
  return (mustKeepId ? (previousId ?? currentId) : (currentId ?? previousId)) ?? `synkti/${cluster}`;
}

async function launchNodes(
  parts: HandlerParts,
  { clusterUid, type }: StackRequest,
  context: LambdaContext,
): Promise<StackResponse> {
  const start = parts.clock();
  const options = { ...retryOptions(context, start), launchedBy: 'lifecycle' } as const;
  const snapshot = await readCluster(parts, options.untilMs, options.configRetryMs);
  if (!snapshot.ok) return failed(`Cannot read the spec: ${snapshot.error.code}: ${snapshot.error.message}`);
  const { spec } = snapshot.value;
  if (spec.clusterUid !== clusterUid) {
    return failed(
      `The property ClusterUid must be ${spec.clusterUid}, as in the spec, not ${clusterUid ?? 'missing'}.`,
    );
  }
  // AWS documents only for its console that the first Spot request creates this role. If IAM refuses, the account usually has the
  // role already. Otherwise, the launch names the problem.
  if (type === 'Create') await runScript(call({ op: 'createSpotRole' }), parts);
  const launches = fillEmptySlots(snapshot.value, options);
  const filled = await runScript(untilDeleted(launches, parts.settings.specParameter), parts);
  // The cluster's deletion began in the meantime, so the launches no longer matter.
  if (filled === null) return launchResponse([], 0, type);
  countActionResults(parts.telemetry, assess({ successes: 0, failures: [], filled }));
  // The alarm on this metric takes missing data for a failure, and the reconciler's first run is minutes away.
  parts.telemetry.count({ EmptySlots: filled.filter(({ instanceId }) => instanceId === null).length });
  parts.telemetry.log('info', 'slots-filled', { desired: spec.desired, filled });
  const detection = detectFailedLaunch(spec, start.wallMs, workDeadline(context, parts.clock()));
  const problem = filled.length === 0 ? null : await runScript(detection, parts);
  if (problem !== null) return failed(problem);
  return withRemark(launchResponse(filled, spec.desired - filled.length, type), sizeOverrideText(spec, start.wallMs));
}

async function removeNodes(parts: HandlerParts, request: StackRequest, context: LambdaContext): Promise<StackResponse> {
  const start = parts.clock();
  const identity = parsePhysicalId(request.physicalResourceId);
  // If an update renamed the cluster, the physical ID still has the old name, and those are the nodes to remove.
  const cluster =
    identity === null || identity.cluster === parts.settings.cluster
      ? ownCluster(parts)
      : { name: identity.cluster, parameter: specParameterName(identity.cluster) };
  const readOptions = { untilMs: after(start.nowMs, DELETION_READ_MS), configRetryMs: 0 };
  const snapshot = await runScript(readClusterWithRetries(cluster, readOptions), parts);
  // The deletion also works without the spec, but then the nodes get no time to drain.
  const spec = snapshot.ok ? snapshot.value.spec : null;
  const clusterUid = spec?.clusterUid ?? identity?.clusterUid ?? request.clusterUid;
  if (clusterUid === null) {
    return failed('Cannot delete the nodes: the spec does not exist, and the request has no cluster UID.');
  }
  const removal = removeAllNodes({ ...cluster, clusterUid }, spec, workDeadline(context, start));
  return removalResponse(await runScript(removal, parts));
}

async function handleBucketContents(
  parts: HandlerParts,
  { type }: StackRequest,
  { bucket, empty, keepsResults }: BucketContents,
  context: LambdaContext,
): Promise<StackResponse> {
  if (type !== 'Delete') return succeeded('No action is necessary.');
  if (!empty) return succeeded('The bucket keeps its objects.');
  const untilMs = workDeadline(context, parts.clock());
  const refusal = keepsResults ? await runScript(refusalToEmpty(bucket, untilMs), parts) : null;
  return refusal ?? emptyBucketResponse(await runScript(emptyBucket(bucket, untilMs), parts));
}

async function handleInstanceTypes(
  parts: HandlerParts,
  { type, oldRequirements = '' }: StackRequest,
  requirementsText: string,
  context: LambdaContext,
): Promise<StackResponse> {
  if (type === 'Delete') return succeeded('No action is necessary.');
  const requirements = readTypeRequirements(requirementsText);
  if (!requirements.ok) return failed(requirements.error);
  const options = retryOptions(context, parts.clock());
  const before = readTypeRequirements(oldRequirements);
  const { acceleratorMemoryMiB, acceleratorMemoryCeilingMiB } = requirements.value;
  const hasSameNeed = before.ok && before.value.acceleratorMemoryMiB === acceleratorMemoryMiB;
  // An update changes the spec only after this resource.
  const cluster =
    hasSameNeed && acceleratorMemoryCeilingMiB !== null
      ? await runScript(readClusterWithRetries(ownCluster(parts), options), parts)
      : null;
  const pools = cluster?.ok ? (cluster.value.spec?.launch.pools ?? []) : [];
  const running = pools.map(({ instanceType }) => instanceType);
  return runScript(selectTypes(requirements.value, options, running), parts);
}

/** Returns the retry limits for a deployment, whose permissions may have been created only seconds ago. */
const retryOptions = (context: LambdaContext, start: Context): RetryOptions => ({
  untilMs: earliest(after(start.nowMs, RETRY_MS), workDeadline(context, start)),
  configRetryMs: CONFIG_RETRY_MS,
});

/** Returns when the function must stop working in order to respond in time. */
const workDeadline = (context: LambdaContext, ctx: Context): MonoMs => callDeadline(context, ctx, RESPONSE_RESERVE_MS);

export const handler = lambdaHandler('lifecycle', createLifecycleHandler, deploymentCalls);

/**
 * Uploads the response for a custom resource to the presigned S3 URL at which CloudFormation expects it. It retries with
 * backoff, because a stack that gets no response is blocked for an hour.
 * @throws Error from the last attempt if all of them fail
 */
export async function putResponse(url: string, body: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await putOnce(new URL(url), body);
    } catch (error) {
      if (attempt === MAX_RESPONSE_ATTEMPTS) throw error;
      await sleep(RESPONSE_BACKOFF_MS * 2 ** (attempt - 1));
    }
  }
}

async function putOnce(url: URL, body: string): Promise<void> {
  // The URL was signed for an empty content type.
  const headers = { 'content-type': '' };
  const { ok, status } = await fetchFrom(url, {
    method: 'PUT',
    headers,
    body,
    signal: AbortSignal.timeout(RESPONSE_TIMEOUT_MS),
  });
  if (!ok) throw new Error(`S3 rejected the response for CloudFormation with status ${status}`);
}

/**
 * Handles the custom resource that stores a workload's environment variables in the bucket when they do not fit into
 * the spec. The object's key contains their digest, which the spec then refers to: see core/spec/variables.ts.
 *
 * @param options how long to retry the write, because the function's permission may not have propagated yet
 */
async function storeVariables(
  parts: HandlerParts,
  { type, contents, programs }: StackRequest,
  options: RetryOptions,
): Promise<StackResponse> {
  if (type === 'Delete') return succeeded('No action is necessary.');
  if (contents === null) return failed('The property Bucket is missing.');
  const text = parsed(() => variablesText(variablesInProperty(new Field('Programs', programs))));
  if (!text.ok) return failed(text.error);
  // Parse the text as the nodes will, so that a value that they would reject fails the deployment instead.
  const checked = parseVariables(text.value);
  if (!checked.ok) return failed(checked.error);
  const digest = createHash('sha256').update(text.value).digest('hex');
  const object = { bucket: contents.bucket, key: variablesKey(digest), body: text.value };
  const write = withRetries(() => call({ op: 'putObject', ...object }), options);
  const written = await runScript(write, parts);
  if (!written.ok) return failed(`Cannot write ${object.key}: ${written.error.code}: ${written.error.message}`);
  return { ...succeeded(`The variables are in ${object.key}.`), data: { Digest: digest } };
}
