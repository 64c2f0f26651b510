/**
 * References to secrets, in the format of ECS: the ARN of a secret in Secrets Manager, optionally followed by
 * `:json-key:version-stage:version-id`, or the ARN of a parameter in Parameter Store. Specs and tasks contain only
 * references. The node reads the values.
 */
import { type Field, Problem } from './field.ts';

const REFERENCE =
  /^(arn:[a-z-]+:secretsmanager:[a-z0-9-]+:\d{12}:secret:[\w/+=.@-]{1,512})(?::([^:]*):([^:]*):([^:]*))?$/;

const PARAMETER = /^arn:[a-z-]+:ssm:[a-z0-9-]+:\d{12}:parameter\/[\w/.-]{1,1011}$/;
const ANY_REFERENCE = new RegExp(`${REFERENCE.source}|${PARAMETER.source}`);

export const isParameter = (text: string): boolean => PARAMETER.test(text);

interface SecretReference {
  readonly secretId: string;
  /** Field of a secret that contains a JSON object. Null: the whole text. */
  readonly jsonKey: string | null;
  readonly versionStage: string | null;
  readonly versionId: string | null;
}

/** Returns null if the text is not a reference to Secrets Manager. */
export function parseSecret(text: string): SecretReference | null {
  const found = REFERENCE.exec(text);
  if (found === null) return null;
  const [, secretId = '', jsonKey, versionStage, versionId] = found;
  const given = (value: string | undefined): string | null => value || null;
  return {
    secretId,
    jsonKey: given(jsonKey),
    versionStage: given(versionStage),
    versionId: given(versionId),
  };
}

interface SecretUser {
  readonly secrets?: Readonly<Record<string, string>>;
  readonly credentialsArn?: string;
}

interface Version {
  readonly gossip: { readonly secretId: string };
  readonly workloads: readonly (SecretUser & { readonly kind: string; readonly sidecars?: readonly SecretUser[] })[];
}

/** Marks the requests that read a secret for a task. lib/node/secret-permissions.ts has the same text. */
export const TASK_USER_AGENT = 'synkti-task';

/**
 * Returns the secrets that tasks must not read, although the node can: the gossip key, and the secrets of other workloads.
 * A secret that a service shares with the tasks is not reserved.
 */
export function reservedSecrets(version: Version): readonly string[] {
  const open = secretsOf(version, 'tasks');
  return [version.gossip.secretId, ...secretsOf(version, 'services').filter((id) => !open.includes(id))];
}

const secretsOf = ({ workloads }: Version, owner: 'tasks' | 'services'): readonly string[] =>
  workloads
    .filter(({ kind }) => (kind === 'tasks') === (owner === 'tasks'))
    .flatMap((workload) => [workload, ...(workload.sidecars ?? [])])
    .flatMap(({ secrets = {}, credentialsArn = [] }) => [Object.values(secrets), credentialsArn].flat())
    .map((text) => parseSecret(text)?.secretId ?? text);

/** @param secret as Secrets Manager reports it. Its ARN ends with a hyphen and six characters, which can be omitted */
export function isReserved(
  reserved: readonly string[],
  { arn, name }: { readonly arn: string; readonly name: string },
): boolean {
  const names = [name, arn, ...(isParameter(arn) ? [] : [arn.slice(0, -7)])].map(withoutRegion);
  return reserved.some((id) => names.includes(withoutRegion(id)));
}

/** The ARN of a secret's replica differs only in the Region. */
const withoutRegion = (id: string): string => id.replace(/^(arn:[a-z-]+:secretsmanager:)[^:]*/, '$1');

export const SECRET_FORM =
  'the ARN of a secret in Secrets Manager, such as arn:aws:secretsmanager:us-east-1:111122223333:secret:db-AbCdEf';

/** Names of environment variables. Names that start with SYNKTI_ are reserved for the agent. */
export const VARIABLE = /^[A-Za-z_][A-Za-z0-9_]{0,254}$/;

const MAX_SECRETS = 200;

/** Reads a map from environment variables to references. */
export function secretReferences(field: Field): Readonly<Record<string, string>> {
  const map = field.textMap();
  const names = Object.keys(map);
  if (names.length > MAX_SECRETS) throw new Problem(`${field.name} has more than ${MAX_SECRETS} secrets.`);
  for (const name of names) {
    if (!VARIABLE.test(name)) {
      throw new Problem(`${field.name}: ${JSON.stringify(name.slice(0, 60))} is not a valid variable name.`);
    }
    field.at(name).text(ANY_REFERENCE, `${SECRET_FORM}, or of an SSM parameter`);
  }
  return map;
}
