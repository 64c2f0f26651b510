/**
 * The ways in which AWS keeps an account from launching nodes, most of all a new account. Deployments, `submit --wait`,
 * `status`, and `doctor` all take their advice from this table. docs/troubleshooting.md lists the same locks, and
 * core/test/slots/account-locks.test.ts has EC2's messages.
 */
import { isPendingVerification } from '../cloud/calls.ts';
import type { RefusalCause } from '../spec/obstacles.ts';

export interface AccountLock {
  readonly matches: (cause: RefusalCause) => boolean;
  /** A sentence without its period. */
  readonly problem: string;
  readonly wayOut: string;
}

export const ACCOUNT_LOCKS = {
  verification: {
    matches: isPendingVerification,
    problem: 'AWS is still verifying the account for this Region',
    wayOut: 'Wait. The cluster keeps trying until the verification ends.',
  },
  block: {
    matches: ({ message = '' }) => message.includes('not recognized as a valid account'),
    problem: 'AWS has blocked the account',
    wayOut: 'Ask AWS Support to verify the account.',
  },
  policy: {
    matches: ({ message = '' }) => message.includes('service control policy'),
    problem: "A policy of the account's organization denies the launch",
    wayOut:
      'Ask the organization\'s administrator to allow EC2 Fleet and Spot Instances, and whether nodes need certain tags. If so, tag the stack, or pass --tag to "synkti up". In an account of AWS\'s new sign-up, upgrade to the paid plan and activate the advanced features, which cannot be undone. Then change the policies if the denial remains.',
  },
  freePlan: {
    matches: ({ message = '' }) => message.includes('not eligible for Free Tier'),
    problem: "The account's Free plan does not allow the instance types",
    wayOut: 'Upgrade the account to the paid plan, in the Billing console.',
  },
  quota: {
    matches: ({ kind }) => kind === 'quota',
    problem: 'A quota of the account allows no new node',
    wayOut: 'Request an increase in Service Quotas.',
  },
} as const satisfies Readonly<Record<string, AccountLock>>;

export const findLock = (cause: RefusalCause): AccountLock | undefined =>
  Object.values<AccountLock>(ACCOUNT_LOCKS).find(({ matches }) => matches(cause));

/** Each node reads the slot records often, so they stay small. */
const MAX_MESSAGE_LENGTH = 450;

/**
 * Returns the part of EC2's message that a person can read, on one line. A caller is shortened to the name of its role,
 * because the cause comes after it. Nodes write the message, so it can be any text.
 */
export const readableMessage = (message: string): string =>
  message
    .replace(/\s*Encoded authorization failure message.*/s, '')
    .replace(/arn:[\w-]+:sts::\d+:assumed-role\/([^\s/]+)\/\S+/g, '$1')
    .replace(/[^!-~]+/g, ' ')
    .slice(0, MAX_MESSAGE_LENGTH)
    .trim();

/** Returns the sentences that follow the problem: EC2's own words, and the way out of a lock. */
export function lockAdvice(cause: RefusalCause): string[] {
  const message = readableMessage(cause.message ?? '');
  const quotation = message === '' ? [] : [`EC2 says: "${message.replace(/\.$/, '')}".`];
  const lock = findLock(cause);
  return lock === undefined ? quotation : [...quotation, lock.wayOut];
}
