/** Evaluates the policies of a synthesized cluster with an IAM evaluator. */
import { runSimulation } from '@cloud-copilot/iam-simulate';
import type { Template } from 'aws-cdk-lib/assertions';
import { fill } from './resolve.ts';
import { synth } from './synth.ts';

export type Context = Readonly<Record<string, string | string[]>>;

/**
 * A permission as in the request of AWS. `$ROLE`, `$TARGETS`, and `$AGENT` are the resources in the statements for the
 * node's role, the target group, and the agent's bundle.
 */
export type Call = readonly [what: string, action: string, resource: string, context?: Context];

export const ACCOUNT = '111122223333';
export const EPOCH = '0a1b2c3d';
export const BUCKET = 'arn:aws:s3:::test-bucket';
export const ec2 = (resource: string): string => `arn:aws:ec2:eu-west-1:${ACCOUNT}:${resource}`;

/** A request that sets the cluster's tags. */
export const launchTags = (cluster: string, clusterUid = EPOCH): Context => ({
  'aws:RequestTag/synkti:cluster': cluster,
  'aws:RequestTag/synkti:cluster-uid': clusterUid,
  'aws:TagKeys': ['synkti:cluster', 'synkti:cluster-uid', 'synkti:slot', 'synkti:template'],
});

const LAUNCHED = ['fleet/*', 'instance/*', 'volume/*', 'network-interface/*'];
const TEMPLATE = 'launch-template/lt-0123456789abcdef0';
const USED = [TEMPLATE, 'subnet/subnet-0123456789abcdef0'];
const TYPE: Context = { 'ec2:InstanceType': 'm5.large' };
const IMAGE = 'arn:aws:ec2:eu-west-1::image/ami-0123456789abcdef0';

/** Condition keys of a launch from a template. `own`: the request sets the resource instead of the template. */
export const fromTemplate = (template = TEMPLATE, own = false): Context => ({
  'ec2:LaunchTemplate': ec2(template),
  'ec2:IsLaunchTemplateResource': String(!own),
});

const APP_TAG: Context = { 'aws:RequestTag/team': 'search', 'aws:TagKeys': ['team'] };

/** IAM requests of one CreateFleet call. */
export const launchCalls = (): readonly Call[] => [
  ['create a fleet', 'ec2:CreateFleet', ec2('fleet/*'), launchTags('web')],
  ['use the template', 'ec2:CreateFleet', ec2('launch-template/lt-0123456789abcdef0')],
  ['create instances of a fleet', 'ec2:CreateFleet', ec2('instance/*'), { ...launchTags('web'), ...TYPE }],
  // The template has the tags of the volumes, not the request.
  ['create volumes of a fleet', 'ec2:CreateFleet', ec2('volume/*')],
  ['create a fleet with the image', 'ec2:CreateFleet', IMAGE],
  // An app can add tags to the template.
  ['tag a node like the app', 'ec2:CreateTags', ec2('instance/*'), { ...APP_TAG, 'ec2:CreateAction': 'RunInstances' }],
  ['create a fleet in the subnet', 'ec2:CreateFleet', ec2('subnet/subnet-0123456789abcdef0')],
  ...LAUNCHED.slice(1).map(
    (r): Call => [
      `launch ${r}`,
      'ec2:RunInstances',
      ec2(r),
      { ...launchTags('web'), ...fromTemplate(), ...(r === 'instance/*' ? TYPE : {}) },
    ],
  ),
  ...USED.map((r): Call => [`launch with ${r}`, 'ec2:RunInstances', ec2(r), fromTemplate()]),
  ['request spot capacity', 'ec2:RunInstances', ec2('spot-instances-request/*')],
  ['launch with the group', 'ec2:RunInstances', ec2('security-group/sg-0123456789abcdef0'), fromTemplate()],
  ['launch with the image', 'ec2:RunInstances', IMAGE, fromTemplate()],
  ...LAUNCHED.map(
    (r): Call => [`tag ${r}`, 'ec2:CreateTags', ec2(r), { ...launchTags('web'), 'ec2:CreateAction': 'CreateFleet' }],
  ),
  ['tag a volume', 'ec2:CreateTags', ec2('volume/*'), { ...launchTags('web'), 'ec2:CreateAction': 'RunInstances' }],
  ['pass the node role', 'iam:PassRole', '$ROLE', { 'iam:PassedToService': 'ec2.amazonaws.com' }],
];

export interface Statement {
  readonly Sid: string;
  readonly Effect: 'Allow';
  readonly Action: string | string[];
  readonly Resource: string | string[];
  readonly Condition?: Record<string, Record<string, string | string[]>>;
}

const { template } = synth();

/** Returns the deployed statements of the only policy whose logical ID contains `part`. */
export function policyOf(part: string, of: Template = template, type = 'AWS::IAM::Policy'): readonly Statement[] {
  const found = Object.entries(of.findResources(type)).filter(([id]) => id.includes(part));
  const [policy] = found;
  if (policy === undefined || found.length > 1) throw new Error(`${found.length} policies have ${part} in their ID.`);
  return fill(policy[1].Properties.PolicyDocument.Statement, of.toJSON().Resources) as readonly Statement[];
}

/** Returns the inline statements of the only role whose logical ID contains `part`. */
export function inlinePolicyOf(part: string): readonly Statement[] {
  const [role] = Object.entries(template.findResources('AWS::IAM::Role')).filter(([id]) => id.includes(part));
  const [policy] = role?.[1].Properties.Policies ?? [];
  return fill(policy.PolicyDocument.Statement, template.toJSON().Resources) as readonly Statement[];
}

const node = policyOf('NodePolicy');
const resourceOf = (sid: string): string => [node.find(({ Sid }) => Sid === sid)?.Resource ?? ''].flat()[0] ?? '';
const STANDS_FOR: Readonly<Record<string, string>> = {
  $ROLE: resourceOf('PassNodeRole'),
  $TARGETS: resourceOf('Targets'),
  $AGENT: resourceOf('FetchAgent'),
};

const results = new Map<string, Promise<boolean>>();

/** Evaluates each combination of a call and the statements for its action only once. */
export function isAllowed(call: Call, statements: readonly Statement[]): Promise<boolean> {
  const [, action] = call;
  const relevant = statements.filter(({ Action }) =>
    [Action].flat().some((one) => one.includes('*') || one === action),
  );
  if (relevant.length === 0) return Promise.resolve(false);
  const key = JSON.stringify([call.slice(1), relevant]);
  const result = results.get(key) ?? evaluate(call, relevant);
  results.set(key, result);
  return result;
}

async function evaluate([, action, resource, context = {}]: Call, statements: readonly Statement[]): Promise<boolean> {
  const response = await runSimulation(
    {
      identityPolicies: [{ name: 'policy', policy: { Version: '2012-10-17', Statement: [...statements] } }],
      serviceControlPolicies: [],
      resourceControlPolicies: [],
      request: {
        action,
        principal: `arn:aws:sts::${ACCOUNT}:assumed-role/role/i-0aaaaaaaaaaaaaaaa`,
        resource: { accountId: ACCOUNT, resource: STANDS_FOR[resource] ?? resource },
        contextVariables: context,
      },
    },
    { simulationMode: 'Strict' },
  );
  if (response.resultType === 'error') throw new Error(JSON.stringify(response.errors));
  return response.overallResult === 'Allowed';
}
