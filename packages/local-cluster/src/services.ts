/** The endpoint of the local cluster. Only a caller with its keys, which are in the user's home folder, gets an answer. */
import { randomBytes } from 'node:crypto';
import { LOCAL_REGION, type LocalFiles } from '@synkti/client/local';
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
import { loadSecrets, saveSecrets } from './secrets.ts';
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
