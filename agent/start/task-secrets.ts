/**
 * Reads the secrets of tasks. The node can read the secrets of all workloads, also of those that it does not run, and
 * users who submit tasks select their secrets. Two checks keep a task from the secrets of other workloads:
 *
 * - IAM refuses them to requests for tasks (lib/node/secret-permissions.ts). The restriction is part of the grant, so
 *   it also holds while a deployment has changed the permissions, but not yet the spec.
 * - This file refuses them by name, because an app can grant more, for example all secrets with a prefix. It asks for
 *   the current spec instead of the controller's, which can be a minute old.
 *
 * In a rehearsal without Docker, a stub has no sidecars and no registry login, so only IAM covers their secrets.
 */
import type { Cloud } from '@synkti/aws/cloud';
import { pause } from '@synkti/aws/pause';
import { backoffMs } from '@synkti/core/backoff';
import { specReadSpreadMs } from '@synkti/core/node/release/spec-watch';
import { formerVersion, parseReleaseOrNull, workloadsOf } from '@synkti/core/release/record';
import { failure, type Result, success } from '@synkti/core/result';
import { reservedSecrets, VARIABLE } from '@synkti/core/spec/secrets';
import type { Spec } from '@synkti/core/spec/spec';
import { clusterSecretId } from '@synkti/core/tasks/cluster-secrets';
import { secretAdvice } from '@synkti/core/tasks/secret-advice';
import type { ReadSecret } from '../base/secrets.ts';
import { withStoredVariables } from '../base/variables.ts';
import type { Agent } from './runtime.ts';
import { readSecret, readSpec } from './start.ts';

/** With the default backoff, the attempts outlast a throttling of at least 7 seconds. */
const MAX_ATTEMPTS = 6;
const TIMEOUT_MS = 5_000;

type Dependencies = Pick<Agent, 'cloud' | 'identity' | 'clock' | 'shutdown'>;

/**
 * Returns a reader for ARNs, and for the names of the cluster's secrets.
 *
 * @param running the spec with the workloads that this node runs, including their stored variables
 * @param countNodes returns the current size of the cluster
 */
export function createTaskSecretReader(agent: Dependencies, running: Spec, countNodes: () => number): ReadSecret {
  const { cloud, clock } = agent;
  const own = running.workloads.flatMap(({ kind, secrets = {} }) => (kind === 'tasks' ? Object.values(secrets) : []));
  let lookup: { readonly versions: Promise<Result<readonly Spec[]>>; validUntilMs: number } | null = null;

  /** Tasks that start together share one lookup, so that a large cluster stays below the rate limit of SSM. */
  function otherVersions(): Promise<Result<readonly Spec[]>> {
    if (lookup !== null && clock().nowMs < lookup.validUntilMs) return lookup.versions;
    const started = { versions: readVersionsWithRetries(agent), validUntilMs: Number.POSITIVE_INFINITY };
    void started.versions.then(({ ok }) => {
      started.validUntilMs = clock().nowMs + (ok ? specReadSpreadMs(countNodes()) : 0);
    });
    lookup = started;
    return started.versions;
  }

  return async (reference) => {
    const id = VARIABLE.test(reference) ? clusterSecretId(running.cluster, reference) : reference;
    // The secrets of `Workload.tasks` itself need no lookup, so they do not depend on SSM.
    const others = own.includes(id) ? success([]) : await otherVersions();
    if (!others.ok) return failure(`Cannot tell whether the secret ${id} belongs to a service. ${others.error}`);
    const reserved = [running, ...others.value].flatMap(reservedSecrets);
    return readSecret(cloud, id, reserved, (error) => secretAdvice(running.cluster, reference, error));
  };
}

async function readVersionsWithRetries(agent: Dependencies): Promise<Result<readonly Spec[]>> {
  for (let attempt = 1; ; attempt++) {
    const spec = await readSpec(agent.cloud, agent.identity);
    const versions = spec.ok ? await readVersions(agent.cloud, spec.value) : spec;
    if (versions.ok || attempt === MAX_ATTEMPTS || agent.shutdown.aborted) return versions;
    await pause(backoffMs(attempt - 1, agent.clock().rng), agent.shutdown);
  }
}

/** Returns the versions that new nodes can run: the newest one, and the former one until the newest has proved itself. */
async function readVersions(cloud: Cloud, newest: Spec): Promise<Result<readonly Spec[]>> {
  const release = await cloud.call({ op: 'readRelease', bucket: newest.bucket }, TIMEOUT_MS);
  if (!release.ok) return failure(`Cannot read the release record: ${release.error.code}: ${release.error.message}`);
  const former = formerVersion(newest, parseReleaseOrNull(release.value));
  const versions: Spec[] = [];
  for (const spec of [newest, ...(former === null ? [] : [{ ...newest, workloads: workloadsOf(former) }])]) {
    const complete = await withStoredVariables(cloud, spec);
    if (!complete.ok) return complete;
    versions.push(complete.value);
  }
  return success(versions);
}
