/** One controller with peers that stay alive, a release record, and a load balancer. */
import type { Outcome, TargetHealth } from '../../../cloud/calls.ts';
import type { Meta } from '../../../gossip/member.ts';
import type { WorkloadStatus } from '../../../node/port.ts';
import { parseReleaseOrNull, type ReleaseRecord, releaseText } from '../../../release/record.ts';
import { wantedRevision } from '../../../spec/revision.ts';
import type { Spec } from '../../../spec/spec.ts';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, memberOf, slotLaunchOf } from '../../fixtures.ts';
import { OLD } from '../../release/fixtures.ts';
import { Host, type OpenCall } from '../host.ts';

export const PASSES: TargetHealth = { state: 'healthy', reason: null, description: null };
export const FAILS: TargetHealth = { state: 'unhealthy', reason: 'Target.ResponseCodeMismatch', description: '[500]' };

export class Scene {
  readonly host: Host;
  /** The text of the release record. */
  stored: string | null;
  balancer = PASSES;
  /** The target groups whose answer differs from `balancer`, by their ARNs. */
  readonly groups: Record<string, TargetHealth> = {};
  registerOutcome: Outcome = { ok: true, value: null };
  launchOutcome: Outcome = { ok: true, value: { instanceIds: ['i-9'], errors: [] } };
  /** By instance ID. This node is generation 4 of slot 1. */
  readonly peers: Record<string, Partial<Meta>> = {
    'i-1': { slotLaunch: slotLaunchOf(0) },
    'i-2': { slotLaunch: slotLaunchOf(2) },
  };

  constructor(spec: Spec, release: ReleaseRecord | null, trial?: string) {
    this.stored = release && releaseText(release);
    this.host = new Host({ spec, proves: true, ...(release && { release }), ...(trial && { trial }) });
    this.host.serve();
  }

  get record(): ReleaseRecord | null {
    return parseReleaseOrNull(this.stored === null ? null : { text: this.stored });
  }

  /** Passes the time while the workload has this status. */
  pass(seconds: number, status: Partial<WorkloadStatus> = {}): void {
    const { host } = this;
    for (let second = 0; second < seconds; second++) {
      for (const [id, meta] of Object.entries(this.peers)) {
        const incarnation = EPOCH_MS + host.now + 1;
        host.receive(memberOf(id, { revision: wantedRevision(OLD), ...meta }, { incarnation }));
      }
      host.step({ type: 'workload', name: 'api', status: { health: 'healthy', inFlight: 0, ...status } });
      host.pass(1_000, (call) => this.#answer(call));
      if (host.state.release.output?.lines === null) host.step({ type: 'output', name: 'api', text: 'one\n\ntwo\n' });
    }
  }

  /** The template version of each launch, and whether it tries a version. */
  launches(): string[] {
    return this.host.calls('launch').flatMap((call) => {
      if (call.op !== 'launch') return [];
      const { templateVersion, tags, slotLaunch } = call.request;
      const purpose = tags.some(([key]) => key === 'synkti:trial') ? ' on trial' : '';
      return `generation ${slotLaunch.generation}, template ${templateVersion}${purpose}`;
    });
  }

  #answer({ call }: OpenCall): Outcome | null {
    const { stored } = this;
    switch (call.op) {
      case 'readRelease':
        return { ok: true, value: stored === null ? null : { text: stored, etag: stored, changedMs: wallMs(0) } };
      case 'writeRelease':
        if (call.etag !== stored) return { ok: false, error: { kind: 'conflict', code: '', message: '' } };
        this.stored = call.body;
        return { ok: true, value: { etag: call.body } };
      case 'readTargetHealth':
        return { ok: true, value: this.groups[call.targetGroupArn] ?? this.balancer };
      case 'registerTarget':
        return this.registerOutcome;
      case 'launch':
        return this.launchOutcome;
      case 'writeSlotRecord':
        return { ok: true, value: { etag: 'e' } };
      case 'findNodes':
        return { ok: true, value: [] };
      case 'readSpec':
        return null;
      default:
        return { ok: true, value: null };
    }
  }
}
