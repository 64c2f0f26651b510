import type { TimelineEvent } from '@synkti/client/checks';
import type { RehearsalTimeline } from '../../src/checks/checks.ts';
import type { ChangeFact, StackFacts } from '../../src/stack/facts.ts';
import { timelineOf } from '../story.ts';

export const GOOD: StackFacts = {
  name: 'Web',
  resources: 80,
  stubs: [],
  imagesNotRun: [],
  notes: [{ logicalId: null, text: 'Topics have no subscribers.' }],
  asked: 100,
  denials: [],
  roles: [{ role: 'NodeRole', used: [{ action: 'ec2:CreateFleet', count: 2 }], unused: ['s3:PutObject'] }],
  changes: [],
  eventsLost: false,
  fallbackMs: 11_000,
  left: [],
  kept: [],
  deletedMs: 30_000,
};

export const stackTimeline = (
  events: readonly TimelineEvent[],
  stack: Partial<StackFacts> = {},
  rest: Partial<RehearsalTimeline> = {},
): RehearsalTimeline => timelineOf(events, { stack: { ...GOOD, ...stack }, ...rest });

export const change = (
  what: ChangeFact['what'],
  atMs: number,
  desired: number,
  rest: Partial<ChangeFact> = {},
): ChangeFact => ({
  what,
  atMs,
  endedMs: atMs + 500,
  desired,
  templateVersion: 1,
  problem: null,
  ...rest,
});
