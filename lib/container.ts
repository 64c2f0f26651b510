/** Translates the options of containers and health checks into their form in the spec. */

import type { ContainerSettingsSpec, HealthCommandSpec, HealthSpec, SidecarSpec } from '@synkti/core/spec/spec';
import { type aws_ecr_assets as ecrAssets, type aws_ecs as ecs, SizeRoundingBehavior } from 'aws-cdk-lib';
import type { Open } from './open.ts';
import type { CommandHealthCheck, CommonContainerSettings, HealthCheck, Sidecar } from './workload-options.ts';

interface WithImage extends CommonContainerSettings {
  readonly image: string | ecrAssets.DockerImageAsset;
}

/** The options of a container whose image is a name. */
export type Container<T extends WithImage = WithImage> = Omit<T, 'image'> & {
  readonly image: string;
  /** The asset that builds the image, if there is one. */
  readonly asset?: ecrAssets.DockerImageAsset;
};

/** Replaces an image asset with its name and its repository. */
export function withImageName<T extends WithImage>(options: T): Container<T> {
  const { image } = options;
  if (typeof image === 'string') return { ...options, image };
  return { ...options, image: image.imageUri, repository: image.repository, asset: image };
}

type WrittenSettings = Open<ContainerSettingsSpec> & Pick<ContainerSettingsSpec, 'image'>;

export const writtenSettings = (container: Container): WrittenSettings => ({
  image: container.image,
  args: container.args,
  credentialsArn: container.credentials?.secretArn,
  entryPoint: container.entryPoint,
  user: container.user,
  workingDirectory: container.workingDirectory,
  ulimits: container.ulimits?.map(({ name, softLimit, hardLimit }) => ({ name, soft: softLimit, hard: hardLimit })),
  memoryLimitMiB: container.memoryLimit?.toMebibytes({ rounding: SizeRoundingBehavior.FLOOR }),
  readonlyRootFilesystem: container.readonlyRootFilesystem,
  tmpfs: container.tmpfs?.map(({ containerPath, size, mountOptions }) => ({
    target: containerPath,
    sizeMiB: size,
    ...(mountOptions === undefined ? {} : { options: mountOptions }),
  })),
});

export type WrittenSidecar = Open<Omit<SidecarSpec, 'health' | 'healthCommand'>> & {
  readonly name: string;
  readonly health: WrittenHealth | undefined;
  readonly healthCommand: WrittenHealthCommand | undefined;
};

export const writtenSidecar = (sidecar: Container<Sidecar>): WrittenSidecar => ({
  name: sidecar.name,
  ...writtenSettings(sidecar),
  environment: sidecar.environment,
  secrets: secretArns(sidecar.secrets),
  health: writtenHealth(sidecar.healthCheck),
  healthCommand: writtenHealthCommand(sidecar.healthCheck),
  essential: sidecar.essential,
  stopTimeoutMs: sidecar.stopTimeout?.toMilliseconds(),
});

/** Returns the ARNs by variable, or undefined if there are no secrets. */
export function secretArns(secrets: Readonly<Record<string, ecs.Secret>> = {}): Record<string, string> | undefined {
  const entries = Object.entries(secrets).map(([name, { arn }]) => [name, arn]);
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}

export type WrittenHealth = Pick<HealthSpec, 'path'> & Open<HealthSpec>;
export type WrittenHealthCommand = Pick<HealthCommandSpec, 'command'> & Open<HealthCommandSpec>;

/** Returns the agent's HTTP check. If there is also a command, only the load balancer uses the path. */
export const writtenHealth = (check: HealthCheck | CommandHealthCheck | undefined): WrittenHealth | undefined =>
  check?.path === undefined || check.command !== undefined
    ? undefined
    : { path: check.path, ...timing(check), port: check.port };

export const writtenHealthCommand = (
  check: HealthCheck | CommandHealthCheck | undefined,
): WrittenHealthCommand | undefined =>
  check?.command === undefined ? undefined : { command: programOf(check.command), ...timing(check) };

const timing = (check: HealthCheck | CommandHealthCheck): Open<Omit<HealthCommandSpec, 'command'>> => ({
  intervalMs: check.interval?.toMilliseconds(),
  timeoutMs: check.timeout?.toMilliseconds(),
  healthyAfter: check.healthyAfter,
  unhealthyAfter: check.unhealthyAfter,
});

/** Returns the program and its arguments. As in the ECS constructs, a single text without a prefix is for a shell. */
export function programOf(command: readonly string[]): readonly string[] {
  const [first, ...rest] = command;
  if (first === 'CMD') return rest;
  if (first === 'CMD-SHELL') return rest.length === 0 ? [] : ['/bin/sh', '-c', rest.join(' ')];
  return command.length === 1 ? ['/bin/sh', '-c', ...command] : command;
}
