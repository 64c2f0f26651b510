/** Builds the part of Docker's `HostConfig` that is the same for the containers of services and of tasks. */
import { MIB } from '@synkti/core/units';

interface Mount {
  /** The path on the node. */
  readonly source: string;
  /** The path in the container. */
  readonly target: string;
  readonly readOnly: boolean;
}

interface HostConfigOptions {
  readonly mounts: readonly Mount[];
  /** The number of GPUs, or -1 for all of them. */
  readonly gpus: number;
  /** The indexes of the GPUs that the agent assigned. Without them, Docker takes the first GPUs. */
  readonly devices?: readonly number[] | undefined;
  /** The size of /dev/shm. Without it, Docker's default applies. */
  readonly shmSizeMiB?: number | undefined;
}

export function hostConfig({ mounts, gpus, devices = [], shmSizeMiB }: HostConfigOptions) {
  return {
    ...(mounts.length === 0 ? {} : { Mounts: mounts.map(toBindMount) }),
    ...(gpus === 0 && devices.length === 0 ? {} : { DeviceRequests: [gpuRequest(gpus, devices)] }),
    ...(shmSizeMiB === undefined ? {} : { ShmSize: shmSizeMiB * MIB }),
    LogConfig: { Type: 'json-file', Config: { 'max-size': '8m', 'max-file': '2' } },
    // The agent decides whether a container starts again.
    RestartPolicy: { Name: 'no' },
  };
}

function toBindMount({ source, target, readOnly }: Mount) {
  return { Type: 'bind', Source: source, Target: target, ReadOnly: readOnly };
}

function gpuRequest(count: number, devices: readonly number[]) {
  const selection = devices.length === 0 ? { Count: count } : { DeviceIDs: devices.map(String) };
  return { Driver: '', ...selection, Capabilities: [['gpu']] };
}
