import { describe, expect, it } from 'vitest';
import type { CloudError, StoredText } from '../../cloud/calls.ts';
import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import type { FallbackAction } from '../../fallback/action.ts';
import { leaveToAgents } from '../../fallback/stand-in.ts';
import { takeTurn, turnIn } from '../../launches/turn.ts';
import { wallMs } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import { ok, play } from '../fallback/play.ts';
import { NOW, node, scene } from '../fallback/scene.ts';
import { at, slotLaunchOf } from '../fixtures.ts';

const NO_CAPACITY: CloudError = { kind: 'capacity', code: 'InsufficientInstanceCapacity', message: 'None.' };
const DENIED: CloudError = { kind: 'configuration', code: 'UnauthorizedOperation', message: 'No.' };
const CONFLICT: AnyOutcome = { ok: false, error: { kind: 'conflict', code: 'PreconditionFailed', message: '' } };

/** Two On-Demand nodes that are due for their return, slot 0 first. The interval is five minutes. */
class Cluster {
  readonly nodes = [0, 1].map((slot) => node(slot, 1, { lifecycle: 'on-demand' }));
  readonly facts = scene(this.nodes, { desired: 2 });
  stored: StoredText | null = null;
  note: string | null = null;
  minute = 0;
  refusal: CloudError | null = null;
  /** Runs before a write of the turn record arrives. */
  beforeWrite = (): void => {};
  #writes = 0;

  get record() {
    return turnIn(this.stored);
  }

  write(text: string): void {
    this.stored = { text, etag: `e${this.#writes++}`, changedMs: wallMs(NOW + this.minute * MINUTE_MS) };
  }

  readonly answer = (call: AnyCall): AnyOutcome => {
    switch (call.op) {
      case 'readTurn':
        return ok(this.stored && { ...this.stored, awsNowMs: NOW + this.minute * MINUTE_MS });
      case 'writeTurn':
        this.beforeWrite();
        if (call.etag !== (this.stored?.etag ?? null)) return CONFLICT;
        this.write(call.body);
        return ok({ etag: '' });
      case 'findNodes':
        return ok(this.nodes);
      case 'writeSlotRecord':
        return ok({ etag: 'e' });
      case 'launch':
        return this.refusal === null ? ok({ instanceIds: ['i-new'], errors: [] }) : { ok: false, error: this.refusal };
      case 'readObject':
        return ok(this.note);
      case 'putObject':
        if (call.key.startsWith('slots/')) this.note = call.body;
        return ok(null);
      default:
        return ok(null);
    }
  };

  #clock(aheadMs = 0) {
    return (ms: number) => ({ ...at(ms), wallMs: wallMs(NOW + this.minute * MINUTE_MS + aheadMs + ms) });
  }

  turnOf(slot: number, minute: number, aheadMs = 0) {
    this.minute = minute;
    const agent = { instanceId: `i-${slot}-1`, slotLaunch: slotLaunchOf(slot, 1) };
    return play(takeTurn(agent, this.facts), this.answer, this.#clock(aheadMs));
  }

  reconcile(minute: number, slot = 0) {
    this.minute = minute;
    const fill: FallbackAction = {
      type: 'fill',
      kind: 'return',
      reason: 'return-to-spot',
      slotLaunch: slotLaunchOf(slot, 2),
    };
    const actions: FallbackAction[] = [{ type: 'deregister', instanceId: 'i-gone' }, fill];
    return play(leaveToAgents(actions, this.facts.spec), this.answer, this.#clock()).result;
  }

  /** Returns the runs in which the reconciler stands in. */
  standIns(...minutes: number[]): number[] {
    return minutes.filter((minute) => this.reconcile(minute).standsInFor !== null);
  }
}

describe('a turn', () => {
  it('goes to the first node of the plan, which signs the record of its launch', () => {
    const cluster = new Cluster();
    expect(cluster.turnOf(1, 0).ops).not.toContain('launch');
    expect(cluster.record).toMatchObject({ slot: 0, attempts: 0 });
    expect(cluster.turnOf(1, 1)).toMatchObject({ ops: ['readTurn'], result: { waitMs: 4 * MINUTE_MS } });
    const { calls, result } = cluster.turnOf(0, 1);
    expect(result.action).toMatchObject({ reason: 'return-to-spot', slotLaunch: { slot: 0 } });
    const record = calls.find((call) => call.op === 'putObject');
    expect(JSON.parse(record?.body ?? '')).toMatchObject({
      by: 'agent',
      launchedBy: 'i-0-1',
      reason: 'return-to-spot',
    });
    expect(cluster.record).toMatchObject({ slot: null, attempts: 1, failure: null });
  });

  it("comes once in each interval, by S3's clock", () => {
    const cluster = new Cluster();
    cluster.refusal = NO_CAPACITY;
    expect(cluster.turnOf(0, 0).ops).toContain('launch');
    expect(cluster.turnOf(0, 4.9, 60 * MINUTE_MS).ops).toEqual(['readTurn']);
    expect(cluster.turnOf(0, 5, -60 * MINUTE_MS).ops).toContain('launch');
    expect(cluster.record).toMatchObject({ attempts: 2, failure: { code: NO_CAPACITY.code } });
    cluster.refusal = null;
    cluster.turnOf(0, 10);
    expect(cluster.record).toMatchObject({ attempts: 3, failure: null });
  });

  it('is lost to a caller that writes first', () => {
    const cluster = new Cluster();
    cluster.beforeWrite = () => cluster.write('{"slot":null,"attempts":1}');
    expect(cluster.turnOf(0, 0).ops).not.toContain('launch');
  });

  it('replaces a damaged record, and keeps the fields of later releases', () => {
    const cluster = new Cluster();
    cluster.write('{');
    expect(cluster.turnOf(0, 5).ops).toContain('launch');
    cluster.write('{"slot":0,"attempts":7,"later":true}');
    cluster.turnOf(0, 5);
    expect(JSON.parse(cluster.stored?.text ?? '')).toMatchObject({ format: 1, attempts: 8, later: true });
  });
});

describe('the reconciler', () => {
  it('stands in after two intervals, and then again after two more', () => {
    const cluster = new Cluster();
    expect(cluster.reconcile(0).actions.map(({ type }) => type)).toEqual(['deregister']);
    expect(cluster.standIns(5, 9.9, 10, 15, 20)).toEqual([10, 20]);
    expect(cluster.turnOf(0, 21).ops).toEqual(['readTurn']);
  });

  it('starts to count again after a run that allowed nothing, or another replacement', () => {
    expect(new Cluster().standIns(0, 10, 15, 20)).toEqual([20]);
    const cluster = new Cluster();
    cluster.reconcile(0, 1);
    expect(cluster.standIns(5, 10, 15)).toEqual([15]);
  });

  it("starts to count again after an agent's attempt, and reports its failure for one run", () => {
    const cluster = new Cluster();
    cluster.refusal = NO_CAPACITY;
    cluster.standIns(0, 5);
    cluster.turnOf(0, 6);
    expect(cluster.reconcile(10).refusals).toMatchObject([{ error: { code: NO_CAPACITY.code }, optional: true }]);
    expect(cluster.reconcile(15)).toMatchObject({ refusals: [], standsInFor: null });
    expect(cluster.standIns(20)).toEqual([20]);
  });

  it('counts a launch that EC2 has denied to an agent as no attempt', () => {
    const cluster = new Cluster();
    cluster.refusal = DENIED;
    cluster.standIns(0, 5);
    expect(cluster.turnOf(0, 6).ops).toContain('launch');
    expect(cluster.standIns(10)).toEqual([10]);
  });

  it('gives way to an agent that takes the turn at the same moment', () => {
    const cluster = new Cluster();
    cluster.standIns(0, 5);
    cluster.beforeWrite = () => cluster.write('{"slot":null,"attempts":1}');
    expect(cluster.reconcile(10)).toMatchObject({ actions: [{ type: 'deregister' }], standsInFor: null });
  });
});
