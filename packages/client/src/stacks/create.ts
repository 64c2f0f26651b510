/** Creates a stack from a template, and watches its creation. */
import { type CloudFormationClient, CreateStackCommand } from '@aws-sdk/client-cloudformation';
import { classify } from '@synkti/aws/errors';
import { AwsFailure } from '@synkti/aws/explain';
import { poll } from './poll.ts';
import {
  existingResources,
  failureText,
  findStack,
  firstFailure,
  nameOf,
  type Outputs,
  outputsOf,
  type Resources,
  stackEvents,
  stageOf,
  tagsOf,
} from './read.ts';

export interface StackRequest {
  readonly name: string;
  readonly template: { readonly TemplateBody: string } | { readonly TemplateURL: string };
  /** This tag tells the stack from others of its name. The value is unique, and has only letters, digits, and hyphens. */
  readonly attempt: { readonly Key: string; readonly Value: string };
  readonly tags?: Readonly<Record<string, string>>;
  /** Without a role, CloudFormation uses the permissions of the caller. */
  readonly role?: string;
}

/** Starts the creation, and returns the stack's ARN. If it fails later, CloudFormation deletes the stack. */
export async function startCreation(cloudformation: CloudFormationClient, request: StackRequest): Promise<string> {
  const { name, template, attempt, tags, role } = request;
  try {
    const { StackId = name } = await cloudformation.send(
      new CreateStackCommand({
        StackName: name,
        ...template,
        Capabilities: ['CAPABILITY_IAM'],
        OnFailure: 'DELETE',
        ClientRequestToken: attempt.Value,
        Tags: Object.entries({ ...tags, [attempt.Key]: attempt.Value }).map(([Key, Value]) => ({ Key, Value })),
        RoleARN: role,
      }),
    );
    return StackId;
  } catch (error) {
    // If only a response was lost, the stack exists and has the tag of this attempt.
    const mayExist = isNameTaken(error) || ['unknown', 'throttle'].includes(classify(error).kind);
    const id = mayExist ? await findAttempt(cloudformation, name, attempt) : null;
    if (id === null) throw error;
    return id;
  }
}

export const isNameTaken = (error: unknown): boolean => classify(error).code.startsWith('AlreadyExists');

/** Returns the ARN of the stack that this attempt has created, or null. */
export async function findAttempt(
  cloudformation: CloudFormationClient,
  name: string,
  { Key, Value }: StackRequest['attempt'],
): Promise<string | null> {
  const stack = await findStack(cloudformation, name);
  return tagsOf(stack)[Key] === Value ? (stack?.StackId ?? null) : null;
}

export class CreationFailure extends AwsFailure {
  /** These are CloudFormation's own words about the resource that failed first. */
  readonly reason: string;

  constructor(message: string, reason: string) {
    super(message);
    this.reason = reason;
  }
}

/** Waits until the stack is complete, and returns its outputs. Rejects if the signal ends the wait. @throws CreationFailure */
export const awaitCreation = (
  cloudformation: CloudFormationClient,
  id: string,
  signal: AbortSignal,
  onRead?: (created: Resources) => void,
): Promise<Outputs> =>
  poll(async () => {
    // The events are read last, so that they include the cause of a failed state.
    const stack = await findStack(cloudformation, id);
    const events = await stackEvents(cloudformation, id);
    onRead?.(existingResources(events));
    const stage = stageOf(stack?.StackStatus);
    if (stage === 'creating') return null;
    if (stage === 'ready' && stack !== null) return outputsOf(stack);
    throw new CreationFailure(
      `Cannot create the stack ${nameOf(id)}: ${failureText(events) ?? 'another user deleted it'}.`,
      firstFailure(events)?.ResourceStatusReason ?? '',
    );
  }, signal);
