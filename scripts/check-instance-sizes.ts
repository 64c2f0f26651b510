/**
 * Compares the sizes and the GPU models that core/ derives from names with EC2's own, and fails if one differs. The file is the output of
 * `aws ec2 describe-instance-types`, or moto's `instance_types.json`, which has the same descriptions by name.
 *
 *     node scripts/check-instance-sizes.ts FILE
 */
import { readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { gunzipSync } from 'node:zlib';
import type { InstanceTypeInfo } from '@aws-sdk/client-ec2';
import { gpuModelOf } from '@synkti/core/hardware/gpu-models';
import { type InstanceSize, instanceSize } from '@synkti/core/hardware/instance-sizes';

const path = process.argv[2];
if (path === undefined) {
  process.stderr.write('Name a file with the output of aws ec2 describe-instance-types.\n');
  process.exit(2);
}
const bytes = readFileSync(path);
const json = JSON.parse((path.endsWith('.gz') ? gunzipSync(bytes) : bytes).toString());
const described: readonly InstanceTypeInfo[] = json.InstanceTypes ?? Object.values(json);

const sizeIn = ({ VCpuInfo, MemoryInfo, GpuInfo }: InstanceTypeInfo): InstanceSize => ({
  vCpus: VCpuInfo?.DefaultVCpus ?? 0,
  memoryMiB: MemoryInfo?.SizeInMiB ?? 0,
  gpus: (GpuInfo?.Gpus ?? []).reduce((sum, { Count = 0 }) => sum + Count, 0),
  gpuMemoryMiB: GpuInfo?.TotalGpuMemoryInMiB ?? 0,
});

const all = described.map((info) => {
  const name = info.InstanceType ?? '';
  return { name, ours: instanceSize(name), real: sizeIn(info) };
});
const known = all.filter(({ ours }) => ours !== null);
const wrong = known.filter(({ ours, real }) => !isDeepStrictEqual(ours, real));
const unknown = new Set(all.filter(({ ours }) => ours === null).map(({ name }) => name.split('.')[0]));
for (const { name, ours, real } of wrong)
  process.stdout.write(`${name}: ${JSON.stringify(ours)}, not ${JSON.stringify(real)}\n`);
process.stdout.write(`${known.length} of ${all.length} types are known, and ${wrong.length} of them are wrong.\n`);
process.stdout.write(`Families with unknown types: ${[...unknown].sort().join(' ')}\n`);

const models = described.flatMap(({ InstanceType: name = '', GpuInfo }) =>
  gpuModelOf(name) === undefined ? [] : { name, ours: gpuModelOf(name), real: GpuInfo?.Gpus?.[0]?.Name },
);
const misnamed = models.filter(({ ours, real }) => ours !== real);
for (const { name, ours, real } of misnamed) process.stdout.write(`${name}: the GPU model ${ours}, not ${real}\n`);
process.stdout.write(`${models.length} types have a known GPU model, and ${misnamed.length} of them are wrong.\n`);
if (wrong.length > 0 || misnamed.length > 0 || known.length === 0) process.exitCode = 1;
