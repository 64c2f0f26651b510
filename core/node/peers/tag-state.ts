/** What a node has written to the tags of its own instance: see own-tags.ts. */
import type { MonoMs } from '../../time.ts';
import { LONG_AGO } from '../step.ts';

/** The conditions that a node reports, each in a tag of its own. */
export type OwnTag =
  | 'blockedDisruption'
  | 'aliveMembers'
  | 'launchDenied'
  | 'crashLoop'
  | 'load'
  | 'answers'
  | 'failedCheck'
  | 'repair'
  | 'longTasks';

export interface TagState {
  /** The value that EC2 has confirmed. An empty value means that there is nothing to report. */
  readonly written: string;
  /** When the next value may be written. Clearing the tag does not wait for this, unless the last write failed. */
  readonly dueMs: MonoMs;
  readonly lastWriteFailed: boolean;
}

const UNWRITTEN: TagState = { written: '', dueMs: LONG_AGO, lastWriteFailed: false };

export const unwrittenTags = (): Record<OwnTag, TagState> => ({
  blockedDisruption: UNWRITTEN,
  aliveMembers: UNWRITTEN,
  launchDenied: UNWRITTEN,
  crashLoop: UNWRITTEN,
  load: UNWRITTEN,
  answers: UNWRITTEN,
  failedCheck: UNWRITTEN,
  repair: UNWRITTEN,
  longTasks: UNWRITTEN,
});

export type TaggedPhase = 'serving' | 'draining' | 'drained';

/** The tag `synkti:state`, which shows the node's phase. */
export interface PhaseTag {
  /** The value that the tag should have, or null if the node has neither been healthy nor begun to drain. */
  readonly wanted: TaggedPhase | null;
  /** The value that EC2 has confirmed, or null before the first write. */
  readonly written: TaggedPhase | null;
  /** True once the node has been healthy in the phase `serving`. */
  readonly hasServed: boolean;
  /** When a failed write may be retried. */
  readonly dueMs: MonoMs;
  /** True if EC2 denied the last failed write. The retry then leaves out the other tags that go with the phase. */
  readonly omitsOtherTags: boolean;
}

export const UNWRITTEN_PHASE_TAG: PhaseTag = {
  wanted: null,
  written: null,
  hasServed: false,
  dueMs: LONG_AGO,
  omitsOtherTags: false,
};
