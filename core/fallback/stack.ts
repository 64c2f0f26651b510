/**
 * The CloudFormation side of the lifecycle function (lambda/lifecycle.ts). This file parses the requests for Synkti's
 * custom resources, and builds the responses, including the messages that users see in their stack's events.
 */

import { type CloudError, isNotOffered, isPendingVerification } from '../cloud/calls.ts';
import { type RetryOptions, withRetries } from '../cloud/retry.ts';
import { call, type Script } from '../cloud/script.ts';
import type { FillResult } from '../launches/fill.ts';
import { availableTypes, type CandidateType, chooseTypes, type TypeRequirements } from '../sizes/allowed-types.ts';
import { ACCOUNT_LOCKS, findLock, readableMessage } from '../slots/account-locks.ts';
import { CLUSTER_NAME } from '../spec/spec.ts';
import { CHECKPOINTS, ENDED, OUTPUTS } from '../tasks/queue/keys.ts';
import { countText } from '../text/format.ts';
import { isObject } from '../text/json.ts';
import type { MonoMs } from '../time.ts';
import type { EmptyBucketResult, RemovalResult } from './deployment.ts';

/**
 * A request for one of several kinds of custom resource. The fields `proof`, `programs`, `contents`, and `requirements`
 * tell them apart.
 *
 * After a rollback, this function gets the deletion of each resource that the next release has added. So `isKnown` decides
 * first, and such a deletion does nothing.
 */
export interface StackRequest {
  readonly type: 'Create' | 'Update' | 'Delete';
  /** False if this release does not have the resource's type. */
  readonly isKnown: boolean;
  /** Set if an update changes the release of the cluster. */
  readonly releases?: { readonly before: string; readonly after: string };
  readonly responseUrl: string;
  readonly stackId: string;
  readonly requestId: string;
  readonly logicalResourceId: string;
  /** The ID from our previous response, or null if the resource is being created. */
  readonly physicalResourceId: string | null;
  /** The cluster UID from the template, or null if it is missing or invalid. */
  readonly clusterUid: string | null;
  /** Set if the resource is a stage of the wait for a new version to prove itself. */
  readonly proof: ProofStage | null;
  /** Set if the resource stores a workload's variables in the bucket that `contents` names. It is not yet validated. */
  readonly programs?: unknown;
  /** Set if the resource stands for the contents of a bucket. */
  readonly contents: BucketContents | null;
  /** Set if the resource selects instance types. It is the JSON text of the requirements, not yet validated. */
  readonly requirements: string | null;
  /** The same before an update. */
  readonly oldRequirements?: string;
}

/** The result of a proof stage that leaves the decision to the next stage. */
export const PENDING = 'pending';

/** The value of the attribute `Shortage` when the deployment launched all its nodes. */
export const NO_SHORTAGE = 'No node is missing.';

/** One link in the chain of custom resources that waits for a new version. lib/fallback/proof.ts builds the chain. */
export interface ProofStage {
  /** The result of the previous stage. */
  readonly previous: string;
  readonly isLast: boolean;
  /** A sentence that says how many nodes the deployment could not launch, or {@link NO_SHORTAGE}. Remarks can follow. */
  readonly shortage: string;
  /** Whether at least one slot had a node after the deployment's launches. */
  readonly hasNodes: boolean;
  /** Present if the cluster has a bake time or alarms. */
  readonly isWatched?: true;
}

export interface BucketContents {
  readonly bucket: string;
  /** Whether to empty the bucket when the resource is deleted. */
  readonly empty: boolean;
  /** True if nobody has chosen to delete results. The bucket can have some from the time when the app had tasks. */
  readonly keepsResults: boolean;
}

const RESOURCE_TYPE = /^Custom::Synkti(Slots|Proof|Contents|Variables|InstanceTypes)$/;

/** Returns null if the event is not a CloudFormation request, in which case there is nowhere to send a response. */
export function readStackRequest(event: unknown): StackRequest | null {
  if (!isObject(event)) return null;
  const { RequestType, ResponseURL, StackId, RequestId, LogicalResourceId, PhysicalResourceId, ResourceProperties } =
    event;
  if (RequestType !== 'Create' && RequestType !== 'Update' && RequestType !== 'Delete') return null;
  if (!isText(ResponseURL) || !isText(StackId) || !isText(RequestId) || !isText(LogicalResourceId)) return null;
  // CloudFormation passes booleans and numbers in the properties as strings.
  const properties = isObject(ResourceProperties) ? ResourceProperties : {};
  const { ClusterUid, Bucket, Empty, KeepsResults, Requirements, Previous, IsLast, Shortage, Nodes } = properties;
  const shortage = isText(Shortage) ? Shortage : NO_SHORTAGE;
  const { Release: before, Requirements: oldRequirements } = isObject(event.OldResourceProperties)
    ? event.OldResourceProperties
    : {};
  return {
    type: RequestType,
    isKnown: RESOURCE_TYPE.test(String(event.ResourceType)),
    ...(isText(before) && isText(properties.Release) && { releases: { before, after: properties.Release } }),
    responseUrl: ResponseURL,
    stackId: StackId,
    requestId: RequestId,
    logicalResourceId: LogicalResourceId,
    physicalResourceId: isText(PhysicalResourceId) ? PhysicalResourceId : null,
    clusterUid: typeof ClusterUid === 'string' && /^[a-z0-9]{1,12}$/.test(ClusterUid) ? ClusterUid : null,
    contents:
      isText(Bucket) && !isText(Previous)
        ? { bucket: Bucket, empty: Empty === 'true', keepsResults: KeepsResults === 'true' }
        : null,
    requirements: isText(Requirements) ? Requirements : null,
    ...(isText(oldRequirements) && { oldRequirements }),
    ...(properties.Programs === undefined ? {} : { programs: properties.Programs }),
    proof: isText(Previous)
      ? {
          previous: Previous,
          isLast: IsLast === 'true',
          shortage,
          hasNodes: Nodes !== '0',
          ...(properties.IsWatched === 'true' && { isWatched: true as const }),
        }
      : null,
  };
}

const isText = (value: unknown): value is string => typeof value === 'string' && value !== '' && value.length <= 8_192;

export interface ClusterIdentity {
  readonly cluster: string;
  readonly clusterUid: string;
}

/**
 * The physical ID of the resource for the nodes. It names the cluster whose nodes a deletion must terminate, because
 * after a rename that is no longer the cluster in the function's settings.
 */
export const physicalId = ({ cluster, clusterUid }: ClusterIdentity): string => `synkti/${cluster}/${clusterUid}`;

/** The inverse of {@link physicalId}. Returns null for any other ID. */
export function parsePhysicalId(id: string | null): ClusterIdentity | null {
  const [, cluster, clusterUid] = /^synkti\/([^/]+)\/([a-z0-9]{1,12})$/.exec(id ?? '') ?? [];
  return cluster !== undefined && clusterUid !== undefined && CLUSTER_NAME.test(cluster)
    ? { cluster, clusterUid }
    : null;
}

/** A response is logged as it is, so its field names are part of the log format. */
export interface StackResponse {
  readonly status: 'SUCCESS' | 'FAILED';
  readonly reason: string;
  /** The resource's attributes, which the template can read with `Fn::GetAtt`. */
  readonly data?: Readonly<Record<string, string>>;
}

export const failed = (reason: string): StackResponse => ({ status: 'FAILED', reason });
export const succeeded = (reason: string): StackResponse => ({ status: 'SUCCESS', reason });

/**
 * Builds the response after a deployment's launches. Neither a lack of capacity nor a verification of the account
 * fails the deployment, because the agents and the reconciler keep trying. A configuration error fails a new cluster,
 * but it fails an update only if the cluster has no node at all. CloudFormation rolls back with another update, and that
 * one must not fail for the same reason.
 *
 * @param alreadyRunning the number of slots that needed no launch
 */
export function launchResponse(
  filled: readonly FillResult[],
  alreadyRunning: number,
  type: StackRequest['type'],
): StackResponse {
  const unfilled = filled.filter(({ instanceId }) => instanceId === null);
  const launched = filled.length - unfilled.length;
  const nodeCount = launched + alreadyRunning;
  const mistake = unfilled.flatMap(({ error }) => error ?? []).find(isMisconfiguration);
  if (mistake !== undefined && (type === 'Create' || nodeCount === 0)) {
    const lock = findLock({ ...mistake, kind: 'configuration' });
    const message = lock === undefined ? mistake.message : `${readableMessage(mistake.message)} ${lock.wayOut}`;
    return failed(`Cannot launch the nodes: ${mistake.code}: ${message}`);
  }
  const summary = `${countText(launched, 'node')} launched, ${alreadyRunning} already running`;
  const Nodes = String(nodeCount);
  if (unfilled.length === 0) return { ...succeeded(`${summary}.`), data: { Shortage: NO_SHORTAGE, Nodes } };

  const codes = [
    ...new Set(unfilled.map(({ error, waitsFor }) => error?.code ?? (waitsFor ? 'Postponed' : 'OutOfTime'))),
  ]
    .sort()
    .join(', ');
  const lacksQuota = unfilled.some(({ error }) => error?.kind === 'quota');
  const advice = lacksQuota ? ' To see how to request a higher quota, run: synkti doctor.' : '';
  const isUnverified = unfilled.some(({ error }) => error !== null && isPendingVerification(error));
  const cause = isUnverified ? `${ACCOUNT_LOCKS.verification.problem}. ` : '';
  const outlook = `${cause}The reconciler continues to launch them.${advice}`;
  const desired = countText(filled.length + alreadyRunning, 'node');
  const Shortage = `${unfilled.length} of ${desired} could not be launched (${codes}). ${outlook}`;
  return { ...succeeded(`${summary}, ${unfilled.length} missing (${codes}). ${outlook}`), data: { Shortage, Nodes } };
}

/** Adds a sentence to the attribute `Shortage`, with which the result of a deployment ends. */
export const withRemark = (response: StackResponse, remark: string): StackResponse =>
  remark === '' || response.data === undefined
    ? response
    : { ...response, data: { ...response.data, Shortage: `${response.data.Shortage} ${remark}` } };

const isMisconfiguration = (error: CloudError): boolean =>
  (error.kind === 'configuration' && !isPendingVerification(error)) ||
  error.kind === 'not-found' ||
  isNotOffered(error);

/**
 * CloudFormation accepts a response of at most 4,096 bytes. This limit for the reason in a response without attributes
 * leaves room for the IDs.
 */
const MAX_REASON_BYTES = 2_500;
/** The limit for a proof's result, which appears twice in the response: as the reason and as an attribute. */
const MAX_RESULT_BYTES = 1_000;
const MAX_LOG_LINE_BYTES = 300;

/** Builds the successful response of a proof stage. The next stage receives `result` as its `previous`. */
export function proofResponse(result: string): StackResponse {
  const text = truncate(result, MAX_RESULT_BYTES);
  return { ...succeeded(text), data: { Result: text } };
}

const FAILURE_SUMMARIES = {
  launch: 'The new version is untried.',
  trial: 'No node stayed healthy with the new version.',
  rollout: 'The rollout of the new version has failed.',
};
/** CloudFormation reports its rollback as complete before the agents have replaced the nodes. */
const STILL_SERVES = ' Its nodes serve until they are replaced. To follow that, run: synkti status';

/** Builds the response for a version that failed, with as many of the last log lines as fit. */
export function failedProofResponse(
  problem: string,
  log: readonly string[],
  stage: keyof typeof FAILURE_SUMMARIES = 'trial',
  advice: readonly string[] = [],
): StackResponse {
  const summary = truncate(`${FAILURE_SUMMARIES[stage]} ${problem}`, MAX_RESULT_BYTES);
  const headline = [summary + (stage === 'rollout' ? STILL_SERVES : ''), ...advice].join('\n');
  let reason = headline;
  for (let count = 1; count <= log.length; count++) {
    const lines = log.slice(-count).map((line) => truncate(line, MAX_LOG_LINE_BYTES));
    const withLog = [headline, 'The last lines of its log:', ...lines].join('\n');
    if (jsonBytes(withLog) <= MAX_REASON_BYTES) reason = withLog;
  }
  return failed(reason);
}

export function removalResponse({ remaining, error }: RemovalResult): StackResponse {
  const cause = error === null ? '' : ` ${error.code}: ${error.message}`;
  if (remaining === null) return failed(`Cannot list the nodes.${cause}`);
  if (remaining.length === 0 && error === null) return succeeded('No nodes are left.');
  if (remaining.length === 0) {
    return failed(`No nodes are left, but the deletion is not complete. Delete the stack again.${cause}`);
  }
  const examples = remaining.slice(0, 5).join(', ');
  return failed(
    `${countText(remaining.length, 'node is', 'nodes are')} still running (${examples}). Delete the stack again.${cause}`,
  );
}

/** Returns why the bucket must not be emptied, or null if it has no results or checkpoints of tasks. */
export function* refusalToEmpty(bucket: string, untilMs: MonoMs): Script<StackResponse | null> {
  const options = { untilMs, configRetryMs: 0 };
  for (const prefix of [OUTPUTS, ENDED, CHECKPOINTS]) {
    const page = yield* withRetries(() => call({ op: 'findObjects', bucket, prefix, after: '', limit: 1 }), options);
    if (!page.ok) {
      const { code, message } = page.error;
      if (code === 'NoSuchBucket') return null;
      return failed(`Cannot look for results in the bucket: ${code}: ${message} Delete the stack again.`);
    }
    if (page.value.objects.length > 0) {
      return failed(
        `The bucket has results of tasks, so it was not emptied. Download what you need, starting with "synkti tasks list --bucket ${bucket}". Then run "aws s3 rm --recursive s3://${bucket}/tasks/", and delete the stack again.`,
      );
    }
  }
  return null;
}

export function emptyBucketResponse({ deleted, error }: EmptyBucketResult): StackResponse {
  if (error === null) return succeeded(`Deleted ${countText(deleted, 'object version')}.`);
  const progress = `${countText(deleted, 'object version was', 'object versions were')} deleted.`;
  return failed(`Cannot empty the bucket: ${error.code}: ${error.message} ${progress} Delete the stack again.`);
}

/**
 * Asks EC2 for the instance types that meet the requirements, and selects among them. The response has the selection
 * twice: `InstanceTypes` is a JSON list for the spec, and `Names` is a comma-separated list for the nodes' permissions.
 */
export function* selectTypes(
  requirements: TypeRequirements,
  options: RetryOptions,
  running: readonly string[] = [],
): Script<StackResponse> {
  const matching = yield* withRetries(() => call({ op: 'findInstanceTypes', requirements }), options);
  if (!matching.ok) {
    const { code, message } = matching.error;
    return failed(`Cannot find matching instance types: ${code}: ${message}`);
  }
  const matchCount = matching.value.length;
  const types = chooseTypes(requirements, matching.value, running);
  if (types.length === 0) return failed(explainEmptySelection(requirements, matching.value));
  return {
    ...succeeded(`Selected ${types.length} of ${countText(matchCount, 'matching type')}: ${types.join(', ')}.`),
    data: { InstanceTypes: JSON.stringify(types), Names: types.join(',') },
  };
}

function explainEmptySelection(requirements: TypeRequirements, candidates: readonly CandidateType[]): string {
  const { acceleratorMemoryMiB } = requirements;
  const [smallest] = availableTypes(requirements, candidates);
  if (smallest !== undefined) {
    const { instanceType, gpuMemoryMiB = 0 } = smallest;
    return `The workload needs ${Math.ceil(acceleratorMemoryMiB / 1024)} GiB of GPU memory, but the smallest suitable type in the cluster's zones is ${instanceType}, with ${Math.floor(gpuMemoryMiB / 1024)} GiB. Use another Region. Or check that type's price, and accept it with capacity: { instanceTypes: [new ec2.InstanceType('${instanceType}')] }.`;
  }
  const matchCount = candidates.length;
  if (matchCount > 0) {
    return `${countText(matchCount, 'instance type meets', 'instance types meet')} capacity.requirements, but none is available as spot capacity in the cluster's zones. Relax the requirements, or select other subnets.`;
  }
  const advice =
    acceleratorMemoryMiB === 0
      ? 'Relax the requirements.'
      : `The workload needs ${Math.ceil(acceleratorMemoryMiB / 1024)} GiB of GPU memory (gpuMemory). Use a smaller or quantized model, or relax the requirements.`;
  return `No instance type in the Region meets capacity.requirements. ${advice}`;
}

/** Serializes a response in the format that CloudFormation expects. */
export function responseBody(
  request: StackRequest,
  physicalResourceId: string,
  { status, reason, data }: StackResponse,
): string {
  return JSON.stringify({
    Status: status,
    Reason: truncate(reason, data === undefined ? MAX_REASON_BYTES : MAX_RESULT_BYTES),
    PhysicalResourceId: physicalResourceId,
    StackId: request.stackId,
    RequestId: request.requestId,
    LogicalResourceId: request.logicalResourceId,
    ...(data === undefined ? {} : { Data: data }),
  });
}

/** Returns the size that a text has in the response, after JSON escaping and UTF-8 encoding. */
const jsonBytes = (text: string): number => new TextEncoder().encode(JSON.stringify(text)).length;

function truncate(text: string, maxBytes: number): string {
  let truncated = text.slice(0, maxBytes);
  while (jsonBytes(truncated) > maxBytes) truncated = truncated.slice(0, -10);
  return truncated;
}
