/** Compares the verdicts in the release record with the truth, so that other checks can rely on them. */

import { TAG } from '@synkti/core/cloud/tags';
import { isProofOf } from '@synkti/core/release/record';
import { workloadsDigest } from '@synkti/core/spec/revision';
import type { Spec } from '@synkti/core/spec/spec';
import type { Node } from '../world/node.ts';
import { flawIn } from '../world/services.ts';
import type { World } from '../world/world.ts';
import { Violation } from './violation.ts';

/** A node that has not booted has only its template. */
export const hasVersion = ({ record, machine }: Node, spec: Spec): boolean =>
  record.tags[TAG.templateDigest] === spec.launch.templateDigest &&
  (machine === null || workloadsDigest(machine) === workloadsDigest(spec));

export function hasSoundVersion({ machine, record }: Node, world: World): boolean {
  const launch = { templateDigest: record.tags[TAG.templateDigest] ?? '' };
  return world.isSound({ workloads: machine?.workloads ?? [], launch });
}

export class VersionChecks {
  /** The last spec that has proved itself. */
  proven: Spec | null = null;
  #previous: Spec | null = null;
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
  }

  /** The nodes with the spec's version that a fault has hit. */
  harmedNodes(): Node[] {
    const { nodes, spec, checks } = this.#world;
    return [...nodes.values()].filter((node) => hasVersion(node, spec) && checks.wasHarmed(node));
  }

  check(): void {
    const world = this.#world;
    const { spec, verdict } = world;
    if (verdict === 'proven') {
      if (this.proven !== null && !isProofOf(this.proven, world.releaseRecord?.proven)) this.#previous = this.proven;
      this.proven = spec;
    }
    // A rollout that fails takes the proof back.
    else if (
      world.checks.rollouts.hasFailed &&
      this.proven !== null &&
      !isProofOf(this.proven, world.releaseRecord?.proven)
    )
      [this.proven, this.#previous] = [this.#previous, null];
    // Nothing knows the last version that worked if its record is deleted while no agent runs.
    else if (!world.checks.hasKeptRecords && world.releaseRecord === null && world.machines.length === 0)
      this.proven = null;
    // A version that dies late passes its trial: see rollouts.ts.
    const workloads = spec.workloads.filter((workload) => flawIn(workload) === undefined);
    if (verdict === 'proven' && !world.isSound({ ...spec, workloads }))
      throw new Violation('No harm', 'a defective version is accepted');
    if (
      verdict === 'failed' &&
      world.isSound(spec) &&
      this.harmedNodes().length === 0 &&
      !world.checks.rollouts.errors.mayFailTrial() &&
      !world.checks.rollouts.hasFailed
    ) {
      throw new Violation('Progress', 'a sound version is called failed, although no fault has hit its nodes');
    }
  }
}
