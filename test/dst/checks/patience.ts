/** No step of a rollout comes sooner than docs/design/rollouts.md says. The bounds of the other checks cover steps that are late. */
import { TAG } from '@synkti/core/cloud/tags';
import { NODE_TIMINGS } from '@synkti/core/node/timings';
import type { ReleaseRecord } from '@synkti/core/release/record';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import type { Machine } from '../world/machine.ts';
import type { World } from '../world/world.ts';
import { Violation } from './violation.ts';

/** The halts of a node's update since the spec, the proof, or its agent last changed. Each of these allows another try. */
interface Halts {
  readonly circumstances: string;
  readonly count: number;
  readonly lastMs: number;
}

export class PatienceChecks {
  readonly #world: World;
  readonly #halts = new WeakMap<Machine['controller'], Halts>();
  #record: ReleaseRecord | null = null;
  #alarmsReadableMs = 0;
  /** When the current rollout got its first report of a failing workload, or null if it has none. */
  #firstFailureMs: number | null = null;

  constructor(world: World) {
    this.#world = world;
  }

  everySecond(): void {
    const { cloud, queue } = this.#world;
    if (!cloud.outages.has('cloudwatch')) this.#alarmsReadableMs = queue.nowMs;
  }

  onLog({ controller, node }: Machine, code: string): void {
    const { queue, spec, setup, checks } = this.#world;
    const hasRunMs = queue.nowMs - (node.runningMs ?? 0);
    if (code === 'version-proven' && this.#record?.proven?.instanceId === node.id) {
      const { provingMs } = NODE_TIMINGS[setup.preset];
      const trialMs = setup.policy.trialMs ?? provingMs;
      const isNew = node.record.tags[TAG.trial] !== undefined && this.#record.proven.isRollback !== true;
      if (hasRunMs < (isNew ? trialMs : Math.min(trialMs, provingMs)))
        throw new Violation('No harm', `${node.name} proves its version before the end of its trial time`);
    }
    if (code !== 'update-halted' && code !== 'update-started') return;
    const circumstances = `${spec.version} ${controller.spec.version} ${controller.release?.record?.proven?.atMs}`;
    const known = this.#halts.get(controller);
    const halts = known?.circumstances === circumstances ? known : undefined;
    if (code === 'update-halted') {
      this.#halts.set(controller, { circumstances, count: (halts?.count ?? 0) + 1, lastMs: queue.nowMs });
    } else if (halts !== undefined && checks.rollouts.isRollingBack && controller.spec.version === spec.version) {
      const pauseMs = spec.policy.bootTimeoutMs * Math.min(1, 0.1 * 2 ** (halts.count - 1));
      if (queue.nowMs - halts.lastMs < pauseMs - SECOND_MS)
        throw new Violation('No waste', `${node.name} tries its rollback again without a pause`);
    }
  }

  onRecord(record: ReleaseRecord | null): void {
    const { queue, spec } = this.#world;
    const [before, rollout] = [this.#record?.rollout, record?.rollout];
    this.#record = record;
    // A workload that was down before the rollout began has not failed in its bake time.
    const isNew = ({ instanceId, count }: { instanceId: string; count: number }): boolean =>
      count > 0 ||
      (this.#world.nodes.get(instanceId)?.firstIllMs ?? queue.nowMs) >= queue.nowMs - spec.policy.bootTimeoutMs;
    this.#firstFailureMs = rollout?.failures.some(isNew) ? (this.#firstFailureMs ?? queue.nowMs) : null;
    if (rollout?.result !== 'baked' || before === undefined || before.result !== undefined) return;
    const { alarms = [], bakeTimeMs = 0 } = spec.deployment ?? {};
    if (alarms.length > 0 && !rollout.isFirst && queue.nowMs - this.#alarmsReadableMs > 2 * MINUTE_MS + bakeTimeMs)
      throw new Violation('No harm', 'a bake time ends although nobody can read the alarms');
    const failedMs = this.#world.checks.hasKeptRecords ? this.#firstFailureMs : null;
    if (failedMs !== null && queue.nowMs - failedMs < bakeTimeMs - MINUTE_MS / 4)
      throw new Violation('No harm', 'the failure of a workload does not start the bake time again');
  }
}
