import type { GpuDeviceInfo } from '@aws-sdk/client-ec2';

/** The GPUs that a program sees. For a type with a part of a GPU, such as g6f, `Count` is 0. */
export const gpuCount = ({ LogicalGpuCount, Count }: Pick<GpuDeviceInfo, 'LogicalGpuCount' | 'Count'>): number =>
  LogicalGpuCount ?? Count ?? 0;
