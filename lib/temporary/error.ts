/** Error codes for programs. The message is a sentence for users with the problem, the cause, and the fix. */
export type TemporaryClusterErrorCode =
  /** An option is invalid. Nothing was created. */
  | 'OPTION'
  /** Credentials are missing or invalid. */
  | 'CREDENTIALS'
  /** A permission is missing. */
  | 'DENIED'
  /** The Region of the account has no CDK bootstrap stack. */
  | 'BOOTSTRAP'
  /** The VPC or a subnet does not exist or is not suitable. */
  | 'NETWORK'
  /** A cluster with this name already exists. */
  | 'NAME_TAKEN'
  /** The construct rejects the options. */
  | 'TEMPLATE'
  /** CloudFormation could not create the stack. All created resources were deleted. */
  | 'STACK_FAILED'
  /** The nodes were not ready in time. The cluster was deleted. */
  | 'NOT_READY'
  /** The abort signal or a signal of the operating system canceled the creation. The cluster was deleted. */
  | 'ABORTED'
  /** The deletion failed. The message lists the remaining resources. */
  | 'LEFT_BEHIND'
  /** The cluster is already deleted. */
  | 'DELETED'
  /** A task waits for one that has failed or was canceled. It starts after a retry has completed that one. */
  | 'BLOCKED'
  /** Another failed call. */
  | 'AWS';

/** The only error type that the functions for temporary clusters throw. */
export class TemporaryClusterError extends Error {
  override readonly name = 'TemporaryClusterError';
  readonly code: TemporaryClusterErrorCode;

  constructor(code: TemporaryClusterErrorCode, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
  }
}
