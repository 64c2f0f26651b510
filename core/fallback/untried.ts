/** Tells a deployment why no node has tried its version, and how to get the version deployed. */
import { callAll, type Script } from '../cloud/script.ts';
import { isLiveNode, nextSlotLaunch } from '../slots/nodes.ts';
import { refusalFor } from '../slots/refusal.ts';
import { isPaused, runsTasks, slotsOf } from '../spec/spec.ts';
import { waitsForLaunchLimit } from '../stored/cloud/tags.ts';
import { printable } from '../text/printable.ts';
import type { WallMs } from '../time.ts';
import type { ClusterSnapshot } from './action.ts';
import { limitWaitText } from './limit-wait.ts';

/** An update starts in the lowest slot, unless another one is down. */
const MAX_SLOTS_READ = 20;

/** lib/deployment.ts reads this key. */
export const IN_PLACE = 'npx cdk deploy -c synkti:replaceInPlace=true';

export const waitsForLimit = ({ nodes }: ClusterSnapshot): boolean =>
  nodes.some((node) => isLiveNode(node) && waitsForLaunchLimit(node.blockedDisruption));

/** Events have only the first line of this text. */
export function* explainUntried(cluster: ClusterSnapshot, wallMs: WallMs): Script<string> {
  const { spec, nodes } = cluster;
  const name = `--cluster ${spec.cluster}`;
  if (isPaused(spec.policy, wallMs)) return 'The cluster was paused before a node could try it. Deploy it again.';
  if (waitsForLimit(cluster)) return `${limitWaitText(spec, nodes)} Then deploy again.`;
  const slots = [...slotsOf(spec)].slice(0, MAX_SLOTS_READ);
  const records = yield* callAll(slots.map((slot) => ({ op: 'readSlotRecord', bucket: spec.bucket, slot }) as const));
  const [refusal] = records.flatMap(({ outcome }) => {
    const record = outcome.ok ? outcome.value : null;
    return (record && refusalFor(record.refusal, nextSlotLaunch(record.slotLaunch.slot, nodes))) ?? [];
  });
  const cause =
    refusal === undefined ? ' Usually, capacity or quota is missing.' : ` EC2 answered ${printable(refusal.code)}.`;
  const lacksQuota = refusal === undefined || refusal.kind === 'quota' || refusal.mixed !== undefined;
  const price =
    spec.desired === 1
      ? 'The cluster is down until the new node serves.'
      : 'One node at a time is then out of service.';
  const inPlace = [
    `If the quota is full, you can also let each old node stop before its replacement starts. ${price}${runsTasks(spec) ? ' A node stops only when it runs no task.' : ''} A bad version is still rolled back:`,
    `  ${IN_PLACE}`,
  ];
  return [
    `No node could be launched to try it, so it was not deployed.${cause}`,
    `${refusal?.kind === 'capacity' ? 'Deploy again later, or add instance types or zones. ' : ''}To check the quotas and the permissions before you deploy again, run:`,
    `  npx synkti doctor ${name}`,
    ...(lacksQuota && !spec.deployment?.replacesInPlace ? inPlace : []),
  ].join('\n');
}
