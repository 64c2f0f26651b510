/**
 * Checks that CloudFormation can apply a change of the app to deployed load balancers, and revert it. During an update,
 * old and new resources exist together.
 */
import { aws_certificatemanager as acm, aws_elasticloadbalancingv2 as elbv2 } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { LoadBalancing, SynktiCluster, Workload } from '../../lib/index.ts';
import { newStack } from './synth.ts';

interface Settings {
  readonly port?: number;
  readonly internetFacing?: boolean;
  readonly hasCertificate?: boolean;
  /** Names of the other workloads, in the order of their rules. */
  readonly others?: readonly string[];
}

interface Resource {
  readonly Type: string;
  // biome-ignore lint/suspicious/noExplicitAny: The properties depend on the type.
  readonly Properties: Readonly<Record<string, any>>;
}
type Resources = Readonly<Record<string, Resource>>;

/** Returns the load balancers of a cluster, and the rules that let them reach the nodes. */
function synthBalancers(settings: Settings): Resources {
  const { port = 80, internetFacing = false, hasCertificate = false, others = ['api', 'shop'] } = settings;
  const { stack, vpc } = newStack();
  const certificate = acm.Certificate.fromCertificateArn(stack, 'Certificate', 'arn:aws:acm:eu-west-1:1:certificate/a');
  const cluster = new SynktiCluster(stack, 'Web', {
    vpc,
    workload: Workload.container({ image: 'x', port, healthCheck: { path: '/' } }),
    loadBalancing: LoadBalancing.ownBalancer({ internetFacing, certificates: hasCertificate ? [certificate] : [] }),
  });
  const { listener } = cluster;
  if (listener === undefined) throw new Error('The cluster has no listener.');
  others.forEach((name, index) => {
    const conditions = [elbv2.ListenerCondition.pathPatterns([`/${name}/*`])];
    const workload = Workload.container({ name, image: 'x', port: 9000, healthCheck: { path: '/' } });
    cluster.addWorkload(workload, LoadBalancing.listener(listener, { priority: index + 1, conditions }));
  });
  const resources = Object.entries<Resource>(Template.fromStack(stack).toJSON().Resources);
  return Object.fromEntries(
    resources.filter(([, { Type }]) => /ElasticLoadBalancingV2|SecurityGroup(In|E)gress/.test(Type)),
  );
}

/** CloudFormation replaces a resource when such a property changes. */
const CREATE_ONLY: Readonly<Record<string, readonly string[]>> = {
  LoadBalancer: ['Scheme'],
  TargetGroup: ['Port', 'Protocol', 'TargetType', 'VpcId'],
  Listener: ['LoadBalancerArn'],
  ListenerRule: ['ListenerArn'],
};

/** Lists what can have only one owner: ports, priorities, and target groups. */
function claimsOf(resources: Resources): [claim: string, owner: string][] {
  const identify = (id: string): string => {
    const { Type, Properties } = resources[id] ?? { Type: '', Properties: {} };
    const fixed = (CREATE_ONLY[Type.split('::')[2] ?? ''] ?? []).map((name) => Properties[name]);
    return [id, ...fixed.map((value) => (value?.Ref === undefined ? value : identify(value.Ref)))].join(' ');
  };
  return Object.entries(resources).flatMap(([id, { Properties }]) => {
    const { LoadBalancerArn, ListenerArn, Port, Priority, DefaultActions, Actions } = Properties;
    const listener = ListenerArn?.Ref ?? id;
    const balancer = LoadBalancerArn ?? resources[listener]?.Properties.LoadBalancerArn;
    if (balancer === undefined) return [];
    const owner = identify(balancer.Ref);
    const groups: { readonly TargetGroupArn?: { readonly Ref: string } }[] = DefaultActions ?? Actions;
    return [
      Priority === undefined
        ? [`port ${Port} of ${owner}`, identify(id)]
        : [`priority ${Priority} of ${identify(listener)}`, identify(id)],
      ...groups.flatMap(({ TargetGroupArn: group }): [string, string][] =>
        group === undefined ? [] : [[`target group ${identify(group.Ref)}`, owner]],
      ),
    ];
  });
}

const deployed = synthBalancers({});

it.each<[string, Settings]>([
  ['internetFacing', { internetFacing: true }],
  ['the certificates', { hasCertificate: true }],
  ['the name of a workload', { others: ['api-v2', 'shop'] }],
  ['the priorities of workloads', { others: ['shop', 'api'] }],
])('can change %s', (_what, settings) => {
  const owners = new Map<string, string>();
  for (const [claim, owner] of [...claimsOf(deployed), ...claimsOf(synthBalancers(settings))]) {
    expect(owner, claim).toBe(owners.get(claim) ?? owner);
    owners.set(claim, owner);
  }
  expect(owners.size).toBeGreaterThanOrEqual(6);
});

it('keeps the target group and its access to the nodes when the port of the workload changes', () => {
  expect(synthBalancers({ port: 8080 })).toEqual(deployed);
});
