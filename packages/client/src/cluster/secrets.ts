/**
 * Sets, lists, and deletes the secrets of a cluster's tasks (core/tasks/cluster-secrets.ts).
 *
 * A deletion only schedules the secret's end, and `setSecret` restores such a secret. A forced deletion would free the
 * name only after a delay for which AWS gives no bound, and a mistake could not be undone.
 *
 * @see https://docs.aws.amazon.com/secretsmanager/latest/apireference/API_DeleteSecret.html
 */
import {
  CreateSecretCommand,
  DeleteSecretCommand,
  DescribeSecretCommand,
  ListSecretsCommand,
  PutSecretValueCommand,
  RestoreSecretCommand,
  type SecretsManagerClient,
} from '@aws-sdk/client-secrets-manager';
import { classify } from '@synkti/aws/errors';
import { allOf } from '@synkti/aws/pages';
import { VARIABLE } from '@synkti/core/spec/secrets';
import { clusterSecretId, secretPrefix } from '@synkti/core/tasks/cluster-secrets';
import { compareText } from '@synkti/core/text/format';

/** The shortest window that Secrets Manager allows. It does not charge for a secret during that time. */
export const RECOVERY_DAYS = 7;
const MAX_ATTEMPTS = 8;
const FIRST_DELAY_MS = 250;
/** Secrets Manager is eventually consistent, so a call can find another state than the call before it. */
const CHANGED_STATE = ['ResourceExistsException', 'ResourceNotFoundException', 'InvalidRequestException'];

export interface SecretStore {
  readonly client: SecretsManagerClient;
  readonly cluster: string;
}

export interface ListedSecret {
  readonly name: string;
  readonly changedMs: number | null;
}

export async function stateOf(
  { client, cluster }: SecretStore,
  name: string,
  options: { readonly abortSignal?: AbortSignal } = {},
): Promise<'set' | 'deleted' | 'absent'> {
  try {
    const command = new DescribeSecretCommand({ SecretId: clusterSecretId(cluster, name) });
    return (await client.send(command, options)).DeletedDate === undefined ? 'set' : 'deleted';
  } catch (error) {
    if (classify(error).code === 'ResourceNotFoundException') return 'absent';
    throw error;
  }
}

/** Returns true if the value has replaced another one. @throws errors of the SDK, which never contain the value */
export async function setSecret(
  store: SecretStore,
  name: string,
  SecretString: string,
  sleep: (ms: number) => Promise<void>,
): Promise<boolean> {
  const { client, cluster } = store;
  const SecretId = clusterSecretId(cluster, name);
  let isRestored = false;
  for (let attempt = 1; ; attempt++) {
    try {
      const state = await stateOf(store, name);
      if (state === 'absent') {
        const Description = `For the tasks of the Synkti cluster ${cluster}`;
        await client.send(new CreateSecretCommand({ Name: SecretId, Description, SecretString }));
        return false;
      }
      if (state === 'deleted') {
        await client.send(new RestoreSecretCommand({ SecretId }));
        isRestored = true;
      }
      await client.send(new PutSecretValueCommand({ SecretId, SecretString }));
      return !isRestored;
    } catch (error) {
      if (attempt === MAX_ATTEMPTS || !CHANGED_STATE.includes(classify(error).code)) {
        // Otherwise, tasks would get the value that the user has deleted.
        if (isRestored) await scheduleDeletion(store, name).catch(() => {});
        throw error;
      }
      await sleep(FIRST_DELAY_MS * 2 ** (attempt - 1));
    }
  }
}

/** Returns false if the secret is not set. */
export async function deleteSecret(store: SecretStore, name: string): Promise<boolean> {
  if ((await stateOf(store, name)) !== 'set') return false;
  await scheduleDeletion(store, name);
  return true;
}

const scheduleDeletion = ({ client, cluster }: SecretStore, name: string): Promise<unknown> =>
  client.send(
    new DeleteSecretCommand({ SecretId: clusterSecretId(cluster, name), RecoveryWindowInDays: RECOVERY_DAYS }),
  );

/** The list can lack the changes of the last five minutes, so use `stateOf` to decide whether a secret exists. */
export async function listSecrets({ client, cluster }: SecretStore): Promise<ListedSecret[]> {
  const prefix = secretPrefix(cluster);
  const Filters = [{ Key: 'name' as const, Values: [prefix] }];
  const secrets = await allOf(
    (NextToken) => client.send(new ListSecretsCommand({ Filters, MaxResults: 100, NextToken })),
    ({ SecretList = [] }) => SecretList,
  );
  return secrets
    .flatMap(({ Name = '', LastChangedDate }) => {
      const name = Name.slice(prefix.length);
      const isOurs = Name.startsWith(prefix) && VARIABLE.test(name);
      return isOurs ? [{ name, changedMs: LastChangedDate?.getTime() ?? null }] : [];
    })
    .sort((a, b) => compareText(a.name, b.name));
}
