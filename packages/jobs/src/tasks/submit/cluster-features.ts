/** Refuses tasks for a cluster that is too old, or that lacks a feature. Its nodes would run them wrongly, or never. */
import type { SSMClient } from '@aws-sdk/client-ssm';
import { VERSION } from '@synkti/aws/version';
import { attributesParameterName, readAttributes } from '@synkti/client';
import { WAIT_OR_STOP } from '@synkti/client/local';
import { UP_ATTRIBUTE } from '@synkti/client/up';
import { isLaterRelease, UNPUBLISHED_RELEASE, whyTooOld } from '@synkti/core/releases';
import { FEATURES } from '@synkti/core/tasks/queue/nodes/features';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';

interface Target {
  client(name: 'ssm'): Promise<SSMClient>;
  readonly local?: { readonly release: string } | undefined;
}

export interface ClusterSupport {
  /** Why the cluster takes no task of this release, or null if it does. */
  readonly tooOld: string | null;
  /** Returns the end of a sentence about a task whose feature the cluster lacks, or null. */
  whyUnsupported(task: TaskSpec): string | null;
}

const FIRST_RELEASES: Readonly<Record<string, string>> = FEATURES;
const RESTART = `It restarts with this release once its tasks have ended. ${WAIT_OR_STOP}`;

export async function readSupport(session: Target, cluster: string): Promise<ClusterSupport> {
  const attributes = await readAttributes(await session.client('ssm'), cluster);
  const published = session.local?.release ?? attributes?.('release')[0] ?? attributes?.(UP_ATTRIBUTE)[0];
  const release = published ?? UNPUBLISHED_RELEASE;
  // A user who may not read the attributes can still submit the tasks whose features every cluster has.
  const tooOld = attributes === null && published === undefined ? null : whyTooOld(cluster, release, VERSION);
  const isOffered = (name: string): boolean =>
    attributes?.('features').includes(name) ?? !isLaterRelease(FIRST_RELEASES[name] ?? VERSION, release);
  return {
    tooOld: tooOld && session.local ? `The local cluster still runs Synkti ${release}. ${RESTART}` : tooOld,
    whyUnsupported({ requires = [] }) {
      const missing = requires.find((name) => !isOffered(name));
      if (missing === undefined) return null;
      const needed = missing in FIRST_RELEASES ? `Synkti ${FIRST_RELEASES[missing]}` : 'a newer Synkti';
      const need = `needs ${needed} for its feature "${missing}"`;
      if (attributes === null) {
        return `${need}, and you may not check whether the cluster "${cluster}" has that. Allow ssm:GetParameter on ${attributesParameterName(cluster)}, as grantSubmit does.`;
      }
      const fix = session.local ? RESTART : `Deploy the cluster with ${needed} first.`;
      return `${need}, but the cluster "${cluster}" has an older release. ${fix}`;
    },
  };
}

/**
 * @param nameOf returns the subject of a sentence about the task with this index
 * @throws UserError
 */
export function refuseUnsupported(
  { tooOld, whyUnsupported }: ClusterSupport,
  tasks: readonly TaskSpec[],
  nameOf: (index: number) => string,
): void {
  if (tooOld !== null) throw new UserError(tooOld);
  for (const [index, task] of tasks.entries()) {
    const problem = whyUnsupported(task);
    if (problem !== null) throw new UserError(`${nameOf(index)} ${problem}`);
  }
}
