/** Makes docs/roles.md from the policies that the construct synthesizes. */
import type { Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { CLUSTER, stackWithEveryOption, stackWithoutOptions } from './sample-stacks.ts';

interface Statement {
  readonly Action: readonly string[];
  readonly Resource: readonly string[];
  readonly Condition?: Readonly<Record<string, Readonly<Record<string, unknown>>>>;
}

interface Policy {
  readonly PolicyDocument: { readonly Statement: readonly unknown[] };
  readonly Roles?: readonly { readonly Ref: string }[];
}

/** The heading of each role, by the start of its logical ID. */
const HEADINGS: Readonly<Record<string, string>> = {
  WebNodeRole: 'The nodes',
  WebContainerRole: "A model's container",
  WebFallbackInterruption: 'The function `interruption`',
  WebFallbackTermination: 'The function `termination`',
  WebFallbackReconciler: 'The function `reconciler`',
  WebFallbackLifecycle: 'The function `lifecycle`',
  WebStates: 'The function `states`',
  Submitter: '`grantSubmit`',
  Inspector: '`grantInspectTasks`',
  SecretManager: '`grantManageSecrets`',
  Reader: '`grantRead`',
  Operator: '`grantOperate`',
};

/** Returns a word in capitals for a resource of the template, such as BUCKET for the cluster's bucket. */
const placeholder = (logicalId: string): string =>
  logicalId
    .replace(/^(AWS::|Web)|[\dA-F]{8}$/g, '')
    .replace(/^SsmParameterValue.*/, 'Ami')
    .replace(/(?<=[a-z\d])(?=[A-Z])/g, '_')
    .toUpperCase();

/** Replaces the functions of CloudFormation by text. */
function resolve(value: unknown): unknown {
  if (typeof value === 'string') return value.replaceAll(CLUSTER, 'CLUSTER').replace(/[\da-f]{64}/, 'HASH');
  if (Array.isArray(value)) return value.map(resolve);
  if (typeof value !== 'object' || value === null) return value;
  const fields = value as Readonly<Record<string, unknown>>;
  if (/^WebSpec/.test(String(fields.Ref))) return '/synkti/CLUSTER/spec';
  if ('Ref' in fields) return fields.Ref === 'AWS::Partition' ? 'aws' : placeholder(String(fields.Ref));
  if ('Fn::GetAtt' in fields) {
    const [id = ''] = fields['Fn::GetAtt'] as readonly string[];
    return id.startsWith('WebBucket') ? 'arn:aws:s3:::BUCKET' : placeholder(id);
  }
  if ('Fn::Join' in fields) {
    const [separator, parts] = fields['Fn::Join'] as readonly [string, unknown];
    return [resolve(parts)].flat().join(separator);
  }
  if ('Fn::Sub' in fields) return String(fields['Fn::Sub']).replace(/\$\{(.*?)\}/g, (_, id: string) => placeholder(id));
  if (Object.keys(fields).some((key) => key.startsWith('Fn::'))) return 'COMPUTED';
  return Object.fromEntries(Object.entries(fields).map(([key, field]) => [key, resolve(field)]));
}

/** @throws if the cluster has a role without a heading, or a policy that the template does not contain */
function statementsByHeading(stack: Stack): ReadonlyMap<string, readonly Statement[]> {
  const template = Template.fromStack(stack);
  const attached = ['AWS::IAM::Policy', 'AWS::IAM::ManagedPolicy'].flatMap((type) =>
    Object.values(template.findResources(type)).map(({ Properties }) => Properties as Policy),
  );
  const found = new Map<string, readonly Statement[]>();
  for (const [id, { Properties }] of Object.entries(template.findResources('AWS::IAM::Role'))) {
    const [, heading] = Object.entries(HEADINGS).find(([start]) => id.startsWith(start)) ?? [];
    if (heading === undefined && !id.startsWith('Web')) continue;
    if (heading === undefined || 'ManagedPolicyArns' in Properties) throw new Error(`The page cannot describe ${id}.`);
    const own = attached.filter(({ Roles = [] }) => Roles.some(({ Ref }) => Ref === id));
    const statements = [...((Properties.Policies ?? []) as readonly Policy[]), ...own]
      .flatMap(({ PolicyDocument }) => resolve(PolicyDocument.Statement) as readonly Statement[])
      .map((one) => ({ ...one, Action: [one.Action].flat(), Resource: [one.Resource].flat() }));
    found.set(heading, statements);
  }
  return found;
}

const inCode = (words: readonly string[]): string => [...new Set(words)].map((word) => `\`${word}\``).join(', ');

/** Leaves out the service, the Region, and the account. */
const shortArn = (arn: string): string => arn.replace(/^arn:aws:[\w-]+:[^:]*:[^:]*:/, '');

function rowOf({ Action, Resource, Condition = {} }: Statement): string {
  const keys = Object.values(Condition).flatMap((tests) => Object.keys(tests));
  return `| ${inCode(Action)} | ${inCode(Resource.map(shortArn))} | ${inCode(keys)} |`;
}

const table = (rows: readonly string[]): string =>
  ['| Actions | Resources | Conditions on |', '| --- | --- | --- |', ...rows].join('\n');

export function rolesPage(): string {
  const [plain, full] = [statementsByHeading(stackWithoutOptions()), statementsByHeading(stackWithEveryOption())];
  const sections = Object.values(HEADINGS).flatMap((heading) => {
    const always = [...new Set(plain.get(heading)?.map(rowOf))];
    const optional = [...new Set(full.get(heading)?.map(rowOf))].filter((row) => !always.includes(row));
    return [
      `## ${heading}`,
      ...(always.length > 0 ? [table(always)] : []),
      ...(optional.length > 0 ? ['Options and workloads can add these statements:', table(optional)] : []),
    ];
  });
  const submitter = full.get('`grantSubmit`')?.map((statement) => `    ${JSON.stringify(statement)}`) ?? [];
  return `${[
    '# IAM policies',
    '<!-- scripts/tables.ts generates this page. -->',
    'This page lists the statements that the construct grants. [Permissions](permissions.md) explains the roles. Words in capitals\nstand for the resources of your stack, and ARNs appear without their Region and account.',
    '## A policy for submitting tasks',
    'This is the policy of `grantSubmit`. Replace `REGION`, `ACCOUNT_ID`, `CLUSTER`, and `BUCKET`, and attach it to a user or a role.',
    `\`\`\`json\n{\n  "Version": "2012-10-17",\n  "Statement": [\n${submitter.join(',\n')}\n  ]\n}\n\`\`\``,
    ...sections,
  ].join('\n\n')}\n`;
}
