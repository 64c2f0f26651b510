import type { CloudError, CloudErrorKind } from '@synkti/core/cloud/calls';

/**
 * Maps AWS error codes to kinds that callers can handle. The codes are from the API references of EC2, ELBv2, S3, SSM,
 * and Secrets Manager.
 *
 * The code has priority over the HTTP status. For example, `InsufficientInstanceCapacity` has status 500, but it proves
 * that EC2 launched nothing. Other responses above 499 do not prove that.
 */
const CODES: Readonly<Record<Exclude<CloudErrorKind, 'unknown'>, readonly string[]>> = {
  capacity: [
    'InsufficientInstanceCapacity',
    'InsufficientHostCapacity',
    'InsufficientReservedInstanceCapacity',
    'InsufficientCapacity',
    'InsufficientCapacityOnHost',
    'InsufficientFreeAddressesInSubnet',
    'UnfulfillableCapacity',
    'ReservationCapacityExceeded',
    'SpotMaxPriceTooLow',
    // The zone does not offer the instance type.
    'Unsupported',
    'InvalidFleetConfiguration',
  ],
  quota: [
    'MaxSpotInstanceCountExceeded',
    'MaxSpotFleetRequestCountExceeded',
    'MaxFleetCountExceeded',
    'VcpuLimitExceeded',
    'InstanceLimitExceeded',
    'VolumeLimitExceeded',
    'MaxIOPSLimitExceeded',
    'TooManyTargets',
    'TooManyRegistrationsForTargetId',
  ],
  throttle: [
    'RequestLimitExceeded',
    'Throttling',
    'ThrottledException',
    'RequestThrottled',
    'TooManyRequests',
    'TooManyUpdates',
    'SlowDown',
    'BandwidthLimitExceeded',
    'ResourceCountExceeded',
    'PriorRequestNotComplete',
    'EC2ThrottledException',
  ],
  mismatch: ['IdempotentParameterMismatch'],
  ended: ['IdempotentInstanceTerminated'],
  conflict: [
    'PreconditionFailed',
    'ConditionalRequestConflict',
    'OperationAborted',
    'VolumeInUse',
    'InvalidNetworkInterface.InUse',
  ],
  'not-found': [
    'InvalidInstanceID.NotFound',
    'InvalidVolume.NotFound',
    'InvalidSnapshot.NotFound',
    'InvalidNetworkInterfaceID.NotFound',
    // SSM does not manage the instance, or no longer does.
    'InvalidInstanceId',
    'NoSuchKey',
    'ParameterNotFound',
    'ParameterVersionNotFound',
    'ResourceNotFound',
    'TargetGroupNotFound',
    // The instance is not running yet, or the load balancer cannot see it yet.
    'InvalidTarget',
    // SSM returns this shortly after it accepted a command.
    'InvocationDoesNotExist',
  ],
  configuration: [
    'UnauthorizedOperation',
    'AccessDenied',
    'AuthFailure',
    'OptInRequired',
    'PendingVerification',
    'MissingAuthenticationToken',
    'InvalidClientTokenId',
    'UnrecognizedClient',
    'SignatureDoesNotMatch',
    'InvalidLaunchTemplateId.NotFound',
    'InvalidLaunchTemplateId.Malformed',
    'InvalidLaunchTemplateId.VersionNotFound',
    'InvalidLaunchTemplateName.NotFoundException',
    'InvalidAMIID.Malformed',
    'InvalidAMIID.NotFound',
    'InvalidAMIID.Unavailable',
    'InvalidSubnetID.NotFound',
    'InvalidSubnet',
    'InvalidGroup.NotFound',
    'InvalidSecurityGroupID.NotFound',
    'InvalidFleetConfig',
    'InvalidInstanceID.Malformed',
    'InvalidParameter',
    'InvalidParameterValue',
    'InvalidParameterCombination',
    'MissingParameter',
    'UnknownParameter',
    'TagLimitExceeded',
    'VPCIdNotSpecified',
    'NoSuchBucket',
    'PermanentRedirect',
    'DecryptionFailure',
    'KMSAccessDenied',
  ],
};

const KIND_OF_CODE: ReadonlyMap<string, CloudErrorKind> = new Map(
  (Object.keys(CODES) as Exclude<CloudErrorKind, 'unknown'>[]).flatMap((kind) =>
    CODES[kind].map((code) => [plain(code), kind] as const),
  ),
);

/** The credentials expired during the call. The same call succeeds with new credentials. */
const STALE_CREDENTIALS = new Set(['ExpiredToken', 'RequestExpired', 'RequestTimeTooSkewed']);

/** JSON and query APIs use the same codes with and without the suffix `Exception`. */
export function plain(code: string): string {
  return code.replace(/(Exception|Error)$/, '');
}

/** Returns the kind of an AWS error code, or null if the code is unknown. */
export function kindOfCode(code: string): CloudErrorKind | null {
  return KIND_OF_CODE.get(plain(code)) ?? null;
}

/** Classifies the rejection of an SDK call. Never throws. */
export function classify(error: unknown): CloudError {
  const code = codeOf(error);
  const message = error instanceof Error ? error.message : typeof error === 'string' ? error : 'no message';
  const kind = isUnknownTarget(code, message) ? 'not-found' : (kindOfCode(code) ?? kindOfAnswer(code, statusOf(error)));
  return { kind, code, message: withShortPools(message).slice(0, 500) };
}

/** EC2 describes each pool whose type the Region lacks. The names of the types are enough, and must all fit. */
const withShortPools = (message: string): string =>
  message.replace(/\[ResourcePoolType\(.*\]/s, (pools) => {
    const types = new Set(pools.match(/(?<=instanceType=)[\w.-]+/g));
    return types.size === 0 ? pools : ` [${[...types].join(', ')}]`;
  });

/** Load balancers use one code for all invalid values. Only the message shows that an instance does not exist. */
const isUnknownTarget = (code: string, message: string): boolean =>
  plain(code) === 'Validation' && message.includes('not valid instances');

/** Classifies unknown codes by status. A 4xx status proves that the call had no effect. Other statuses do not. */
function kindOfAnswer(code: string, status: number | null): CloudErrorKind {
  if (STALE_CREDENTIALS.has(plain(code))) return 'throttle';
  if (code === 'CredentialsProviderError') return 'throttle';
  if (status === 429) return 'throttle';
  if (status === 404) return 'not-found';
  if (status === 412) return 'conflict';
  if (status !== null && status >= 400 && status < 500 && status !== 408) return 'configuration';
  return 'unknown';
}

function codeOf(error: unknown): string {
  if (typeof error !== 'object' || error === null) return 'Unknown';
  const { Code, code, name } = error as { Code?: unknown; code?: unknown; name?: unknown };
  for (const candidate of [Code, code, name]) {
    if (typeof candidate === 'string' && candidate !== '' && candidate !== 'Error') return candidate;
  }
  return 'Unknown';
}

export function statusOf(error: unknown): number | null {
  const status = (error as { $metadata?: { httpStatusCode?: unknown } } | null)?.$metadata?.httpStatusCode;
  return typeof status === 'number' ? status : null;
}

/** A conditional write failed because the object changed. */
export const isConflict = ({ kind }: CloudError): boolean => kind === 'conflict';
export const isNotFound = ({ kind }: CloudError): boolean => kind === 'not-found';
/** The call may have taken effect. */
export const isUnknown = ({ kind }: CloudError): boolean => kind === 'unknown';
