/** Tells a cluster whose SSM parameter was deleted from one that does not exist. */
import { describeInstances } from '@synkti/aws/describe';
import { AwsFailure } from '@synkti/aws/explain';
import { TAG } from '@synkti/core/cloud/tags';
import { CLUSTER_NAME, specParameterName } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import type { Session } from '../account/session.ts';
import { packagePath } from '../own-files.ts';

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
