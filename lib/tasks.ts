/**
 * Resources for tasks: the permissions of nodes and users, and the expiration of objects under `tasks/` in the bucket.
 * core/tasks/queue/keys.ts describes these objects.
 */
import { Duration, aws_iam as iam, Stack, type aws_s3 as s3 } from 'aws-cdk-lib';
import { Construct } from 'constructs';
import type { ISynktiCluster } from './cluster-props.ts';
import { decryptPermissions } from './files.ts';
import { attributesParameterName } from './names.ts';
import { pullPermissions } from './node/node-permissions.ts';
import { acknowledgeWildcards, allow, type Permission } from './policy.ts';
import type { TasksOptions } from './tasks-options.ts';

/** Prefix of all objects in the queue. */
const TASKS = 'tasks/';
/** Prefix of the requests and answers of core/tasks/inspection/protocol.ts. */
const INSPECTION = 'inspection/';
const ENDED = 'tasks/ended/';
const INDEX = 'tasks/index/';
const BLOCKED = 'tasks/blocked/';
const UNSAVED = 'tasks/unsaved/';
/** Prefix of the files that a task without an output has left. */
const LEFT = 'tasks/checkpoints/kept/';
/** Prefixes of results, and of the records that lead to them. A log can hold a result too. */
const RESULTS: readonly string[] = [ENDED, 'tasks/failed/', 'tasks/logs/', 'tasks/outputs/'];
/** Prefixes of what nodes say about themselves. They lie among the logs. */
const NODE_REPORTS: readonly string[] = ['tasks/logs/nodes/', 'tasks/logs/idle/'];
const CRIU_PROBLEMS = 'tasks/logs/criu/';
/** Prefix of working folders. */
const WORKDIRS = 'tasks/workdirs/';
/**
 * A working folder is written again within this number of days while a task needs it. It expires this much later than
 * kept files, so that a retry finds it for as long as those exist.
 */
const WORKDIR_RENEWAL_DAYS = 14;
/** Without `taskRetention`, all that is no result expires after this time. */
const DEFAULT_RETENTION = Duration.days(90);

/** Permissions of the nodes for tasks. The statement `DetectMissingObjects` is in the permissions of every node. */
export const taskPermissions = (bucket: s3.IBucket, options: TasksOptions): readonly Permission[] => [
  allow(
    'Tasks',
    ['s3:GetObject', 's3:PutObject', 's3:DeleteObject', 's3:AbortMultipartUpload'],
    [bucket.arnForObjects(`${TASKS}*`)],
    { wildcards: 'Each task has a lease, checkpoints, and a record.' },
  ),
  ...(options.inspection === true
    ? [
        allow('Inspection', ['s3:GetObject', 's3:PutObject'], [bucket.arnForObjects(`${INSPECTION}*`)], {
          wildcards: 'Each request has its own objects.',
        }),
      ]
    : []),
  ...(options.dataBuckets ?? []).flatMap(readPermissions),
  ...(options.images ?? []).flatMap(({ repository }) => pullPermissions(repository)),
];

/** Lets the reconciler publish the events of tasks, index those that have ended, and keep the working folders of open tasks. */
export const reconcilerTaskPermissions = (bucket: s3.IBucket): readonly Permission[] => [
  allow(
    'TaskRecords',
    ['s3:GetObject'],
    [ENDED, 'tasks/open/', UNSAVED].map((prefix) => bucket.arnForObjects(`${prefix}*`)),
    {
      wildcards: 'Each object has the records of one or several tasks.',
    },
  ),
  allow('IndexTasks', ['s3:GetObject', 's3:PutObject'], [bucket.arnForObjects(`${INDEX}*`)], {
    wildcards: 'The index of ended tasks has 65 objects.',
  }),
  allow(
    'ReadGates',
    ['s3:GetObject'],
    [BLOCKED, 'tasks/lease/'].map((prefix) => bucket.arnForObjects(`${prefix}*`)),
    { wildcards: 'Each task has its own objects.' },
  ),
  allow(
    'ReleaseTasks',
    ['s3:PutObject'],
    [BLOCKED, 'tasks/open/'].map((prefix) => bucket.arnForObjects(`${prefix}*`)),
    { wildcards: 'Each task has its own objects.' },
  ),
  allow('DeleteGates', ['s3:DeleteObject'], [bucket.arnForObjects(`${BLOCKED}*`)], {
    wildcards: 'Each task has its own objects.',
  }),
  allow('RenewWorkdirs', ['s3:GetObject', 's3:PutObject'], [bucket.arnForObjects(`${WORKDIRS}*`)], {
    wildcards: 'The key of a working folder is its digest, which nodes verify.',
  }),
];

/** Allows reads of a whole bucket, because users name the data when they submit a task. */
const readPermissions = (bucket: s3.IBucket): readonly Permission[] => [
  allow(null, ['s3:GetObject'], [bucket.arnForObjects('*')], {
    wildcards: 'Users name the data when they submit a task.',
  }),
  allow(null, ['s3:ListBucket'], [bucket.bucketArn]),
  ...decryptPermissions(bucket),
];

/**
 * Deletes what completed tasks have left, but their results only if the app asks for it. Nodes overwrite a lease
 * several times per minute. If the bucket keeps versions, old versions and delete markers of tasks expire after one day,
 * because they slow down listings.
 */
export function expireTasks(bucket: s3.Bucket, options: TasksOptions): void {
  const days = (options.taskRetention ?? DEFAULT_RETENTION).toDays({ integral: false });
  const kept = Math.max(1, Math.ceil(days));
  const reports = options.suspend === undefined ? NODE_REPORTS : [...NODE_REPORTS, CRIU_PROBLEMS];
  const expiring = [...(options.taskRetention === undefined ? reports : RESULTS), UNSAVED, LEFT];
  for (const prefix of expiring) bucket.addLifecycleRule({ prefix, expiration: Duration.days(kept) });
  bucket.addLifecycleRule({ prefix: WORKDIRS, expiration: Duration.days(kept + WORKDIR_RENEWAL_DAYS) });
  bucket.addLifecycleRule({
    prefix: TASKS,
    noncurrentVersionExpiration: Duration.days(1),
    expiredObjectDeleteMarker: true,
  });
  if (options.inspection !== true) return;
  const day = Duration.days(1);
  bucket.addLifecycleRule({ prefix: INSPECTION, expiration: day, noncurrentVersionExpiration: day });
}

const parameterArns = ({ specParameter, clusterName }: ISynktiCluster): string[] => [
  specParameter.parameterArn,
  Stack.of(specParameter).formatArn({
    service: 'ssm',
    resource: 'parameter',
    resourceName: attributesParameterName(clusterName).slice(1),
  }),
];

/** Lets a user find a task, ask its node, and read the answer. */
export function inspectPermissions(cluster: ISynktiCluster): readonly Permission[] {
  const { bucket } = cluster;
  const [tasks, inspection] = [`${TASKS}*`, `${INSPECTION}*`];
  const wildcards = 'Each task and each request has its own objects.';
  return [
    allow(null, ['ssm:GetParameter'], parameterArns(cluster)),
    allow(null, ['s3:ListBucket'], [bucket.bucketArn], {
      conditions: { StringLike: { 's3:prefix': [tasks, inspection] } },
    }),
    allow(null, ['s3:GetObject'], [bucket.arnForObjects(tasks)], { wildcards }),
    allow(null, ['s3:GetObject', 's3:PutObject', 's3:DeleteObject'], [bucket.arnForObjects(inspection)], { wildcards }),
  ];
}

/**
 * Grants exactly the permissions that `synkti submit` and `synkti tasks` use. docs/permissions.md lists them by call. If the
 * grantee is a construct, the wildcards under `tasks/` are acknowledged for cdk-nag. The last wildcard is not, because
 * that would hide other findings.
 */
export function grantSubmit(cluster: ISynktiCluster, grantee: iam.IGrantable): iam.Grant {
  const { bucket } = cluster;
  const objects = (...prefixes: readonly string[]): string[] => prefixes.map((p) => bucket.arnForObjects(`${p}*`));
  const inTasks = { StringLike: { 's3:prefix': `${TASKS}*` } };
  const reads = objects(TASKS);
  const puts = objects('tasks/open/', BLOCKED, 'tasks/submitted', 'tasks/lease/', 'tasks/ended/', INDEX, WORKDIRS);
  const deletes = objects('tasks/open/', BLOCKED, 'tasks/checkpoints/');
  const allow = (actions: string[], resourceArns: string[], more: Partial<iam.CommonGrantOptions> = {}): iam.Grant =>
    iam.Grant.addToPrincipal({ grantee, actions, resourceArns, ...more });
  const { grantPrincipal } = grantee;
  if (Construct.isConstruct(grantPrincipal)) {
    acknowledgeWildcards(grantPrincipal, [...reads, ...puts, ...deletes], 'Users choose the names of tasks.');
  }
  return [
    allow(['ssm:GetParameter'], parameterArns(cluster)),
    allow(['s3:ListBucket'], [bucket.bucketArn], { conditions: inTasks }),
    allow(['s3:GetObject'], reads),
    allow(['s3:PutObject'], puts),
    allow(['s3:DeleteObject'], deletes),
    allow(['ec2:DescribeInstanceTypes', 'ec2:DescribeSpotPriceHistory', 'pricing:GetProducts'], ['*']),
  ].reduce((all, one) => all.combine(one));
}
