/** Tests that a deployed function logs a broken invariant and carries on. */

import { invariant, onBrokenInvariant, throwOnBrokenInvariants } from '@synkti/core/invariant';
import { afterEach, expect, test, vi } from 'vitest';
import { lambdaHandler } from '../host.ts';

afterEach(() => {
  throwOnBrokenInvariants();
  onBrokenInvariant(() => {});
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
});

test('a function logs a broken invariant once, as an error, and still returns its result', async () => {
  vi.stubEnv('SYNKTI_CLUSTER', 'web');
  vi.stubEnv('AWS_REGION', 'us-east-1');
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  throwOnBrokenInvariants(false);
  const statement = 'The function under test has no bug.';
  const handler = lambdaHandler('reconciler', () => async () => (invariant(false, statement) ? 'usual' : 'safe path'));
  const context = { getRemainingTimeInMillis: () => 60_000 };

  expect([await handler({}, context), await handler({}, context)]).toEqual(['safe path', 'safe path']);

  const lines = stderr.mock.calls.map(([line]) => String(line)).filter((line) => line.includes('invariant-broken'));
  expect(lines.map((line) => JSON.parse(line))).toEqual([
    expect.objectContaining({
      level: 'ERROR',
      message: 'invariant-broken',
      statement,
      service: 'reconciler',
      cluster: 'web',
    }),
  ]);
});
