/**
 * Finds the CDK bootstrap that `synkti up` deploys with. `cdk bootstrap` identifies its stack only by name, and would replace
 * a company's customized template with the standard one. So `up` runs it only if no working stack has that name.
 */
import type { Stack } from '@aws-sdk/client-cloudformation';
import { deniedAction } from '@synkti/aws/failure';
import { UserError } from '@synkti/core/text/user-error';
import type { Session } from '../account/session.ts';
import { readBootstrapVersion } from '../doctor/gather-account.ts';
import { findStack } from '../stacks/read.ts';

export const DEFAULT_QUALIFIER = 'hnb659fds';
export const QUALIFIER = /^[\w-]{1,10}$/;
export const BOOTSTRAP_STACK = 'CDKToolkit';

export interface Bootstrap {
  readonly qualifier: string;
  /** `failed` means that the stack's creation was rolled back or never began, so that nothing can depend on it. */
  readonly state: 'ready' | 'missing' | 'failed';
  /**
   * The role that deploys has the permissions boundary with this name. Such a boundary usually forbids roles without it.
   * @see https://aws.amazon.com/blogs/devops/secure-cdk-deployments-with-iam-permission-boundaries
   */
  readonly boundary?: string;
}

/** Returns the name of the SSM parameter in which a CDK bootstrap stores its version. */
export const versionParameter = (qualifier: string): string => `/cdk-bootstrap/${qualifier}/version`;

/**
 * Returns the qualifier to deploy with, and whether its bootstrap is ready, is missing, or has failed.
 * @param preferred the qualifier to use if the account has it.
 * @throws UserError if the stack exists, but is unusable
 */
export async function findBootstrap(session: Session, preferred = DEFAULT_QUALIFIER): Promise<Bootstrap> {
  const exists = (qualifier: string): Promise<boolean | 'denied'> =>
    unlessDenied(readBootstrapVersion(session, versionParameter(qualifier)).then((version) => version !== null));
  const hasPreferred = await exists(preferred);
  const lookup = findStack(await session.client('cloudformation'), BOOTSTRAP_STACK);
  // A user who may not read the stack can still be allowed to assume the roles of the bootstrap.
  const stack = await (hasPreferred === false ? lookup : unlessDenied(lookup));
  if (stack === null && hasPreferred === false) return { qualifier: DEFAULT_QUALIFIER, state: 'missing' };
  if (stack === null || stack === 'denied') return { qualifier: preferred, state: 'ready' };

  const { StackStatus: status = '', StackId = '' } = stack;
  const qualifier = parameterOf(stack, 'Qualifier');
  const isEmpty = status === 'ROLLBACK_COMPLETE' || status === 'REVIEW_IN_PROGRESS';
  // A stack with another name has made the preferred bootstrap.
  if (hasPreferred === true && (isEmpty || qualifier !== preferred)) return { qualifier: preferred, state: 'ready' };
  if (isEmpty && ['', DEFAULT_QUALIFIER].includes(qualifier)) return { qualifier: DEFAULT_QUALIFIER, state: 'failed' };
  const unusable = (reason: string): UserError =>
    new UserError(
      `Synkti cannot use the CDK bootstrap stack ${BOOTSTRAP_STACK} in ${session.region}, because ${reason}.\nNothing was changed, since other deployments may depend on that stack. Ask its owner to update it, choose another Region with --region, or add the construct to your own CDK app.`,
    );
  if (!QUALIFIER.test(qualifier)) throw unusable('it has no qualifier, like the stacks of CDK version 1');
  const usualBucket = `cdk-${qualifier}-assets-${StackId.split(':')[4]}-${session.region}`;
  if (!['', usualBucket].includes(parameterOf(stack, 'FileAssetsBucketName'))) {
    throw unusable('its bucket has a custom name');
  }
  if (hasPreferred !== true && (await exists(qualifier)) === false) {
    throw unusable(`its parameter ${versionParameter(qualifier)} is missing. The stack's status is ${status}`);
  }
  const boundary = parameterOf(stack, 'InputPermissionsBoundary');
  return { qualifier, state: 'ready', ...(boundary !== '' && { boundary }) };
}

const parameterOf = ({ Parameters = [] }: Stack, key: string): string =>
  Parameters.find(({ ParameterKey }) => ParameterKey === key)?.ParameterValue ?? '';

/** Returns the result of a call, or `denied` if the user lacks the permission. Other errors pass through. */
const unlessDenied = <T>(call: Promise<T>): Promise<T | 'denied'> =>
  call.catch((error: unknown) => {
    if (deniedAction(error) === null) throw error;
    return 'denied';
  });
