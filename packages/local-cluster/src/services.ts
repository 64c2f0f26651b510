/** The endpoint of the local cluster. Only a caller with its keys, which are in the user's home folder, gets an answer. */
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { LOCAL_CLUSTER, LOCAL_REGION, type LocalFiles } from '@synkti/client/local';
import { secretPrefix } from '@synkti/core/tasks/cluster-secrets';
import { jsonIn } from '@synkti/core/text/json';
import {
  CredentialIssuer,
  commandActionsOn,
  Documents,
  type Endpoint,
  ParameterStore,
  type S3,
  Secrets,
  SYSTEM_CLOCK,
  secretsService,
  ssmService,
  startEndpoint,
  type UserKeys,
  type XmlObject,
} from '@synkti/emulator/parts';
import { instanceService } from './instance.ts';
import type { Nodes } from './nodes.ts';
import { ACCOUNT, GOSSIP_SECRET, LOOPBACK } from './spec.ts';

interface Services {
  readonly endpoint: Endpoint;
  readonly keys: UserKeys;
  setParameters(values: Readonly<Record<string, string>>): void;
}

export async function startServices(files: LocalFiles, s3: S3, nodes: Nodes, type: XmlObject): Promise<Services> {
  const account = { region: LOCAL_REGION, accountId: ACCOUNT, clock: SYSTEM_CLOCK };
  const [parameters, secrets, credentials] = [
    new ParameterStore(account),
    new Secrets(account),
    new CredentialIssuer(),
  ];
  loadSecrets(secrets, files);
  secrets.create(GOSSIP_SECRET, { SecretString: JSON.stringify({ primary: randomBytes(32).toString('base64') }) });
  // `logs` and `tasks logs` read the node's files with Run Command.
  const commands = commandActionsOn(new Documents(), SYSTEM_CLOCK, {
    isManaged: (id) => id === nodes.current.id,
    withTags: () => [],
    run: async (id, script, timeoutMs) => nodes.machines.get(id)?.shell(script, timeoutMs, () => {}) ?? null,
  });
  const endpoint = await startEndpoint({
    host: LOOPBACK,
    port: 0,
    services: [
      s3.service,
      ssmService(parameters, commands),
      secretsService(secrets),
      instanceService(() => nodes.current, type),
    ],
    keyOf: (id, token) => credentials.keyOf(id, token, SYSTEM_CLOCK.wall()),
    onCall: ({ action }) => {
      if (/^(Create|Put|Delete|Restore)Secret/.test(action)) saveSecrets(secrets, files);
      if (action === 'CreateTags') nodes.replaceIfDrained();
    },
  });
  return {
    endpoint,
    keys: credentials.issueToUser(),
    setParameters: (values) => {
      for (const [Name, Value] of Object.entries(values))
        parameters.put({ Name, Value, Type: 'String', Overwrite: true });
    },
  };
}

/** Keeps the secrets of the local cluster in a file that only its user can read. */
function loadSecrets(secrets: Secrets, files: LocalFiles): void {
  if (!existsSync(files.secrets)) return;
  const saved = jsonIn(readFileSync(files.secrets, 'utf8'));
  if (typeof saved !== 'object' || saved === null) throw new Error(`${files.secrets} is damaged. Delete it.`);
  for (const [name, SecretString] of Object.entries(saved)) secrets.create(name, { SecretString });
}

function saveSecrets(secrets: Secrets, files: LocalFiles): void {
  const names = secrets.names().filter((name) => name.startsWith(secretPrefix(LOCAL_CLUSTER)));
  const text = JSON.stringify(Object.fromEntries(names.map((name) => [name, secrets.read(name).SecretString])));
  writeFileSync(`${files.secrets}.new`, text, { mode: 0o600, flush: true });
  renameSync(`${files.secrets}.new`, files.secrets);
}
