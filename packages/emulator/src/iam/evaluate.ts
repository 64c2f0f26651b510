/**
 * IAM's policy evaluation within one account. An explicit deny takes precedence. Otherwise, an identity-based or a
 * resource-based policy must allow the call. iam.ts adds permissions boundaries and organization policies, and session
 * policies are not supported. A test compares the results with a public evaluator for random policies.
 *
 * @see https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_policies_evaluation-logic.html
 */
import { type Condition, holds } from './conditions.ts';
import type { Policy, Statement } from './document.ts';
import { compile, type Values, valuesOf } from './match.ts';

/** A permission that a call needs. */
export interface Permission {
  /** For example `ec2:RunInstances`. */
  readonly action: string;
  /** ARN, or `*` for actions without resources. */
  readonly resource: string;
  readonly context: Readonly<Record<string, string | readonly string[]>>;
}

/** The caller, as resource policies name it. */
export interface PolicyPrincipal {
  /** `AWS` with the role's ARN, or `Service` with `events.amazonaws.com`. */
  readonly kind: 'AWS' | 'Service';
  readonly id: string;
  /** Null: a statement for the whole account does not count. */
  readonly accountId: string | null;
}

export interface Found {
  readonly policy: string;
  readonly index: number;
  readonly statement: Statement;
}

/** A statement for this action and resource whose conditions did not match. */
export interface NearMiss extends Found {
  readonly failed: readonly Condition[];
}

export interface Decision {
  readonly allowed: boolean;
  /** The statements that allow or deny the call. */
  readonly by: readonly Found[];
  readonly nearMisses: readonly NearMiss[];
}

export function evaluate(
  permission: Permission,
  identity: readonly Policy[],
  resource: readonly Policy[],
  principal: PolicyPrincipal,
): Decision {
  const values = valuesOf(permission.context);
  const allows: Found[] = [];
  const denies: Found[] = [];
  const nearMisses: NearMiss[] = [];
  const look = (policy: Policy, ofResource: boolean): void => {
    const variables = policy.variables ? values : null;
    for (const [index, statement] of policy.statements.entries()) {
      if (ofResource && !namesPrincipal(statement, principal)) continue;
      if (!isAbout(statement, permission, variables)) continue;
      const failed = statement.conditions.filter((one) => !holds(one, values, variables));
      const found = { policy: policy.name, index, statement };
      if (failed.length === 0) (statement.effect === 'Allow' ? allows : denies).push(found);
      else if (statement.effect === 'Allow') nearMisses.push({ ...found, failed });
    }
  };
  for (const policy of identity) look(policy, false);
  for (const policy of resource) look(policy, true);
  const allowed = denies.length === 0 && allows.length > 0;
  return { allowed, by: denies.length > 0 ? denies : allows, nearMisses };
}

/** Returns true when a pattern such as `ec2:Describe*` matches the action. */
export const matchesAction = (pattern: string, action: string): boolean =>
  compile(pattern, { wildcards: true, arn: false, ignoreCase: true, variables: null })?.test(action) ?? false;

function isAbout(statement: Statement, permission: Permission, variables: Values | null): boolean {
  const named = statement.actions.some((pattern) => matchesAction(pattern, permission.action));
  if (named === statement.notActions) return false;
  const { resources, notResources } = statement;
  // In `NotResource`, a variable without a value matches anything, so that the statement does not apply.
  const unresolved = notResources ? 'anything' : 'nothing';
  const listed = resources.some((pattern) => matchesResource(pattern, permission.resource, { variables, unresolved }));
  return listed !== notResources;
}

/**
 * A resource type with a wildcard or variable, instead of a literal one such as `instance` in `instance/i-1`. IAM does
 * not match these.
 */
const KIND_OPEN = /^(?:[^:]*:){5}[^/:]*[*?$][^/:]*[/:]/;

function matchesResource(
  given: string,
  resource: string,
  options: { readonly variables: Values | null; readonly unresolved: 'nothing' | 'anything' },
): boolean {
  if (given === '*') return true;
  // A short ARN matches everything below it.
  const missing = given.startsWith('arn:') ? 6 - given.split(':').length : 0;
  const pattern = given + ':*'.repeat(Math.max(missing, 0));
  if (!pattern.startsWith('arn:aws:s3:::') && KIND_OPEN.test(pattern)) return false;
  return compile(pattern, { ...options, wildcards: true, arn: true, ignoreCase: false })?.test(resource) ?? false;
}

function namesPrincipal({ principals, notPrincipals }: Statement, principal: PolicyPrincipal): boolean {
  if (principals === null) return false;
  const named = (principals[principal.kind] ?? []).some((one) =>
    principal.kind === 'Service'
      ? one === '*' || one === principal.id
      : one === '*' ||
        one === principal.id ||
        one === principal.accountId ||
        one === `arn:aws:iam::${principal.accountId}:root`,
  );
  return named !== notPrincipals;
}
