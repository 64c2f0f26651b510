/**
 * The checks of `doctor --app` for an established account. They only warn, because an app can work despite each of these
 * settings, in ways that neither its template nor EC2 shows.
 */

import { sumOf } from '@synkti/core/sum';
import { countText } from '@synkti/core/text/format';
import { NO_ADDRESS_FIX, noAddressText } from '../checks/public-addresses.ts';
import { packagePath } from '../own-files.ts';
import { quotaRequest } from './capacity-checks.ts';
import { checksOn } from './check.ts';
import type { AccountFacts } from './gather-account.ts';

const checkOf = checksOn<AccountFacts>();

const manual = (): string => packagePath('docs/troubleshooting.md#company-accounts');

/** CloudFormation tags a VPC with the name of its stack. That of a nested stack starts with the name of the parent. */
const belongsTo = (owner: string | null, stack: string): boolean =>
  owner === stack || (owner?.startsWith(`${stack}-`) === true && owner.includes('NestedStack'));

const createsVpc = ({ stack }: AccountFacts): boolean => stack.network.vpcs.length > 0;

export const checkVpcQuota = checkOf({ name: 'VPCs', needs: ['vpcs'], applies: createsVpc }, (facts, add) => {
  const { vpcs, vpcQuota, stack, identity, region } = facts;
  const missing = sumOf(stack.network.vpcs, ({ stack: name, count }) =>
    Math.max(0, count - vpcs.filter((vpc) => belongsTo(vpc.stack, name)).length),
  );
  if (missing === 0) return "The app's VPC exists, so the deployment needs no quota for it.";
  if (!vpcQuota.ok) return add.unknown(`Not checked: ${vpcQuota.error.message}`);
  if (vpcQuota.value === null) return add.unknown('Not checked: Service Quotas lists no quota for VPCs.');
  const quota = vpcQuota.value;
  // A shared VPC counts for its owner.
  const used = vpcs.filter(({ owner }) => (owner ?? identity.account) === identity.account).length;
  const text = `The account has ${countText(used, 'VPC')} in ${region}, and the app adds ${missing}. The quota allows ${quota.value}`;
  if (used + missing <= quota.value) return `${text}.`;
  return add.warning(
    `${text}, so the deployment would roll back. Delete a VPC, use an existing one, or raise the quota.`,
    quotaRequest(quota, used + missing, region, 'vpc'),
  );
});

/** True if the account has an exclusion for the app's own VPC, or for all existing subnets that the nodes use. */
function isExcluded(
  { stack: { network }, vpcs, subnets }: Omit<AccountFacts, 'publicAccess'>,
  excluded: readonly string[],
): boolean {
  const own = (vpcs.ok ? vpcs.value : []).filter((vpc) =>
    network.vpcs.some(({ stack }) => belongsTo(vpc.stack, stack)),
  );
  const used = (subnets.ok ? subnets.value : []).filter(({ subnetId }) => network.subnetIds.includes(subnetId));
  const places = [...own.map(({ vpcId }) => [vpcId]), ...used.map(({ vpcId, subnetId }) => [vpcId, subnetId])];
  return places.length > 0 && places.every((ids) => ids.some((id) => excluded.includes(id)));
}

export const checkPublicAccess = checkOf({ name: 'public access', needs: ['publicAccess'] }, (facts, add) => {
  const { mode, allowsExclusions, excluded } = facts.publicAccess;
  const { internet, hasExclusion } = facts.stack.network;
  if (mode === 'off') return 'VPC Block Public Access is off.';
  const text = `VPC Block Public Access has the mode ${mode}`;
  if (internet === 'none') return `${text}, but the app's VPC has no internet gateway.`;
  // This mode lets only NAT gateways through. It also drops the responses to a node in a public subnet.
  if (internet === 'nat' && mode === 'block-ingress') return `${text}, which allows the app's NAT gateway.`;
  if (hasExclusion && allowsExclusions) return `${text}, and the app creates an exclusion.`;
  if (isExcluded(facts, excluded)) return `${text}, and the app's network has an exclusion.`;
  const blocked = `public subnets${mode === 'block-ingress' ? '' : ' and NAT gateways'}`;
  const effect = internet === 'unknown' ? 'If the cluster depends on them' : 'The app uses them';
  return add.warning(
    `${text}, which cuts off ${blocked}. ${effect}${internet === 'unknown' ? ',' : ', so'} nodes cannot boot, or clients cannot connect.`,
    `Ask the administrator for ${allowsExclusions ? 'an exclusion, or for ' : ''}a VPC with another route to the internet. See ${manual()}`,
  );
});

/** Nodes always encrypt their volumes, so the default key applies even if encryption by default is off. */
export const checkDefaultKey = checkOf(
  { name: 'volume key', needs: ['defaultKey'], applies: ({ stack }) => stack.usesDefaultKey },
  ({ defaultKey }, add) => {
    if (/(^|:)alias\/aws\/ebs$/.test(defaultKey)) return 'The default key of EBS is the AWS managed key.';
    // After a reset of the default, EC2 can name the AWS managed key by its ARN too.
    return add.warning(
      `The default key of EBS is ${defaultKey}. If it is a customer managed key that the cluster may not use, EC2 terminates each node after its launch.`,
      `Set machine.volumeKey to this key. See ${manual()}`,
    );
  },
);

/** Older accounts see one more zone in these Regions, which accepts subnets but no load balancer. */
const CONSTRAINED_ZONE_IDS: Readonly<Record<string, string>> = {
  'ap-northeast-1': 'apne1-az3',
  'us-west-1': 'usw1-az2',
};

export const checkBalancerZones = checkOf(
  {
    name: 'zones',
    needs: ['zoneIds'],
    applies: ({ region, stack }) => region in CONSTRAINED_ZONE_IDS && stack.network.balancerZones.length > 0,
  },
  ({ region, zoneIds }, add) => {
    const [zone, id] = Object.entries(zoneIds).find(([, one]) => one === CONSTRAINED_ZONE_IDS[region]) ?? [];
    if (zone === undefined) return 'No zone of the load balancer is known to refuse one.';
    return add.warning(
      `The load balancer has a subnet in ${zone} (${id}). That zone may accept no load balancer, and the deployment would then roll back.`,
      `Leave it out of the VPC: availabilityZones.filter((zone) => zone !== '${zone}')`,
    );
  },
);

export const checkPublicAddresses = checkOf(
  { name: 'addresses', needs: [], applies: ({ stack }) => (stack.network.stranded ?? []).length > 0 },
  ({ stack }, add) => add.problem(noAddressText(stack.network.stranded ?? []), NO_ADDRESS_FIX),
);
