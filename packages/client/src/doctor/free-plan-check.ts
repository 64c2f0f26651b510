/** Says what AWS's Free plan means for a cluster. It is the first obstacle of a new account, before any quota. */
import { ACCOUNT_LOCKS } from '@synkti/core/slots/account-locks';
import { several } from '@synkti/core/text/format';
import { checksOn } from './check.ts';
import type { AccountPlan } from './gather-plan.ts';

export const allowsNoNode = ({ allowed }: AccountPlan): boolean => allowed?.length === 0;

/** It only warns, so that a script that deploys after `doctor` keeps working. */
export const checkPlan = checksOn<{ readonly plan: AccountPlan }>()(
  { name: 'plan', applies: ({ plan }) => plan.isFree === true },
  ({ plan: { allowed } }, add) => {
    const types =
      allowed === null
        ? 'only a few small instance types'
        : allowed.length === 0
          ? "none of the cluster's instance types"
          : `only these of the cluster's instance types: ${several(allowed)}`;
    const text = `The account is on AWS's Free plan, which allows ${types}. A higher quota does not change that.`;
    return add.warning(text, ACCOUNT_LOCKS.freePlan.wayOut);
  },
);
