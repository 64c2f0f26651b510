/** The types of the options of workloads, for the checks in types.ts, and advice for the properties of ECS. */
import type { aws_ecs as ecs } from 'aws-cdk-lib';
import type { WorkloadFiles } from '../files.ts';
import type { SuspendOptions, TaskImage, TasksOptions } from '../tasks-options.ts';
import type { VllmOptions } from '../vllm.ts';
import type {
  CommonContainerSettings,
  ContainerOptions,
  ContainerSettings,
  HealthCheck,
  ProcessOptions,
  Sidecar,
  WorkloadOptions,
} from '../workload-options.ts';
import { bucketType, duration, secretType, size, texts } from './cdk-types.ts';
import {
  boolean,
  having,
  listOf,
  mapOf,
  number,
  objectOf,
  type Properties,
  required,
  type Type,
  text,
} from './types.ts';

const words = listOf(text, "an array with one string for each word, such as ['node', 'server.js']");
const environment = mapOf(text);
const secrets = mapOf(required(having('arn', 'an ecs.Secret, such as ecs.Secret.fromSecretsManager(secret)')));
const role = having('roleArn', 'an iam.IRole, such as iam.Role.fromRoleArn(...)');
const repository = having('repositoryArn', 'an ecr.IRepository, such as ecr.Repository.fromRepositoryName(...)');
const source = having('_needsVersions', 'a FileSource, such as FileSource.asset(path)');
const files = listOf(objectOf<WorkloadFiles>({ source: required(source), path: required(text) }));
const asset = having('imageUri', 'a DockerImageAsset');
const image: Type = {
  what: "the name of an image, such as 'nginx:1.29' or repository.repositoryUriForTag('1.4.0'), or a DockerImageAsset. Synkti does not use ecs.ContainerImage",
  accepts: (value) => text.accepts(value) || asset.accepts(value),
};

const healthCheck = objectOf<Partial<HealthCheck>>(
  {
    path: text,
    port: number,
    command: words,
    interval: duration,
    timeout: duration,
    healthyAfter: number,
    unhealthyAfter: number,
  },
  {
    retries: 'Use unhealthyAfter.',
    unhealthyThresholdCount: 'Use unhealthyAfter.',
    healthyThresholdCount: 'Use healthyAfter.',
    startPeriod: 'Use startTimeout of the workload.',
  },
);

const WORKLOAD_OPTIONS: Properties<WorkloadOptions> = {
  name: text,
  port: number,
  environment,
  secrets,
  role,
  healthCheck,
  inFlightPath: text,
  longRequests: boolean,
  startTimeout: duration,
  stopTimeout: duration,
  stopWhen: having('_inSpec', 'a StopWhen, such as StopWhen.DRAIN_STARTS'),
  singleton: boolean,
  peerPorts: listOf(having('toRuleJson', 'an ec2.Port, such as ec2.Port.tcp(8786)')),
  replicas: number,
  memory: size,
  gpuMemory: size,
  files,
};

const COMMON_SETTINGS: Properties<CommonContainerSettings> = {
  repository,
  credentials: secretType,
  // A condition can leave an entry undefined, which is dropped.
  args: { ...words, entries: text },
  entryPoint: words,
  user: text,
  workingDirectory: text,
  ulimits: listOf(
    objectOf<ecs.Ulimit>({ name: required(text), softLimit: required(number), hardLimit: required(number) }),
  ),
  memoryLimit: size,
  readonlyRootFilesystem: boolean,
  tmpfs: listOf(objectOf<ecs.Tmpfs>({ containerPath: required(text), size: required(number), mountOptions: texts })),
};

const ONLY_CONTAINERS = 'Only containers can have a memory limit.';
export const MIGRATIONS =
  'To migrate a database before the new version starts, see "Migrate a database" in docs/recipes.md.';

const WORKLOAD_ADVICE = {
  env: 'Use environment.',
  taskRole: 'Use role.',
  executionRole: 'The nodes get the permissions for images, secrets, and logs automatically.',
  containerName: 'Use name.',
  containerPort: 'Use port.',
  portMappings: 'Use port.',
  desiredCount: 'Use capacity.desired of the cluster, or replicas.',
  cpu: 'A workload can use all processors of its node, so choose its size with capacity.instanceTypes.',
  memoryLimitMiB: ONLY_CONTAINERS,
  memoryLimit: ONLY_CONTAINERS,
  memoryReservationMiB: 'Use memory.',
  gpuCount: 'Use gpus.',
  logging: 'Use workloadLogGroup of the cluster.',
  essential: `A workload is started again whenever it exits. ${MIGRATIONS}`,
  dependsOn: `Sidecars start in their order, before the workload. ${MIGRATIONS}`,
};

const CONTAINER_ADVICE = {
  ...WORKLOAD_ADVICE,
  memoryLimitMiB: 'Use memoryLimit, such as Size.mebibytes(512).',
  command: 'Use args.',
  repositoryCredentials: 'Use credentials.',
  linuxParameters: 'Use shmSize and tmpfs. The other Linux parameters are not supported.',
};

const sidecar = objectOf<Sidecar>(
  {
    name: required(text),
    image: required(image),
    ...COMMON_SETTINGS,
    environment,
    secrets,
    healthCheck,
    essential: boolean,
    stopTimeout: duration,
  },
  {
    ...CONTAINER_ADVICE,
    ...Object.fromEntries(
      ['port', 'containerPort', 'portMappings'].map((key) => [
        key,
        'A sidecar shares the network of its workload. If it receives the requests, set port of the workload to its port.',
      ]),
    ),
  },
);

const CONTAINER_SETTINGS: Properties<ContainerSettings> = {
  ...WORKLOAD_OPTIONS,
  ...COMMON_SETTINGS,
  sidecars: listOf(sidecar),
  gpus: number,
  shmSize: size,
  needsInstanceMetadata: boolean,
};

export const CONTAINER = objectOf<ContainerOptions>(
  { image: required(image), ...CONTAINER_SETTINGS },
  CONTAINER_ADVICE,
);

export const VLLM = objectOf<VllmOptions>(
  {
    model: required(text),
    weights: having('_location', 'a ModelWeights, such as ModelWeights.bucket(bucket, prefix)'),
    image: text,
    ...CONTAINER_SETTINGS,
  },
  CONTAINER_ADVICE,
);

export const PROCESS = objectOf<ProcessOptions>(
  { command: required(words), workingDirectory: text, needsInstanceMetadata: boolean, ...WORKLOAD_OPTIONS },
  { ...WORKLOAD_ADVICE, args: 'Add the arguments to command.', image: 'Use Workload.container.' },
);

export const TASKS = objectOf<TasksOptions>({
  name: text,
  memory: size,
  gpuMemory: size,
  maxTasksPerNode: number,
  lease: duration,
  environment,
  secrets,
  role,
  files,
  dataBuckets: listOf(bucketType),
  containers: boolean,
  processes: boolean,
  python: { ...text, what: "a string, such as '3.12'" },
  systemPackages: listOf(text),
  suspend: objectOf<SuspendOptions>({ criu: text, cpuWaitTime: duration }),
  chunkedCheckpoints: boolean,
  inspection: boolean,
  useImageUser: boolean,
  shmSize: size,
  images: listOf(objectOf<TaskImage>({ image: required(text), repository: required(repository) })),
  needsInstanceMetadata: boolean,
  taskRetention: duration,
});
