/** With any answers from EC2 and S3, provisioning keeps the rules that let several callers launch only one node. */

import { runs } from '@synkti/testing/campaign';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type CloudCall,
  type CloudErrorKind,
  type LaunchResponse,
  type NodeView,
  type Outcome,
  type SlotRecord,
  tagOutcome,
} from '../../cloud/calls.ts';
import type { SlotLaunch } from '../../cloud/slot-generation.ts';
import { seededRng } from '../../rng.ts';
import { compareSlotLaunches } from '../../slots/launch.ts';
import { dueCall, handleResponse, markSent } from '../../slots/provisioning.ts';
import { type Provisioning, startProvisioning } from '../../slots/provisioning-state.ts';
import { at, failure, nodeViewOf, slotLaunchOf, specOf } from '../fixtures.ts';

const KINDS: readonly CloudErrorKind[] = [
  'capacity',
  'quota',
  'throttle',
  'configuration',
  'mismatch',
  'ended',
  'conflict',
  'not-found',
  'unknown',
];
const SLOT = 2;

const error = fc.constantFrom(...KINDS).map((kind): Outcome => failure(kind));
const ok = <T>(values: fc.Arbitrary<T>): fc.Arbitrary<{ readonly ok: true; readonly value: T }> =>
  values.map((value) => ({ ok: true, value }));
const slotLaunch = fc
  .record({ generation: fc.integer({ min: 1, max: 12 }), attempt: fc.integer({ min: 0, max: 6 }) })
  .map(({ generation, attempt }): SlotLaunch => slotLaunchOf(SLOT, generation, attempt));
const slotRecord: fc.Arbitrary<SlotRecord | null> = fc.option(
  fc.record({ slotLaunch, etag: fc.constantFrom('a', 'b', 'c') }),
);
const poolError = fc.constantFrom(...KINDS).map((kind) => ({
  kind,
  code: kind,
  message: kind,
  instanceType: null,
  zone: null,
}));
const answer: fc.Arbitrary<LaunchResponse> = fc.record({
  instanceIds: fc.constantFrom<readonly string[]>([], [], ['i-new']),
  errors: fc.array(poolError, { maxLength: 3 }),
});
const found: fc.Arbitrary<NodeView[]> = fc.array(
  fc
    .tuple(
      fc.constantFrom('i-new', 'i-1', 'i-2', 'i-3'),
      fc.option(slotLaunch),
      fc.constantFrom('pending' as const, 'running' as const, 'stopped' as const, 'terminated' as const),
    )
    .map(([id, slotLaunch, state]) => nodeViewOf(id, slotLaunch, { state })),
  { maxLength: 4 },
);

/** One round: an answer for each kind of call, and its delay. */
const round = fc.record({
  readSlotRecord: fc.oneof(error, ok(slotRecord)),
  launch: fc.oneof(error, error, ok(answer)),
  writeSlotRecord: fc.oneof(error, ok(fc.constantFrom({ etag: 'd' }, { etag: 'e' }))),
  findNodes: fc.oneof(error, ok(found)),
  lateMs: fc.integer({ min: 0, max: 20_000 }),
});

describe('provisioning with random answers', () => {
  it('never repeats an earlier launch, claims each launch, and has at most one open call', () => {
    const kind = fc.constantFrom<Provisioning['kind']>('required', 'best-effort');
    const onDemandAfter = fc.option(fc.integer({ min: 0, max: 3 }));
    fc.assert(
      fc.property(kind, onDemandAfter, fc.array(round, { maxLength: 60 }), fc.integer(), (k, after, rounds, seed) => {
        const spec = specOf({ launch: { ...specOf().launch, onDemandAfter: after } });
        const rng = seededRng(seed);
        let provisioning = startProvisioning(k, slotLaunchOf(SLOT, 2), at(0, rng));
        let now = 0;
        let before: CloudCall | null = null;
        let launchedAt: SlotLaunch | null = null;
        let writtenAt: SlotLaunch | null = null;
        for (const answers of rounds) {
          if (provisioning.stage === 'over') {
            expect(dueCall(provisioning, spec, at(1e12, rng))).toBeNull();
            return;
          }
          // Until it is over, provisioning has a next call within a limited time.
          expect(provisioning.isCallOpen).toBe(false);
          expect(provisioning.dueMs - now).toBeLessThanOrEqual(120_000);
          now = Math.max(now, provisioning.dueMs);
          const call = dueCall(provisioning, spec, at(now, rng));
          if (call === null) throw new Error(`Nothing is due in stage ${provisioning.stage}.`);
          provisioning = markSent(provisioning, call);
          expect(dueCall(provisioning, spec, at(1e12, rng))).toBeNull();
          if (call.op === 'launch') {
            // Without S3, a failed read of the slot record comes first.
            const isClaimed = before?.op === 'writeSlotRecord' && before.claim?.by === provisioning.claimant;
            expect(isClaimed || provisioning.recordUnavailableSinceMs !== null).toBe(true);
            const { slotLaunch } = call.request;
            if (launchedAt !== null) expect(compareSlotLaunches(slotLaunch, launchedAt)).toBeGreaterThanOrEqual(0);
            launchedAt = slotLaunch;
          }
          if (call.op === 'writeSlotRecord' && (call.claim ?? call.launched) === undefined) {
            // The written position is later than the last launch, because that one is settled. After a configuration error
            // without an answer, the next caller can use the same token. A release is repeated until it is written.
            const least = provisioning.stage === 'release' ? 0 : 1;
            if (launchedAt !== null)
              expect(compareSlotLaunches(call.slotLaunch, launchedAt)).toBeGreaterThanOrEqual(least);
            if (writtenAt !== null)
              expect(compareSlotLaunches(call.slotLaunch, writtenAt)).toBeGreaterThanOrEqual(least);
            writtenAt = call.slotLaunch;
          }
          // Only the reads that count the nodes may come between a claim and its launch.
          const isRead = call.op === 'findNodes' || call.op === 'readSlotRecord';
          if (!isRead || provisioning.stage !== 'count') before = call;
          now += answers.lateMs;
          const outcome = answers[call.op as keyof typeof answers] as Outcome;
          const was = provisioning;
          provisioning = handleResponse(provisioning, tagOutcome(call, outcome), spec, at(now, rng));
          expectSound(was, provisioning, call, outcome);
        }
      }),
      { numRuns: runs(500, 1_500) },
    );
  });
});

function expectSound(was: Provisioning, is: Provisioning, call: CloudCall, outcome: Outcome): void {
  expect(is.slot).toBe(SLOT);
  expect(is.slotLaunch.slot).toBe(SLOT);
  expect(is.slotLaunch.generation).toBeGreaterThanOrEqual(was.slotLaunch.generation);
  // Only a node that was found can have an earlier launch attempt than the current one.
  if (is.launched === null) expect(compareSlotLaunches(is.slotLaunch, was.slotLaunch)).toBeGreaterThanOrEqual(0);
  if (call.op !== 'launch') return;
  const kind = outcome.ok ? 'answer' : outcome.error.kind;
  const definite = kind === 'answer' || kind === 'capacity' || kind === 'quota' || kind === 'ended';
  if (!definite) expect(is.slotLaunch).toEqual(was.slotLaunch);
}
