import type { ContainerWorkload, ProcessWorkload, TasksWorkload } from '@synkti/core/spec/spec';
import { Duration, type aws_ecs as ecs, SizeRoundingBehavior } from 'aws-cdk-lib';
import {
  type Container,
  secretArns,
  type WrittenHealth,
  type WrittenHealthCommand,
  type WrittenSidecar,
  withImageName,
  writtenHealth,
  writtenHealthCommand,
  writtenSettings,
  writtenSidecar,
} from './container.ts';
import type { WorkloadFiles } from './files.ts';
import { criuFiles, writtenSuspend } from './node/criu.ts';
import { portRange } from './node/peer-ports.ts';
import type { TaskUsers } from './node/task-users.ts';
import type { Open } from './open.ts';
import type { Permission } from './policy.ts';
import type { TasksOptions } from './tasks-options.ts';
import type { Finding } from './validation/finding.ts';
import { checkTypes } from './validation/types.ts';
import { CONTAINER, PROCESS, TASKS, VLLM } from './validation/workload-types.ts';
import { COMPILE_CACHE, hubModelOf, memoryAdvice, modelServer, type VllmOptions, vllmServer } from './vllm.ts';
import {
  type ContainerOptions,
  type HealthCheck,
  type ProcessOptions,
  type Sidecar,
  StopWhen,
  type WorkloadOptions,
} from './workload-options.ts';

/**
 * A program or batch tasks that the nodes run.
 *
 * @example
 * const web = Workload.container({
 *   image: 'public.ecr.aws/nginx/nginx:1.29',
 *   port: 80,
 *   healthCheck: { path: '/' },
 * });
 */
export class Workload {
  /** Run a container with Docker. */
  public static container(options: ContainerOptions): Workload {
    const findings = checkTypes('Workload.container', options, CONTAINER);
    return new Workload(options, { kind: 'container', options }, findings);
  }

  /**
   * Serve an LLM with vLLM on port 8000. The cluster gets instance types with enough GPU memory, and drains
   * wait for streamed answers.
   *
   * @example
   * declare const vpc: ec2.IVpc;
   * new SynktiCluster(this, 'Model', { vpc, workload: Workload.vllm({ model: 'Qwen/Qwen3-8B' }) });
   */
  public static vllm(options: VllmOptions): Workload {
    const findings = [...checkTypes('Workload.vllm', options, VLLM), ...memoryAdvice(options)];
    const complete = vllmServer(options);
    const weights = options.weights?._access.objects;
    const access = weights?.permissions;
    return new Workload(complete, { kind: 'container', options: complete, access, weights, server: 'vllm' }, findings);
  }

  /**
   * Run a container with an OpenAI-compatible API, such as SGLang, TGI, or llama.cpp. Different from `container`, it has
   * port 8000, the health check `/health`, 8 GiB of shared memory, 20 minutes to start, and long requests. The agent
   * reads the number of requests from `/metrics`. With `gpuMemory`, the container gets all GPUs.
   */
  public static openAi(options: ContainerOptions): Workload {
    const findings = checkTypes('Workload.openAi', options, CONTAINER);
    const complete = modelServer(options);
    return new Workload(complete, { kind: 'container', options: complete, server: 'other' }, findings);
  }

  /** Run a program that is on the AMI. */
  public static process(options: ProcessOptions): Workload {
    const findings = checkTypes('Workload.process', options, PROCESS);
    const { command, workingDirectory, needsInstanceMetadata } = options;
    return new Workload(options, { kind: 'process', command, workingDirectory, needsInstanceMetadata }, findings);
  }

  /**
   * Run batch tasks from the cluster's queue. Submit them with `synkti submit`. If a node fails, another node continues
   * its tasks. A cluster can have one workload of this type.
   */
  public static tasks(options: TasksOptions = {}): Workload {
    const findings = checkTypes('Workload.tasks', options, TASKS);
    const { name = 'tasks', environment, secrets, role, suspend } = options;
    const files = suspend?.criu === undefined ? options.files : [...(options.files ?? []), criuFiles(suspend.criu)];
    const common = {
      name,
      ...(role === undefined ? {} : { role }),
      ...(environment === undefined ? {} : { environment }),
      ...(secrets === undefined ? {} : { secrets }),
      ...(files === undefined ? {} : { files }),
    };
    return new Workload(common, { kind: 'tasks', options }, findings);
  }

  /** Name of the workload, unique in the cluster. */
  public readonly name: string;
  /** TCP port of the workload. */
  public readonly port: number | undefined;
  /** Health check of the workload, if it has a `path`. */
  public readonly healthCheck: HealthCheck | undefined;
  /** Minimum number of GPUs that the workload requires on a node. */
  public readonly gpus: number;

  /** @internal */
  public readonly _options: WorkloadOptions;
  /**
   * Warnings about the options, which the cluster reports.
   *
   * @internal
   */
  public readonly _findings: readonly Finding[];
  readonly #definition: WorkloadDefinition;

  private constructor(options: WorkloadOptions, definition: WorkloadDefinition, findings: readonly Finding[]) {
    this._findings = findings;
    this.name = options.name ?? 'main';
    this.port = options.port;
    const check = options.healthCheck;
    this.healthCheck = check?.path === undefined ? undefined : { ...check, path: check.path };
    this.gpus = gpusOf(definition);
    this._options = options.singleton === true ? { ...options, replicas: options.replicas ?? 1 } : options;
    this.#definition = definition;
  }

  /** True if the workload requires Docker on the node. */
  public get isContainer(): boolean {
    return this.#definition.kind === 'tasks'
      ? (this.#definition.options.containers ?? true)
      : this.#definition.kind === 'container';
  }

  /** @internal */
  public get _tasks(): TasksOptions | undefined {
    return this.#definition.kind === 'tasks' ? this.#definition.options : undefined;
  }

  /**
   * Returns this workload with the defaults for nodes of up to this size: tasks of one vCPU must be able to fill them.
   *
   * @internal
   */
  public _forVCpus(vCpus: number): Workload {
    const tasks = this._tasks;
    if (tasks === undefined || tasks.maxTasksPerNode !== undefined) return this;
    const options = { ...tasks, maxTasksPerNode: Math.max(DEFAULT_TASKS_PER_NODE, vCpus) };
    return new Workload(this._options, { kind: 'tasks', options }, this._findings);
  }

  /**
   * True for a process whose options do not say how it reaches AWS, so that a grant to the cluster may be meant for it.
   *
   * @internal
   */
  public get _mayExpectNodeRole(): boolean {
    if (this.#definition.kind !== 'process' || this.#definition.needsInstanceMetadata !== undefined) return false;
    return this._options.role === undefined && (this._options.peerPorts ?? []).length === 0;
  }

  /** @internal */
  public get _taskUsers(): TaskUsers | undefined {
    if (this.#definition.kind === 'process' && !this.#definition.needsInstanceMetadata) {
      return { count: 0, needsInstanceMetadata: true, services: [this.name] };
    }
    const { processes, maxTasksPerNode, needsInstanceMetadata, python, suspend } = this._tasks ?? { processes: false };
    if (processes === false) return undefined;
    return {
      // With the spare user, a node that is full of tasks can still compile their packages.
      count: (maxTasksPerNode ?? DEFAULT_TASKS_PER_NODE) + 1,
      needsInstanceMetadata: needsInstanceMetadata ?? false,
      python,
      systemPackages: this._tasks?.systemPackages,
      suspends: suspend !== undefined,
    };
  }

  /** @internal */
  public get _container(): Container<ContainerOptions> | undefined {
    return this.#definition.kind === 'container' ? withImageName(this.#definition.options) : undefined;
  }

  /** @internal */
  public get _sidecars(): readonly Container<Sidecar>[] {
    return (this._container?.sidecars ?? []).map(withImageName);
  }

  /**
   * The container of the workload, followed by its sidecars.
   *
   * @internal
   */
  public get _containers(): readonly (Container<ContainerOptions> | Container<Sidecar>)[] {
    return this._container === undefined ? [] : [this._container, ...this._sidecars];
  }

  /**
   * Permissions of the workload itself. The node gives it credentials of a separate role.
   *
   * @internal
   */
  public get _access(): readonly Permission[] {
    return this.#definition.access ?? [];
  }

  /** @internal */
  public _withAccess(access: readonly Permission[]): Workload {
    return new Workload(this._options, { ...this.#definition, access }, this._findings);
  }

  /**
   * Folder on the node for code that the container compiles. Undefined: it compiles none.
   *
   * @internal
   */
  public get _compileFolder(): string | undefined {
    return this._isVllm ? `/var/lib/synkti-files/${this.name}/compiled` : undefined;
  }

  /**
   * The weights of a model in S3.
   *
   * @internal
   */
  public get _weights(): { readonly url: string; readonly toList: Permission } | undefined {
    return this.#definition.kind === 'container' ? this.#definition.weights : undefined;
  }

  /** @internal */
  public get _isVllm(): boolean {
    return this._modelServer === 'vllm';
  }

  /** @internal */
  public get _modelServer(): 'vllm' | 'other' | undefined {
    return this.#definition.kind === 'container' ? this.#definition.server : undefined;
  }

  /** @internal */
  public get _command(): readonly string[] | undefined {
    return this.#definition.kind === 'process' ? this.#definition.command : undefined;
  }

  /**
   * The secrets of the workload and of its sidecars.
   *
   * @internal
   */
  public get _secrets(): readonly (readonly [name: string, secret: ecs.Secret])[] {
    return [this._options, ...this._sidecars].flatMap(({ secrets = {} }) => Object.entries(secrets));
  }

  /**
   * The stop timeout, or undefined if the default of the spec applies. A worker has no requests to wait for, so it gets
   * the whole interruption notice.
   *
   * @internal
   */
  public get _stopTimeout(): Duration | undefined {
    const { stopTimeout, stopWhen } = this._options;
    const isWorker = this.port === undefined && this._tasks === undefined && stopWhen !== StopWhen.REPLACEMENT_IS_READY;
    return stopTimeout ?? (isWorker ? Duration.minutes(2) : undefined);
  }

  /** @internal */
  public get _files(): readonly WorkloadFiles[] {
    return this._options.files ?? [];
  }

  /**
   * Returns the folder on the node for the files with this index. For a container, the folder is mounted at `path`.
   *
   * @internal
   */
  public _folder(index: number, files: WorkloadFiles): string {
    return this.#definition.kind === 'container' ? `/var/lib/synkti-files/${this.name}/${index}` : files.path;
  }

  /**
   * Returns the workload as in the spec. Options without a value stay undefined, because the parser sets the defaults.
   *
   * @param roleArn the role of the workload
   * @internal
   */
  public _written(targetGroupArns: readonly string[], roleArn?: string): WrittenWorkload {
    const { environment, inFlightPath, replicas, memory, gpuMemory } = this._options;
    const { stopWhen, singleton, peerPorts } = this._options;
    const secrets = secretArns(this._options.secrets);
    const common = {
      name: this.name,
      port: this.port,
      environment,
      secrets,
      health: writtenHealth(this._options.healthCheck),
      inFlightPath,
      targetGroupArns,
      stopTimeoutMs: this._stopTimeout?.toMilliseconds(),
    };
    // These stay undefined unless the user sets them, so that the nodes' own defaults apply.
    const newerFields = {
      replicas,
      memoryMiB: memory?.toMebibytes(WHOLE),
      gpuMemoryMiB: gpuMemory?.toMebibytes(WHOLE),
      healthCommand: writtenHealthCommand(this._options.healthCheck),
      stopWhen: stopWhen?._inSpec,
      singleton: singleton === true ? true : undefined,
      peerPorts: peerPorts?.map(portRange),
    };
    if (this.#definition.kind === 'process') {
      const { kind, command, workingDirectory } = this.#definition;
      return { kind, command, workingDirectory, ...common, ...newerFields, roleArn };
    }
    if (this.#definition.kind === 'tasks') {
      const { memory, gpuMemory, maxTasksPerNode, lease, processes, useImageUser, needsInstanceMetadata, shmSize } =
        this.#definition.options;
      const { dataBuckets = [], python, suspend, inspection } = this.#definition.options;
      return {
        kind: 'tasks',
        name: this.name,
        // Nodes read these variables: see core/tasks/rules.ts.
        environment: {
          ...environment,
          SYNKTI_DATA_BUCKETS: dataBuckets.map(({ bucketName }) => bucketName).join(' '),
          ...(python === undefined ? {} : { SYNKTI_PYTHON: python }),
        },
        secrets,
        memoryMiB: memory?.toMebibytes(WHOLE),
        gpuMemoryMiB: gpuMemory?.toMebibytes(WHOLE),
        maxTasks: maxTasksPerNode,
        leaseMs: lease?.toMilliseconds(),
        processes,
        useImageUser,
        needsInstanceMetadata,
        shmSizeMiB: shmSize?.toMebibytes(),
        suspend: suspend && writtenSuspend(suspend),
        inspection: inspection === true ? true : undefined,
        roleArn,
      };
    }
    const files = this._files.map((entry, index) => ({
      source: this._folder(index, entry),
      target: entry.path,
      readOnly: true,
    }));
    const compiled = this._compileFolder;
    const cache = compiled === undefined ? [] : [{ source: compiled, target: COMPILE_CACHE, readOnly: false }];
    const mounts = files.length + cache.length === 0 ? undefined : [...files, ...cache];
    const { args, gpus, needsInstanceMetadata, shmSize } = this.#definition.options;
    const hubModel = this._isVllm ? hubModelOf(args) : undefined;
    const settings = writtenSettings(withImageName(this.#definition.options));
    const own = { gpus, needsInstanceMetadata, shmSizeMiB: shmSize?.toMebibytes(), roleArn };
    const sidecars = this._sidecars.length === 0 ? undefined : this._sidecars.map(writtenSidecar);
    return { kind: 'container', ...settings, ...own, ...common, ...newerFields, mounts, sidecars, hubModel };
  }
}

const WHOLE = { rounding: SizeRoundingBehavior.FLOOR };

/** Same default as in the parser of the spec. */
export const DEFAULT_TASKS_PER_NODE = 4;

function gpusOf(definition: WorkloadDefinition): number {
  if (definition.kind === 'container') return Math.abs(definition.options.gpus ?? 0);
  if (definition.kind === 'tasks') return (definition.options.gpuMemory?.toKibibytes() ?? 0) > 0 ? 1 : 0;
  return 0;
}

/** The kind of a workload, with the settings that only this kind has. */
type WorkloadDefinition = { readonly access?: readonly Permission[] | undefined } & (
  | {
      readonly kind: 'container';
      readonly options: ContainerOptions;
      /** vLLM compiles code at its first start, and its API key protects only some paths. */
      readonly server?: 'vllm' | 'other';
      readonly weights?: Workload['_weights'];
    }
  | {
      readonly kind: 'process';
      readonly command: readonly string[];
      readonly workingDirectory: string | undefined;
      readonly needsInstanceMetadata: boolean | undefined;
    }
  | { readonly kind: 'tasks'; readonly options: TasksOptions }
);

export type { Open };

type Written<T extends ContainerWorkload | ProcessWorkload | TasksWorkload> = Open<Omit<T, keyof Nested>> &
  Pick<T, 'name' | 'kind'> &
  Open<Nested>;

/** The fields that contain optional fields themselves. */
interface Nested {
  readonly health: WrittenHealth;
  readonly healthCommand: WrittenHealthCommand;
  readonly sidecars: readonly WrittenSidecar[];
  readonly suspend: ReturnType<typeof writtenSuspend>;
}

export type WrittenWorkload =
  | (Written<ContainerWorkload> & Pick<ContainerWorkload, 'image'>)
  | (Written<ProcessWorkload> & Pick<ProcessWorkload, 'command'>)
  | Written<TasksWorkload>;
