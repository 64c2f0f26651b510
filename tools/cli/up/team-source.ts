/** The parts of the app of `up` for a team's buckets, policies, network, tags, and secrets. Pure. */
import { clusterSecretId } from '../../../core/tasks/cluster-secrets.js';
import { DEFAULT_QUALIFIER } from '../../client/up/bootstrap.js';
import type { Network } from '../../client/up/network.js';
import type { UpRecord } from '../../client/up/stack.js';
import { bucketsOf, hasTaskRole, splitTag } from '../../client/up/team-settings.js';

/** Replaces the first match in examples/init/tasks.ts. */
export type Edit = readonly [RegExp, string];

interface Part {
  /** The part needs these names of aws-cdk-lib. */
  readonly imports?: readonly string[];
  readonly edits?: readonly Edit[];
  readonly beforeCluster?: string;
  /** These are options of `Workload.tasks`. */
  readonly options?: readonly string[];
  readonly afterCluster?: string;
}

/** Every stored value reaches the app through this function, so that it stays text. */
const literal = (text: string): string => `'${JSON.stringify(text).slice(1, -1).replaceAll("'", "\\'")}'`;
const items = (texts: readonly string[]): string => texts.map(literal).join(', ');

export function teamEdits(cluster: string, record: UpRecord): Edit[] {
  const { network, qualifier, secrets, systemPackages, tags } = record;
  const parts: readonly Part[] = [
    qualifier === DEFAULT_QUALIFIER ? {} : qualifierPart(qualifier),
    network === undefined ? {} : networkPart(network),
    systemPackages.length === 0 ? {} : { edits: [[/(?<=systemPackages: .*)\]/, `,\n      ${items(systemPackages)}]`]] },
    hasTaskRole(record) ? rolePart(record) : {},
    bucketsOf(record).length === 0 ? {} : bucketPart(record),
    secrets.length === 0 ? {} : secretPart(cluster, secrets),
    tags.length === 0 ? {} : tagPart(tags),
  ];
  const joined = (text: (part: Part) => string | undefined): string => parts.map((part) => text(part) ?? '').join('');
  return [
    ...parts.flatMap(({ edits = [] }) => edits),
    [/(?= \} from 'aws-cdk-lib')/, joined(({ imports }) => imports && `, ${imports.join(', ')}`)],
    [/^(?=.*new SynktiCluster)/m, joined(({ beforeCluster }) => beforeCluster)],
    [/^(?= +chunkedCheckpoints)/m, joined(({ options }) => options?.map((option) => `    ${option},\n`).join(''))],
    // This comes last, because a tag could contain the pattern of another edit.
    [/$/, joined(({ afterCluster }) => afterCluster)],
  ];
}

const qualifierPart = (qualifier: string): Part => ({
  imports: ['DefaultStackSynthesizer'],
  edits: [[/\{ env \}/, `{ env, synthesizer: new DefaultStackSynthesizer({ qualifier: ${literal(qualifier)} }) }`]],
});

function networkPart({ vpcId, subnets }: Network): Part {
  const source = `// The stack uses this network, but does not own it. The CDK's label "private" has no effect on the routes.
const vpc = ec2.Vpc.fromVpcAttributes(stack, 'Vpc', {
  vpcId: ${literal(vpcId)},
  availabilityZones: [${items(subnets.map(({ zone }) => zone))}],
  privateSubnetIds: [${items(subnets.map(({ subnetId }) => subnetId))}],
  privateSubnetRouteTableIds: [${items(subnets.map(({ routeTableId }) => routeTableId))}],
});`;
  return {
    edits: [
      [/^\/\/ Each zone[\s\S]*^const subnetConfiguration.*/m, source],
      [/vpc: new .*\s+subnets,/, 'vpc,'],
    ],
  };
}

/** The denials are an inline policy of the role, so that the role never exists without them, even during a deployment. */
const rolePart = ({ policies, qualifier }: UpRecord): Part => ({
  imports: ['aws_iam as iam', 'CfnOutput'],
  edits: [[/^(?=new SynktiCluster)/m, 'const cluster = ']],
  beforeCluster: `// Tasks call AWS with this role, so everyone who can submit a task can use it.
const denials = new iam.PolicyDocument();
const role = new iam.Role(stack, 'Role', {
  path: \`/synkti/\${name}/\`,
  // The cluster adds the role of its nodes to the trust policy.
  assumedBy: new iam.ServicePrincipal('ec2.amazonaws.com'),
  inlinePolicies: { ProtectCluster: denials },
});
${policies.map((arn, index) => `role.addManagedPolicy(iam.ManagedPolicy.fromManagedPolicyArn(stack, 'Policy${index}', ${literal(arn)}));\n`).join('')}`,
  options: ['role'],
  afterCluster: `
// Whatever other policies allow, tasks cannot use the resources of the cluster or of its CDK bootstrap.
const deny = { effect: iam.Effect.DENY, actions: ['*'] };
const aws = \`arn:\${stack.partition}\`;
const bootstrap = ${literal(`cdk-${qualifier}`)};
denials.addStatements(
  new iam.PolicyStatement({
    ...deny,
    resources: [
      stack.stackId,
      cluster.bucket.bucketArn,
      cluster.bucket.arnForObjects('*'),
      cluster.gossipKey.secretArn,
      // A recursive read of a parent path would return the parameters too.
      ...['', '/', '/synkti', '/synkti/', \`/synkti/\${name}\`, \`/synkti/\${name}/*\`].map(
        (path) => \`\${aws}:ssm:\${env.region}:\${env.account}:parameter\${path}\`,
      ),
      ...cluster.node.findAll().flatMap((child) => (child instanceof iam.Role ? [child.roleArn] : [])),
      \`\${aws}:iam::\${env.account}:role/synkti/\${name}/*\`,
      \`\${aws}:iam::\${env.account}:role/\${bootstrap}-*\`,
      \`\${aws}:s3:::\${bootstrap}-assets-*\`,
    ],
  }),
  // These tags identify the nodes and the functions.
  ...[
    { 'aws:ResourceTag/synkti:cluster': name },
    { 'aws:ResourceTag/aws:cloudformation:stack-name': stack.stackName },
  ].map((StringEquals) => new iam.PolicyStatement({ ...deny, resources: ['*'], conditions: { StringEquals } })),
);
// A bucket or a key in another account must allow these roles in its own policy.
new CfnOutput(stack, 'TaskRole', { value: role.roleArn });
new CfnOutput(stack, 'NodeRole', { value: cluster.role.roleArn });
`,
});

const READ = ['s3:GetObject*', 's3:ListBucket*', 's3:GetBucketLocation'];
const WRITE = [
  's3:PutObject',
  's3:PutObjectTagging',
  's3:DeleteObject',
  's3:AbortMultipartUpload',
  's3:ListMultipartUploadParts',
];

/**
 * The objects of one bucket can have different KMS keys, and its default key can change. So the grant names no key. S3
 * passes the ARN of the object to KMS as the encryption context, or that of the bucket if it uses an S3 Bucket Key.
 *
 * @see https://docs.aws.amazon.com/AmazonS3/latest/userguide/UsingKMSEncryption.html#encryption-context
 */
function bucketPart({ readBuckets, writeBuckets }: UpRecord): Part {
  const grant = (buckets: readonly string[], actions: readonly string[], keyActions: readonly string[]): string =>
    buckets.length === 0
      ? ''
      : `  {\n    buckets: [${items(buckets)}],\n    actions: [${items(actions)}],\n    keyActions: [${items(keyActions)}],\n  },\n`;
  const readOnly = readBuckets.filter((bucket) => !writeBuckets.includes(bucket));
  return {
    imports: ['aws_s3 as s3'],
    beforeCluster: `const grants = [
${grant(readOnly, READ, ['kms:Decrypt'])}${grant(writeBuckets, [...READ, ...WRITE], ['kms:Decrypt', 'kms:GenerateDataKey'])}];
const bucketNames = grants.flatMap(({ buckets }) => buckets);
`,
    options: [`dataBuckets: bucketNames.map((bucket) => s3.Bucket.fromBucketName(stack, \`Data-\${bucket}\`, bucket))`],
    afterCluster: `
for (const { buckets, actions, keyActions } of grants) {
  const resources = buckets.flatMap((bucket) => [\`\${aws}:s3:::\${bucket}\`, \`\${aws}:s3:::\${bucket}/*\`]);
  // KMS keys are usable only through S3, and only for these buckets. The nodes need them to download --data.
  const StringLike = { 'kms:ViaService': 's3.*.amazonaws.com', 'kms:EncryptionContext:aws:s3:arn': resources };
  const keys = { resources: ['*'], conditions: { StringLike } };
  role.addToPrincipalPolicy(new iam.PolicyStatement({ actions, resources }));
  role.addToPrincipalPolicy(new iam.PolicyStatement({ actions: keyActions, ...keys }));
  cluster.role.addToPrincipalPolicy(new iam.PolicyStatement({ actions: ['kms:Decrypt'], ...keys }));
}
`,
  };
}

/** A reference by name stays valid if the secret is deleted and created again. */
const secretPart = (cluster: string, names: readonly string[]): Part => ({
  imports: ['aws_ecs as ecs', 'aws_secretsmanager as secretsmanager'],
  beforeCluster: `// Every setup and every task gets these variables.
const secrets = Object.fromEntries(
  [${items(names)}].map((variable) => {
    const secretName = ${literal(clusterSecretId(cluster, ''))} + variable;
    const secret = secretsmanager.Secret.fromSecretNameV2(stack, \`Secret-\${variable}\`, secretName);
    return [variable, ecs.Secret.fromSecretsManager(secret)];
  }),
);
`,
  options: ['secrets'],
});

const tagPart = (tags: readonly string[]): Part => ({
  imports: ['Tags'],
  afterCluster: `\n${tags.map((tag) => `Tags.of(stack).add(${items(splitTag(tag))});\n`).join('')}`,
});
