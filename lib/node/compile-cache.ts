/**
 * Compiled code of an engine, such as the kernels that vLLM compiles for a model. The first healthy node of a GPU type
 * uploads it to the cluster's bucket, and later nodes download it before they start the engine.
 *
 * It is not in the snapshot of images, because the engine compiles only after its container exists. Nodes can create
 * such an object but not replace it, so a compromised node cannot change the code that other nodes run.
 */
import { createHash } from 'node:crypto';
import { Duration, Stack, type aws_s3 as s3 } from 'aws-cdk-lib';
import { quote } from '../files.ts';
import { allow, type Permission } from '../policy.ts';
import type { Workload } from '../workload.ts';

export interface CompileCache {
  /** Commands before the container starts. */
  readonly load: readonly string[];
  /** Commands after the agent can start the container. They wait in the background until it is healthy. */
  readonly save: readonly string[];
  readonly permissions: readonly Permission[];
}

const PREFIX = 'caches/';
/** Lifecycle rule of the bucket for all caches. After this time, the next new node uploads its cache again. */
export const CACHE_EXPIRATION: s3.LifecycleRule = { prefix: PREFIX, expiration: Duration.days(90) };

/** Returns undefined if the workload has no cache. */
export function compileCache(workload: Workload, bucket: s3.Bucket): CompileCache | undefined {
  const { _compileFolder: folder, _container: container, port, healthCheck } = workload;
  if (folder === undefined || container === undefined || healthCheck?.path === undefined) return undefined;
  const { region } = Stack.of(bucket);
  const { image, args, environment } = container;
  const settings = JSON.stringify(Stack.of(bucket).resolve([image, args, environment]));
  const digest = createHash('sha256').update(settings).digest('hex').slice(0, 16);
  const healthy = `curl -sf -o /dev/null http://127.0.0.1:${healthCheck.port ?? port}${healthCheck.path}`;
  const upload = `aws s3api put-object --region ${region} --bucket ${bucket.bucketName} --key "$0" --if-none-match "*" --body ${folder}.tar.gz`;
  const resources = [bucket.arnForObjects(`${PREFIX}*`)];
  const wildcards = 'Each model and type of GPU has an object.';
  return {
    load: [
      `install -d ${quote(folder)}`,
      // Code for one type of GPU does not run on others.
      `gpus=$(nvidia-smi --query-gpu=name --format=csv,noheader | sha256sum)`,
      `cache=${PREFIX}${digest}-\${gpus:0:12}.tar.gz`,
      `if aws s3 cp --only-show-errors --region ${region} "s3://${bucket.bucketName}/$cache" ${folder}.tar.gz 2>/dev/null && tar -xzf ${folder}.tar.gz -C ${folder}; then cache=""; fi`,
    ],
    save: [
      `[ -z "$cache" ] || systemd-run --quiet bash -c 'until ${healthy}; do sleep 10; done; tar -czf ${folder}.tar.gz -C ${folder} . && ${upload}' "$cache" || true`,
    ],
    permissions: [
      allow(null, ['s3:GetObject'], resources, { wildcards }),
      allow(null, ['s3:PutObject'], resources, {
        conditions: { Null: { 's3:if-none-match': 'false' } },
        wildcards,
      }),
    ],
  };
}
