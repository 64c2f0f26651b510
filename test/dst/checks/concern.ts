import type { Issue } from '@synkti/client/view';
import type { PoolSpec } from '@synkti/core/spec/spec';
import type { World } from '../world/world.ts';
import type { Bounds } from './bounds.ts';
import type { CheckName } from './violation.ts';

/** Something that is not as it should be. It becomes a violation if it outlasts its bound. */
export interface Concern {
  readonly check: CheckName;
  /** The concern lasts for as long as this text stays the same. */
  readonly text: string;
  /** Added to the text of the violation. It may change while the concern lasts. */
  readonly detail?: string;
  /** The bound counts anew whenever this changes. */
  readonly progress?: number;
  readonly boundMs: number;
  /** It ends with a voluntary replacement, which waits for its time and its turn. */
  readonly needsTurn?: true;
  /** The concern may last while it has a cause, and `synkti status` names one of them. */
  readonly causes?: readonly Cause[];
}

/** A fact of the world that Synkti cannot change. What Synkti believes or reports is never one: see causes.ts. */
export interface Cause {
  readonly text: string;
  readonly isNamedBy: (issue: Issue) => boolean;
}

export interface Situation {
  readonly world: World;
  readonly bounds: Bounds;
  /** See `workingPools`. */
  readonly pools: readonly PoolSpec[];
  /** True if the only faults so far were lost nodes, messages, and calls. */
  readonly hasOnlyLosses: boolean;
}
