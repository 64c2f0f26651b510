/** MinIO with TLS on the loopback address, and the environment in which clients trust it. */
import { execFileSync, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { get } from 'node:https';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

export const BUCKET = 'bench';

export interface Minio {
  /** A temporary folder on the same file system as the objects. */
  readonly folder: string;
  readonly endpoint: string;
  readonly environment: NodeJS.ProcessEnv;
  readonly pid: number;
  emptyBucket(): void;
}

export async function withMinio(parent: string, act: (minio: Minio) => Promise<void>): Promise<void> {
  const folder = mkdtempSync(join(parent, 'synkti-bench-'));
  const [certificate, objects] = [join(folder, 'public.crt'), join(folder, 'objects')];
  mkdirSync(join(objects, BUCKET), { recursive: true });
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 1 -subj /CN=127.0.0.1';
  const files = ['-keyout', join(folder, 'private.key'), '-out', certificate];
  execFileSync('openssl', [...request.split(' '), '-addext', 'subjectAltName=IP:127.0.0.1', ...files], {
    stdio: 'ignore',
  });
  const address = `127.0.0.1:${await freePort()}`;
  const [endpoint, user, password] = [`https://${address}`, 'bench', randomBytes(16).toString('hex')];
  // The clients must not find the user's own credentials, settings, or proxy.
  const base = { PATH: process.env.PATH, HOME: folder };
  const settings = { MINIO_UPDATE: 'off', MINIO_BROWSER: 'off', MINIO_ROOT_USER: user, MINIO_ROOT_PASSWORD: password };
  const server = spawn('minio', ['server', '--quiet', '--address', address, '--certs-dir', folder, objects], {
    env: { ...base, ...settings },
    stdio: ['ignore', 'ignore', 'ignore'],
  });
  const exited = once(server, 'exit');
  const environment = {
    ...base,
    AWS_ACCESS_KEY_ID: user,
    AWS_SECRET_ACCESS_KEY: password,
    AWS_REGION: 'us-east-1',
    AWS_EC2_METADATA_DISABLED: 'true',
    SSL_CERT_FILE: certificate,
    NODE_EXTRA_CA_CERTS: certificate,
  };
  function emptyBucket(): void {
    for (const name of readdirSync(join(objects, BUCKET))) rmSync(join(objects, BUCKET, name), { recursive: true });
  }
  try {
    while (!(await isReady(endpoint, certificate))) {
      if (server.exitCode !== null) throw new Error(`MinIO ended with exit code ${server.exitCode}.`);
      await sleep(200);
    }
    await act({ folder, endpoint, environment, pid: server.pid ?? 0, emptyBucket });
  } finally {
    server.kill('SIGKILL');
    await exited;
    rmSync(folder, { recursive: true, force: true });
  }
}

const isReady = (endpoint: string, certificate: string): Promise<boolean> =>
  new Promise((resolve) => {
    get(`${endpoint}/minio/health/cluster`, { ca: readFileSync(certificate), agent: false }, (response) =>
      resolve(response.resume().statusCode === 200),
    ).on('error', () => resolve(false));
  });

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}
