import { createScaler, stepScaler } from '@synkti/core/scaling/scaler';
import type { ScalingSpec } from '@synkti/core/spec/spec';
import { monoMs, wallMs } from '@synkti/core/time';
import { expect, it, onTestFinished } from 'vitest';
import { watchBacklog } from '../../host/sqs-backlog.ts';
import { eventually } from '../wait.ts';

it('forgets the length of a queue that it cannot read, and reports that once', async () => {
  const end = new AbortController();
  onTestFinished(() => end.abort());
  const logged: string[] = [];
  let calls = 0;
  let isDenied = false;
  const denied = { ok: false, error: { kind: 'configuration', code: 'AccessDenied', message: 'no' } } as const;
  const messages = watchBacklog({
    cloud: { countMessages: async () => (++calls && isDenied ? denied : { ok: true, value: 7 }) },
    queueUrl: () => 'https://sqs/orders',
    log: (_, code) => void logged.push(code),
    shutdown: end.signal,
    intervalMs: 1,
  });
  await eventually(messages, (count) => count === 7);
  isDenied = true;
  const before = calls;
  await eventually(
    () => calls,
    (count) => count > before + 3,
  );
  expect([messages(), logged]).toEqual([null, ['sqs-queue-not-read']]);
});

it.each([
  ['grows to what the messages need, from the one node that knows them', 200, 20],
  ['keeps a node for the last message', 1, 1],
  ['shrinks to zero if the queue is empty', 0, 0],
  ['keeps its size if the queue is unknown', null, 3],
])('a cluster of three nodes %s', (_, messages, expected) => {
  const cooldowns = { scaleOutCooldownMs: 5_000, scaleInCooldownMs: 60_000 };
  const targets = [{ metric: 'sqs', perNode: 10 }] as const;
  const scaling: ScalingSpec = { min: 0, max: 50, targets, ...cooldowns, overprovision: 0, schedule: [] };
  const scaler = createScaler();
  let desired = 3;
  for (let ms = 0; ms < 120_000; ms += 1_000) {
    const view = { scaling, desired, loads: [[messages], [null], [null]], unreported: 0, headroom: 0 };
    desired = stepScaler(scaler, view, { nowMs: monoMs(ms), wallMs: wallMs(ms) })?.desired ?? desired;
  }
  expect(desired).toBe(expected);
});
