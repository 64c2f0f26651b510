import { AwsError } from '../wire/error.ts';
import { IamDirectory } from './directory.ts';
import type { Policy } from './document.ts';
import { type Decision, evaluate, type Permission, type PolicyPrincipal } from './evaluate.ts';
import { type Denial, PermissionLog } from './permission-log.ts';

/** The caller, from a role's credentials. */
export interface RoleCaller {
  readonly roleArn: string;
  /** Instance ID or function name. */
  readonly session: string;
  /** Condition keys of the caller, such as `ec2:SourceInstanceARN`. */
  readonly context: Readonly<Record<string, string>>;
}

interface IamOptions {
  readonly accountId: string;
  readonly region: string;
  /** Only their denials count, as if the account also had the policy FullAWSAccess. */
  readonly serviceControlPolicies?: () => readonly Policy[];
  /** Called once for each distinct denial. */
  readonly onDenied: (denial: Denial) => void;
}

interface Limit {
  readonly decision: Decision;
  /** This names the policy in reports. */
  readonly explicit: string;
  /** AWS ends its error with these words. */
  readonly because: string;
}

/** IAM: roles, their permissions, and their use. */
export class Iam extends IamDirectory {
  readonly permissionLog = new PermissionLog();
  readonly #options: IamOptions;

  constructor(options: IamOptions) {
    super(options.accountId);
    this.#options = options;
  }

  /**
   * Checks all permissions that a call needs. Returns the first denial; null when all are allowed.
   * @param keyPolicy that of the KMS key which the permissions are for
   */
  missing(caller: RoleCaller, permissions: readonly Permission[], keyPolicy?: Policy): Denial | null {
    const { roleArn } = caller;
    const role = this.role(roleArn);
    if (role === null) return null;
    const common = {
      'aws:PrincipalArn': roleArn,
      'aws:PrincipalAccount': this.accountId,
      'aws:PrincipalType': 'AssumedRole',
      'aws:RequestedRegion': this.#options.region,
      'aws:ResourceAccount': this.accountId,
      // The emulator's endpoint has no TLS, but SDKs always use TLS with AWS.
      'aws:SecureTransport': 'true',
      'aws:userid': `${role.roleId}:${caller.session}`,
      ...Object.fromEntries(Object.entries(role.tags).map(([key, value]) => [`aws:PrincipalTag/${key}`, value])),
      ...caller.context,
    };
    const policies = this.policiesOf(roleArn);
    const principal: PolicyPrincipal = { kind: 'AWS', id: roleArn, accountId: this.accountId };
    for (const bare of permissions) {
      const permission = { ...bare, context: { ...common, ...bare.context } };
      const limit = this.limitOf(roleArn, permission);
      if (limit !== null)
        return { ...this.#deny(roleArn, permission, limit.decision, limit.explicit), because: limit.because };
      const ofResource = this.resourcePolicies(permission.resource);
      // The caller's own policies cannot replace the trust policy of a role.
      const needsTrust = permission.action === 'sts:AssumeRole' && ofResource.length > 0;
      const trust = needsTrust ? evaluate(permission, [], ofResource, principal) : null;
      const decision =
        keyPolicy !== undefined
          ? evaluateWithKey(permission, policies, keyPolicy, principal)
          : trust?.allowed === false
            ? trust
            : evaluate(permission, policies, ofResource, principal);
      if (decision.allowed) this.permissionLog.allowed(roleArn, permission, decision.by);
      else return this.#deny(roleArn, permission, decision);
    }
    return null;
  }

  /** Returns why the organization or the role's permissions boundary forbids a permission, or null if neither does. */
  limitOf(roleArn: string, permission: Permission): Limit | null {
    const principal: PolicyPrincipal = { kind: 'AWS', id: roleArn, accountId: this.accountId };
    const ofOrganization = evaluate(permission, this.#options.serviceControlPolicies?.() ?? [], [], principal);
    const [denial] = ofOrganization.allowed ? [] : ofOrganization.by;
    if (denial !== undefined) {
      const explicit = `The service control policy ${denial.policy}`;
      return { decision: ofOrganization, explicit, because: 'with an explicit deny in a service control policy' };
    }
    const boundary = this.boundaryOf(roleArn);
    if (boundary === null) return null;
    const decision = evaluate(permission, [boundary], [], principal);
    if (decision.allowed) return null;
    const because =
      decision.by.length > 0
        ? 'with an explicit deny in a permissions boundary'
        : `because no permissions boundary allows the ${permission.action} action`;
    return { decision, explicit: `The permissions boundary ${boundary.name}`, because };
  }

  /** Checks whether a resource policy allows the action of an AWS service. Reports a denial. */
  isServiceAllowed(service: string, permission: Permission): boolean {
    const principal: PolicyPrincipal = { kind: 'Service', id: service, accountId: this.accountId };
    const withAccount = {
      ...permission,
      context: { 'aws:SourceAccount': this.accountId, 'aws:SecureTransport': 'true', ...permission.context },
    };
    const decision = evaluate(withAccount, [], this.resourcePolicies(permission.resource), principal);
    if (!decision.allowed) this.#deny(service, withAccount, decision);
    return decision.allowed;
  }

  #deny(who: string, permission: Permission, decision: Decision, limit?: string): Denial {
    const by = decision.by[0];
    const explicit =
      limit ?? (by === undefined ? null : (by.statement.sid ?? `statement ${by.index + 1} of ${by.policy}`));
    const { denial, isNew } = this.permissionLog.denied(who, permission, explicit, decision.nearMisses);
    if (isNew) this.#options.onDenied(denial);
    return denial;
  }
}

/** The policy of a key must allow each use. If it only names the account, the caller's own policies must allow it too. */
function evaluateWithKey(
  permission: Permission,
  own: readonly Policy[],
  key: Policy,
  principal: PolicyPrincipal,
): Decision {
  const ofKey = evaluate(permission, [], [key], principal);
  return ofKey.allowed ? evaluate(permission, own, [key], { ...principal, accountId: null }) : ofKey;
}

/** Returns the error that AWS sends for a missing permission, in the format of the service. */
export function denialError(service: string, caller: RoleCaller, accountId: string, denial: Denial): AwsError {
  const role = caller.roleArn.split('/').at(-1) ?? 'role';
  const who = `arn:aws:sts::${accountId}:assumed-role/${role}/${caller.session}`;
  const { because = `because no identity-based policy allows the ${denial.action} action` } = denial;
  const text = `User: ${who} is not authorized to perform: ${denial.action} on resource: ${denial.resource} ${because}`;
  switch (service) {
    case 'ec2':
      return new AwsError('UnauthorizedOperation', `You are not authorized to perform this operation. ${text}`, 403);
    case 's3':
      return new AwsError('AccessDenied', text, 403);
    case 'cloudformation':
    case 'elasticloadbalancing':
    case 'monitoring':
    case 'sts':
      return new AwsError('AccessDenied', text, 403);
    default:
      return new AwsError('AccessDeniedException', text, 400);
  }
}
