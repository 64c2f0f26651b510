/** Builds the permissions that calls need. */
import type { Ec2Model } from '../../ec2/model/types.ts';
import type { ElbModel } from '../../elbv2/model.ts';
import type { Permission } from '../evaluate.ts';
import type { Iam } from '../iam.ts';

/** The resources of a run, for permissions that name them. */
export interface PermissionHost {
  readonly iam: Iam;
  readonly model: Ec2Model;
  readonly elb: Pick<ElbModel, 'groups' | 'balancers' | 'listeners'>;
  hasObject(bucket: string, key: string): boolean;
  /** Returns the ARN of a secret from its name, ARN, or ARN without suffix; null when it does not exist. */
  secretArn(id: string): string | null;
  /** Returns the ARN of a stack from its name or ARN; null when it does not exist. */
  stackArn(nameOrId: string): string | null;
}

export type Context = Permission['context'];
type Tags = Readonly<Record<string, string>>;

export const needs = (action: string, resource = '*', context: Context = {}): Permission => ({
  action,
  resource,
  context,
});

/** Condition keys for the tags of a resource, such as `aws:ResourceTag/Name`. */
export const resourceTags = (tags: Tags, ...keys: readonly string[]): Context =>
  Object.fromEntries(
    ['aws:ResourceTag', ...keys].flatMap((key) =>
      Object.entries(tags).map(([name, value]) => [`${key}/${name}`, value]),
    ),
  );

/** Condition keys for the tags in a request. */
export function requestTags(tags: Tags): Context {
  const names = Object.keys(tags);
  if (names.length === 0) return {};
  const entries = Object.entries(tags).map(([name, value]) => [`aws:RequestTag/${name}`, value]);
  return { ...Object.fromEntries(entries), 'aws:TagKeys': names };
}
