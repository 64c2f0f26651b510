/** Reads secrets from Secrets Manager and Parameter Store, in the Region of their ARN. Errors never contain a secret. */
import { GetSecretValueCommand, SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { GetParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { isParameter, isReserved, parseSecret, TASK_USER_AGENT } from '@synkti/core/spec/secrets';
import { type ClientConfig, clientOptions, type clientPool } from './client.ts';
import { regional, regionOfArn } from './regions.ts';

/**
 * Returns the text of a secret, or an empty text if it has none.
 *
 * @param id name or ARN of a secret, or a reference as in core/spec/secrets.ts
 * @param reserved secrets that the caller must not get
 */
type SecretReader = (id: string, reserved: readonly string[], abortSignal: AbortSignal) => Promise<string>;

class ReservedSecret extends Error {
  override readonly name = 'ReservedSecret';
  override readonly message =
    'the secret belongs to the cluster or to another workload. Add it to the secrets of Workload.tasks';
}

/** @param caller requests for `tasks` say so in their user agent, which IAM then keeps from the secrets of services */
export function secretReader(
  config: ClientConfig,
  lazy: ReturnType<typeof clientPool>['lazy'],
  caller: 'node' | 'tasks',
): SecretReader {
  function optionsOf(inRegion: ClientConfig) {
    const options = clientOptions(inRegion, 2);
    if (caller === 'tasks') options.customUserAgent.push([TASK_USER_AGENT, '1']);
    return options;
  }
  const secrets = regional(config, lazy, (inRegion) => new SecretsManagerClient(optionsOf(inRegion)));
  const ssm = regional(config, lazy, (inRegion) => new SSMClient(optionsOf(inRegion)));

  return async (id, reserved, abortSignal) => {
    const { secretId = id, jsonKey = null, versionStage, versionId } = parseSecret(id) ?? {};
    if (reserved.includes(secretId)) throw new ReservedSecret();
    if (isParameter(id)) {
      const command = new GetParameterCommand({ Name: id, WithDecryption: true });
      const { Parameter } = await ssm(regionOfArn(id)).send(command, { abortSignal });
      if (isReserved(reserved, { arn: Parameter?.ARN ?? id, name: id })) throw new ReservedSecret();
      return Parameter?.Value ?? '';
    }
    const command = new GetSecretValueCommand({
      SecretId: secretId,
      ...(versionStage ? { VersionStage: versionStage } : {}),
      ...(versionId ? { VersionId: versionId } : {}),
    });
    const { ARN = '', Name = '', SecretString = '' } = await secrets(regionOfArn(id)).send(command, { abortSignal });
    // A secret has several names, so only the response tells which one it is.
    if (isReserved(reserved, { arn: ARN, name: Name })) throw new ReservedSecret();
    return jsonKey === null ? SecretString : fieldOf(SecretString, jsonKey);
  };
}

/** Does not use the message of `JSON.parse`, because it contains a part of the text. */
function fieldOf(text: string, key: string): string {
  let value: unknown;
  try {
    value = (JSON.parse(text) as Record<string, unknown> | null)?.[key];
  } catch {
    throw new Error('the secret is not a JSON object');
  }
  if (value === undefined || value === null) throw new Error(`the secret has no field "${key}"`);
  return typeof value === 'string' ? value : JSON.stringify(value);
}
