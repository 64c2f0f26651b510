/** Runs provisioning with scripted responses. */
import {
  type CloudCall,
  type CloudErrorKind,
  type LaunchResponse,
  type Outcome,
  type PoolError,
  tagOutcome,
} from '../../cloud/calls.ts';
import type { SlotLaunch } from '../../cloud/slot-generation.ts';
import { dueCall, handleResponse, markSent } from '../../slots/provisioning.ts';
import { type Provisioning, type ProvisioningEvent, startProvisioning } from '../../slots/provisioning-state.ts';
import type { Spec } from '../../spec/spec.ts';
import { at, type nodeViewOf, slotLaunchOf, specOf } from '../fixtures.ts';

export const LAUNCHED: Outcome = { ok: true, value: { instanceIds: ['i-new'], errors: [] } satisfies LaunchResponse };
export const NO_RECORD: Outcome = { ok: true, value: null };
export const WRITTEN: Outcome = { ok: true, value: { etag: 'e2' } };
export const nodes = (...list: ReturnType<typeof nodeViewOf>[]): Outcome => ({ ok: true, value: list });
export const recordAt = (slotLaunch: SlotLaunch, etag = 'e1'): Outcome => ({ ok: true, value: { slotLaunch, etag } });
export const poolErrors = (...kinds: CloudErrorKind[]): Outcome => ({
  ok: true,
  value: {
    instanceIds: [],
    errors: kinds.map((kind): PoolError => ({ kind, code: kind, message: kind, instanceType: null, zone: null })),
  },
});

/** Answers one call after the other, and records the calls and events. Claims and results are always written. */
export class ProvisioningRun {
  provisioning: Provisioning;
  now = 0;
  readonly calls: CloudCall[] = [];
  readonly events: ProvisioningEvent[] = [];

  readonly spec: Spec;

  constructor(
    kind: Provisioning['kind'] = 'required',
    slotLaunch = slotLaunchOf(3, 18),
    spec = specOf({ desired: 9 }),
  ) {
    this.spec = spec;
    this.provisioning = startProvisioning(kind, slotLaunch, at(0));
  }

  /** Answers the next call that is neither a claim nor the result of a launch, and returns it. */
  next(outcome: Outcome): CloudCall {
    const call = this.step(outcome);
    while (this.provisioning.stage === 'claim' || this.provisioning.stage === 'record') this.step(WRITTEN);
    return call;
  }

  /** Waits until a call is due, answers it, and returns it. */
  step(outcome: Outcome): CloudCall {
    this.now = Math.max(this.now, this.provisioning.dueMs);
    const call = dueCall(this.provisioning, this.spec, at(this.now));
    if (call === null) throw new Error(`Nothing is due in stage ${this.provisioning.stage}.`);
    this.calls.push(call);
    this.provisioning = markSent(this.provisioning, call);
    this.provisioning = handleResponse(this.provisioning, tagOutcome(call, outcome), this.spec, at(this.now));
    if (this.provisioning.event !== null) this.events.push(this.provisioning.event);
    return call;
  }

  token(outcome: Outcome): string {
    const call = this.next(outcome);
    return call.op === 'launch' ? call.request.token : `not a launch but ${call.op}`;
  }
}
