/** Interprets the observations of the experiments. Pure. */
import type { AwsBehavior } from '@synkti/aws/behavior';

/** The answer to one call of CreateFleet. */
export interface Launch {
  readonly instanceIds: readonly string[];
  /** The type and subnet of each instance. Absent: the call was rejected. */
  readonly pools?: readonly string[];
  /** Error codes in a successful response, or the code of a rejected call. */
  readonly errors: readonly string[];
  /** The message of a missing permission, and whether it was in a successful response. Absent: none was missing. */
  readonly denial?: { readonly text: string; readonly as: 'response' | 'error' };
}

export interface TokenObservations {
  /** The first call, which launched an instance. */
  readonly first: Launch;
  /** The same request by the same session, by another session of its role, and by another role. */
  readonly sameSession: Launch;
  readonly sameRole: Launch;
  readonly otherRole: Launch;
  /** The same request by the same session after the instance had terminated. */
  readonly afterTermination: Launch;
  /** A call that launched nothing, and a second one with its token and other parameters. */
  readonly failure: Launch;
  readonly afterFailure: Launch;
}

const MISMATCH = 'IdempotentParameterMismatch';
const ENDED = 'IdempotentInstanceTerminated';

/** True if the second caller gets the instance of the first one. Null: the responses do not show it. */
function shares(first: Launch, repeat: Launch): boolean | null {
  if (repeat.instanceIds.length > 0) return repeat.instanceIds.every((id) => first.instanceIds.includes(id));
  return repeat.errors.length === 0 || repeat.errors.includes(MISMATCH) ? true : null;
}

/** Omits the settings that the observations do not determine. */
const determined = (settings: { readonly [K in keyof AwsBehavior]?: AwsBehavior[K] | null }): Partial<AwsBehavior> =>
  Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== null));

export const tokenBehavior = (seen: TokenObservations): Partial<AwsBehavior> =>
  determined({
    fleetTokenScope: scopeOf(seen),
    fleetTokenRepeat: repeatOf(seen.first, seen.sameSession),
    fleetTokenAfterFailure: afterFailureOf(seen),
    fleetTokenAfterTermination: afterTerminationOf(seen),
  });

function scopeOf({
  first,
  sameSession,
  sameRole,
  otherRole,
}: TokenObservations): AwsBehavior['fleetTokenScope'] | null {
  const [byRole, byOther] = [shares(first, sameRole), shares(first, otherRole)];
  if (shares(first, sameSession) !== true || byRole === null || byOther === null) return null;
  if (byOther) return byRole ? 'account' : null;
  return byRole ? 'role' : 'none';
}

function repeatOf(first: Launch, repeat: Launch): AwsBehavior['fleetTokenRepeat'] | null {
  if (shares(first, repeat) !== true || repeat.errors.length > 0) return null;
  return repeat.instanceIds.length > 0 ? 'instances' : 'empty';
}

function afterTerminationOf({
  first,
  afterTermination,
}: TokenObservations): AwsBehavior['fleetTokenAfterTermination'] | null {
  if (afterTermination.errors.includes(ENDED)) return 'error';
  return afterTermination.errors.length === 0 && shares(first, afterTermination) === true ? 'instance' : null;
}

function afterFailureOf({ failure, afterFailure }: TokenObservations): AwsBehavior['fleetTokenAfterFailure'] | null {
  if (failure.instanceIds.length > 0 || failure.errors.length === 0) return null;
  if (afterFailure.errors.includes(MISMATCH)) return 'used';
  return afterFailure.instanceIds.length > 0 ? 'unused' : null;
}

interface PoolObservations {
  /** Two calls with one token, which differ only in their zone. */
  readonly firstZone: Launch;
  readonly otherZone: Launch;
  /** Equal requests for spot capacity with different tokens, one after the other. */
  readonly equal: readonly Launch[];
}

export function poolBehavior({ firstZone, otherZone, equal }: PoolObservations): Partial<AwsBehavior> {
  const isShared = firstZone.instanceIds.length === 0 ? null : shares(firstZone, otherZone);
  const hasAll = equal.every(({ instanceIds }) => instanceIds.length > 0);
  return determined({
    fleetTokenZones: isShared === null ? null : isShared ? 'compared' : 'exempt',
    fleetPoolChoice: !hasAll ? null : new Set(equal.flatMap(({ pools = [] }) => pools)).size > 1 ? 'spread' : 'best',
  });
}

interface KeyObservations {
  /** Which of the roles that need the key, or its absence, launched first. */
  readonly template: 'WithTemplateKeys' | 'WithoutTemplateKey' | 'WithoutResourceKey' | null;
  readonly service: 'ViaService' | 'NotViaService' | null;
  readonly type?: 'WithFleetType' | 'WithoutFleetType' | null;
  readonly tags?: 'TagsTogether' | 'TagsSeparately' | null;
  /** The answer to a role without permission for the resources of the template. */
  readonly resources?: Launch | null;
  /** The answer to a role that may create a fleet, but no instance. */
  readonly launch?: Launch | null;
}

/** A denial shows which resource EC2 checked. */
export const isAboutTemplate = ({ instanceIds, denial }: Launch): boolean =>
  instanceIds.length > 0 || /ec2:CreateFleet on resource: \S+(image|security-group)\//.test(denial?.text ?? '');

export const isAboutLaunch = ({ denial }: Launch): boolean => /ec2:RunInstances/.test(denial?.text ?? '');

export function keyBehavior(seen: KeyObservations): Partial<AwsBehavior> {
  const { template, service, type = null, tags = null, resources = null, launch = null } = seen;
  return determined({
    fleetInstanceTypeKey: type && (type === 'WithFleetType' ? 'present' : 'absent'),
    launchTagChecks: tags && (tags === 'TagsTogether' ? 'together' : 'separate'),
    fleetTemplateResources: resources && (resources.instanceIds.length > 0 ? 'unchecked' : 'checked'),
    fleetLaunchDenial: launch?.denial?.as ?? null,
    fleetLaunchTemplateKeys: template && (template === 'WithTemplateKeys' ? 'present' : 'absent'),
    fleetViaAwsServiceKey: service && (service === 'ViaService' ? 'present' : 'absent'),
  });
}

/** One S3 object: its time and the Date header of a list, and the time between the write and the list, in ms. */
export interface ClockSample {
  readonly lastModifiedMs: number;
  readonly dateMs: number;
  readonly elapsedMs: number;
}

/**
 * Returns the maximum difference in ms between the age of an object by the times of S3 and its real age. Both
 * times have a precision of one second, so up to 1 s is rounding.
 */
export const clockErrorMs = (samples: readonly ClockSample[]): number =>
  Math.max(
    ...samples.map(({ lastModifiedMs, dateMs, elapsedMs }) =>
      Math.round(Math.abs(dateMs - lastModifiedMs - elapsedMs)),
    ),
  );
