/** Checks that the emulator behaves like AWS. `npm run conformance` checks the same facts with any endpoint. */

import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { afterAll, beforeAll, test } from 'vitest';
import { startConformanceEmulator, targetOf } from './emulator.ts';
import { type Clients, Context, clientsOf, type Target } from './fact.ts';
import { FACTS } from './facts.ts';

let emulator: AwsEmulator;
let target: Target;
let clients: Clients;

beforeAll(async () => {
  emulator = await startConformanceEmulator();
  target = targetOf(emulator);
  clients = clientsOf(target);
});

afterAll(async () => {
  for (const client of Object.values(clients)) client.destroy();
  await emulator.stop();
});

for (const fact of FACTS) {
  test.concurrent(fact.name, { timeout: 120_000 }, async ({ expect }) => {
    const context = new Context(target, clients);
    try {
      await fact.run(context);
    } finally {
      expect(await context.close()).toEqual([]);
    }
  });
}
