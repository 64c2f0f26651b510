/**
 * Judges from the policy of a KMS key whether the roles of a cluster can launch nodes whose volumes it encrypts. Pure.
 *
 * EC2 uses the key with the permissions of the role that launches the node. A statement for all principals is enough for
 * that. One for the account only lets IAM policies allow it, and the roles have such a policy only with `--volume-key`.
 *
 * @see https://docs.aws.amazon.com/ebs/latest/userguide/ebs-encryption-requirements.html
 * @see https://docs.aws.amazon.com/kms/latest/developerguide/key-policy-default.html
 */

import { jsonIn } from '@synkti/core/text/json';
import { z } from 'zod';

/**
 * Whether the roles may use a key. `unclear` means that the answer depends on a denial, or on a condition that this
 * file does not evaluate.
 */
export type KeyAccess = 'allowed' | 'refused' | 'unclear';

export interface KeyUser {
  readonly account: string;
  readonly region: string;
  /** This is true if the IAM policies of the roles allow the key. */
  readonly hasIamPolicy: boolean;
}

const ACTIONS = ['kms:CreateGrant', 'kms:Decrypt', 'kms:GenerateDataKeyWithoutPlaintext'];
/** AWS requires these too, but does not say that every launch fails without them. */
const FURTHER_ACTIONS = ['kms:DescribeKey', 'kms:ReEncryptFrom', 'kms:ReEncryptTo'];

const scalar = z.union([z.string(), z.number(), z.boolean()]);
const texts = z.union([scalar, z.array(scalar)]).transform((given) => [given].flat().map(String));
const statement = z.object({
  Effect: z.enum(['Allow', 'Deny']),
  Principal: z.union([z.literal('*'), z.record(z.string(), texts)]).optional(),
  Action: texts.optional(),
  Condition: z.record(z.string(), z.record(z.string(), texts)).default({}),
});
const document = z.object({ Statement: z.union([statement, z.array(statement)]) });
type Statement = z.output<typeof statement>;

/** Tells whether a key's policy lets the roles use it for volumes. @param policy its JSON text */
export function keyAccess(policy: string, user: KeyUser): KeyAccess {
  const parsed = document.safeParse(jsonIn(policy));
  if (!parsed.success) return 'unclear';
  const answers = [...ACTIONS, ...FURTHER_ACTIONS].map((action): KeyAccess => {
    const relevant = [parsed.data.Statement].flat().filter((one) => mayApply(one, action, user));
    if (!relevant.some(({ Effect }) => Effect === 'Allow')) return ACTIONS.includes(action) ? 'refused' : 'unclear';
    const isDenied = relevant.some(({ Effect }) => Effect === 'Deny');
    return !isDenied && relevant.some((one) => surelyApplies(one, action, user)) ? 'allowed' : 'unclear';
  });
  return (['refused', 'unclear'] as const).find((answer) => answers.includes(answer)) ?? 'allowed';
}

const matchesWildcard = (pattern: string, text: string, flags = 'i'): boolean =>
  new RegExp(
    `^${pattern.replace(/[^\w*?]/g, '\\$&').replace(/[*?]/g, (sign) => (sign === '*' ? '.*' : '.'))}$`,
    flags,
  ).test(text);

/** Only `StringLike` knows wildcards. */
const COMPARISONS = new Map<string, (wanted: string, value: string) => boolean>([
  ['StringEquals', (wanted, value) => wanted === value],
  ['StringLike', (wanted, value) => matchesWildcard(wanted, value, '')],
  ['Bool', (wanted, value) => wanted.toLowerCase() === value],
]);

/**
 * True if a statement can concern this action and the roles, whatever its conditions are. Its principal must be `*` or
 * the account, because the ARNs of the roles are not known yet. An `Allow` for the account counts only if the roles' IAM
 * policies allow the key too. A statement with `NotAction` or `NotPrincipal` is assumed to match.
 */
function mayApply({ Effect, Action = ['*'], Principal = '*' }: Statement, action: string, user: KeyUser): boolean {
  const isAccount = (name: string): boolean => name === user.account || name.endsWith(`:iam::${user.account}:root`);
  const includesRoles = (name: string): boolean =>
    name === '*' || (isAccount(name) && (user.hasIamPolicy || Effect === 'Deny'));
  return (
    Action.some((one) => matchesWildcard(one, action)) &&
    (Principal === '*' || (Principal.AWS ?? []).some(includesRoles))
  );
}

/** True if a statement has `Action` and `Principal`, and a launch is known to meet all its conditions. */
function surelyApplies(
  { Action, Principal, Condition }: Statement,
  action: string,
  { account, region }: KeyUser,
): boolean {
  const context = new Map([
    ['kms:calleraccount', account],
    ['aws:principalaccount', account],
    ['kms:viaservice', `ec2.${region}.amazonaws.com`],
  ]);
  // Only the calls for grants have this key, so a condition on it fails for all others.
  if (action === 'kms:CreateGrant') context.set('kms:grantisforawsresource', 'true');
  const holds = (operator: string, [key, patterns]: [string, string[]]): boolean => {
    const value = context.get(key.toLowerCase());
    return value !== undefined && patterns.some((pattern) => COMPARISONS.get(operator)?.(pattern, value));
  };
  return (
    Action !== undefined &&
    Principal !== undefined &&
    Object.entries(Condition).every(([operator, keys]) => Object.entries(keys).every((entry) => holds(operator, entry)))
  );
}
