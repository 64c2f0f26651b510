/**
 * Defines the EC2 tags of a node, and parses them. Tags are how a node reports its state to the fallback functions, the
 * command line, and peers that gossip does not reach.
 */

import { contextFromTag } from '../engine/context.ts';
import { parseAnswers } from '../relay/recent.ts';
import { ON_DEMAND_WISHES, type OnDemandWish } from '../spec/on-demand.ts';
import { type MeasuredLoad, SCALING_METRICS } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { SECOND_MS } from '../units.ts';
import { repairFromTag } from './repair-tag.ts';
import type { SlotLaunch } from './slot-generation.ts';

type Tags = Readonly<Record<string, string | undefined>>;

/** The tag keys of a cluster's resources. IMDS serves keys that contain `:`, but none that contain `/` or a space. */
export const TAG = {
  // The launch request sets these tags.
  cluster: 'synkti:cluster',
  clusterUid: 'synkti:cluster-uid',
  slot: 'synkti:slot',
  generation: 'synkti:generation',
  attempt: 'synkti:launch-attempt',
  /** The launch's client token, by which callers can find the node. */
  token: 'synkti:token',
  /** The version of the launch template that the node was launched with. */
  template: 'synkti:template',
  /** The spec's `templateDigest` at the time of the launch, if it had one. */
  templateDigest: 'synkti:template-digest',
  /**
   * Marks a node that was launched to try an unproven version, and holds the digest of that version's workloads. Other
   * nodes run the last version that worked (see release/versions.ts).
   */
  trial: 'synkti:trial',
  /** The GiB that tasks may reserve on the node's root volume. A node with the volume of the launch template lacks it. */
  disk: 'synkti:disk-gib',

  // The node writes these tags itself. A tag that is empty or absent has nothing to report.
  /** The node's phase, which tells the fallback functions whether the node has handled an event. */
  state: 'synkti:state',
  /** Which voluntary disruption is blocked, and why. */
  blockedDisruption: 'synkti:disruption-blocked',
  /**
   * How many alive members the node's gossip reaches, including itself. The node reports this only after the number has
   * been low for a while. {@link aliveMembersTag} defines the format.
   */
  aliveMembers: 'synkti:alive-members',
  /** The error code with which EC2 denied the node's last launch request. */
  launchDenied: 'synkti:launch-denied',
  /** The names of the workloads that keep exiting. */
  crashLoop: 'synkti:crash-loop',
  /** The measured load. Only the node that decides the cluster's size reports it. */
  load: 'synkti:load',
  /** The recent figures of the node's answer relay (relay/recent.ts), or its vLLM's context length (engine/context.ts). */
  answers: 'synkti:answers',
  /** The last health check of a workload whose checks keep failing, or the reason why its image cannot be pulled. */
  failedCheck: 'synkti:failed-check',
  /** What the node is doing about an unhealthy workload (see cloud/repair-tag.ts). */
  repair: 'synkti:repair',
  /** The digest of the workloads that the node runs. It is written with the first state tag or failed check. */
  workloads: 'synkti:workloads',
  /** Why the node drains, and until when. It is written together with the state tag, in the format of {@link drainTag}. */
  drain: 'synkti:drain',
  /** What the node's tasks mean for its replacement, in the format of {@link tasksTag}. */
  longTasks: 'synkti:long-tasks',
} as const;

/** The tag of a fleet that asks for only some of the pools. It holds their digest. */
export const POOLS_TAG = 'synkti:pools';

/** Returns the slot, generation, and attempt of a node, or null if one of these tags is missing or invalid. */
export function launchFromTags(tags: Tags): SlotLaunch | null {
  const slot = wholeNumber(tags[TAG.slot]);
  const generation = wholeNumber(tags[TAG.generation]);
  const attempt = wholeNumber(tags[TAG.attempt]);
  if (slot === null || generation === null || generation < 1 || attempt === null) return null;
  return { slot, generation, attempt };
}

/** The values of a node's state tag. */
type NodePhase = 'serving' | 'draining' | 'drained';

/** Returns the phase that the node last reported, or null if it has not reported one. */
function phaseFromTags(tags: Tags): NodePhase | null {
  const phase = tags[TAG.state];
  return phase === 'serving' || phase === 'draining' || phase === 'drained' ? phase : null;
}

/** The words by which the `failedCheck` tag reports a failed pull. The name of the image follows. */
export const FAILED_PULL = 'cannot pull the image';

/** EC2's limit for the length of a tag's value. */
export const MAX_TAG_LENGTH = 256;

/** The `failedCheck` tag of a node whose task worker is unhealthy. */
export const FAILED_WORKER = 'the task worker cannot read the queue, or cannot start tasks';

/** What the `failedCheck` tag says. */
export interface FailedCheck {
  readonly check: string | null;
  readonly fullDisk: string | null;
  /** True if a canary for this node has failed since the node fell ill. EC2 also lists those of earlier outages. */
  readonly hasCanaryFailed: boolean;
}

const FAILED_CANARY = 'a new node has failed too';

/** The other facts follow the check. */
export function failedCheckTag({ check, fullDisk, hasCanaryFailed }: FailedCheck): string {
  const disk = fullDisk === null ? '' : `; the disk of ${fullDisk} is full`;
  const suffix = hasCanaryFailed ? `${disk}; ${FAILED_CANARY}` : disk;
  return check ? check.slice(0, MAX_TAG_LENGTH - suffix.length) + suffix : suffix.slice('; '.length);
}

const FAILED_CHECK_PARTS = new RegExp(
  `^(.*?)(?:(?:^|; )the disk of (/[\\w/.-]*) is full)?((?:^|; )${FAILED_CANARY})?$`,
  's',
);

export function splitFailedCheck(text: string | null | undefined): FailedCheck {
  const [, check, fullDisk = null, canary] = FAILED_CHECK_PARTS.exec(text ?? '') ?? [];
  return { check: check || null, fullDisk, hasCanaryFailed: canary !== undefined };
}

/** The prefix of the `blockedDisruption` tag on a node whose rolling update has stopped. */
export const STOPPED_UPDATE = 'update: ';

/** The prefix of that tag on a node whose early replacement backs off: see rebalance-pause.ts. */
export const PAUSED_REBALANCE = 'rebalance: ';

/** The end of that tag on a node whose replacement waits for the limit on launches: see slots/launch-limit.ts. */
export const LIMIT_REASON =
  'The launch waits until another node has ended, because it would bring the cluster above twice its size.';

/** Starts the reason of a node that drains when its tasks allow it: see node/drain/tasks.ts. */
export const CORDONED = 'The node takes no new tasks';

/** The count is followed by an expiry time in Unix seconds, because a node that fails cannot clear its tag. */
export const aliveMembersTag = (aliveMembers: number, untilMs: WallMs): string =>
  `${aliveMembers} ${Math.ceil(untilMs / SECOND_MS)}`;

/** Returns how many alive members a partitioned node reaches, or null if it has no unexpired report. */
export function aliveMembersFromTags(tags: Tags, nowMs: WallMs): number | null {
  const [, count, expirySeconds] = /^(\d{1,9}) (\d{1,12})$/.exec(tags[TAG.aliveMembers] ?? '') ?? [];
  return expirySeconds !== undefined && Number(expirySeconds) * SECOND_MS > nowMs ? Number(count) : null;
}

/**
 * Before a node joins its cluster, it downloads images and files. It reports its progress in the state tag, as
 * `preparing <Unix seconds> <MiB written>`, so that a slow download is not mistaken for a failed boot.
 */
export interface Progress {
  /** When the node last made progress. */
  readonly atMs: number;
  /** How much the node has written to its disks since it booted. */
  readonly writtenMiB: number;
}

export const progressTag = ({ atMs, writtenMiB }: Progress): string =>
  `preparing ${Math.floor(atMs / SECOND_MS)} ${Math.floor(writtenMiB)}`;

/** Returns null if the node is not preparing. */
function progressFromTags(tags: Tags): Progress | null {
  const [, seconds, writtenMiB] = /^preparing (\d{1,12}) (\d{1,12})$/.exec(tags[TAG.state] ?? '') ?? [];
  return seconds === undefined ? null : { atMs: Number(seconds) * SECOND_MS, writtenMiB: Number(writtenMiB) };
}

interface DrainReport {
  readonly deadlineMs: number;
  /** A `DrainCause`, or one of a later release. */
  readonly cause: string;
  /** False if the node drains without ever having served. */
  readonly hasServed: boolean;
  /** True if a rebalance recommendation has made the node replace itself early. */
  readonly wasWarned?: boolean;
}

/** Returns a text such as `1767225600 surplus never-served`. The deadline is in Unix seconds. */
export const drainTag = ({ deadlineMs, cause, hasServed, wasWarned }: DrainReport): string =>
  `${Math.ceil(deadlineMs / SECOND_MS)} ${cause}${hasServed ? '' : ' never-served'}${wasWarned ? ' warned' : ''}`;

function drainFromTag(text: string | undefined): DrainReport | null {
  const [, seconds, cause = '', unserved, warned] =
    /^(\d{1,12}) ([a-z-]{1,32})( never-served)?( warned)?/.exec(text ?? '') ?? [];
  if (seconds === undefined) return null;
  return { deadlineMs: Number(seconds) * SECOND_MS, cause, hasServed: !unserved, ...(warned && { wasWarned: true }) };
}

/** Parses a load such as `cpu=45 requests=80.5`, and ignores invalid parts. */
export const loadFromTag = (text: string | undefined): readonly MeasuredLoad[] =>
  (text ?? '').split(' ').flatMap((part) => {
    const [, name, value] = /^([a-z]+)=(\d{1,12}(?:\.\d{1,9})?)$/.exec(part) ?? [];
    const metric = SCALING_METRICS.find((known) => known === name);
    return metric === undefined ? [] : { metric, perNode: Number(value) };
  });

function diskFromTags(tags: Tags): { readonly diskGiB?: number } {
  const diskGiB = wholeNumber(tags[TAG.disk]);
  return diskGiB === null ? {} : { diskGiB };
}

/** Parses all tags of a node. A field is null, or an empty list, if its tag is missing or invalid. */
export const readNodeTags = (tags: Tags, nowMs: WallMs) => ({
  slotLaunch: launchFromTags(tags),
  /** This field is kept for programs that read the JSON output of `synkti incidents`. */
  token: tags[TAG.token] ?? null,
  templateVersion: Number(tags[TAG.template]) || null,
  templateDigest: tags[TAG.templateDigest] ?? null,
  trial: tags[TAG.trial] ?? null,
  ...diskFromTags(tags),
  phase: phaseFromTags(tags),
  progress: progressFromTags(tags),
  blockedDisruption: tags[TAG.blockedDisruption] || null,
  aliveMembers: aliveMembersFromTags(tags, nowMs),
  launchDenied: tags[TAG.launchDenied] || null,
  crashLoop: tags[TAG.crashLoop] || null,
  load: loadFromTag(tags[TAG.load]),
  answers: parseAnswers(tags[TAG.answers]),
  context: contextFromTag(tags[TAG.answers]),
  failedCheck: tags[TAG.failedCheck] || null,
  repair: repairFromTag(tags[TAG.repair]),
  workloads: tags[TAG.workloads] || null,
  drain: drainFromTag(tags[TAG.drain]),
  ...tasksFromTag(tags[TAG.longTasks]),
});

/**
 * Joins when the oldest of a node's long tasks started, in Unix seconds (node/drain/long-tasks.ts), and its wish for an
 * On-Demand successor (spec/on-demand.ts). They share a tag, because each further one leaves users one fewer.
 */
export const tasksTag = (longTasksSinceMs: number | null, wish: OnDemandWish | null): string =>
  `${longTasksSinceMs === null ? '' : Math.floor(longTasksSinceMs / SECOND_MS)} ${wish ?? ''}`.trim();

function tasksFromTag(text = ''): { longTasksSinceMs: number | null; onDemandWish?: OnDemandWish | null } {
  const [, seconds, word] = /^(\d{1,12})? ?([a-z]*)$/.exec(text) ?? [];
  const onDemandWish = ON_DEMAND_WISHES.find((known) => known === word);
  return { longTasksSinceMs: seconds ? Number(seconds) * SECOND_MS : null, ...(onDemandWish && { onDemandWish }) };
}

export type NodeTags = Readonly<ReturnType<typeof readNodeTags>>;

function wholeNumber(text: string | undefined): number | null {
  return text !== undefined && /^\d{1,9}$/.test(text) ? Number(text) : null;
}
