import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { aws_ec2 as ec2 } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { SynktiCluster, Workload } from '../../../lib/index.ts';
import { BUCKET, isAllowed, policyOf } from '../iam.ts';
import { newStack, synth } from '../synth.ts';
import { type Boot, bootIn, scriptOf } from './boot.ts';

const { template } = synth({
  capacity: {
    instanceTypes: ['g6.xlarge', 'g6.2xlarge', 'g6.4xlarge', 'g6.8xlarge'].map((name) => new ec2.InstanceType(name)),
  },
  workload: Workload.vllm({ model: 'Qwen/Qwen3-8B' }),
  machine: { imageSnapshots: false },
});
const script = scriptOf(template);

let root = '';
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'synkti-compiled-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

/** Boots a node. The folder `bucket` has the objects of the cluster's bucket. */
function boot(gpu: string): Boot {
  const bucket = join(root, 'bucket/caches');
  mkdirSync(bucket, { recursive: true });
  const folder = join(root, 'var/lib/synkti-files/main/compiled');
  const aws = `case "$*" in
*agent.mjs*) for last; do :; done; cp ${join(import.meta.dirname, '../bundles/agent.mjs')} "$last";;
*caches/*if-none-match*) while [ "$1" != --key ]; do shift; done; cp ${folder}.tar.gz ${root}/bucket/$2;;
*s3://test-bucket/caches/*) object=\${5#s3://test-bucket/}; object=\${6#s3://test-bucket/}; cp ${root}/bucket/$object "$7" 2>/dev/null;;
esac`;
  return bootIn(root, script, {
    aws,
    'nvidia-smi': `echo ${gpu}`,
    tar: 'PATH=/usr/bin:/bin exec tar "$@"',
    curl: '',
    // The engine compiles code while it starts.
    // Uses these programs instead of the real ones.
    'systemd-run': `echo kernel > ${folder}/kernel.so; shift 2; exec /bin/bash "$@"`,
  });
}

it('keeps compiled code for later nodes with the same GPUs', () => {
  const first = boot('L4');
  expect(first.stderr).toBe('');
  expect(first.status).toBe(0);
  const uploads = ({ calls }: Boot) => calls.filter((call) => call.startsWith('aws s3api put-object'));
  expect(uploads(first)).toHaveLength(1);
  const folder = join(root, 'var/lib/synkti-files/main/compiled');
  rmSync(folder, { recursive: true });
  const second = boot('L4');
  expect(second.status).toBe(0);
  expect(readFileSync(join(folder, 'kernel.so'), 'utf8')).toBe('kernel\n');
  expect(uploads(second)).toEqual([]);
  rmSync(folder, { recursive: true });
  expect(uploads(boot('A10G'))).toHaveLength(1);
});

it('starts without a damaged cache', () => {
  boot('L4');
  const [object = ''] = readFileSync(join(root, 'calls'), 'utf8').match(/caches\/[\w-]+\.tar\.gz/) ?? [];
  writeFileSync(join(root, 'bucket', object), 'damaged');
  const { status } = boot('L4');
  expect(status).toBe(0);
  expect(existsSync(join(root, 'opt/synkti/prepared'))).toBe(true);
});

it('has one lifecycle rule for all workloads', () => {
  const { stack, vpc } = newStack();
  const workload = Workload.vllm({ model: 'Qwen/Qwen3-8B' });
  const cluster = new SynktiCluster(stack, 'Llm', { vpc, workload });
  cluster.addWorkload(Workload.vllm({ name: 'small', model: 'Qwen/Qwen3-1.7B', port: 8001 }));
  const [bucket] = Object.values(Template.fromStack(stack).findResources('AWS::S3::Bucket'));
  const rules: readonly { readonly Prefix?: string }[] = bucket?.Properties.LifecycleConfiguration.Rules;
  expect(rules.filter(({ Prefix }) => Prefix === 'caches/')).toHaveLength(1);
});

it('lets nodes create such an object, but not replace it', async () => {
  const statements = policyOf('NodePolicy', template);
  const put = (context: Record<string, string>) =>
    isAllowed(['write', 's3:PutObject', `${BUCKET}/caches/a.tar.gz`, context], statements);
  expect(await put({ 's3:if-none-match': '*' })).toBe(true);
  expect(await put({})).toBe(false);
});
