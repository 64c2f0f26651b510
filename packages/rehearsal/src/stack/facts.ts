/** The data of a stack that its checks and its report use. */

import type { DeniedCall, StackChange } from '@synkti/client/checks';
import type { Denial, Iam, Note, PermissionRecord } from '@synkti/emulator';
import type { DeployedApp } from '../scenario/plan.ts';
import type { Difference } from './difference.ts';
import type { Reach } from './security-groups.ts';
import type { Rollout } from './upgrade.ts';

export type StackNote = Note & Difference;

export function noteText({ logicalId, text, parameter }: StackNote): string {
  const hint = parameter === undefined ? '' : ` To set it, use --ssm ${parameter}=VALUE.`;
  return `${logicalId === null ? '' : `${logicalId}: `}${text}${hint}`;
}

/** Data that a rehearsal of a stack adds to the timeline. */
export interface StackFacts {
  readonly name: string;
  readonly resources: number;
  /** Resources that stubs replaced. The reason is empty if the emulator lacks the type. */
  readonly stubs: readonly { readonly logicalId: string; readonly type: string; readonly reason: string }[];
  /** Images that stubs replaced. */
  readonly imagesNotRun: readonly string[];
  /** What the rehearsal cannot test in this stack, in sentences. */
  readonly untested?: readonly string[];
  /** How many Spot nodes the other zones may hold together, if the capacity of some is still limited at the end. */
  readonly spotPlaces?: number;
  /** Differences from AWS. */
  readonly notes: readonly StackNote[];
  /** Permissions that were used, without duplicates. */
  readonly asked: number;
  readonly denials: readonly DenialFact[];
  readonly roles: readonly RoleFact[];
  /** What the security groups of the last deployment allow. */
  readonly reach?: Reach;
  readonly changes: readonly ChangeFact[];
  /** True if EventBridge loses events on purpose. */
  readonly eventsLost: boolean;
  /** Longest time between a notice and the replacement by a function. */
  readonly fallbackMs: number;
  /** Resources that remain after the deletion. Null: the stack was not deleted. */
  readonly left: readonly string[] | null;
  /** Resources that the template retains. */
  readonly kept: readonly string[];
  readonly deletedMs: number | null;
}

interface DenialFact extends DeniedCall {
  /** Present if a deployment granted the permission, and its rollback took it away again. */
  readonly isRolledBack?: true;
}

interface RoleFact {
  readonly role: string;
  readonly used: readonly { readonly action: string; readonly count: number }[];
  readonly unused: readonly string[];
}

/** A change of the stack during the run. */
export interface ChangeFact {
  readonly what: StackChange;
  readonly atMs: number;
  /** Time when CloudFormation completed it. Null: it failed. */
  readonly endedMs: number | null;
  /** Desired number of nodes after the change. */
  readonly desired: number;
  readonly templateVersion: number;
  readonly problem: string | null;
  /** What its rollback has left behind, if that has failed too. */
  readonly leftovers?: string;
  /** The version of the app that it deployed, with `--upgrade-from`. */
  readonly app?: DeployedApp;
  /** How the nodes followed. Absent: the change has no `app`, or it failed. */
  readonly rollout?: Rollout;
}

const callKey = (roleArn: string, { action, resource }: Pick<Denial, 'action' | 'resource'>): string =>
  [roleArn, action, resource].join('\n');

/** Returns the calls that were made for the first time at or after an index of the log, and were allowed that time. */
export function newlyAllowedCalls(records: readonly PermissionRecord[], fromIndex: number): string[] {
  const isNewlyAllowed = new Map<string, boolean>();
  for (const [index, { roleArn, permission, allowed }] of records.entries()) {
    const key = callKey(roleArn, permission);
    if (!isNewlyAllowed.has(key)) isNewlyAllowed.set(key, allowed && index >= fromIndex);
  }
  return [...isNewlyAllowed].flatMap(([key, isNew]) => (isNew ? [key] : []));
}

/**
 * Reads the log of the emulated IAM.
 *
 * @param names logical IDs by physical IDs
 * @param rolledBackCalls the result of {@link newlyAllowedCalls} for the deployments that failed
 */
export function permissionFacts(
  iam: Iam,
  names: ReadonlyMap<string, string>,
  rolledBackCalls: readonly string[],
): Pick<StackFacts, 'asked' | 'denials' | 'roles'> {
  const { permissionLog } = iam;
  return {
    asked: permissionLog.records().length,
    denials: permissionLog.denials().map((denial) => ({
      ...denialFact(denial, names),
      ...(rolledBackCalls.includes(callKey(denial.roleArn, denial)) && { isRolledBack: true as const }),
    })),
    roles: permissionLog.report(iam).map(({ roleName, permissions }) => {
      const counts = new Map<string, number>();
      for (const { action, count } of permissions) {
        counts.set(action, (counts.get(action) ?? 0) + count);
      }
      const actions = [...counts].sort(([a], [b]) => (a < b ? -1 : 1));
      return {
        role: names.get(roleName) ?? roleName,
        used: actions.flatMap(([action, count]) => (count > 0 ? [{ action, count }] : [])),
        unused: actions.flatMap(([action, count]) => (count > 0 ? [] : [action])),
      };
    }),
  };
}

export function denialFact(denial: Denial, names: ReadonlyMap<string, string> = new Map()): DeniedCall {
  const { roleArn, action, resource, needed, why, count } = denial;
  const name = roleArn.split('/').at(-1) ?? roleArn;
  return { role: names.get(name) ?? name, action, resource, needed: JSON.stringify(needed), why, count };
}

/** Describes a denied call in one line. */
export const denialText = ({ role, action, resource, needed, why }: DeniedCall): string =>
  `${role} has no permission for ${action} on ${resource}. ${why} Missing: ${needed}`;
