/** An error response. The server converts it to the protocol of the service. */
export class AwsError extends Error {
  override readonly name = 'AwsError';
  readonly code: string;
  readonly status: number;

  constructor(code: string, message: string, status = 400) {
    super(message);
    this.code = code;
    this.status = status;
  }
}

/** Not a code of AWS, so that a missing feature of the emulator does not look like a response of AWS. */
const UNSUPPORTED = 'NotSupportedByEmulator';

/** Rejects a parameter that the emulator does not support, because ignoring it would change the request's meaning. */
export const unsupportedParameter = (name: string): AwsError =>
  new AwsError(UNSUPPORTED, `The emulator does not support the parameter ${name}. Remove it from the request.`);

/** Rejects a value that AWS accepts but the emulator does not support. */
export const unsupportedValue = (name: string, value: string, supported: readonly string[]): AwsError =>
  new AwsError(
    UNSUPPORTED,
    `The emulator supports only ${supported.join(', ')} for ${name}, not '${value.slice(0, 100)}'.`,
  );

export const invalidValue = (name: string, value: string, wanted: string): AwsError =>
  new AwsError('InvalidParameterValue', `Value (${value.slice(0, 100)}) for parameter ${name} is invalid. ${wanted}`);

export const missingParameter = (name: string): AwsError =>
  new AwsError('MissingParameter', `The request must contain the parameter ${name}`);
