import { createHash } from 'node:crypto';
import type { Cloud } from '@synkti/aws/cloud';
import { failure, type Result, success } from '@synkti/core/result';
import type { Spec, WorkloadSpec } from '@synkti/core/spec/spec';
import { parseVariables, variablesKey, withVariables } from '@synkti/core/spec/variables';

const TIMEOUT_MS = 10_000;

/**
 * Environment variables that do not fit into the spec are stored in the bucket under their digest
 * (core/spec/variables.ts). This reads and verifies them, and returns a spec whose workloads contain them. Only the
 * drivers may get that spec: its workloads have different digests, so the controller would take them for another
 * version.
 */
export async function withStoredVariables(cloud: Pick<Cloud, 'readObject'>, spec: Spec): Promise<Result<Spec>> {
  const workloads: WorkloadSpec[] = [];
  for (const workload of spec.workloads) {
    const { name, variablesDigest: digest } = workload;
    if (digest === undefined) {
      workloads.push(workload);
      continue;
    }
    const key = variablesKey(digest);
    const unreadable = (reason: string) =>
      failure(`Cannot read the variables of ${name} in s3://${spec.bucket}/${key}: ${reason}`);
    const response = await cloud.readObject(spec.bucket, key, TIMEOUT_MS);
    if (!response.ok) return unreadable(`${response.error.code}: ${response.error.message}`);
    const text = response.value?.text ?? '';
    if (createHash('sha256').update(text).digest('hex') !== digest) {
      return unreadable('the object was changed or deleted. Change a variable of the workload, and deploy again');
    }
    const parsed = parseVariables(text);
    if (!parsed.ok) return unreadable(parsed.error);
    workloads.push(withVariables(workload, parsed.value));
  }
  return success({ ...spec, workloads });
}
