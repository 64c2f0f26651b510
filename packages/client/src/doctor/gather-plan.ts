/** Reads which instance types the account's plan allows. */
import { DescribeInstanceTypesCommand } from '@aws-sdk/client-ec2';
import { allOf } from '@synkti/aws/pages';
import { isOnFreePlan } from '../account/free-plan.ts';
import type { Session } from '../account/session.ts';

export interface AccountPlan {
  /** Null if AWS does not say. */
  readonly isFree: boolean | null;
  /** Those of the given instance types that the Free plan allows. Null if that is unknown, or the plan is another one. */
  readonly allowed: readonly string[] | null;
}

/** We assume that the plan allows the types that EC2 marks as eligible, as its refusal says. It never throws. */
export async function readPlan(session: Session, types: readonly string[]): Promise<AccountPlan> {
  const isFree = await isOnFreePlan(session);
  if (isFree !== true || types.length === 0) return { isFree, allowed: null };
  const ec2 = await session.client('ec2');
  const Filters = [{ Name: 'free-tier-eligible', Values: ['true'] }];
  const eligible = await allOf(
    (NextToken) => ec2.send(new DescribeInstanceTypesCommand({ Filters, NextToken })),
    ({ InstanceTypes = [] }) => InstanceTypes.map(({ InstanceType }) => String(InstanceType)),
  ).catch(() => null);
  return { isFree, allowed: eligible && types.filter((type) => eligible.includes(type)) };
}
