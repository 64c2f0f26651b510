import { statSync } from 'node:fs';
import {
  aws_s3_assets as assets,
  aws_iam as iam,
  SizeRoundingBehavior,
  aws_stepfunctions as sfn,
  aws_stepfunctions_tasks as sfnTasks,
  Token,
  Tokenization,
} from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { excludeCredentials } from './asset-credentials.ts';
import type { BatchTask } from './batch-task.ts';
import type { SynktiCluster } from './cluster.ts';
import { excludeEnvironments } from './environments.ts';
import { statesFunction } from './fallback/states.ts';
import { type Finding, report } from './validation/finding.ts';

/** Properties of a {@link SynktiSubmitTask}. */
export interface SynktiSubmitTaskProps extends sfn.TaskStateBaseProps {
  /** The cluster that runs the task. */
  readonly cluster: SynktiCluster;
  /** The command or container to run, with its settings. */
  readonly task: BatchTask;
}

/**
 * A state that runs a task on a cluster, and waits for its end. The result has the fields `id`, `output` (the end of the
 * log), `result` (the JSON of its result file or last line), and, if the task has an `output` folder, `outputUri` (the S3 address of
 * its files). The state fails with `Synkti.TaskFailed`, `Synkti.TaskCanceled`, `Synkti.ResultTooLarge`, or
 * `Synkti.InvalidTask`, also if the task fits on no node. When the state or its execution ends early, the task is canceled.
 * With `IntegrationPattern.REQUEST_RESPONSE`, the state only submits the task, and the result is its `id`. A
 * `heartbeatTimeout` below 6 minutes cancels healthy tasks that take longer than it.
 *
 * @example
 * declare const cluster: SynktiCluster;
 * new SynktiSubmitTask(this, 'Train', {
 *   cluster,
 *   task: { command: ['python', 'train.py', sfn.JsonPath.stringAt('$.rate')], workdir: 'train', checkpoint: 'ckpt' },
 *   resultPath: '$.training',
 * });
 */
export class SynktiSubmitTask extends sfnTasks.LambdaInvoke {
  constructor(scope: Construct, id: string, props: SynktiSubmitTaskProps) {
    const { cluster, task, integrationPattern, ...state } = props;
    const { handler, policy } = statesFunction(cluster);
    const waits = integrationPattern !== sfn.IntegrationPattern.REQUEST_RESPONSE;
    super(scope, id, {
      ...state,
      lambdaFunction: handler,
      payload: sfn.TaskInput.fromObject({
        task: { ...written(withPause(task)), ...workdir(scope, `${id}Workdir`, task, policy) },
        ...(waits ? { token: context('Task.Token') } : {}),
        execution: context('Execution.Id'),
        state: context('State.Name'),
        enteredTime: context('State.EnteredTime'),
        retryCount: context('State.RetryCount'),
      }),
      ...(waits ? { integrationPattern: sfn.IntegrationPattern.WAIT_FOR_TASK_TOKEN } : { payloadResponseOnly: true }),
    });
    this.addRetry({ errors: ['Synkti.Unavailable', 'Lambda.TooManyRequestsException'], maxAttempts: 6 });
    report(this, heartbeatAdvice(props));
    this.node.addValidation({ validate: () => [...problems(props)] });
  }
}

/** A field of the context object. A state can have the query language of its state machine, which is not known here. */
function context(path: string): string {
  const text = sfn.JsonPath.stringAt(`$$.${path}`);
  // With JSONPath, CDK writes the path. With JSONata, it resolves the token.
  for (const token of Tokenization.reverseString(text).tokens) {
    Object.assign(token, { resolve: () => `{% $states.context.${path} %}` });
  }
  return text;
}

/** A task file has `pause` inside `checkpoint`. */
const withPause = ({ checkpointPause, ...task }: BatchTask): object =>
  checkpointPause === true ? { ...task, checkpoint: { folder: task.checkpoint, pause: true } } : task;

/** Only a function of Step Functions can create a list with values from the input. */
const written = (task: object): object =>
  Object.fromEntries(
    Object.entries(task).map(([key, value]) =>
      Array.isArray(value) && value.some(sfn.JsonPath.isEncodedJsonPath)
        ? [key, sfn.JsonPath.array(...value)]
        : [key, value],
    ),
  );

/** The function copies the folder to the cluster's bucket. */
function workdir(scope: Construct, id: string, task: BatchTask, policy: iam.Policy): object {
  const { workdir: path, command = [], args = [], env = {}, setup = '' } = task;
  if (path === undefined) return {};
  const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  const texts = [command.join(' '), args.join(' '), ...Object.values(env), setup].map(String);
  const environments = isFolder ? excludeEnvironments(path, texts) : [];
  const exclude = [...environments, ...excludeCredentials(scope, path, environments)];
  const asset = new assets.Asset(scope, id, { path, exclude });
  const resources = [asset.bucket.arnForObjects(asset.s3ObjectKey)];
  policy.addStatements(new iam.PolicyStatement({ actions: ['s3:GetObject'], resources }));
  return { workdir: asset.s3ObjectUrl };
}

/** The function sends a heartbeat for each waiting state every 5 minutes: lib/fallback/states.ts. */
const MIN_HEARTBEAT_SECONDS = 360;

function* heartbeatAdvice({
  heartbeat,
  heartbeatTimeout,
  integrationPattern,
}: SynktiSubmitTaskProps): Generator<Finding> {
  const waits = integrationPattern !== sfn.IntegrationPattern.REQUEST_RESPONSE;
  const seconds = waits ? (heartbeatTimeout?.seconds ?? heartbeat?.toSeconds()) : undefined;
  if (seconds === undefined || Token.isUnresolved(seconds) || seconds >= MIN_HEARTBEAT_SECONDS) return;
  yield [
    'synkti:heartbeat',
    `A heartbeatTimeout of ${seconds} seconds cancels healthy tasks that wait and run for longer than that, because Synkti sends a heartbeat only every 5 minutes. Use at least 6 minutes, or remove it.`,
  ];
}

/** Finds mistakes before the deployment. The function finds the others before it submits the task. */
function* problems({ cluster, task }: SynktiSubmitTaskProps): Generator<string> {
  const tasks = cluster._workloads.find((workload) => workload._tasks !== undefined)?._tasks;
  if (tasks === undefined) {
    yield `The cluster ${cluster.clusterName} runs no tasks. Call cluster.addWorkload(Workload.tasks()).`;
    return;
  }
  const { command, image, memory, gpuMemory, gpus = task.gpuModels === undefined ? 0 : 1 } = task;
  if ((command === undefined) === (image === undefined)) yield 'Set either command or image of the task.';
  else if (command !== undefined && tasks.processes === false) {
    yield 'The task runs a command, but the cluster runs only containers. Set image, or processes of Workload.tasks.';
  } else if (image !== undefined && tasks.containers === false) {
    yield 'The task has an image, but the cluster runs no containers. Set command, or containers of Workload.tasks.';
  }
  if (task.checkpointPause === true && task.checkpoint === undefined) {
    yield 'checkpointPause requires a folder. Set checkpoint of the task.';
  }
  if (task.onDemand === true && task.onDemandAfter !== undefined) {
    yield 'The task has onDemand and onDemandAfter. Set only one of them.';
  }
  const most = tasks.memory?.toMebibytes(WHOLE) ?? Number.POSITIVE_INFINITY;
  if (mebibytesIn(memory) > most) {
    yield `The task needs ${memory} of memory, but a node has ${most} MiB for tasks. Raise memory of Workload.tasks.`;
  }
  const mostOnGpu = tasks.gpuMemory?.toMebibytes(WHOLE) ?? 0;
  if (mebibytesIn(gpuMemory) > mostOnGpu || (gpus > 0 && mostOnGpu === 0)) {
    const needs = gpuMemory === undefined ? 'a GPU' : `${gpuMemory} of GPU memory`;
    yield `The task needs ${needs}, but a node has ${mostOnGpu} MiB of GPU memory for tasks. Raise gpuMemory of Workload.tasks.`;
  }
}

const WHOLE = { rounding: SizeRoundingBehavior.FLOOR };

/** Returns NaN for a value from the input of the state. */
function mebibytesIn(size = ''): number {
  const [, amount, prefix = ''] = /^([\d.]+) ?([KMGT])i?B?$/i.exec(size) ?? [];
  const base = /[MGT]B$/.test(size) ? 1_000 : 1_024;
  return (Number(amount) * base ** (1 + 'KMGT'.indexOf(prefix.toUpperCase()))) / 1_048_576;
}
