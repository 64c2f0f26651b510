/** Refuses tasks whose secrets are not set, before a node starts for them. */
import { tasksOf } from '@synkti/aws/tasks/room';
import type { Session } from '@synkti/client';
import type { Spec } from '@synkti/core/spec/spec';
import { clusterSecretIn, clusterSecretsOf, setSecretCommand } from '@synkti/core/tasks/cluster-secrets';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';

const TIMEOUT_MS = 5_000;

/**
 * Checks that each of the cluster's secrets that the tasks get has a value. `grantSubmit` does not allow this check. If
 * it cannot be made, the node reports a missing secret.
 * @throws UserError
 */
export async function refuseUnsetSecrets(session: Session, spec: Spec, tasks: readonly TaskSpec[]): Promise<void> {
  const { cluster } = spec;
  // `up --secret` gives these to every task.
  const shared = Object.entries(tasksOf(spec).secrets ?? {}).filter(
    ([name, arn]) => clusterSecretIn(cluster, arn) === name,
  );
  const names = [...clusterSecretsOf(tasks), ...shared.map(([name]) => name)];
  if (names.length === 0) return;
  const { stateOf } = await import('@synkti/client');
  const store = { client: await session.client('secrets'), cluster };
  const options = { abortSignal: AbortSignal.timeout(TIMEOUT_MS) };
  for (const name of names) {
    const state = await stateOf(store, name, options).catch(() => null);
    if (state === null) return;
    if (state === 'set') continue;
    throw new UserError(
      `Cluster "${cluster}" has no secret ${name}. To set it, run:\n  ${setSecretCommand(cluster, name)}`,
    );
  }
}
