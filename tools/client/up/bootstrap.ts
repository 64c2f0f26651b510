/**
 * Finds the CDK bootstrap that `synkti up` deploys with. `cdk bootstrap` identifies its stack only by name, and would replace
 * a company's customized template with the standard one. So `up` runs it only if no working stack has that name.
 */
import { deniedAction } from '../../../aws/failure.js';
import { UserError } from '../../../core/text/user-error.js';
import type { Session } from '../account/session.js';
import { findStack } from '../account/stacks.js';
import { readBootstrapVersion } from '../doctor/gather-account.js';

export const DEFAULT_QUALIFIER = 'hnb659fds';
export const QUALIFIER = /^[\w-]{1,10}$/;
export const BOOTSTRAP_STACK = 'CDKToolkit';

export interface Bootstrap {
  readonly qualifier: string;
  /** `failed` means that the stack's creation was rolled back or never began, so that nothing can depend on it. */
  readonly state: 'ready' | 'missing' | 'failed';
}

export const versionParameter = (qualifier: string): string => `/cdk-bootstrap/${qualifier}/version`;

/** @param preferred the qualifier to use if the account has it. @throws UserError if the stack exists, but is unusable */
export async function findBootstrap(session: Session, preferred = DEFAULT_QUALIFIER): Promise<Bootstrap> {
  const exists = (qualifier: string): Promise<boolean | 'denied'> =>
    unlessDenied(readBootstrapVersion(session, versionParameter(qualifier)).then((version) => version !== null));
  const hasPreferred = await exists(preferred);
  if (hasPreferred === true) return { qualifier: preferred, state: 'ready' };
  const lookup = findStack(await session.client('cloudformation'), BOOTSTRAP_STACK);
  // A user who may read neither can still be allowed to assume the roles of the bootstrap.
  const stack = await (hasPreferred === 'denied' ? unlessDenied(lookup) : lookup);
  if (stack === null && hasPreferred === false) return { qualifier: DEFAULT_QUALIFIER, state: 'missing' };
  if (stack === null || stack === 'denied') return { qualifier: preferred, state: 'ready' };

  const { Parameters = [], StackStatus: status = '' } = stack;
  const parameter = (key: string): string => Parameters.find((one) => one.ParameterKey === key)?.ParameterValue ?? '';
  const qualifier = parameter('Qualifier');
  const isEmpty = status === 'ROLLBACK_COMPLETE' || status === 'REVIEW_IN_PROGRESS';
  if (isEmpty && ['', DEFAULT_QUALIFIER].includes(qualifier)) return { qualifier: DEFAULT_QUALIFIER, state: 'failed' };
  const unusable = (reason: string): UserError =>
    new UserError(
      `Synkti cannot use the CDK bootstrap stack ${BOOTSTRAP_STACK} in ${session.region}, because ${reason}.\nNothing was changed, since other deployments may depend on that stack. Ask its owner to update it, choose another Region with --region, or add the construct to your own CDK app.`,
    );
  if (!QUALIFIER.test(qualifier)) throw unusable('it has no qualifier, like the stacks of CDK version 1');
  if (parameter('FileAssetsBucketName') !== '') throw unusable('its bucket has a custom name');
  if ((await exists(qualifier)) === false) {
    throw unusable(`its parameter ${versionParameter(qualifier)} is missing. The stack's status is ${status}`);
  }
  return { qualifier, state: 'ready' };
}

const unlessDenied = <T>(call: Promise<T>): Promise<T | 'denied'> =>
  call.catch((error: unknown) => {
    if (deniedAction(error) === null) throw error;
    return 'denied';
  });
