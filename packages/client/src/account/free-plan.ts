/**
 * Asks whether the account is on AWS's Free plan, which can launch only a few small instance types.
 *
 * The address, the protocol, and the values are those of `@aws-sdk/client-freetier` 3.1189: all commercial Regions share
 * one endpoint. We assume that other partitions have no such plan, and that an account from before the plans may answer
 * with an error.
 */

import { serviceUrl } from '@synkti/aws/hosts';
import { z } from 'zod';
import { callJson, type JsonService } from './json-call.ts';
import type { Session } from './session.ts';

const FREE_TIER: JsonService = {
  name: 'freetier',
  region: 'us-east-1',
  url: 'https://freetier.us-east-1.api.aws',
  jsonVersion: '1.0',
  targetPrefix: 'AWSFreeTierService',
  timeoutMs: 5_000,
};

const planState = z.object({ accountPlanType: z.enum(['FREE', 'PAID']), accountPlanStatus: z.string() });

/** Returns null if AWS does not say, for example without the permission `freetier:GetAccountPlanState`. It never throws. */
export async function isOnFreePlan(session: Session): Promise<boolean | null> {
  const { region } = session;
  if (region.startsWith('us-gov-') || !serviceUrl('ec2', region).endsWith('.amazonaws.com')) return null;
  const answer = await callJson(session, FREE_TIER, 'GetAccountPlanState', {}).catch(() => null);
  const plan = planState.safeParse(answer).data;
  if (plan === undefined) return null;
  if (plan.accountPlanType === 'PAID') return false;
  // No document says what an account may launch before its Free plan has started, or after it has expired.
  return plan.accountPlanStatus === 'ACTIVE' ? true : null;
}
