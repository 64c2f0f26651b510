import { join } from 'node:path';
import { App, type AppProps, Aspects, aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { SynktiCluster, type SynktiClusterProps, Workload } from '../../lib/index.ts';

/** Disables parts of CDK that take most of the time and that tests do not need. Stubs replace the built bundles. */
export const QUICK = {
  analyticsReporting: false,
  builtinCloudFormationValidation: false,
  stackTraces: false,
  treeMetadata: false,
  context: {
    'aws:cdk:disable-asset-staging': true,
    'aws:cdk:disable-creation-stack-traces': true,
    'synkti:bundles': join(import.meta.dirname, 'bundles'),
  },
} satisfies AppProps;

export const newApp = (props: AppProps = {}): App =>
  new App({ ...QUICK, ...props, context: { ...QUICK.context, ...props.context } });

/** The subnets of the nodes. */
export const SUBNETS = ['subnet-0123456789abcdef0', 'subnet-5', 'subnet-6'];

/** Creates a stack with a VPC that exists, because the resources of a new one would take a quarter of the time of each test. */
export function newStack(app: App = newApp(), id = 'Test'): { readonly stack: Stack; readonly vpc: ec2.IVpc } {
  const stack = new Stack(app, id, { env: { region: 'eu-west-1' } });
  const vpc = ec2.Vpc.fromVpcAttributes(stack, 'Vpc', {
    vpcId: 'vpc-1',
    vpcCidrBlock: '10.0.0.0/16',
    availabilityZones: ['eu-west-1a', 'eu-west-1b', 'eu-west-1c'],
    publicSubnetIds: ['subnet-1', 'subnet-2', 'subnet-3'],
    privateSubnetIds: SUBNETS,
    publicSubnetRouteTableIds: ['rtb-1', 'rtb-2', 'rtb-3'],
    privateSubnetRouteTableIds: ['rtb-4', 'rtb-5', 'rtb-6'],
  });
  return { stack, vpc };
}

export const WEB = Workload.container({
  image: 'public.ecr.aws/nginx/nginx:1.29',
  port: 8080,
  healthCheck: { path: '/health' },
});

interface Synth {
  readonly cluster: SynktiCluster;
  readonly stack: Stack;
  readonly template: Template;
}

/** Runs with short stack traces, because CDK takes one for each finding that the cluster acknowledges. */
export function quickly<T>(run: () => T): T {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 1;
  try {
    return run();
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** The cluster without further properties, which many tests read. */
let plain: Synth | undefined;

/** Creates a cluster in a stack with a VPC of three zones. */
export function synth(props?: Partial<SynktiClusterProps>): Synth {
  if (props === undefined) {
    plain ??= synth({});
    return plain;
  }
  const { stack, vpc } = newStack();
  const cluster = quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB, clusterName: 'web', ...props }));
  let template: Template | undefined;
  return {
    cluster,
    stack,
    get template() {
      template ??= Template.fromStack(stack);
      return template;
    },
  };
}

/** Returns the errors and warnings of the construct, which fail `cdk synth --strict`. */
export const complaints = (stack: Stack): readonly string[] =>
  messages(stack).filter((message) => !message.startsWith('info: '));

/** Returns all messages of the construct as text. Runs only the aspects, because a synthesis takes much longer. */
export function messages(stack: Stack): readonly string[] {
  const constructs = App.of(stack)?.node.findAll() ?? [];
  for (const scope of constructs) {
    for (const aspect of Aspects.of(scope).all) for (const construct of scope.node.findAll()) aspect.visit(construct);
  }
  return stack.node
    .findAll()
    .flatMap(({ node }) => node.metadata)
    .filter(({ type }) => /^aws:cdk:(error|warning|info)$/.test(type))
    .map(({ type, data }) => `${type.replace('aws:cdk:', '')}: ${data}`);
}
