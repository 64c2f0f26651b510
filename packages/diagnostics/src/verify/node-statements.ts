/**
 * The statements with which the construct allows nodes to launch (lib/node/launch-permissions.ts). This file repeats
 * them, because jsii compiles lib/ alone. A test compares both.
 */

export type Json = string | number | boolean | readonly Json[] | { readonly [name: string]: Json };

type Statement = { readonly [key: string]: Json };

/** A statement that allows actions. */
export const statement = (Action: string | readonly string[], Resource: Json, Condition?: Json): Statement => ({
  Effect: 'Allow',
  Action,
  Resource,
  ...(Condition === undefined ? {} : { Condition }),
});

/** The same with a name. */
export const allow = (Sid: string, ...parts: Parameters<typeof statement>): Statement => ({
  Sid,
  ...statement(...parts),
});

export interface LaunchScope {
  /** The ARN of all resources of a kind. */
  readonly all: (kind: string) => Json;
  readonly template: Json;
  readonly subnets: readonly Json[];
  readonly securityGroup: Json;
  readonly image: Json;
  readonly nodeRole: Json;
  readonly cluster: Json;
  readonly clusterUid: Json;
  readonly instanceTypes: readonly string[];
}

export function nodeStatements(scope: LaunchScope): readonly Statement[] {
  const { all, template, subnets, securityGroup, image } = scope;
  const tags = {
    'aws:RequestTag/synkti:cluster': scope.cluster,
    'aws:RequestTag/synkti:cluster-uid': scope.clusterUid,
  };
  const places = [template, ...subnets, all('volume')];
  return [
    allow('CreateFleet', 'ec2:CreateFleet', [all('fleet'), all('instance')], { StringEquals: tags }),
    allow('UseForFleet', 'ec2:CreateFleet', [...places, all('network-interface'), securityGroup, image]),
    allow('LaunchInstance', 'ec2:RunInstances', all('instance'), {
      StringEquals: { ...tags, 'ec2:InstanceType': scope.instanceTypes },
    }),
    allow('LaunchInterface', 'ec2:RunInstances', all('network-interface'), { StringEquals: tags }),
    allow('UseFromTemplate', 'ec2:RunInstances', [securityGroup, image], {
      ArnEquals: { 'ec2:LaunchTemplate': template },
      Bool: { 'ec2:IsLaunchTemplateResource': 'true' },
    }),
    allow('UseForLaunch', 'ec2:RunInstances', [...places, all('spot-instances-request')]),
    allow('TagAtLaunch', 'ec2:CreateTags', ['fleet', 'instance', 'volume', 'network-interface'].map(all), {
      StringEquals: { 'ec2:CreateAction': ['CreateFleet', 'RunInstances'] },
    }),
    allow('PassNodeRole', 'iam:PassRole', scope.nodeRole, {
      StringEquals: { 'iam:PassedToService': ['ec2.amazonaws.com', 'ec2.amazonaws.com.cn'] },
    }),
  ];
}
