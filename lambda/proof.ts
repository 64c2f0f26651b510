/**
 * Handles one stage of a deployment's wait for its version to prove itself. The wait can outlast a Lambda invocation,
 * so lib/fallback/proof.ts chains several custom resources. A stage that runs out of time responds with `PENDING`, and
 * the next one continues. Once a stage has a result, the remaining stages just pass it on.
 */
import { runScript } from '@synkti/aws/fallback/run';
import { withRetries } from '@synkti/core/cloud/retry';
import { call } from '@synkti/core/cloud/script';
import { awaitProof, isDeploying, ROLLED_BACK, UNTRIED } from '@synkti/core/fallback/proof-wait';
import { NOT_BAKED } from '@synkti/core/fallback/rollout-wait';
import {
  failedProofResponse,
  NO_SHORTAGE,
  PENDING,
  type ProofStage,
  proofResponse,
  type StackRequest,
  type StackResponse,
  succeeded,
} from '@synkti/core/fallback/stack';
import { unreadableText } from '@synkti/core/release/server-errors';
import { printable } from '@synkti/core/text/printable';
import { after, type MonoMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import { reportDeployment } from './deployment-events.ts';
import { type HandlerParts, ownCluster } from './host.ts';

/** How long to retry reading the stack's status before an update is reported as failed. */
const STATUS_RETRY_MS = 20 * SECOND_MS;
/** The time that CloudFormation gets to start the next stage, before the reconciler assumes that the stack has stopped. */
const NEXT_STAGE_MS = 120 * SECOND_MS;

export async function waitForProof(
  parts: HandlerParts,
  request: StackRequest,
  stage: ProofStage,
  deadlineMs: MonoMs,
): Promise<StackResponse> {
  if (request.type === 'Delete') return succeeded('No action is necessary.');
  if (stage.previous !== PENDING) return proofResponse(stage.previous);
  const { nowMs, wallMs } = parts.clock();
  await reportDeployment(parts, { awaitedUntilMs: Math.round(wallMs + deadlineMs - nowMs) + NEXT_STAGE_MS });
  const response = await awaitResponse(parts, request, stage, deadlineMs);
  if (response.data?.Result !== PENDING) await reportResponse(parts, request, response);
  return response;
}

/** Publishes the result of a deployment. A rollback goes on after a failure: see {@link succeedDuringRollback}. */
export async function reportResponse(
  parts: HandlerParts,
  { type, stackId }: StackRequest,
  { status, reason }: StackResponse,
): Promise<void> {
  if (status === 'SUCCESS') return reportDeployment(parts, {});
  if ((await runScript(isDeploying(stackId), parts)) === false) return;
  // The further lines are commands or from the workload's log, which events do not contain.
  await reportDeployment(parts, { failure: reason.split('\n')[0], rollsBack: type === 'Update' });
}

async function awaitResponse(
  parts: HandlerParts,
  { type, stackId }: StackRequest,
  stage: ProofStage,
  deadlineMs: MonoMs,
): Promise<StackResponse> {
  const finalResponse = (result: string): StackResponse => proofResponse(`${result} ${stage.shortage}`);
  const untriedResponse = (result: string): StackResponse =>
    finalResponse(stage.isWatched && result !== ROLLED_BACK ? `${NOT_BAKED} ${result}` : result);

  // The end of the invocation is reserved for reading the stack's status, which a failed update needs below.
  const untilMs = after(deadlineMs, -STATUS_RETRY_MS);
  const hasNoNodes = !stage.hasNodes && !stage.shortage.startsWith(NO_SHORTAGE);
  const wait = { cluster: ownCluster(parts), stackId, untilMs, isLast: stage.isLast, hasNoNodes };
  const verdict = await runScript(awaitProof(wait), parts);
  const hasFailed = verdict.state === 'failed' || verdict.state === 'refused';
  parts.telemetry.log(hasFailed ? 'error' : 'info', 'proof', { ...verdict });
  if (verdict.state === 'proven') return finalResponse(verdict.text);
  if (verdict.state === 'untried') return untriedResponse(verdict.text);
  if (!hasFailed && !stage.isLast) return proofResponse(PENDING);
  // The wait is over. A version that is still rolling out, or got no node and replaces no other, is not rolled
  // back. Unreadable alarms do fail the deployment, because the bake time cannot end without them.
  if (verdict.state === 'queued') return untriedResponse(UNTRIED);
  if (verdict.state === 'rolling' && verdict.alarmError === null) return finalResponse(verdict.text);

  const text = verdict.state === 'rolling' ? unreadableText(printable(verdict.alarmError ?? '')) : verdict.text;
  const prefix = hasFailed ? '' : 'The deployment cannot wait longer. ';
  const isLate = verdict.state === 'rolling' || (verdict.state === 'failed' && verdict.isLate === true);
  const failedAt = isLate ? 'rollout' : verdict.state === 'refused' ? 'launch' : 'trial';
  const { log = [], advice = [] } = 'log' in verdict ? verdict : {};
  const failure = failedProofResponse(`${prefix}${text}`, log, failedAt, advice);
  if (type === 'Create') return failure;
  // A rollback is an update too, and it must not fail. Only fail an update if the stack's status can tell them apart.
  const options = { untilMs: after(parts.clock().nowMs, STATUS_RETRY_MS), configRetryMs: STATUS_RETRY_MS };
  const readStatus = withRetries(() => call({ op: 'readStackStatus', stackId }), options);
  const status = await runScript(readStatus, parts);
  if (status.ok) return failure;
  return proofResponse(
    `This version has FAILED, but the stack keeps it, because its status is unknown (${status.error.code}). ${text}`,
  );
}

/**
 * Turns a failed update into a success if it is part of a rollback, because a failed rollback leaves the stack stuck.
 */
export async function succeedDuringRollback(
  parts: HandlerParts,
  { type, stackId, requirements, programs, proof }: StackRequest,
  response: StackResponse,
): Promise<StackResponse> {
  if (response.status === 'SUCCESS' || type !== 'Update') return response;
  // The spec needs the instance types and the digest of the variables. Without them, the rollback would fail anyway.
  if (requirements !== null || programs !== undefined) return response;
  const isRollback = (await runScript(isDeploying(stackId), parts)) === false;
  if (!isRollback) return response;
  if (proof !== null) return proofResponse(ROLLED_BACK);
  const reason = `${ROLLED_BACK} It ignored this problem: ${response.reason}`;
  return { ...succeeded(reason), data: { Shortage: NO_SHORTAGE, Nodes: '0' } };
}
