import { parseAnswers } from '../relay/recent.js';
import { repairFromTag } from '../release/repair-tag.js';
import { type MeasuredLoad, SCALING_METRICS } from '../spec/spec.js';
import type { WallMs } from '../time.js';
import type { SlotLaunch } from './slot-generation.js';

type Tags = Readonly<Record<string, string | undefined>>;

/** Tag keys of all resources of a cluster. IMDS serves keys with `:`, but not with `/` or a space. */
export const TAG = {
  cluster: 'synkti:cluster',
  clusterUid: 'synkti:cluster-uid',
  slot: 'synkti:slot',
  generation: 'synkti:generation',
  attempt: 'synkti:launch-attempt',
  /** The ClientToken of the launch, so that callers can find the node by it. */
  token: 'synkti:token',
  /** The version of the launch template in the launch request. */
  template: 'synkti:template',
  /** The `templateDigest` of the spec at the launch; absent if the spec had none. */
  templateDigest: 'synkti:template-digest',
  /**
   * Only on a node that was launched to try a version that has not proved itself: the digest of its workloads. Other nodes
   * run the last version that worked: see release/versions.ts.
   */
  trial: 'synkti:trial',
  /** The node writes its phase here, so that the fallback functions know whether it handled an event. */
  state: 'synkti:state',
  /** The node writes here which voluntary disruption is blocked, and why. Empty or absent: none. */
  blockedDisruption: 'synkti:disruption-blocked',
  /**
   * The node writes here how many alive members its gossip reaches, including itself, if these are few for a while, and
   * until when this report is valid: see {@link aliveMembersTag}. Empty or absent: enough.
   */
  aliveMembers: 'synkti:alive-members',
  /** The node writes here the error code with which EC2 denied its last launch. Empty or absent: none. */
  launchDenied: 'synkti:launch-denied',
  /** The node writes here the names of workloads that exit repeatedly. Empty or absent: none. */
  crashLoop: 'synkti:crash-loop',
  /** The node that decides about the size writes the measured load here. Empty or absent: unknown. */
  load: 'synkti:load',
  /** A node with an answer relay writes its recent figures here: see relay/recent.ts. Empty or absent: none. */
  answers: 'synkti:answers',
  /** The node writes here the last health check of a workload whose checks keep failing. Empty or absent: none. */
  failedCheck: 'synkti:failed-check',
  /** The node writes here what it does about an unhealthy workload: see release/repair-tag.ts. Empty or absent: nothing. */
  repair: 'synkti:repair',
  /** With its first state tag, the node writes here the digest of the workloads that it runs. */
  workloads: 'synkti:workloads',
} as const;

/** The slot launch in the tags; null if the tags are missing or invalid. */
export function launchFromTags(tags: Tags): SlotLaunch | null {
  const slot = wholeNumber(tags[TAG.slot]);
  const generation = wholeNumber(tags[TAG.generation]);
  const attempt = wholeNumber(tags[TAG.attempt]);
  if (slot === null || generation === null || generation < 1 || attempt === null) return null;
  return { slot, generation, attempt };
}

/** The values of a node's state tag. */
type NodePhase = 'serving' | 'draining' | 'drained';

/** The phase that the node last reported; null if it reported none. */
function phaseFromTags(tags: Tags): NodePhase | null {
  const phase = tags[TAG.state];
  return phase === 'serving' || phase === 'draining' || phase === 'drained' ? phase : null;
}

/** Start of the blocked disruption of a node whose rolling update has stopped. */
export const STOPPED_UPDATE = 'update: ';

/** A failed node cannot clear its tag. So the tag contains the time until which it is valid, in seconds since 1970. */
export const aliveMembersTag = (aliveMembers: number, untilMs: WallMs): string =>
  `${aliveMembers} ${Math.ceil(untilMs / 1_000)}`;

/** The number of alive members that a partitioned node reaches; null if it reaches enough. */
export function aliveMembersFromTags(tags: Tags, nowMs: WallMs): number | null {
  const [, count, untilS] = /^(\d{1,9}) (\d{1,12})$/.exec(tags[TAG.aliveMembers] ?? '') ?? [];
  return untilS !== undefined && Number(untilS) * 1_000 > nowMs ? Number(count) : null;
}

/**
 * Before a node joins its cluster, it downloads images and files. Meanwhile, it reports its progress in its state tag,
 * as `preparing <time in s> <MiB written>`. So a slow download does not look like a node that failed to boot.
 */
export interface Progress {
  /** When the node last made progress. */
  readonly atMs: number;
  /** The amount that it has written to its disks since it booted. */
  readonly writtenMiB: number;
}

export const progressTag = ({ atMs, writtenMiB }: Progress): string =>
  `preparing ${Math.floor(atMs / 1_000)} ${Math.floor(writtenMiB)}`;

/** Returns null if the node is not preparing. */
function progressFromTags(tags: Tags): Progress | null {
  const [, seconds, writtenMiB] = /^preparing (\d{1,12}) (\d{1,12})$/.exec(tags[TAG.state] ?? '') ?? [];
  return seconds === undefined ? null : { atMs: Number(seconds) * 1_000, writtenMiB: Number(writtenMiB) };
}

/** The measured load, such as `cpu=45 requests=80.5`. Ignores invalid parts. */
export const loadFromTag = (text: string | undefined): readonly MeasuredLoad[] =>
  (text ?? '').split(' ').flatMap((part) => {
    const [, name, value] = /^([a-z]+)=(\d{1,12}(?:\.\d{1,9})?)$/.exec(part) ?? [];
    const metric = SCALING_METRICS.find((one) => one === name);
    return metric === undefined ? [] : { metric, perNode: Number(value) };
  });

/** The fields of a node that come from its tags; null: no valid tag. */
export const readNodeTags = (tags: Tags, nowMs: WallMs) => ({
  slotLaunch: launchFromTags(tags),
  /** Programs can read it in the JSON of `synkti incidents`. */
  token: tags[TAG.token] ?? null,
  templateVersion: Number(tags[TAG.template]) || null,
  templateDigest: tags[TAG.templateDigest] ?? null,
  trial: tags[TAG.trial] ?? null,
  phase: phaseFromTags(tags),
  progress: progressFromTags(tags),
  blockedDisruption: tags[TAG.blockedDisruption] || null,
  aliveMembers: aliveMembersFromTags(tags, nowMs),
  launchDenied: tags[TAG.launchDenied] || null,
  crashLoop: tags[TAG.crashLoop] || null,
  load: loadFromTag(tags[TAG.load]),
  answers: parseAnswers(tags[TAG.answers]),
  failedCheck: tags[TAG.failedCheck] || null,
  repair: repairFromTag(tags[TAG.repair]),
  workloads: tags[TAG.workloads] || null,
});

export type NodeTags = Readonly<ReturnType<typeof readNodeTags>>;

function wholeNumber(text: string | undefined): number | null {
  return text !== undefined && /^\d{1,9}$/.test(text) ? Number(text) : null;
}
