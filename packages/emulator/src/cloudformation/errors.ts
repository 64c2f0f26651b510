type DeployErrorCode =
  /** The template is invalid, or uses a feature that the emulator lacks. */
  | 'TEMPLATE'
  | 'PARAMETER'
  /** The emulator does not support a resource type, property, or function, and ignoring it would change the result. */
  | 'UNSUPPORTED'
  /** A resource could not be created, updated, or deleted. */
  | 'RESOURCE'
  | 'ASSET';

/** A stack cannot be deployed. The message states the problem, the resource, and the fix. */
export class DeployError extends Error {
  override readonly name = 'DeployError';
  readonly code: DeployErrorCode;
  readonly logicalId: string | null;

  constructor(code: DeployErrorCode, message: string, logicalId: string | null = null, cause?: unknown) {
    super(message, { cause });
    this.code = code;
    this.logicalId = logicalId;
  }
}

/** A deployment has failed, and so has its rollback. */
export class RollbackError extends DeployError {
  /** Says what the rollback has left behind. It also ends the message. */
  readonly leftovers: string;

  constructor(failure: DeployError, left: string, cause: unknown) {
    const leftovers = `The rollback failed, too: ${left}`;
    super(failure.code, `${failure.message} ${leftovers}`, failure.logicalId, cause);
    this.leftovers = leftovers;
  }
}
