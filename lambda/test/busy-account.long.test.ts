/** The fallback functions in an account with many other instances, and with exhausted request limits. */

import type { AnyCall, AnyOutcome } from '@synkti/core/cloud/fallback-calls';
import { failure } from '@synkti/core/test/fixtures';
import { afterEach, describe, expect, test } from 'vitest';
import type { HandlerParts } from '../host.ts';
import { createInterruptionHandler } from '../interruption.ts';
import { createReconcilerHandler } from '../reconciler.ts';
import { createTerminationHandler } from '../termination.ts';
import { CONTEXT, ending, startWorld, type World, warning } from './world.ts';

let world: World;
afterEach(() => world.stop());

/** Answers some calls instead of AWS. Null: AWS answers. */
const withAnswers = (answer: (call: AnyCall, timeoutMs: number) => Promise<AnyOutcome> | null): HandlerParts => ({
  ...world.parts,
  callAws: (call, timeoutMs) => answer(call, timeoutMs) ?? world.parts.callAws(call, timeoutMs),
});

/** Returns the messages as Lambda delivers them, with their queue. */
const delivered = (messages: readonly { readonly messageId: string; readonly body: string }[], attempt = 1) =>
  messages.map((message) => ({
    ...message,
    receiptHandle: `receipt of ${message.messageId}`,
    eventSourceARN: 'arn:aws:sqs:us-east-1:123456789012:notices',
    attributes: { ApproximateReceiveCount: String(attempt) },
  }));

/** Fills all slots, and returns the ID of the first node. */
async function fill(): Promise<string> {
  await createReconcilerHandler(world.parts)({}, CONTEXT);
  return world.live()[0]?.instanceId ?? '';
}

describe('request limits', () => {
  test('a throttled read delays the replacement by seconds', async () => {
    world = await startWorld();
    const doomed = await fill();
    let throttled = 2;
    const parts = withAnswers(({ op }) =>
      op === 'findNodes' && throttled-- > 0 ? Promise.resolve(failure('throttle')) : null,
    );
    const startMs = parts.clock().nowMs;
    const answer = await createInterruptionHandler(parts)({ Records: delivered([warning(doomed)]) }, CONTEXT);
    expect(answer).toEqual({ batchItemFailures: [] });
    expect(world.live()).toHaveLength(4);
    expect(parts.clock().nowMs - startMs).toBeLessThan(10_000);
  });

  test('a failed message returns after seconds, and later after longer pauses', async () => {
    world = await startWorld();
    const doomed = await fill();
    const pauses: number[] = [];
    const parts = withAnswers((call) => {
      if (call.op === 'returnMessage') pauses.push(call.afterSeconds);
      if (call.op === 'returnMessage') return Promise.resolve({ ok: true, value: null });
      return call.op === 'findNodes' ? Promise.resolve(failure('throttle')) : null;
    });
    const handler = createInterruptionHandler(parts);
    for (const attempt of [1, 2, 6]) {
      const answer = await handler({ Records: delivered([warning(doomed)], attempt) }, CONTEXT);
      expect(answer).toEqual({ batchItemFailures: [{ itemIdentifier: 'm1' }] });
    }
    expect(pauses).toEqual([5, 15, 600]);
  });
});

/** The settings of the queue of terminations: see test/lib/fallback/fallback.long.test.ts. */
const QUEUE = { batch: 100, windowSeconds: 15, pollers: 5 };

test('1,000 terminations of foreign instances in a minute cause few reads of the cluster', async () => {
  world = await startWorld();
  const { batch, windowSeconds, pollers } = QUEUE;
  const batches = (60 / windowSeconds) * pollers;
  const messages = ['shutting-down', 'terminated'].flatMap((state) =>
    Array.from({ length: 1_000 }, (_, i) => ending(`i-${String(i).padStart(17, 'f')}`, state, `${state}-${i}`)),
  );
  // The worst case: the messages are spread over all pollers, and each of them calls its own instance of the function.
  const size = Math.min(batch, Math.ceil(messages.length / batches));
  const handlers = Array.from({ length: pollers }, () => createTerminationHandler(world.parts));
  const before = world.calls.length;
  for (let at = 0; at < messages.length; at += size) {
    const handler = handlers[(at / size) % pollers];
    expect(await handler?.({ Records: messages.slice(at, at + size) }, CONTEXT)).toEqual({ batchItemFailures: [] });
  }
  const calls = world.calls.slice(before).map(({ op }) => op);
  expect(new Set(calls)).toEqual(new Set(['readSpecParameter', 'findNodes']));
  expect(calls.length).toBeLessThanOrEqual(2 * batches);
  expect(calls.length).toBeLessThanOrEqual(40);
});

describe('the reconciler', () => {
  test('fills slots before it looks for orphans', async () => {
    world = await startWorld();
    await fill();
    const ops = world.calls.map(({ op }) => op);
    expect(ops.lastIndexOf('launch')).toBeGreaterThan(0);
    expect(ops.indexOf('findOrphans')).toBeGreaterThan(ops.lastIndexOf('launch'));
  });

  test('ends in time and reports its metrics when prices, orphans, and events get no answer', async () => {
    world = await startWorld({ faults: { shortages: [{ code: 'InsufficientInstanceCapacity' }] } }, { desired: 30 });
    const parts = withAnswers(({ op }, timeoutMs) =>
      ['findOrphans', 'findSpotPrices', 'createMarker', 'publish'].includes(op)
        ? parts.pause(timeoutMs).then(() => failure('unknown'))
        : null,
    );
    const context = { getRemainingTimeInMillis: () => 120_000 - parts.clock().nowMs };
    await createReconcilerHandler(parts)({}, context);
    expect(context.getRemainingTimeInMillis()).toBeGreaterThan(0);
    expect(world.counted.get('EmptySlots')).toBe(30);
    expect(world.logged.map(({ code }) => code)).toContain('events-unpublished');
  });
});
