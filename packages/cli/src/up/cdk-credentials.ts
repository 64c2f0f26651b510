/**
 * Gives the CDK the credentials of this command. With its own rules, it could choose another account, or ask for a second
 * MFA code. The keys of `aws login` can expire within minutes, so temporary keys are served on loopback with the container
 * credential protocol, from where the CDK fetches new ones during a long deployment.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { devNull } from 'node:os';

interface Keys {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  readonly expiration?: Date;
}

/** Each of these would take precedence over our source, or make fixed keys look expired. */
const OTHER_SOURCE =
  /^(AWS|AMAZON)_((DEFAULT_)?PROFILE|ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|CREDENTIAL_EXPIRATION|WEB_IDENTITY_TOKEN_FILE|CONTAINER_\w+)$/;

/** Calls `work` with an environment in which an AWS SDK finds only the credentials of `provider`. */
export async function withCredentials<T>(
  provider: () => Promise<Keys>,
  inherited: NodeJS.ProcessEnv,
  work: (env: NodeJS.ProcessEnv) => Promise<T>,
): Promise<T> {
  const env = {
    ...Object.fromEntries(Object.entries(inherited).filter(([name]) => !OTHER_SOURCE.test(name))),
    AWS_EC2_METADATA_DISABLED: 'true',
  };
  const { accessKeyId, secretAccessKey, sessionToken, expiration } = await provider();
  if (expiration === undefined) {
    const keys = { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey };
    return work({ ...env, ...keys, AWS_SESSION_TOKEN: sessionToken });
  }
  const token = Buffer.from(randomBytes(32).toString('hex'));
  const server = createServer(({ headers }, response) => {
    const given = Buffer.from(headers.authorization ?? '');
    if (given.length !== token.length || !timingSafeEqual(given, token)) return void response.writeHead(403).end();
    provider().then(
      (keys) => response.end(containerFormat(keys)),
      () => response.writeHead(503).end(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  try {
    return await work({
      ...env,
      // The default profile would take precedence too.
      AWS_CONFIG_FILE: devNull,
      AWS_SHARED_CREDENTIALS_FILE: devNull,
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`,
      AWS_CONTAINER_AUTHORIZATION_TOKEN: token.toString(),
    });
  } finally {
    server.close().closeAllConnections();
  }
}

const containerFormat = ({ accessKeyId, secretAccessKey, sessionToken = '', expiration }: Keys): string =>
  JSON.stringify({
    AccessKeyId: accessKeyId,
    SecretAccessKey: secretAccessKey,
    Token: sessionToken,
    Expiration: expiration,
  });
