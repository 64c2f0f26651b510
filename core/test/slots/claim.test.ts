/** Several callers fill one slot. The slot record decides which of them launches. */
import { describe, expect, it } from 'vitest';
import { type CloudCall, type Outcome, type SlotRecord, tagOutcome } from '../../cloud/calls.ts';
import { dueCall, handleResponse, markSent } from '../../slots/provisioning.ts';
import {
  CLAIM_TIMEOUT_MS,
  type Provisioning,
  SEARCH_TIMEOUT_MS,
  startProvisioning,
} from '../../slots/provisioning-state.ts';
import { wallMs } from '../../time.ts';
import { at, EPOCH_MS, failure, nodeViewOf, slotLaunchOf, specOf } from '../fixtures.ts';
import { poolErrors } from './provisioning-run.ts';

const spec = specOf({ desired: 9 });
const POSITION = slotLaunchOf(3, 18);

/** The slot record in S3, and an EC2 that does not remember tokens. */
class World {
  record: SlotRecord | null = null;
  readonly launched: string[] = [];

  readonly answer = (call: CloudCall, nowMs: number): Outcome => {
    switch (call.op) {
      case 'readSlotRecord':
        return { ok: true, value: this.record };
      case 'writeSlotRecord': {
        if ((this.record?.etag ?? null) !== call.etag) return failure('conflict');
        const { slotLaunch, claim, launched } = call;
        const state = { ...(claim === undefined ? {} : { claim }), ...(launched === undefined ? {} : { launched }) };
        // Like S3, so that the same content gets the same ETag.
        this.record = { slotLaunch, etag: JSON.stringify([slotLaunch, state]), ...state };
        return { ok: true, value: { etag: this.record.etag } };
      }
      case 'launch':
        this.launched.push(`i-${nowMs}`);
        return { ok: true, value: { instanceIds: [`i-${nowMs}`], errors: [] } };
      default:
        return { ok: true, value: [] };
    }
  };
}

/** Runs callers until `untilMs`. `answer` may withhold an answer. */
function play(world: World, callers: Provisioning[], untilMs: number, answer = world.answer): void {
  for (let now = 0; now < untilMs; now += 100) {
    // All callers read before one of them writes.
    const calls = callers.map((caller) => dueCall(caller, spec, at(now)));
    calls.forEach((call, i) => {
      const caller = callers[i];
      if (call === null || caller === undefined) return;
      callers[i] = handleResponse(markSent(caller, call), tagOutcome(call, answer(call, now)), spec, at(now + 50));
    });
  }
}

const callersAt = (...startsMs: number[]): Provisioning[] =>
  startsMs.map((ms, i) => startProvisioning('required', POSITION, at(ms + i / 10)));

describe('provisioning by several callers', () => {
  it('launches one node even if EC2 does not remember tokens', () => {
    const world = new World();
    const callers = callersAt(0, 0, 0, 1_000, 5_000);
    play(world, callers, 30_000);
    expect(world.launched).toHaveLength(1);
    expect(callers.map(({ launched }) => launched?.instanceId)).toEqual(Array(5).fill(world.launched[0]));
  });

  it('takes over after the timeout when a claimant fails', () => {
    const world = new World();
    world.record = { slotLaunch: POSITION, etag: 'e0', claim: { by: 'failed', atMs: wallMs(EPOCH_MS) } };
    const callers = callersAt(0, 0);
    play(world, callers, CLAIM_TIMEOUT_MS);
    expect(world.launched).toEqual([]);
    play(world, callers, CLAIM_TIMEOUT_MS + 15_000);
    expect(world.launched).toHaveLength(1);
  });

  it('waits while a claimant retries a lost call and renews its claim', () => {
    const world = new World();
    const [claimant] = callersAt(0);
    if (claimant === undefined) throw new Error('There is no caller.');
    const callers = [claimant];
    play(world, callers, 1_000, (call, now) => (call.op === 'launch' ? failure('unknown') : world.answer(call, now)));
    callers.push(...callersAt(1));
    const tokens = new Set<string>();
    play(world, callers, 2 * CLAIM_TIMEOUT_MS, (call, now) => {
      if (call.op !== 'launch') return world.answer(call, now);
      tokens.add(`${call.request.token} ${world.record?.claim?.by}`);
      return failure('unknown');
    });
    expect([...tokens]).toEqual([expect.stringMatching(new RegExp(` ${claimant.claimant}$`))]);
  });

  it('launches immediately after EC2 denied the launch to another caller', () => {
    const world = new World();
    const callers = callersAt(0, 1_000);
    const denied = callers[0]?.claimant;
    let launchedBy: string | undefined;
    play(world, callers, 12_000, (call, now) => {
      if (call.op !== 'launch') return world.answer(call, now);
      launchedBy = world.record?.claim?.by;
      return launchedBy === denied ? failure('configuration', 'UnauthorizedOperation') : world.answer(call, now);
    });
    expect(launchedBy).toBe(callers[1]?.claimant);
    expect(world.launched).toHaveLength(1);
  });

  it('launches immediately if the denied caller was throttled before', () => {
    const world = new World();
    const callers = callersAt(0, 1_000);
    let calls = 0;
    play(world, callers, 12_000, (call, now) => {
      if (call.op !== 'launch') return world.answer(call, now);
      if (world.record?.claim?.by !== callers[0]?.claimant) return world.answer(call, now);
      return calls++ === 0 ? failure('throttle') : failure('configuration', 'UnauthorizedOperation');
    });
    expect(world.launched).toHaveLength(1);
  });

  it('retries rarely when EC2 denies the launch to all callers', () => {
    const world = new World();
    let calls = 0;
    play(world, callersAt(0, 500, 1_000), 1_800_000, (call, now) => {
      if (call.op !== 'launch') return world.answer(call, now);
      calls++;
      return poolErrors('configuration');
    });
    expect(calls).toBeLessThan(100);
  });

  it('searches for the node of a failed claimant although EC2 denies the next caller', () => {
    const world = new World();
    world.record = { slotLaunch: POSITION, etag: 'e0', claim: { by: 'failed', atMs: wallMs(EPOCH_MS) } };
    const callers = callersAt(0, 1_000);
    let denied: string | undefined;
    play(world, callers, 45_000, (call, now) => {
      // EC2 shows the node of the failed claimant late.
      if (call.op === 'findNodes') return { ok: true, value: now < 40_000 ? [] : [nodeViewOf('i-7', POSITION)] };
      if (call.op !== 'launch') return world.answer(call, now);
      denied ??= world.record?.claim?.by;
      return world.record?.claim?.by === denied ? failure('configuration', 'x') : world.answer(call, now);
    });
    expect(world.launched).toEqual([]);
  });

  it('waits for a caller that was denied after a call without an answer', () => {
    const world = new World();
    let launches = 0;
    play(world, callersAt(0, 1_000), 15_000, (call, now) => {
      if (call.op !== 'launch') return world.answer(call, now);
      return launches++ === 0 ? failure('unknown') : failure('configuration', 'UnauthorizedOperation');
    });
    expect(world.record?.claim).toBeDefined();
  });

  it('continues the search of a claimant that fails', () => {
    const world = new World();
    // EC2 repeats the answer of the token, without the instances.
    const empty = (call: CloudCall, now: number): Outcome =>
      call.op === 'launch' && call.request.slotLaunch.generation === POSITION.generation
        ? { ok: true, value: { instanceIds: [], errors: [] } }
        : world.answer(call, now);
    const claim = { by: 'failed', atMs: wallMs(EPOCH_MS), searchingSinceMs: wallMs(EPOCH_MS - 40_000) };
    world.record = { slotLaunch: POSITION, etag: 'e0', claim };
    play(world, callersAt(0), SEARCH_TIMEOUT_MS - 40_000 + 15_000, empty);
    expect(world.launched).toHaveLength(1);
  });

  it('finds the node when a claimant fails after its launch', () => {
    const world = new World();
    world.record = { slotLaunch: POSITION, etag: 'e0', claim: { by: 'failed', atMs: wallMs(EPOCH_MS) } };
    const callers = callersAt(0);
    play(world, callers, CLAIM_TIMEOUT_MS + 15_000, (call, now) =>
      call.op === 'findNodes' ? { ok: true, value: [nodeViewOf('i-7', POSITION)] } : world.answer(call, now),
    );
    expect(callers[0]?.launched?.instanceId).toBe('i-7');
    expect(world.launched).toEqual([]);
  });
});

describe('provisioning with a recorded launch', () => {
  const recorded = (agoMs: number): World => {
    const world = new World();
    world.record = {
      slotLaunch: POSITION,
      etag: 'e0',
      launched: { instanceId: 'i-7', atMs: wallMs(EPOCH_MS - agoMs) },
    };
    return world;
  };

  it('trusts the record while EC2 does not show the node yet', () => {
    const world = recorded(10_000);
    const callers = callersAt(0);
    play(world, callers, 60_000);
    expect(callers[0]).toMatchObject({ stage: 'watch', launched: { instanceId: 'i-7' } });
    expect(world.launched).toEqual([]);
  });

  it('continues with the next generation when the boot timeout is over and EC2 does not show the node', () => {
    const world = recorded(86_400_000);
    play(world, callersAt(0), 5_000);
    expect(world.launched).toHaveLength(1);
    expect(world.record?.slotLaunch).toEqual(slotLaunchOf(3, 19));
  });
});
