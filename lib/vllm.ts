import {
  Duration,
  aws_ecs as ecs,
  Size,
  SizeRoundingBehavior,
  type aws_s3 as s3,
  type aws_secretsmanager as secretsmanager,
} from 'aws-cdk-lib';
import { readObjects } from './files.ts';
import { bucketType, secretType } from './validation/cdk-types.ts';
import type { Finding } from './validation/finding.ts';
import { checkTypes, text } from './validation/types.ts';
import type { ContainerOptions, ContainerSettings } from './workload-options.ts';

/**
 * The source of an LLM's weights.
 *
 * @example
 * declare const models: s3.IBucket;
 * ModelWeights.bucket(models, 'llama-3.1-8b-instruct');
 */
export class ModelWeights {
  /**
   * Stream all safetensors files with a prefix from a bucket to the GPUs. They need no disk. The container gets
   * credentials that allow only this.
   */
  public static bucket(bucket: s3.IBucket, prefix: string): ModelWeights {
    checkTypes('ModelWeights.bucket', bucket, bucketType, 'bucket');
    checkTypes('ModelWeights.bucket', prefix, text, 'prefix');
    const objects = readObjects(bucket, prefix);
    return new ModelWeights(objects.url, { objects });
  }

  /**
   * Download the model from Hugging Face. `model` is its ID. Every new node downloads it again.
   *
   * @param token secret with an access token. Models with restricted access require one.
   */
  public static huggingFace(token?: secretsmanager.ISecret): ModelWeights {
    if (token !== undefined) checkTypes('ModelWeights.huggingFace', token, secretType, 'token');
    return new ModelWeights(null, { token });
  }

  /** Use files in the image. Set the image, too. */
  public static image(path: string): ModelWeights {
    checkTypes('ModelWeights.image', path, text, 'path');
    return new ModelWeights(path, {});
  }

  /**
   * URL or path for vLLM. Null: the ID of the model.
   *
   * @internal
   */
  public readonly _location: string | null;
  /** @internal */
  public readonly _access: WeightsAccess;

  private constructor(location: string | null, access: WeightsAccess) {
    this._location = location;
    this._access = access;
  }
}

interface WeightsAccess {
  readonly token?: secretsmanager.ISecret | undefined;
  readonly objects?: ReturnType<typeof readObjects>;
}

/** Options for an LLM on vLLM. */
export interface VllmOptions extends ContainerSettings {
  /** Name of the model for clients, such as `meta-llama/Llama-3.1-8B-Instruct`. */
  readonly model: string;
  /**
   * The source of the model's weights.
   *
   * @default - Hugging Face, with `model` as the ID
   */
  readonly weights?: ModelWeights;
  /**
   * Name of the image. It requires vLLM 0.32 or later, and `vllm serve` as its entry point.
   *
   * @default 'vllm/vllm-openai:v0.32.0'
   */
  readonly image?: string;
}

const IMAGE = 'vllm/vllm-openai:v0.32.0';
const START_TIMEOUT = Duration.minutes(20);
/** A drain stops the engine when no request is left, or shortly before the interruption. */
const STOP_TIMEOUT = Duration.seconds(10);
/** Longer than the maximum idle timeout of a load balancer. Otherwise, some requests fail with status 502. */
const KEEP_ALIVE_S = 4_100;

/**
 * Limits the read buffer of the weights, which is 40 GB by default. The smallest GPU nodes have 16 GiB of memory. The
 * largest tensor must fit into the buffer, so it grows with the model, as does the memory of the nodes.
 */
function readBuffer(gpuMemory: Size | undefined): Size {
  const model = gpuMemory?.toGibibytes({ rounding: SizeRoundingBehavior.FLOOR }) ?? 0;
  return Size.gibibytes(Math.min(16, Math.max(4, Math.floor(model / 8))));
}

/** Folder in the container for compiled code. */
export const COMPILE_CACHE = '/var/cache/synkti';

/** Defaults for containers with an OpenAI-compatible API. */
export const modelServer = (options: ContainerOptions): ContainerOptions => ({
  port: 8000,
  healthCheck: { path: '/health', timeout: Duration.seconds(5) },
  inFlightPath: '/metrics',
  longRequests: true,
  startTimeout: START_TIMEOUT,
  stopTimeout: STOP_TIMEOUT,
  shmSize: Size.gibibytes(8),
  gpus: options.gpuMemory === undefined ? 0 : ALL_GPUS,
  ...options,
});

/** All GPUs of the node. */
export const ALL_GPUS = -1;

const SPLIT_OVER_GPUS = '--tensor-parallel-size=$(SYNKTI_GPUS)';

/** True if the tensor parallelism of a container depends on the instance type. The last value of an option is valid. */
export const splitsOverGpus = (container: Pick<ContainerOptions, 'gpus' | 'args'> | undefined): boolean =>
  container?.gpus === ALL_GPUS &&
  (container.args ?? []).filter((arg) => /^(--tensor[-_]parallel[-_]size|-tp)\b/.test(arg)).at(-1) === SPLIT_OVER_GPUS;

/**
 * Returns the value of the last use of a flag of vLLM, because that one is valid. It is undefined if the flag is absent
 * or turned off with `--no-`. vLLM also accepts underscores in the name.
 */
export function lastFlag(args: readonly string[] | undefined, name: string): string | undefined {
  const pattern = new RegExp(`^--(no[-_])?${name.replaceAll('-', '[-_]')}(?:=(.*))?$`);
  const values = (args ?? []).flatMap((arg, index) => {
    const match = pattern.exec(arg);
    return match === null ? [] : [match[1] === undefined ? (match[2] ?? args?.[index + 1] ?? '') : undefined];
  });
  return values.at(-1);
}

/**
 * Returns the model that vLLM loads from a branch on Hugging Face. It is undefined if the commit is fixed already, or if
 * vLLM could apply the commit to another repository too.
 */
export function hubModelOf(args: readonly string[] = []): { readonly id: string; readonly branch: string } | undefined {
  const [id = '/'] = args;
  const has = (flag: string): boolean => lastFlag(args, flag) !== undefined;
  const branch = lastFlag(args, 'revision') ?? 'main';
  const hasOtherSource = (has('tokenizer') && !has('tokenizer-revision')) || has('hf-config-path') || has('config');
  return /^\/|:/.test(id) || /^([\da-f]{40}|[\da-f]{64})$/.test(branch) || hasOtherSource ? undefined : { id, branch };
}

export function vllmServer(options: VllmOptions): ContainerOptions {
  const { model, weights = ModelWeights.huggingFace(), image = IMAGE, ...settings } = options;
  const { startTimeout = START_TIMEOUT, stopTimeout = STOP_TIMEOUT, port = 8000 } = settings;
  const { token } = weights._access;
  const isStreamed = weights._location?.startsWith('s3://') ?? false;
  const gpuMemory = settings.gpuMemory ?? estimatedMemory(model);
  return modelServer({
    gpus: ALL_GPUS,
    // After dropped requests, `/load` counts too few, so a drain would cut answers off. It is only the last resort.
    inFlightPath: lastFlag(settings.args, 'disable-log-stats') === undefined ? '/metrics' : '/load',
    ...settings,
    ...(gpuMemory === undefined ? {} : { gpuMemory }),
    image,
    args: [
      weights._location ?? model,
      `--served-model-name=${model}`,
      `--port=${port}`,
      SPLIT_OVER_GPUS,
      // The maximum that fits into the memory of the GPUs.
      '--max-model-len=auto',
      // `/load` returns 0 without this option.
      '--enable-server-load-tracking',
      // By default, vLLM stops immediately and its streams freeze. Its timeout must end before the agent sends SIGKILL.
      `--shutdown-timeout=${Math.max(0, stopTimeout.toSeconds() - 2)}`,
      ...(isStreamed ? ['--load-format=runai_streamer'] : []),
      // The last value of an option is valid.
      ...(settings.args ?? []),
    ],
    environment: {
      VLLM_ENGINE_READY_TIMEOUT_S: String(startTimeout.toSeconds()),
      VLLM_HTTP_TIMEOUT_KEEP_ALIVE: String(KEEP_ALIVE_S),
      VLLM_CACHE_ROOT: `${COMPILE_CACHE}/vllm`,
      TRITON_CACHE_DIR: `${COMPILE_CACHE}/triton`,
      FLASHINFER_WORKSPACE_BASE: COMPILE_CACHE,
      ...(isStreamed ? { RUNAI_STREAMER_MEMORY_LIMIT: String(readBuffer(gpuMemory).toBytes()) } : {}),
      ...settings.environment,
    },
    secrets: {
      ...(token === undefined ? {} : { HF_TOKEN: ecs.Secret.fromSecretsManager(token) }),
      ...settings.secrets,
    },
  });
}

/** Memory for the weights and a quarter more for the requests. */
const HEADROOM = 1.25;

/**
 * Estimates the GPU memory from the name of a model. It contains the number of parameters, such as `8B` or `8x7B`, and
 * often a format with fewer than 16 bits. Undefined if the name has no number, or only that of one expert (`17B-16E`).
 */
export function estimatedMemory(model: string): Size | undefined {
  const bytes = /fp8|int8|w8a8/i.test(model) ? 1 : /awq|gptq|int4|w4a16|fp4|4bit/i.test(model) ? FOUR_BIT_BYTES : 2;
  return memoryFor(model, bytes);
}

/** The scales, and the layers that keep 16 bits, add a fifth to the four bits. */
const FOUR_BIT_BYTES = 0.6;
/** By the size in the name. The weights have about 12.8 and 60.8 GiB, to which `HEADROOM` is applied. */
const GPT_OSS_GIB: Readonly<Record<string, number>> = { 20: 16, 120: 76 };

/**
 * Returns the GPU memory for a model that has 4-bit weights by signs that {@link estimatedMemory} does not read, and
 * otherwise undefined. That estimate selects the instance types of deployed clusters, so it must not shrink.
 */
function fourBitMemory(model: string, args: readonly string[] | undefined): Size | undefined {
  if (/bf16|fp?16|fp8|int8|w8a\d|8-?bit/i.test(model)) return undefined;
  const gptOss = GPT_OSS_GIB[/gpt-oss(?:-[a-z]+)*-(\d+)b/i.exec(model)?.[1] ?? ''];
  if (gptOss !== undefined) return Size.gibibytes(gptOss);
  const isNamed = /(?<![a-z0-9])(4[-_]bits?|nf4|w4(?:a\w+|g\d+)?|i?q4)(?![a-z0-9])/i.test(model);
  const isFlagged = /^(awq|bitsandbytes)|fp4/.test(lastFlag(args, 'quantization') ?? '');
  return isNamed || isFlagged ? memoryFor(model, FOUR_BIT_BYTES) : undefined;
}

function memoryFor(model: string, bytesPerParameter: number): Size | undefined {
  const sizes = [...model.matchAll(/(?<![a-z0-9.])(?:(\d+)x)?(\d+(?:\.\d+)?)b(?![a-z0-9])/gi)];
  const billions = Math.max(0, ...sizes.map(([, experts = '1', size]) => Number(experts) * Number(size)));
  if (billions === 0 || /\d+E(?![a-z0-9])/.test(model)) return undefined;
  return Size.gibibytes(Math.ceil((billions * bytesPerParameter * HEADROOM * 1e9) / 2 ** 30));
}

/** The estimate from the name assumes 16 bits, unless the name has one of the usual marks of another format. */
export function* memoryAdvice({ model, args, gpuMemory }: VllmOptions): Generator<Finding> {
  const [assumed, enough] = [estimatedMemory(model), fourBitMemory(model, args)].map((size) => size?.toGibibytes());
  if (gpuMemory !== undefined || assumed === undefined || enough === undefined || enough >= assumed) return;
  yield [
    'synkti:fourBitWeights',
    `${model} has 4-bit weights, so it needs about ${enough} GiB of GPU memory instead of the estimated ${assumed} GiB. For cheaper instance types, set gpuMemory: Size.gibibytes(${enough}). Smaller GPUs have room for shorter contexts.`,
  ];
}
