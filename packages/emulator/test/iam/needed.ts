import type { PastRole } from '../../src/iam/directory.ts';
import type { Policy } from '../../src/iam/document.ts';
import { evaluate, type PolicyPrincipal } from '../../src/iam/evaluate.ts';
import type { PermissionRecord } from '../../src/iam/permission-log.ts';

/** A statement that could be removed without a denial of the recorded calls. */
interface Unneeded {
  readonly roleArn: string;
  readonly policy: string;
  readonly sid: string | null;
  /** Index of the statement in its policy, from 0. */
  readonly index: number;
}

/**
 * Removes each statement in turn and evaluates all recorded permissions again. Statements in the result are
 * unnecessary, or the run did not use them. Pure.
 */
export function unneeded(
  roles: readonly PastRole[],
  records: readonly PermissionRecord[],
  resourcePolicies: (arn: string) => readonly Policy[],
): Unneeded[] {
  return roles.flatMap(({ role, policies }) => {
    const principal: PolicyPrincipal = { kind: 'AWS', id: role.arn, accountId: role.arn.split(':')[4] ?? '' };
    const own = records.filter(({ roleArn, allowed }) => allowed && roleArn === role.arn);
    const suffice = (reduced: readonly Policy[]): boolean =>
      own.every(
        ({ permission }) => evaluate(permission, reduced, resourcePolicies(permission.resource), principal).allowed,
      );
    return policies.flatMap((policy) =>
      policy.statements.flatMap((statement, index) => {
        if (statement.effect === 'Deny') return [];
        const statements = policy.statements.filter((_, i) => i !== index);
        const reduced = policies.map((one) => (one === policy ? { ...policy, statements } : one));
        return suffice(reduced) ? [{ roleArn: role.arn, policy: policy.name, sid: statement.sid, index }] : [];
      }),
    );
  });
}
