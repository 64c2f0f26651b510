import type { IamDirectory } from './directory.ts';
import { type Found, matchesAction, type NearMiss, type Permission } from './evaluate.ts';

/** A call that the policies do not allow. */
export interface Denial {
  readonly roleArn: string;
  readonly action: string;
  readonly resource: string;
  /** A policy statement that would allow the call. */
  readonly needed: object;
  /** The reason, in one sentence. */
  readonly why: string;
  readonly count: number;
  /** These are AWS's words for the cause, if it is a permissions boundary or a service control policy. */
  readonly because?: string;
}

/** How often a role used each action pattern in the statements of its policies. */
interface RoleUse {
  readonly roleName: string;
  readonly permissions: readonly { readonly sid: string | null; readonly action: string; readonly count: number }[];
}

/** A requested permission and its result. */
export interface PermissionRecord {
  readonly roleArn: string;
  readonly permission: Permission;
  readonly allowed: boolean;
}

const MAX_USES = 20_000;
const MAX_DENIALS = 1_000;
const MAX_RECORDS = 20_000;

/**
 * Records requested permissions, their callers, and the statements that allowed them. Its size is limited; further ones
 * are not counted.
 */
export class PermissionLog {
  readonly #uses = new Map<string, number>();
  readonly #denials = new Map<string, Denial>();
  readonly #deniedMs = new Map<string, readonly [first: number, last: number]>();
  readonly #records = new Map<string, PermissionRecord>();

  allowed(roleArn: string, permission: Permission, by: readonly Found[]): void {
    for (const found of by) {
      const key = useKey(roleArn, found, permission.action);
      if (this.#uses.has(key) || this.#uses.size < MAX_USES) this.#uses.set(key, (this.#uses.get(key) ?? 0) + 1);
    }
    this.#remember(roleArn, permission, true);
  }

  /** `isNew` is true for the first denial of this permission to this role for this reason. */
  denied(
    roleArn: string,
    permission: Permission,
    explicit: string | null,
    nearMisses: readonly NearMiss[],
  ): { readonly denial: Denial; readonly isNew: boolean } {
    const reason = why(explicit, nearMisses);
    const key = [roleArn, permission.action, permission.resource, reason].join('\n');
    const known = this.#denials.get(key);
    this.#remember(roleArn, permission, false);
    if (known !== undefined || this.#denials.size < MAX_DENIALS) {
      this.#deniedMs.set(key, [this.#deniedMs.get(key)?.[0] ?? Date.now(), Date.now()]);
    }
    if (known !== undefined) {
      const again = { ...known, count: known.count + 1 };
      this.#denials.set(key, again);
      return { denial: again, isNew: false };
    }
    const denial: Denial = {
      roleArn,
      action: permission.action,
      resource: permission.resource,
      needed: { Effect: 'Allow', Action: permission.action, Resource: permission.resource },
      why: reason,
      count: 1,
    };
    if (this.#denials.size < MAX_DENIALS) this.#denials.set(key, denial);
    return { denial, isNew: true };
  }

  denials(): Denial[] {
    return [...this.#denials.values()];
  }

  /** Returns the first and the last occurrence of each denial. */
  history(): { readonly denial: Denial; readonly atMs: number }[] {
    return [...this.#denials].flatMap(([key, denial]) =>
      [...new Set(this.#deniedMs.get(key))].map((atMs) => ({ denial, atMs })),
    );
  }

  /** Returns each distinct requested permission once. */
  records(): PermissionRecord[] {
    return [...this.#records.values()];
  }

  /** Lists for each role, including deleted ones, how often each permission was used. */
  report(directory: IamDirectory): RoleUse[] {
    return directory.past().map(({ role, policies }) => ({
      roleName: role.name,
      permissions: policies.flatMap(({ name, statements }) =>
        statements.flatMap((statement, index) =>
          statement.effect === 'Deny' ? [] : this.#permissions(role.arn, { policy: name, index, statement }),
        ),
      ),
    }));
  }

  #permissions(roleArn: string, found: Found): RoleUse['permissions'] {
    const prefix = useKey(roleArn, found, '');
    const used = [...this.#uses].filter(([key]) => key.startsWith(prefix));
    return found.statement.actions.map((pattern) => ({
      sid: found.statement.sid,
      action: pattern,
      count: used.reduce((sum, [key, n]) => sum + (matchesAction(pattern, key.slice(prefix.length)) ? n : 0), 0),
    }));
  }

  #remember(roleArn: string, permission: Permission, allowed: boolean): void {
    const key = JSON.stringify([roleArn, permission.action, permission.resource, allowed, permission.context]);
    if (this.#records.size < MAX_RECORDS) this.#records.set(key, { roleArn, permission, allowed });
  }
}

/** A statement is identified by its Sid, or else by its position, so that it survives a change of the policy. */
const useKey = (roleArn: string, { policy, index, statement }: Found, action: string): string =>
  `${roleArn}\n${policy}\n${statement.sid ?? index}\n${action}`;

function why(explicit: string | null, nearMisses: readonly NearMiss[]): string {
  if (explicit !== null) return `${explicit} denies it.`;
  const near = nearMisses[0];
  if (near === undefined) return 'No statement allows it.';
  const failed = near.failed.map(({ operator, key, wanted }) => `${operator} ${key} ${wanted.join(' or ')}`);
  const name = near.statement.sid ?? `statement ${near.index + 1} of ${near.policy}`;
  return `${name} would allow it, but this condition does not match: ${failed.join('; ')}.`;
}
