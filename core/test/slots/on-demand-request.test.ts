/** Provisioning while a task will miss its deadline on spot. */
import { describe, expect, it } from 'vitest';
import {
  type CloudCall,
  type LaunchRequest,
  type NodeView,
  type Outcome,
  type SlotRecord,
  tagOutcome,
} from '../../cloud/calls.ts';
import { chance, pick, seededRng } from '../../rng.ts';
import { launchRequest, launchToken } from '../../slots/launch.ts';
import { dueCall, handleResponse, markSent } from '../../slots/provisioning.ts';
import { type Provisioning, startProvisioning } from '../../slots/provisioning-state.ts';
import { at, failure, nodeViewOf, slotLaunchOf, specOf } from '../fixtures.ts';

const spec = specOf({ desired: 9 });
const NO_RECORD: Outcome = { ok: true, value: null };
const WRITTEN: Outcome = { ok: true, value: { etag: 'e' } };

/** Answers calls until the next launch, and returns the capacity type of that launch. */
function nextLaunch(
  start: Provisioning,
  onDemandRequested: boolean,
  outcome: Outcome,
): { capacityType: string; provisioning: Provisioning } {
  let provisioning = start;
  for (let i = 0; i < 5; i++) {
    const ctx = at(Math.max(0, provisioning.dueMs));
    const call = dueCall(provisioning, spec, ctx, onDemandRequested);
    if (call === null) break;
    provisioning = markSent(provisioning, call);
    const answer = call.op === 'launch' ? outcome : call.op === 'writeSlotRecord' ? WRITTEN : NO_RECORD;
    provisioning = handleResponse(provisioning, tagOutcome(call, answer), spec, ctx);
    if (call.op === 'launch') return { capacityType: call.request.capacityType, provisioning };
  }
  throw new Error('no launch');
}

describe('provisioning with an on-demand request', () => {
  it('launches required nodes on-demand, but not standby nodes', () => {
    for (const [kind, capacityType] of [
      ['required', 'on-demand'],
      ['best-effort', 'spot'],
    ] as const) {
      const start = startProvisioning(kind, slotLaunchOf(3, 18), at(0));
      expect(nextLaunch(start, true, failure('throttle')).capacityType).toBe(capacityType);
    }
  });

  it('changes only the capacity type, not the token', () => {
    const [plain, onDemandRequested] = [
      launchRequest(spec, slotLaunchOf(3)),
      launchRequest(spec, slotLaunchOf(3), 'on-demand'),
    ];
    expect(onDemandRequested).toEqual({ ...plain, capacityType: 'on-demand' });
    expect(onDemandRequested.token).toBe(launchToken(spec.cluster, spec.clusterUid, slotLaunchOf(3)));
  });

  it('repeats an attempt with the same capacity type', () => {
    const start = startProvisioning('required', slotLaunchOf(3, 18), at(0));
    const lost = nextLaunch(start, false, failure('unknown')).provisioning;
    expect(nextLaunch(lost, true, failure('unknown')).capacityType).toBe('spot');
    const held = nextLaunch(start, true, failure('unknown')).provisioning;
    expect(nextLaunch(held, false, failure('unknown')).capacityType).toBe('on-demand');
  });

  it.each(['capacity', 'quota'] as const)(
    'continues with the regular capacity type after %s of on-demand capacity',
    (kind) => {
      let provisioning = startProvisioning('required', slotLaunchOf(3, 18), at(0));
      const capacityTypes: string[] = [];
      for (let i = 0; i < 4; i++) {
        const next = nextLaunch(provisioning, true, failure(kind));
        capacityTypes.push(next.capacityType);
        provisioning = next.provisioning;
      }
      // The regular order is spot, spot, on-demand. A spot quota error leads to the on-demand attempt.
      expect(capacityTypes.slice(0, 3)).toEqual(['on-demand', 'spot', 'on-demand']);
    },
  );

  it('fills the slot with one launch per attempt when only some callers know of the request', () => {
    let duplicates = 0;
    for (let seed = 1; seed <= 200; seed++) {
      const rng = seededRng(seed);
      const world = new World(rng, seed % 2 === 0);
      const callers = [0, 1, 2].map((n) => startProvisioning('required', slotLaunchOf(3, 18), at(n * 100)));
      for (let now = 0; now < 600_000; now += 250) {
        callers.forEach((provisioning, n) => {
          const call = dueCall(provisioning, spec, at(now, rng), chance(rng, 0.5));
          if (call === null) return;
          const outcome = world.answer(call, now);
          callers[n] = handleResponse(markSent(provisioning, call), tagOutcome(call, outcome), spec, at(now, rng));
        });
      }
      const attempts = world.launched.map((node) => node.slotLaunch?.attempt);
      expect(new Set(attempts).size, `seed ${seed}`).toBe(attempts.length);
      expect(
        callers.every((one) => world.launched.some(({ instanceId }) => instanceId === one.launched?.instanceId)),
        `seed ${seed}`,
      ).toBe(true);
      if (attempts.length > 1) duplicates++;
    }
    // A caller that reads the slot record just before a write can launch a duplicate node with a higher attempt. That
    // node terminates itself.
    expect(duplicates).toBeLessThanOrEqual(10);
  });
});

/** Simulates the tokens and tags of EC2 and the slot record of one slot, with changing capacity and lost replies. */
class World {
  readonly launched: NodeView[] = [];
  readonly #tokens = new Map<string, { readonly body: string; readonly id: string | null }>();
  #slotRecord: SlotRecord | null = null;
  readonly #rng: ReturnType<typeof seededRng>;
  readonly #failedUsesToken: boolean;

  constructor(rng: ReturnType<typeof seededRng>, failedUsesToken: boolean) {
    this.#rng = rng;
    this.#failedUsesToken = failedUsesToken;
  }

  answer(call: CloudCall, now: number): Outcome {
    const outcome = this.#carryOut(call, now);
    return chance(this.#rng, 0.03) ? failure('unknown') : outcome;
  }

  #carryOut(call: CloudCall, now: number): Outcome {
    switch (call.op) {
      case 'readSlotRecord':
        return { ok: true, value: this.#slotRecord };
      case 'writeSlotRecord': {
        if ((this.#slotRecord?.etag ?? null) !== call.etag) return failure('conflict');
        const { slotLaunch, claim, launched } = call;
        const state = { ...(claim === undefined ? {} : { claim }), ...(launched === undefined ? {} : { launched }) };
        this.#slotRecord = { slotLaunch, etag: `e${now}.${this.#rng.next()}`, ...state };
        return { ok: true, value: { etag: this.#slotRecord.etag } };
      }
      case 'findNodes':
        return { ok: true, value: this.launched };
      case 'launch':
        return this.#launch(call.request, now);
      default:
        throw new Error(call.op);
    }
  }

  #launch(request: LaunchRequest, now: number): Outcome {
    const body = JSON.stringify(request);
    const known = this.#tokens.get(request.token);
    if (known !== undefined && known.body !== body) return failure('mismatch');
    if (known?.id) return { ok: true, value: { instanceIds: [known.id], errors: [] } };
    // There is no capacity in the first minute.
    const there = now > 60_000 && pick(this.#rng, [true, false]) === true;
    const id = there ? `i-${this.launched.length}` : null;
    if (id !== null || this.#failedUsesToken) this.#tokens.set(request.token, { body, id });
    if (id === null) return failure('capacity');
    this.launched.push(nodeViewOf(id, request.slotLaunch));
    return { ok: true, value: { instanceIds: [id], errors: [] } };
  }
}
