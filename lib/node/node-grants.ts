/** Checks the permissions that the app grants to the cluster, as it would to an ECS task role. Only the nodes get them. */
import { CfnResource, aws_iam as iam, Stack } from 'aws-cdk-lib';
import type { IConstruct } from 'constructs';
import type { OwnCluster } from '../own-cluster.ts';
import type { Finding } from '../validation/finding.ts';
import type { Workload } from '../workload.ts';

/** Session Manager's own agent uses these. */
const OF_SSM_AGENT = /^(ssmmessages:|ec2messages:|ssm:UpdateInstanceInformation$|AmazonSSMManagedInstanceCore$)/;
/** Users who submit tasks can select secrets, which the node then reads. */
const OF_TASKS = /^(secretsmanager|ssm|kms):/;

/** @param own the statements that Synkti added to the default policy of the node role */
export function* grantProblems(cluster: OwnCluster, own: readonly iam.PolicyStatement[]): Generator<Finding> {
  const workloads = cluster._workloads;
  const undecided = workloads.filter(({ _mayExpectNodeRole }) => _mayExpectNodeRole);
  if (undecided.length === 0 && workloads.some(hasNodeRole)) return;
  const usesEcr = workloads.some(({ isContainer }) => isContainer);
  // The app must grant the imported key of a secret or a bucket itself.
  const decrypts = workloads.some(({ _secrets, _files }) => _secrets.length + _files.length > 0);
  const isOfNode = (grant: string): boolean =>
    OF_SSM_AGENT.test(grant) || (usesEcr && grant.startsWith('ecr:')) || (decrypts && grant === 'kms:Decrypt');
  const direct = directGrants(cluster, own).filter((grant) => !isOfNode(grant));

  const all = undecided.length === 0 ? [] : [...direct, ...otherGrants(cluster).filter((grant) => !isOfNode(grant))];
  for (const { name } of all.length === 0 ? [] : undecided) {
    yield `The app grants ${listed(all)} to the role of the nodes, but the process ${name} cannot use that role. Set role in its options, and grant the permissions to that role. Or set needsInstanceMetadata: true, which also lets the process launch instances. If the permissions are for something else on the nodes, set needsInstanceMetadata: false.`;
  }

  const hasTasks = workloads.some(({ _tasks }) => _tasks !== undefined);
  const unused = direct.filter((grant) => !(hasTasks && OF_TASKS.test(grant)));
  if (unused.length === 0 || undecided.length > 0) return;
  yield [
    'synkti:unusedGrant',
    `The app grants ${listed(unused)} to the role of the nodes, but no workload can use that role. Set role in the options of the workload, and grant the permissions to that role. If another program on the nodes needs them, acknowledge this message.`,
  ];
}

function listed(grants: readonly string[]): string {
  const [first, ...others] = new Set(grants);
  return `${first}${others.length === 0 ? '' : ` and ${others.length} more`}`;
}

function hasNodeRole({ _options, _container, _tasks, _taskUsers, _access }: Workload): boolean {
  if (_options.role !== undefined || _access.length > 0) return false;
  const options = _container ?? _tasks;
  // A process without a user of its own runs as the agent's user.
  return options === undefined ? _taskUsers === undefined : options.needsInstanceMetadata === true;
}

type Statement = Readonly<Record<string, unknown>>;

const allowsIn = (scope: IConstruct, document: unknown): Statement[] =>
  [Stack.of(scope).resolve(document)?.Statement ?? []].flat().filter(({ Effect }: Statement) => Effect === 'Allow');

const actionsOf = ({ Action = '*' }: Statement): string[] => [Action].flat().map(String);

/** Returns the actions of `grant` methods and of `addToPrincipalPolicy`. */
function directGrants(cluster: OwnCluster, own: readonly iam.PolicyStatement[]): string[] {
  const pairsOf = (document: unknown): (readonly [action: string, key: string])[] =>
    allowsIn(cluster, document).flatMap((statement) =>
      actionsOf(statement).flatMap((action) =>
        [statement.Resource ?? '*'].flat().map((one) => [action, JSON.stringify([action, one])] as const),
      ),
    );
  const known = new Set(pairsOf(new iam.PolicyDocument({ statements: [...own] })).map(([, key]) => key));
  const policy = cluster.role.node.tryFindChild('DefaultPolicy') as iam.Policy | undefined;
  return pairsOf(policy?.document).flatMap(([action, key]) => (known.has(key) ? [] : action));
}

/** Returns the names of attached managed policies, and the actions of the app's own policies that name the role. */
function otherGrants(cluster: OwnCluster): string[] {
  const role = cluster.role.node.defaultChild as iam.CfnRole;
  const textOf = (scope: IConstruct, value: unknown): string => JSON.stringify(Stack.of(scope).resolve(value) ?? '');
  const id = JSON.stringify(role.stack.resolve(role.logicalId));
  const inside = cluster.node.findAll();
  const resources = cluster.node.root.node.findAll().filter((one) => CfnResource.isCfnResource(one));
  // A reference has only the logical ID, which is the same in each copy of a stack.
  const copies = resources.filter((one) => one !== role && textOf(one, one.logicalId) === id).map(({ stack }) => stack);
  // Synkti itself lets the nodes assume the roles of workloads.
  const own = new Set([...inside, ...cluster._workloads.map(({ _options }) => _options.role?.node.defaultChild)]);
  const ofApp = resources.filter((one) => !own.has(one) && !copies.includes(one.stack));
  const actions = ofApp.flatMap((one) => {
    const { roles, policyDocument, assumeRolePolicyDocument, resourcePolicy } = one as unknown as Statement;
    // Resolving a document can merge its statements, which keeps the CDK from splitting the large policy of another role.
    const isAttached = one instanceof iam.CfnPolicy || one instanceof iam.CfnManagedPolicy;
    if (isAttached && !textOf(one, roles).includes(id)) return [];
    const statements = allowsIn(one, policyDocument ?? assumeRolePolicyDocument ?? resourcePolicy);
    return statements.filter(({ Principal }) => isAttached || textOf(one, Principal).includes(id)).flatMap(actionsOf);
  });
  const ownPolicies = inside.flatMap((one) => (one instanceof iam.CfnManagedPolicy ? textOf(role, one.ref) : []));
  const attached = ((role.stack.resolve(role.managedPolicyArns) ?? []) as unknown[]).map((arn) => JSON.stringify(arn));
  const names = attached
    .filter((arn) => !ownPolicies.includes(arn))
    .map((arn) => /:policy\/(?:[^"]*\/)?([^"/]+)"/.exec(arn)?.[1] ?? 'a managed policy');
  return [...actions, ...names];
}
