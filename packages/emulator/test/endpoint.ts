import type { AwsEmulator } from '../src/emulator.ts';
import { type Endpoint, startEndpoint } from '../src/wire/server.ts';
import type { AccessKey, Service } from '../src/wire/service.ts';

/** Access key of the clients of a test endpoint. */
export const TEST_KEYS = { accessKeyId: 'AKIATEST', secretAccessKey: 'secret' };

/** Accepts any access key as a user's key. All have the same secret. */
export const anyUser = (accessKeyId: string): AccessKey => ({
  secretAccessKey: TEST_KEYS.secretAccessKey,
  principal: { kind: 'user', accessKeyId },
});

/** Starts an endpoint with some services, for tests with SDK clients. */
export const startTestEndpoint = (services: readonly Service[]): Promise<Endpoint> =>
  startEndpoint({ host: '127.0.0.1', port: 0, services, keyOf: anyUser });

/** Settings of the SDK clients in tests. `where` is the address of a test endpoint, or an emulator. */
export const clientConfig = (where: string | Pick<AwsEmulator, 'endpoint' | 'userKeys'>) => ({
  endpoint: typeof where === 'string' ? where : where.endpoint,
  region: 'us-east-1',
  credentials: typeof where === 'string' ? TEST_KEYS : where.userKeys,
  maxAttempts: 1,
});
