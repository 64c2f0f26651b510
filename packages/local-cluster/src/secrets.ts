/** Keeps the secrets of the local cluster in a file that only its user can read. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { LOCAL_CLUSTER, type LocalFiles } from '@synkti/client/local';
import { secretPrefix } from '@synkti/core/tasks/cluster-secrets';
import { jsonIn } from '@synkti/core/text/json';
import type { Secrets } from '@synkti/emulator/parts';

export function loadSecrets(secrets: Secrets, files: LocalFiles): void {
  if (!existsSync(files.secrets)) return;
  const saved = jsonIn(readFileSync(files.secrets, 'utf8'));
  if (typeof saved !== 'object' || saved === null) throw new Error(`${files.secrets} is damaged. Delete it.`);
  for (const [name, SecretString] of Object.entries(saved)) secrets.create(name, { SecretString });
}

export function saveSecrets(secrets: Secrets, files: LocalFiles): void {
  const names = secrets.names().filter((name) => name.startsWith(secretPrefix(LOCAL_CLUSTER)));
  const text = JSON.stringify(Object.fromEntries(names.map((name) => [name, secrets.read(name).SecretString])));
  writeFileSync(`${files.secrets}.new`, text, { mode: 0o600, flush: true });
  renameSync(`${files.secrets}.new`, files.secrets);
}
