/** Tells a cluster whose SSM parameter was deleted from one that does not exist. */
import { describeInstances } from '../../../aws/describe.js';
import { AwsFailure } from '../../../aws/explain.js';
import { TAG } from '../../../core/cloud/tags.js';
import { CLUSTER_NAME, specParameterName } from '../../../core/spec/spec.js';
import { countText } from '../../../core/text/format.js';
import type { Session } from '../account/session.js';
import { packagePath } from '../own-files.js';

/**
 * @param name the cluster whose parameter is missing, or null if the Region has no such parameter at all
 * @throws AwsFailure if nodes of such a cluster run. Without the permission to list them, it does not throw.
 */
export async function checkForLostSpec(session: Session, name: string | null): Promise<void> {
  const Filters = [
    name === null ? { Name: 'tag-key', Values: [TAG.cluster] } : { Name: `tag:${TAG.cluster}`, Values: [name] },
    { Name: 'instance-state-name', Values: ['pending', 'running'] },
  ];
  const instances = await describeInstances(await session.client('ec2'), { Filters, MaxResults: 1_000 }).catch(
    () => [],
  );
  const names = instances.flatMap(({ Tags = [] }) => Tags.find(({ Key }) => Key === TAG.cluster)?.Value ?? []);
  const [lost] = names.filter((one) => CLUSTER_NAME.test(one)).sort();
  if (lost === undefined) return;
  const nodes = countText(names.filter((one) => one === lost).length, 'node');
  throw new AwsFailure(
    `The SSM parameter ${specParameterName(lost)} is missing in ${session.region}, but cluster "${lost}" still has ${nodes}. No new node can start without it. To restore it, see ${packagePath('docs/runbook.md#the-spec-is-missing')}`,
  );
}
