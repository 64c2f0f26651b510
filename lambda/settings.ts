/** Reads a function's settings and credentials from its environment variables. */
import { type Credentials, credentialsIn } from '@synkti/aws/client';
import type { Lease } from '@synkti/core/fallback/lease';
import { CLUSTER_NAME, specParameterName } from '@synkti/core/spec/spec';

type Environment = Readonly<Record<string, string | undefined>>;

export interface Settings {
  readonly cluster: string;
  /** The name of the SSM parameter that contains the spec. */
  readonly specParameter: string;
  /** The SSM document that starts a drain on a node, or null if the function cannot request drains. */
  readonly drainDocument: string | null;
  readonly region: string;
  /** The lease of a temporary cluster, or null if the cluster does not expire. */
  readonly lease: Lease | null;
  /** Present if the reconciler writes the metrics that only the dashboard shows. */
  readonly hasDashboard?: true;
}

/**
 * Reads the credentials of the function's role, which Lambda provides as environment variables.
 * @throws Error if they are missing
 */
export function environmentCredentials(environment: Environment): Credentials {
  const credentials = credentialsIn(environment);
  if (credentials === null) throw new Error('The environment has no AWS credentials.');
  return credentials;
}

/** @throws Error that names the variable if one is missing or invalid */
export function readSettings(environment: Environment): Settings {
  const cluster = environment.SYNKTI_CLUSTER ?? '';
  if (!CLUSTER_NAME.test(cluster)) {
    throw new Error(
      `The environment variable SYNKTI_CLUSTER must be the name of a cluster, not "${cluster.slice(0, 60)}".`,
    );
  }
  const region = environment.AWS_REGION ?? '';
  if (region === '') throw new Error('The environment variable AWS_REGION is missing.');
  return {
    cluster,
    specParameter: nonEmpty(environment.SYNKTI_SPEC_PARAMETER) ?? specParameterName(cluster),
    drainDocument: nonEmpty(environment.SYNKTI_DRAIN_DOCUMENT),
    region,
    lease: readLease(environment),
    ...(environment.SYNKTI_DASHBOARD === 'true' && { hasDashboard: true }),
  };
}

/** A cluster has a lease if `SYNKTI_LEASE_MS` is set. In that case, the other two variables are required. */
function readLease(environment: Environment): Lease | null {
  const lengthText = nonEmpty(environment.SYNKTI_LEASE_MS);
  if (lengthText === null) return null;
  const lengthMs = Number(lengthText);
  if (!Number.isSafeInteger(lengthMs) || lengthMs <= 0) {
    throw new Error(
      `The environment variable SYNKTI_LEASE_MS must be a positive integer, not "${lengthText.slice(0, 60)}".`,
    );
  }
  const stackId = nonEmpty(environment.SYNKTI_STACK_ID);
  const bucket = nonEmpty(environment.SYNKTI_LEASE_BUCKET);
  if (stackId === null || bucket === null) {
    throw new Error('SYNKTI_LEASE_MS also requires the environment variables SYNKTI_STACK_ID and SYNKTI_LEASE_BUCKET.');
  }
  return { bucket, stackId, lengthMs };
}

const nonEmpty = (text: string | undefined): string | null => (text === undefined || text === '' ? null : text);
