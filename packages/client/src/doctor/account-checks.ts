/** The checks of `doctor --app`. A finding is a problem only if the deployment would fail, or could launch no node. */

import { type CloudError, isPendingVerification } from '@synkti/core/cloud/calls';
import { ACCOUNT_LOCKS, type AccountLock, readableMessage } from '@synkti/core/slots/account-locks';
import { refusalSummary } from '@synkti/core/slots/refusal';
import { countText, several } from '@synkti/core/text/format';
import { packagePath } from '../own-files.ts';
import { quotaNeeds, quotaRequest, quotaToRequest } from './capacity-checks.ts';
import { checksOn, type Finding } from './check.ts';
import { checkPlan } from './free-plan-check.ts';
import type { AccountFacts } from './gather-account.ts';
import { SPOT_ROLE, SPOT_ROLE_FOLLOWS } from './gather-iam.ts';
import {
  checkBalancerZones,
  checkDefaultKey,
  checkPublicAccess,
  checkPublicAddresses,
  checkVpcQuota,
} from './setting-checks.ts';

const checkOf = checksOn<AccountFacts>();

export const BOOTSTRAP_CHECK = 'bootstrap';
/** The test in a real account looks for this in the output of `synkti up`. */
export const UNCHECKED_DRY_RUN = 'Not checked: the dry run';

const checkCaller = checkOf({ name: 'credentials' }, ({ identity, region, stack }, add) => {
  const text = `${identity.arn} in ${region}.`;
  if (stack.account === null || stack.account === identity.account) return text;
  const fix = `To check account ${stack.account}, select its credentials with --profile.`;
  return add.warning(
    `${text} The stack is for account ${stack.account}, so the checks are about another account.`,
    fix,
  );
});

const checkBootstrap = checkOf({ name: BOOTSTRAP_CHECK, needs: ['bootstrapVersion'] }, (facts, add) => {
  const { stack, bootstrapVersion: version, identity, region, profile } = facts;
  if (stack.bootstrap === null) return 'The stack names no bootstrap stack of the CDK.';
  const qualifier = /^\/cdk-bootstrap\/(?!hnb659fds\/)([\w-]+)\/version$/.exec(stack.bootstrap.parameter)?.[1];
  const flags = `${qualifier === undefined ? '' : ` --qualifier ${qualifier}`}${profile === null ? '' : ` --profile ${profile}`}`;
  const fix = `npx cdk bootstrap aws://${identity.account}/${region}${flags}`;
  if (version === null) return add.problem(`The CDK has not prepared ${region} of this account for deployments.`, fix);
  const text = `The bootstrap stack of the CDK has version ${version}`;
  if (version >= stack.bootstrap.version) return `${text}.`;
  return add.problem(`${text}, but the app needs version ${stack.bootstrap.version}.`, fix);
});

/** Names the cluster if the stack has several. */
const prefixOf = (name: string, clusters: readonly unknown[]): string => (clusters.length > 1 ? `${name}: ` : '');

const checkTypes = checkOf({ name: 'instance types', needs: ['clusters'] }, ({ clusters, region }, add) => {
  for (const { name, offered, lacking } of clusters) {
    const start = `${prefixOf(name, clusters)}${region}`;
    const usable = countText(offered.length, 'instance type');
    if (offered.length === 0) {
      const text = `${start} has none of the cluster's instance types${lacking.length > 0 ? `: ${several(lacking, 8)}` : ''}.`;
      add.problem(text, 'Change the capacity of the cluster, or use another Region.');
    } else if (lacking.length === 0) add.fine(`${start} has the cluster's ${usable}.`);
    else add.warning(`${start} lacks ${several(lacking, 8)}. The cluster uses the other ${usable}.`);
  }
  return undefined;
});

const checkQuotas = checkOf({ name: 'quotas', needs: ['quotas', 'clusters'] }, ({ quotas, clusters, region }, add) => {
  for (const cluster of clusters) {
    const prefix = prefixOf(cluster.name, clusters);
    const needs = quotaNeeds(cluster, cluster.offered, quotas);
    if (needs.length === 0) add.unknown(`${prefix}Not checked: the cluster has no instance type in ${region}.`);
    // One quota with room for a node is enough to start the cluster, so the others then only deserve a warning.
    const mayLaunch = needs.some(({ quota, smallest }) => quota === null || quota.value >= smallest);
    for (const { quota, what, smallest, largest, need } of needs) {
      if (quota === null) {
        add.unknown(`${prefix}Not checked: Service Quotas lists no quota for ${what}.`);
        continue;
      }
      const nodes = Math.floor(quota.value / smallest);
      const size = countText(smallest, 'vCPU');
      const tooLarge =
        quota.value < largest ? `, and for no node with more than ${countText(quota.value, 'vCPU')}` : '';
      const today =
        nodes === 0 ? 'is too little for a node' : `is enough for ${countText(nodes, 'node')} with ${size}${tooLarge}`;
      const text = `${prefix}The quota allows ${quota.value} ${what}, which ${today}. ${need.text}.`;
      const wanted = quotaToRequest(cluster, quota, smallest, need.enough);
      const advice = wanted < need.enough ? ' AWS often declines a large first request, so start small.' : '';
      if (quota.value >= need.enough) add.fine(text);
      else add[mayLaunch ? 'warning' : 'problem'](text + advice, quotaRequest(quota, wanted, region));
    }
  }
  return undefined;
});

const checkSpotRole = checkOf(
  { name: 'role for Spot', needs: ['roles'], applies: ({ usesSpot }) => usesSpot },
  ({ roles }) => (roles.some(({ there }) => there) ? `${SPOT_ROLE} exists.` : SPOT_ROLE_FOLLOWS),
);

const refusalIn = (launch: AccountFacts['launch']): CloudError | null =>
  launch.ok && launch.value.last.outcome === 'refused' ? launch.value.last.error : null;

/** A policy that forbids a Region denies all calls there, while one that forbids launches lets the user read. */
function seemsForbidden({ launch, clusters }: AccountFacts): boolean {
  const refusal = refusalIn(launch);
  const isPolicy = refusal !== null && ACCOUNT_LOCKS.policy.matches({ ...refusal, kind: 'configuration' });
  return isPolicy && !clusters.ok && clusters.error.kind === 'denied';
}

const checkRegion = checkOf({ name: 'Region', applies: seemsForbidden }, ({ region }, add) =>
  add.problem(
    `Even calls that only read are denied, so a policy may forbid all of ${region}. An account of AWS's new sign-up can use only one Region.`,
    'First, select an allowed Region with --region or AWS_REGION, and check again.',
  ),
);

const checkLaunch = checkOf({ name: 'launch', needs: ['launch'] }, ({ launch: { tried, last } }, add) => {
  if (last.outcome === 'refused') {
    const text = `${refusalSummary({ ...last.error, kind: 'configuration' })} The dry runs used ${several(tried)}.`;
    // A pending verification ends by itself within hours, so the user has nothing to fix.
    return add[isPendingVerification(last.error) ? 'warning' : 'problem'](text);
  }
  const refused = tried.length === 1 ? null : `EC2 refuses a dry run of ${several(tried.slice(0, -1))}.`;
  if (last.outcome === 'allowed') {
    const text = `No policy denies a dry run of a launch of ${tried.at(-1)}.`;
    return refused === null ? text : add.warning(`${refused} ${text}`);
  }
  if (refused !== null) add.warning(refused);
  const { code, message } = last.error;
  const isPolicy = ACCOUNT_LOCKS.policy.matches({ ...last.error, kind: 'configuration' });
  return add.unknown(
    `${UNCHECKED_DRY_RUN} of ${tried.at(-1)} ${isPolicy ? 'was denied' : 'failed'} (${code}): "${readableMessage(message).replace(/\.$/, '')}".`,
    isPolicy
      ? 'A dry run lacks the tags, the role, and the AMI of the nodes. Ask the administrator what the policy requires of an instance.'
      : undefined,
  );
});

/** AWS may show these locks only when it refuses the real call. */
const checkHiddenLocks = checkOf({ name: 'new account' }, ({ stack, launch, plan }, add) => {
  const refusal = refusalIn(launch);
  const unlessFound = ({ matches }: AccountLock, name: string): string[] =>
    refusal !== null && matches({ ...refusal, kind: 'configuration' }) ? [] : [name];
  const locks = [
    ...(plan.isFree === null ? unlessFound(ACCOUNT_LOCKS.freePlan, 'the Free plan') : []),
    ...unlessFound(ACCOUNT_LOCKS.verification, 'a pending verification'),
    ...unlessFound(ACCOUNT_LOCKS.block, 'a blocked account'),
    ...(stack.hasLoadBalancer ? ['a ban on load balancers'] : []),
  ];
  const list = new Intl.ListFormat('en', { type: 'disjunction' }).format(locks);
  return add.unknown(
    `Not checked: a dry run can miss ${list}.`,
    `See ${packagePath('docs/troubleshooting.md#locks-of-new-accounts')}`,
  );
});

const CHECKS = [
  checkCaller,
  checkPlan,
  checkRegion,
  checkBootstrap,
  checkTypes,
  checkQuotas,
  checkSpotRole,
  checkLaunch,
  checkVpcQuota,
  checkPublicAccess,
  checkDefaultKey,
  checkBalancerZones,
  checkPublicAddresses,
  checkHiddenLocks,
];

export const examineAccount = (facts: AccountFacts): Finding[] => CHECKS.flatMap((check) => check(facts));
