import {
  CfnOutput,
  Duration,
  aws_logs as logs,
  RemovalPolicy,
  aws_s3 as s3,
  aws_secretsmanager as secretsmanager,
  Validations,
} from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import type { SynktiClusterProps } from './cluster-props.ts';
import { REPORT_PREFIXES } from './node/node-permissions.ts';
import type { Workload } from './workload.ts';

export const LOG_RETENTION = logs.RetentionDays.THREE_MONTHS;

/**
 * Creates the bucket for slot records, incident reports, final logs, access logs of the load balancer, and workload
 * files.
 */
export function clusterBucket(
  scope: Construct,
  retention: logs.RetentionDays,
  removalPolicy: RemovalPolicy,
): s3.Bucket {
  // Each value of the enumeration is a number of days.
  const expiration = retention === logs.RetentionDays.INFINITE ? undefined : Duration.days(retention);
  const bucket = new s3.Bucket(scope, 'Bucket', {
    // The load balancer cannot write its log with other encryption.
    encryption: s3.BucketEncryption.S3_MANAGED,
    blockPublicAccess: s3.BlockPublicAccess.BLOCK_ALL,
    objectOwnership: s3.ObjectOwnership.BUCKET_OWNER_ENFORCED,
    enforceSSL: true,
    minimumTLSVersion: 1.2,
    removalPolicy,
    lifecycleRules: [
      ...(expiration === undefined
        ? []
        : [...REPORT_PREFIXES, 'balancer/', 'launches/', 'events/'].map((prefix) => ({ prefix, expiration }))),
      { abortIncompleteMultipartUploadAfter: Duration.days(1), noncurrentVersionExpiration: Duration.days(30) },
    ],
  });
  Validations.of(bucket).acknowledge({
    id: 'AwsSolutions-S1',
    reason: "Only the cluster's nodes and its load balancer write here, and they write logs.",
  });
  return bucket;
}

/**
 * Whether the cluster keeps its bucket because of this workload. Checkpoints and results of tasks can be worth days of
 * work, so only temporary clusters delete them by default.
 */
export const keepsTasks = ({ removalPolicy, lease }: SynktiClusterProps, { _tasks }: Workload): boolean =>
  _tasks !== undefined && removalPolicy === undefined && lease === undefined;

/** The output tells users about the bucket before they delete the stack. */
export function keepBucket(scope: Construct, bucket: s3.Bucket): void {
  bucket.applyRemovalPolicy(RemovalPolicy.RETAIN);
  // Validation reports a second workload with tasks.
  if (scope.node.tryFindChild('KeptBucket') !== undefined) return;
  new CfnOutput(scope, 'KeptBucket', {
    value: `${bucket.bucketName} stays when you delete the stack, with the checkpoints and results of tasks. Set removalPolicy to change this.`,
  });
}

/** Sends the events of new objects to EventBridge. The construct's own option needs a custom resource for this. */
export function sendEvents(bucket: s3.IBucket): void {
  (bucket.node.defaultChild as s3.CfnBucket).notificationConfiguration = {
    eventBridgeConfiguration: { eventBridgeEnabled: true },
  };
}

/** Only models and data need versions. */
export function keepVersions(bucket: s3.Bucket): void {
  (bucket.node.defaultChild as s3.CfnBucket).versioningConfiguration = { status: 'Enabled' };
}

/**
 * The key that encrypts gossip. Its 43 letters and digits are the base64 text of 32 bytes without padding, which
 * Secrets Manager cannot append. They are as hard to guess as a random key (62^43 > 2^256).
 *
 * Never change the generator's options. Otherwise, CloudFormation generates a new value, and nodes with the old key
 * cannot communicate with nodes that have the new one.
 */
export function gossipKey(scope: Construct): secretsmanager.Secret {
  const secret = new secretsmanager.Secret(scope, 'GossipKey', {
    description: 'Keys that encrypt the gossip between the nodes of a Synkti cluster',
    generateSecretString: {
      secretStringTemplate: '{}',
      generateStringKey: 'primary',
      passwordLength: 43,
      excludePunctuation: true,
      requireEachIncludedType: false,
    },
    removalPolicy: RemovalPolicy.DESTROY,
  });
  Validations.of(secret).acknowledge({
    id: 'AwsSolutions-SMG4',
    reason: 'A rotation has several steps (add the new key, then make it the primary key), so a schedule cannot do it.',
  });
  return secret;
}
