import { parseSpec } from '@synkti/core/spec/parse';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import {
  CHECKPOINTS,
  ENDED,
  FAILED,
  KEPT,
  LEASES,
  LOGS,
  OPEN,
  OUTPUTS,
  TASKS,
  UNSAVED,
  WORKDIRS,
} from '@synkti/core/tasks/queue/keys';
import { Duration, aws_ec2 as ec2, aws_ecr as ecr, aws_iam as iam, Size, aws_s3 as s3 } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { FileSource, SynktiCluster, type TasksOptions, Workload } from '../../lib/index.ts';
import { deployed } from './resolve.ts';
import { messages, newStack, synth, WEB } from './synth.ts';

const GPU_TYPES = ['g5.xlarge', 'g5.2xlarge', 'g6.xlarge', 'g6.2xlarge'].map((name) => new ec2.InstanceType(name));

interface Statement {
  readonly Sid?: string;
  readonly Action: string | readonly string[];
  readonly Resource: unknown;
  readonly Condition?: unknown;
}

const list = <T>(value: T | readonly T[]): readonly T[] => (Array.isArray(value) ? value : [value as T]);

const statementsOf = (template: Template, policy: string): readonly Statement[] =>
  Object.entries(template.findResources('AWS::IAM::Policy'))
    .filter(([id]) => id.startsWith(policy))
    .flatMap(([, { Properties }]) => Properties.PolicyDocument.Statement);

/** `s3:GetObject s3:PutObject tasks/open/* tasks/lease/*`: the actions, and the ARNs without the bucket. */
const short = ({ Action, Resource }: Statement): string =>
  [...list(Action), ...list(Resource).map((arn) => /([a-z][a-z/]*\*)"/.exec(JSON.stringify(arn))?.[1] ?? '')].join(' ');

describe('spec of a tasks workload', () => {
  const specOf = (options: TasksOptions) => {
    const { Resources } = synth({ workload: Workload.tasks(options) }).template.toJSON();
    const parameter = Object.values<{ Properties: { Name?: string; Value?: unknown } }>(Resources).find(
      ({ Properties }) => Properties?.Name === '/synkti/web/spec',
    );
    const parsed = parseSpec(deployed(parameter?.Properties.Value, Resources));
    if (!parsed.ok) throw new Error(parsed.error);
    return parsed.value.workloads[0];
  };

  it('has the defaults of the parser', () => {
    expect(specOf({})).toMatchObject({
      kind: 'tasks',
      name: 'tasks',
      port: null,
      memoryMiB: null,
      gpuMemoryMiB: 0,
      ...DEFAULT_TASKS,
    });
  });

  it('contains all options', () => {
    expect(
      specOf({
        name: 'batch',
        memory: Size.gibibytes(13),
        gpuMemory: Size.gibibytes(22),
        maxTasksPerNode: 7,
        lease: Duration.seconds(30),
        environment: { A: 'b' },
        processes: false,
        useImageUser: true,
        needsInstanceMetadata: true,
      }),
    ).toMatchObject({
      name: 'batch',
      memoryMiB: 13 * 1_024,
      gpuMemoryMiB: 22 * 1_024,
      maxTasks: 7,
      leaseMs: 30_000,
      environment: { A: 'b' },
      processes: false,
      useImageUser: true,
      needsInstanceMetadata: true,
    });
  });
});

describe('tasks workload', () => {
  it("has a user for each of the agent's default number of parallel tasks, and a spare one", () => {
    expect(Workload.tasks()._taskUsers?.count).toBe(DEFAULT_TASKS.maxTasks + 1);
  });

  it('has no load balancer', () => {
    synth({ workload: Workload.tasks() }).template.resourceCountIs('AWS::ElasticLoadBalancingV2::LoadBalancer', 0);
  });

  it('allows nodes to write only under tasks/, and to read the data buckets', () => {
    const { stack, vpc } = newStack();
    const data = s3.Bucket.fromBucketName(stack, 'Data', 'data');
    const repository = ecr.Repository.fromRepositoryName(stack, 'Repository', 'train');
    const workload = Workload.tasks({
      dataBuckets: [data],
      images: [{ image: repository.repositoryUriForTag('1'), repository }],
    });
    new SynktiCluster(stack, 'Web', { vpc, workload });
    const plain = statementsOf(synth({ workload: Workload.container({ image: 'x' }) }).template, 'WebNodePolicy');
    const sids = new Set(plain.map(({ Sid }) => Sid));
    const template = Template.fromStack(stack);
    const added = statementsOf(template, 'WebNodePolicy').filter(({ Sid }) => !sids.has(Sid) || Sid === undefined);
    expect(added.map(short)).toEqual([
      's3:GetObject s3:PutObject s3:DeleteObject s3:AbortMultipartUpload tasks/*',
      's3:GetObject data/*',
      's3:ListBucket ',
      'ecr:BatchGetImage ecr:GetDownloadUrlForLayer ',
      'ecr:GetAuthorizationToken ',
      'secretsmanager:GetSecretValue web/tasks/*',
    ]);
    expect(JSON.stringify(template.findResources('AWS::EC2::LaunchTemplate'))).toContain('docker pull --quiet');
  });

  it('needs Docker unless containers is false', () => {
    const userData = (options: TasksOptions): string =>
      JSON.stringify(synth({ workload: Workload.tasks(options) }).template.findResources('AWS::EC2::LaunchTemplate'));
    expect(userData({})).toContain('dockerd');
    expect(userData({ containers: false })).not.toContain('dockerd');
  });

  it('downloads programs to the configured folder', () => {
    const files = [{ source: FileSource.clusterBucket('programs'), path: '/opt/programs' }];
    const { template } = synth({ workload: Workload.tasks({ files }) });
    expect(JSON.stringify(template.findResources('AWS::EC2::LaunchTemplate'))).toContain(
      "install -d -m 755 '/opt/prog",
    );
  });
});

describe('objects under tasks/', () => {
  const rulesOf = (workload: Workload): readonly Record<string, unknown>[] =>
    Object.values(synth({ workload }).template.findResources('AWS::S3::Bucket'))[0]?.Properties.LifecycleConfiguration
      .Rules ?? [];
  const tasksRules = (workload: Workload) =>
    rulesOf(workload).filter(({ Prefix }) => String(Prefix ?? '').startsWith(TASKS));

  it('expire after the end of a task, and their old versions after one day', () => {
    const rules = tasksRules(Workload.tasks({ taskRetention: Duration.hours(7 * 24 - 1) }));
    expect(rules.filter(({ ExpirationInDays }) => ExpirationInDays === 7).map(({ Prefix }) => Prefix)).toEqual([
      ENDED,
      FAILED,
      LOGS,
      OUTPUTS,
      UNSAVED,
      KEPT,
    ]);
    expect(rules).toContainEqual(
      expect.objectContaining({
        Prefix: TASKS,
        NoncurrentVersionExpiration: { NoncurrentDays: 1 },
        ExpiredObjectDeleteMarker: true,
      }),
    );
    expect(rules).toContainEqual(expect.objectContaining({ Prefix: WORKDIRS, ExpirationInDays: 7 + 14 }));
    expect(rules).toHaveLength(8);
  });

  it('do not expire by default if they are results, or lead to them', () => {
    const rules = tasksRules(Workload.tasks()).filter(({ ExpirationInDays }) => ExpirationInDays !== undefined);
    const daysOf = (key: string) => rules.find(({ Prefix }) => key.startsWith(String(Prefix)))?.ExpirationInDays;
    for (const prefix of [ENDED, FAILED, LOGS, OUTPUTS]) expect(daysOf(`${prefix}nodes.1/1`)).toBeUndefined();
    expect([KEPT, UNSAVED, `${LOGS}nodes/i-1`, WORKDIRS].map(daysOf)).toEqual([90, 90, 90, 104]);
  });

  it('do not expire while a task is open', () => {
    for (const rule of tasksRules(Workload.tasks())) {
      if (rule.ExpirationInDays === undefined) continue;
      for (const live of [OPEN, LEASES, CHECKPOINTS]) expect(live.startsWith(String(rule.Prefix))).toBe(false);
    }
  });

  it('have no lifecycle rules in clusters without tasks', () => {
    expect(tasksRules(WEB)).toEqual([]);
  });
});

describe('grantSubmit', () => {
  const { stack, vpc } = newStack();
  const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: Workload.tasks(), clusterName: 'web' });
  cluster.grantSubmit(new iam.Role(stack, 'Ci', { assumedBy: new iam.AccountRootPrincipal() }));
  const imported = SynktiCluster.fromClusterName(stack, 'Other', 'other');
  imported.grantSubmit(new iam.User(stack, 'Developer'));
  const template = Template.fromStack(stack);

  it.each(['Ci', 'Developer'])('allows %s the calls of synkti submit and synkti tasks', (who) => {
    const statements = statementsOf(template, who);
    expect(statements.map(short)).toEqual([
      'ssm:GetParameter  ',
      's3:ListBucket ',
      's3:GetObject tasks/*',
      's3:PutObject tasks/open/* tasks/blocked/* tasks/submitted* tasks/lease/* tasks/ended/* tasks/index/* tasks/workdirs/*',
      's3:DeleteObject tasks/open/* tasks/blocked/* tasks/checkpoints/*',
      'ec2:DescribeInstanceTypes ec2:DescribeSpotPriceHistory pricing:GetProducts ',
    ]);
    expect(statements[1]?.Condition).toEqual({ StringLike: { 's3:prefix': 'tasks/*' } });
    expect(JSON.stringify(statements[0]?.Resource)).toContain(
      `:parameter/synkti/${who === 'Ci' ? 'web' : 'other'}/attributes`,
    );
  });
});

describe('invalid tasks options', () => {
  const said = (workload: Workload, types: readonly ec2.InstanceType[] = []): string =>
    messages(synth({ workload, capacity: { instanceTypes: [...types] } }).stack).join('\n');

  it('have no error if they are valid', () => {
    expect(said(Workload.tasks({ processes: false }))).toBe('');
    expect(said(Workload.tasks({ python: '3.12', gpuMemory: Size.gibibytes(22) }), GPU_TYPES)).toBe('');
  });

  it.each<[string, TasksOptions, RegExp]>([
    [
      'GPU memory without GPUs',
      { gpuMemory: Size.gibibytes(22) },
      /error: .*requires GPUs, but i3en.large, .* have none/,
    ],
    ['too little memory', { memory: Size.kibibytes(1) }, /error: Workload tasks: memory is less than 1 MiB/],
    ['no version of Python', {}, /info: .*Python 3.9.*synkti:python/],
    ['a command as the version of Python', { python: 'python3' }, /error: .*python is "python3". Use/],
    ['two system packages in one entry', { systemPackages: ['gcc make'] }, /error: .*name of one package/],
    ['system packages without commands', { systemPackages: ['gcc'], processes: false }, /error: .*only commands/],
    ['half a task', { maxTasksPerNode: 0.5 }, /maxTasksPerNode is 0.5. Use a whole number from 1 to 256/],
    [
      'neither containers nor processes',
      { containers: false, processes: false },
      /containers and processes are both false/,
    ],
    ['a short lease', { lease: Duration.millis(1_500) }, /lease is 1.5 s. Use 10 seconds to one hour/],
    ['an invalid variable name', { environment: { 'a-b': '' } }, /The environment variable a-b has an invalid name/],
  ])('%s', (_, options, complaint) => {
    expect(said(Workload.tasks(options))).toMatch(complaint);
  });

  it('GPUs without gpuMemory', () => {
    expect(said(Workload.tasks(), GPU_TYPES)).toMatch(
      /warning: .*tasks cannot use them without gpuMemory.*synkti:gpuMemory/,
    );
  });

  it('two tasks workloads', () => {
    const { stack, vpc } = newStack();
    const cluster = new SynktiCluster(stack, 'Web', { vpc, workload: Workload.tasks() });
    cluster.addWorkload(Workload.tasks({ name: 'more' }));
    expect(messages(stack).join()).toContain('The workloads tasks and more both run tasks');
  });
});

it('installs the selected Python at the boot, and tells the agent', () => {
  const { stack, vpc } = newStack();
  new SynktiCluster(stack, 'Web', { vpc, workload: Workload.tasks({ python: '3.12' }) });
  const text = JSON.stringify(Template.fromStack(stack).toJSON());
  expect(text).toContain('need python3.12 python3.12');
  expect(text).toMatch(/SYNKTI_PYTHON\W+3\.12/);
});
