/** Creates the secrets that the user's tasks name. A rehearsal never reads the real ones from AWS. */
import { parseSecret } from '@synkti/core/spec/secrets';
import { clusterSecretId, clusterSecretsOf } from '@synkti/core/tasks/cluster-secrets';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { RANDOM_SUFFIX } from '@synkti/core/tasks/secret-advice';
import type { AwsEmulator } from '@synkti/emulator';

const PLACEHOLDER = 'rehearsal';

export function secretFromShell(
  name: string,
  env: NodeJS.ProcessEnv,
): { readonly value: string; readonly note: string } {
  // With the user's real keys, a rehearsed task could change their account.
  const isTaken = !name.startsWith('AWS_');
  const value = isTaken && Object.hasOwn(env, name) ? env[name] : undefined;
  if (value) return { value, note: `the secret ${name} has the value of ${name} in this shell` };
  const advice = isTaken ? `; for another one, export ${name}` : '';
  return { value: PLACEHOLDER, note: `the secret ${name} has the value "${PLACEHOLDER}"${advice}` };
}

/** The emulator holds the values only in memory. Returns a sentence about each secret, without the user's value. */
export function provideSecrets(
  secrets: AwsEmulator['secrets'],
  cluster: string,
  tasks: readonly TaskSpec[],
  env: NodeJS.ProcessEnv = process.env,
): string[] {
  const notes: string[] = [];
  for (const name of clusterSecretsOf(tasks)) {
    const id = clusterSecretId(cluster, name);
    if (secrets.find(id) !== null) continue;
    const { value, note } = secretFromShell(name, env);
    secrets.create(id, { SecretString: value });
    notes.push(note);
  }
  // With these, a task fails only if the app lacks the grant, as it would on AWS.
  const references = tasks.flatMap((task) =>
    Object.values(task.secrets ?? {}).flatMap((one) => parseSecret(one) ?? []),
  );
  for (const arn of new Set(references.map(({ secretId }) => secretId))) {
    const name = arn.replace(/.*:secret:/, '').replace(RANDOM_SUFFIX, '');
    if (secrets.find(arn) !== null || secrets.find(name) !== null) continue;
    const keys = references.flatMap(({ secretId, jsonKey }) => (secretId === arn ? (jsonKey ?? []) : []));
    const fields = JSON.stringify(Object.fromEntries(keys.map((key) => [key, PLACEHOLDER])));
    secrets.adopt(name, RANDOM_SUFFIX.test(arn) ? arn : `${arn}-AbCdEf`);
    secrets.create(name, { SecretString: keys.length === 0 ? PLACEHOLDER : fields });
    notes.push(`the secret ${name} has the value "${PLACEHOLDER}"`);
  }
  return notes;
}
