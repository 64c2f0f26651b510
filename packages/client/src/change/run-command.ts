/** Runs a shell command on a node with SSM Run Command and waits for its result. */
import {
  CommandInvocationStatus,
  GetCommandInvocationCommand,
  type GetCommandInvocationCommandOutput,
  ListDocumentsCommand,
  SendCommandCommand,
} from '@aws-sdk/client-ssm';
import { classify } from '@synkti/aws/errors';
import { deniedAction } from '@synkti/aws/failure';
import { allOf } from '@synkti/aws/pages';
import { pause } from '@synkti/aws/pause';
import { TAG } from '@synkti/core/cloud/tags';
import { UserError } from '@synkti/core/text/user-error';
import { showDuration } from '@synkti/core/text/values';
import type { Session } from '../account/session.ts';

export type CommandEnd =
  | {
      readonly type: 'ended';
      readonly exitCode: number;
      readonly stdout: string;
      readonly stderr: string;
      /** SSM truncated the output. */
      readonly cut: boolean;
    }
  /** The command did not run, or did not complete. `why` is a sentence. */
  | { readonly type: 'failed'; readonly why: string }
  /** The caller stopped waiting, and the command may still run. Null: it was not sent. */
  | { readonly type: 'left'; readonly commandId: string | null };

const SHELL_DOCUMENT = 'AWS-RunShellScript';
/** Maximum number of characters that SSM returns of each stream. */
const KEPT_OUT = 24_000;
const KEPT_ERR = 8_000;
/** First polling interval. It increases, so that short commands return quickly and long ones need few calls. */
const FIRST_MS = 250;
const MAX_MS = 5_000;
/** SSM stops trying to deliver the command after this number of seconds. The minimum is 30. */
const DELIVERY_S = 60;

export interface NodeCommand {
  readonly document: string;
  readonly parameters: Readonly<Record<string, string[]>>;
  readonly timeoutMs: number;
}

export const shellCommand = (line: string, timeoutMs: number): NodeCommand => ({
  document: SHELL_DOCUMENT,
  parameters: { commands: [line], executionTimeout: [String(Math.ceil(timeoutMs / 1_000))] },
  timeoutMs,
});

/** @throws errors that do not concern this node: credentials, permissions, throttling */
export async function runOnNode(
  session: Session,
  instanceId: string,
  command: NodeCommand,
  signal: AbortSignal,
  firstMs = FIRST_MS,
): Promise<CommandEnd> {
  const sent = await sendToNode(session, instanceId, command);
  if ('why' in sent) return { type: 'failed', why: sent.why };
  const { commandId } = sent;
  const ssm = await session.client('ssm');
  const untilMs = performance.now() + command.timeoutMs + 2 * DELIVERY_S * 1_000;
  for (let waitMs = firstMs; performance.now() < untilMs; waitMs = Math.min(MAX_MS, waitMs * 1.5)) {
    await pause(waitMs, signal);
    if (signal.aborted) return { type: 'left', commandId };
    try {
      const one = await ssm.send(new GetCommandInvocationCommand({ CommandId: commandId, InstanceId: instanceId }));
      const end = endOf(one, command.timeoutMs);
      if (end !== null) return end;
    } catch (error) {
      const { code, kind } = classify(error);
      // SSM is eventually consistent: a new command may not be visible yet.
      if (code === 'InvocationDoesNotExist') continue;
      // The command continues on the node, so wait through temporary errors. New credentials need a new session.
      if ((kind !== 'throttle' && kind !== 'unknown') || session.explain(error) instanceof UserError) throw error;
    }
  }
  return { type: 'failed', why: `SSM reported no result. The command ID is ${commandId}.` };
}

async function sendToNode(
  session: Session,
  instanceId: string,
  { document, parameters }: NodeCommand,
): Promise<{ readonly commandId: string } | { readonly why: string }> {
  const ssm = await session.client('ssm');
  try {
    const { Command } = await ssm.send(
      new SendCommandCommand({
        DocumentName: document,
        InstanceIds: [instanceId],
        Parameters: parameters,
        TimeoutSeconds: DELIVERY_S,
      }),
    );
    return { commandId: Command?.CommandId ?? '' };
  } catch (error) {
    if (!/^InvalidInstanceId/.test(classify(error).code)) throw error;
    return {
      why: `SSM cannot reach the node. Check that it runs, that the SSM Agent is installed, and that its role has the permissions of AmazonSSMManagedInstanceCore.`,
    };
  }
}

/** Returns null while the command runs. Exported for its tests. */
export function endOf(one: Partial<GetCommandInvocationCommandOutput>, timeoutMs: number): CommandEnd | null {
  const stdout = one.StandardOutputContent ?? '';
  const stderr = one.StandardErrorContent ?? '';
  const cut = stdout.length >= KEPT_OUT || stderr.length >= KEPT_ERR;
  switch (one.Status) {
    case 'Pending':
    case 'InProgress':
    case 'Delayed':
    case CommandInvocationStatus.CANCELLING:
    case undefined:
      return null;
    case 'Success':
      return { type: 'ended', exitCode: 0, stdout, stderr, cut };
    case 'Failed':
      if ((one.ResponseCode ?? -1) < 0)
        return { type: 'failed', why: `SSM could not run the command: ${one.StatusDetails}.` };
      return { type: 'ended', exitCode: one.ResponseCode ?? 1, stdout, stderr, cut };
    default:
      return { type: 'failed', why: whyEnded(one.StatusDetails ?? one.Status, timeoutMs) };
  }
}

/** @param details the status details of SSM */
function whyEnded(details: string, timeoutMs: number): string {
  switch (details) {
    case 'TimedOut':
    case 'ExecutionTimedOut':
      return `The command exceeded its timeout of ${showDuration(timeoutMs)} and was stopped (${details}).`;
    case 'DeliveryTimedOut':
    case 'Undeliverable':
      return `SSM could not deliver the command within ${DELIVERY_S} s (${details}). Check that the node and its SSM Agent run.`;
    default:
      return `The command was stopped before it completed: ${details}.`;
  }
}

/**
 * Finds the drain document that the cluster's stack deploys. Null: it does not exist, or the caller may not list
 * documents.
 */
export async function findDrainDocument(session: Session, cluster: string): Promise<string | null> {
  const ssm = await session.client('ssm');
  const filters = [
    { Key: 'Owner', Values: ['Self'] },
    { Key: `tag:${TAG.cluster}`, Values: [cluster] },
  ];
  try {
    const pages = (NextToken?: string) => ssm.send(new ListDocumentsCommand({ Filters: filters, NextToken }));
    const documents = await allOf(pages, ({ DocumentIdentifiers = [] }) => DocumentIdentifiers);
    return documents.find(({ DocumentType }) => DocumentType === 'Command')?.Name ?? null;
  } catch (error) {
    // The shell command has the same effect and needs other permissions.
    if (deniedAction(error) !== null) return null;
    throw error;
  }
}
