/**
 * Creates a temporary cluster: options, credentials, network, template, assets, stack, and nodes, in this order.
 * After an error, it deletes all created resources before it rejects.
 */

import { randomBytes, randomUUID } from 'node:crypto';
import {
  awaitCreation,
  bucketIn,
  CreationFailure,
  isNameTaken,
  type Outputs,
  type StackRequest,
  startCreation,
} from '@synkti/client/stacks';
import { messageOf } from '@synkti/core/text/error-message';
import { countText } from '@synkti/core/text/format';
import {
  assetsIn,
  bootstrapBucket,
  MAX_TEMPLATE_BODY,
  placeTemplate,
  requireBootstrap,
  templateAddress,
  upload,
} from './assets.ts';
import { type Aws, type Caller, openAws, whoCalls } from './aws.ts';
import { temporaryClusterOf, waitReady } from './cluster.ts';
import { TemporaryClusterError } from './error.ts';
import { ClusterHandle, seconds } from './handle.ts';
import { startHeartbeat, thisProcess } from './lease.ts';
import { randomName, stackName, TAG_ATTEMPT, TAG_OWNER, TAG_TEMPORARY, tagValue } from './names.ts';
import { checkOptions, type Request, type TemporaryClusterOptions } from './options.ts';
import { findNetwork } from './places.ts';
import { deleteOnExit } from './process-end.ts';
import { OUTPUT, type SynthContext, type Synthesized, synthesize } from './synth.ts';
import type { TemporaryCluster } from './types.ts';

/** @throws TemporaryClusterError */
export async function createTemporaryCluster(
  options: TemporaryClusterOptions,
  context: SynthContext = {},
): Promise<TemporaryCluster> {
  const request = checkOptions(options, () => randomName(randomBytes(12)));
  const aws = await openAws(options);
  const handle = new ClusterHandle(aws, `synkti-${randomUUID()}`, stackName(request.name), request.say);
  const ended = new AbortController();
  const timeout = AbortSignal.timeout(request.timeoutMs);
  const signal = AbortSignal.any([ended.signal, timeout, ...(request.signal === null ? [] : [request.signal])]);
  let unregister = (): void => {};

  async function run(): Promise<TemporaryCluster> {
    try {
      const outputs = await make(aws, handle, request, signal, context);
      return await temporaryClusterOf(aws, handle, request, outputs, deleteCluster);
    } catch (error) {
      const why =
        signal.aborted && !(error instanceof CreationFailure)
          ? interrupted(request, timeout.aborted, error)
          : aws.explain(error);
      const failure = await deleteAfter(why, handle);
      unregister();
      throw failure;
    }
  }
  const running = run();
  // Can run at any time. It first stops a creation in progress.
  async function deleteCluster(): Promise<void> {
    ended.abort();
    await running.catch(() => {});
    await handle.deleteCluster();
    unregister();
  }
  if (request.onSignal === 'delete') unregister = deleteOnExit({ say: request.say, deleteCluster });
  return running;
}

async function make(
  aws: Aws,
  handle: ClusterHandle,
  request: Request,
  signal: AbortSignal,
  context: SynthContext,
): Promise<Outputs> {
  const startedMs = performance.now();
  const { name, say } = request;
  signal.throwIfAborted();
  const caller = await whoCalls(aws, signal);
  const bucket = bootstrapBucket(request.qualifier, caller, aws.region);
  const zones = request.workload.port !== undefined && request.loadBalancing === null ? 2 : 1;
  const [place] = await Promise.all([
    findNetwork(aws, { ...request, zones }, signal),
    requireBootstrap(aws, bucket, caller, signal),
  ]);
  const synthesized = await synthesize(request, place, { account: caller.account, region: aws.region }, context);
  try {
    for (const warning of synthesized.warnings) say(`note: ${warning}`);
    const assets = assetsIn(synthesized.manifest, synthesized.folder);
    const uploaded = await upload(aws, assets, caller, signal);
    if (uploaded > 0) say(`uploaded ${uploaded} of ${countText(assets.length, 'asset')} to ${bucket}`);
    handle.stackId = await startStack(aws, handle, request, { synthesized, bucket, caller, signal });
  } finally {
    await synthesized.remove();
  }
  say(`cluster ${name}: creating the stack ${handle.stackName} in ${aws.region}`);
  const total = Object.keys(JSON.parse(synthesized.template).Resources ?? {}).length;
  const outputs = await watchCreation(aws, handle, request, total, signal);
  await handle.removeTemplate();
  await waitReady(aws, request, outputs[OUTPUT.targets] ?? null, signal, say);
  say(`cluster ${name} is ready after ${seconds(performance.now() - startedMs)}`);
  return outputs;
}

interface Start {
  readonly synthesized: Synthesized;
  readonly bucket: string;
  readonly caller: Caller;
  readonly signal: AbortSignal;
}

async function startStack(aws: Aws, handle: ClusterHandle, request: Request, start: Start): Promise<string> {
  const { synthesized, bucket, caller, signal } = start;
  const owner = thisProcess();
  let template: StackRequest['template'] = { TemplateBody: synthesized.template };
  if (Buffer.byteLength(synthesized.template) > MAX_TEMPLATE_BODY) {
    const place = { bucket, key: `synkti-temporary/${handle.attempt}.json` };
    handle.deleteTemplate = await placeTemplate(aws, place, synthesized.template, caller, signal);
    template = { TemplateURL: templateAddress(aws, place) };
  }
  const bootstrapRole = `arn:${caller.partition}:iam::${caller.account}:role/cdk-${request.qualifier}-cfn-exec-role-${caller.account}-${aws.region}`;
  signal.throwIfAborted();
  handle.asked = true;
  return startCreation(aws.cloudformation, {
    name: handle.stackName,
    template,
    attempt: { Key: TAG_ATTEMPT, Value: handle.attempt },
    tags: {
      ...request.tags,
      [TAG_TEMPORARY]: 'true',
      [TAG_OWNER]: tagValue(`${owner.who}@${owner.host}:${owner.pid}`),
    },
    role: request.executionRole ?? bootstrapRole,
  }).catch((error: unknown) => {
    if (!isNameTaken(error)) throw error;
    const advice = 'Use another name, or omit the name to get a random one.';
    throw new TemporaryClusterError(
      'NAME_TAKEN',
      `The stack ${handle.stackName} already exists in ${aws.region}. ${advice}`,
      error,
    );
  });
}

/**
 * Waits until the stack is complete. The lease is renewed as soon as its bucket exists.
 *
 * @param total number of resources in the template
 */
function watchCreation(
  aws: Aws,
  handle: ClusterHandle,
  request: Request,
  total: number,
  signal: AbortSignal,
): Promise<Outputs> {
  let progress = -1;
  return awaitCreation(aws.cloudformation, handle.stackId ?? handle.stackName, signal, (created) => {
    if (created.size !== progress) request.say(`${created.size} of ${total} resources created`);
    progress = created.size;
    const bucket = bucketIn(created);
    if (bucket !== null) handle.heartbeat ??= startHeartbeat(aws, bucket, request.leaseMs, request.say);
  });
}

function interrupted({ name, signal, timeoutMs }: Request, late: boolean, error: unknown): TemporaryClusterError {
  if (error instanceof TemporaryClusterError && error.code !== 'NOT_READY') return error;
  if (!late || signal?.aborted === true) {
    return new TemporaryClusterError('ABORTED', `The creation of the cluster ${name} was canceled.`, error);
  }
  if (error instanceof TemporaryClusterError) return error;
  return new TemporaryClusterError(
    'NOT_READY',
    `The cluster ${name} was not ready after ${seconds(timeoutMs)}.`,
    error,
  );
}

async function deleteAfter(why: TemporaryClusterError, handle: ClusterHandle): Promise<TemporaryClusterError> {
  try {
    await handle.deleteCluster();
    return why;
  } catch (error) {
    return new TemporaryClusterError(
      'LEFT_BEHIND',
      `${why.message} The deletion also failed: ${messageOf(error)}`,
      why,
    );
  }
}
