import { trim } from '../trim.ts';
import { type Policy, PolicyError, parsePolicy } from './document.ts';
import { AWS_MANAGED, awsManagedName } from './managed.ts';

export interface Role {
  readonly name: string;
  readonly arn: string;
  /** `AROA...`, the first part of `aws:userid`. */
  readonly roleId: string;
  readonly tags: Readonly<Record<string, string>>;
}

interface RoleRecord {
  readonly role: Role;
  readonly inline: Map<string, Policy>;
  readonly attached: Set<string>;
  /** The ARN of its permissions boundary. */
  boundary: string | null;
  /** All policies that it ever had, in their latest version. */
  readonly past: Map<string, Policy>;
}

/** A role with all policies that it ever had, in their latest version. */
export interface PastRole {
  readonly role: Role;
  readonly policies: readonly Policy[];
}

const MAX_THINGS = 5_000;

/** Roles, policies, and instance profiles. A role that does not exist here has all permissions. */
export class IamDirectory {
  readonly accountId: string;
  /** The ARNs of roles whose policies are unknown. They can be assumed, and then have all permissions. */
  readonly outsideRoles = new Set<string>();
  readonly #roles = new Map<string, RoleRecord>();
  readonly #managed = new Map<string, Policy>();
  readonly #profiles = new Map<string, string>();
  /** By role ARN, including deleted roles, so that reports cover deleted stacks. */
  readonly #past = new Map<string, RoleRecord>();
  readonly #resourcePolicies = new Map<string, Map<string, Policy>>();
  readonly #resourceTags = new Map<string, Readonly<Record<string, string>>>();

  constructor(accountId: string) {
    this.accountId = accountId;
  }

  /** Creates a role. From now on, its calls need a policy that allows them. */
  createRole(name: string, options: { readonly path?: string; readonly tags?: Role['tags'] } = {}): Role {
    const known = this.#roles.get(name);
    if (known !== undefined) return known.role;
    if (this.#roles.size >= MAX_THINGS) throw new PolicyError(`More than ${MAX_THINGS} roles`);
    const role: Role = {
      name,
      arn: `arn:aws:iam::${this.accountId}:role${options.path ?? '/'}${name}`,
      roleId: `AROA${String(this.#roles.size + 1).padStart(17, '0')}`,
      tags: options.tags ?? {},
    };
    const record: RoleRecord = { role, inline: new Map(), attached: new Set(), boundary: null, past: new Map() };
    this.#roles.set(name, record);
    this.#past.set(role.arn, record);
    trim(this.#past, MAX_THINGS);
    return role;
  }

  /** Deletes a role. Its name can be used again, and its calls are no longer denied. */
  deleteRole(name: string): void {
    this.#roles.delete(name);
  }

  /** Sets or removes a permissions boundary. Returns false if it has no effect, because the policy is unknown. */
  setBoundary(roleName: string, policyArn: string | null): boolean {
    // The emulator's copies of AWS's policies lack actions that the real ones allow.
    const isKnown = policyArn !== null && awsManagedName(policyArn) === null && this.#managed.has(policyArn);
    this.#record(roleName).boundary = isKnown ? policyArn : null;
    return isKnown || policyArn === null;
  }

  boundaryOf(roleArn: string): Policy | null {
    const arn = this.#roles.get(this.role(roleArn)?.name ?? '')?.boundary;
    return this.#managed.get(arn ?? '') ?? null;
  }

  /** Creates or replaces an inline policy. @throws PolicyError */
  putRolePolicy(roleName: string, policyName: string, document: unknown): void {
    const parsed = parsePolicy(policyName, document);
    const { inline, past } = this.#record(roleName);
    inline.set(policyName, parsed);
    past.set(policyName, parsed);
  }

  deleteRolePolicy(roleName: string, policyName: string): void {
    this.#roles.get(roleName)?.inline.delete(policyName);
  }

  /** Creates or replaces a customer managed policy. @throws PolicyError */
  putManagedPolicy(arn: string, document: unknown): void {
    const parsed = parsePolicy(lastName(arn), document);
    this.#managed.set(arn, parsed);
    for (const { attached, past } of this.#roles.values()) if (attached.has(arn)) past.set(parsed.name, parsed);
  }

  hasManagedPolicy(arn: string): boolean {
    return this.#managed.has(arn) || Object.hasOwn(AWS_MANAGED, awsManagedName(arn) ?? '');
  }

  deleteManagedPolicy(arn: string): void {
    this.#managed.delete(arn);
    for (const { attached } of this.#roles.values()) attached.delete(arn);
  }

  /** @throws PolicyError for an unknown policy. Most AWS managed policies are unknown. */
  attachRolePolicy(roleName: string, policyArn: string): void {
    const name = awsManagedName(policyArn);
    if (name !== null && !this.#managed.has(policyArn)) {
      const document = AWS_MANAGED[name];
      if (document === undefined) {
        throw new PolicyError(
          `The emulator lacks the AWS managed policy ${name} of role ${roleName}. Add an inline policy to the role, or detach the managed one`,
        );
      }
      this.#managed.set(policyArn, parsePolicy(lastName(policyArn), document));
    }
    const managed = this.#managed.get(policyArn);
    if (managed === undefined) throw new PolicyError(`The policy ${policyArn} does not exist`);
    const { attached, past } = this.#record(roleName);
    attached.add(policyArn);
    past.set(managed.name, managed);
  }

  detachRolePolicy(roleName: string, policyArn: string): void {
    this.#roles.get(roleName)?.attached.delete(policyArn);
  }

  /** Returns the ARN of the profile. */
  createInstanceProfile(name: string, roleName: string, path = '/'): string {
    this.#profiles.set(name, roleName);
    return `arn:aws:iam::${this.accountId}:instance-profile${path}${name}`;
  }

  deleteInstanceProfile(name: string): void {
    this.#profiles.delete(name);
  }

  /**
   * Returns the role of an instance profile, by the profile's name or ARN. An unknown profile has a role with the same
   * name.
   */
  roleOfProfile(nameOrArn: string): { readonly name: string; readonly arn: string } {
    const profile = nameOrArn.split('/').at(-1) ?? nameOrArn;
    const name = this.#profiles.get(profile) ?? profile;
    return this.#roles.get(name)?.role ?? { name, arn: `arn:aws:iam::${this.accountId}:role/${name}` };
  }

  /**
   * Sets the resource policy of a queue, function, bucket, or secret, by its ARN. Null deletes it. A function can have
   * several. @throws PolicyError
   */
  putResourcePolicy(arn: string, document: unknown, part = ''): void {
    const policies = this.#resourcePolicies.get(arn) ?? new Map<string, Policy>();
    if (document === null) policies.delete(part);
    else policies.set(part, { ...parsePolicy(arn.split(':').slice(5).join(':'), document), name: arn });
    this.#resourcePolicies.set(arn, policies);
  }

  /** Returns the policies of a resource. Objects use the policy of their bucket. */
  resourcePolicies(arn: string): readonly Policy[] {
    const owner = arn.startsWith('arn:aws:s3:::') ? (arn.split('/')[0] ?? arn) : arn;
    return [...(this.#resourcePolicies.get(owner)?.values() ?? [])];
  }

  /** Sets tags for `aws:ResourceTag`, for resources whose service does not store tags in the emulator. */
  tagResource(arn: string, tags: Readonly<Record<string, string>> | null): void {
    if (tags === null) this.#resourceTags.delete(arn);
    else this.#resourceTags.set(arn, tags);
  }

  tagsOf(arn: string): Readonly<Record<string, string>> {
    return this.#resourceTags.get(arn) ?? {};
  }

  role(arn: string): Role | null {
    const record = this.#roles.get(arn.split('/').at(-1) ?? arn);
    return record?.role.arn === arn ? record.role : null;
  }

  roles(): Role[] {
    return [...this.#roles.values()].map(({ role }) => role);
  }

  /** Returns the role's policies in a stable order. */
  policiesOf(roleArn: string): readonly Policy[] {
    const role = this.role(roleArn);
    const record = role === null ? undefined : this.#roles.get(role.name);
    if (record === undefined) return [];
    const managed = [...record.attached].flatMap((arn) => this.#managed.get(arn) ?? []);
    return [...record.inline.values(), ...managed].sort(byName);
  }

  /** Returns all roles, including deleted ones, in order of creation. */
  past(): PastRole[] {
    return [...this.#past.values()].map(({ role, past }) => ({ role, policies: [...past.values()].sort(byName) }));
  }

  #record(name: string): RoleRecord {
    const record = this.#roles.get(name);
    if (record === undefined) throw new PolicyError(`The role ${name} does not exist`);
    return record;
  }
}

const lastName = (arn: string): string => arn.split('/').at(-1) ?? arn;

const byName = (a: Policy, b: Policy): number => (a.name < b.name ? -1 : a.name > b.name ? 1 : 0);
