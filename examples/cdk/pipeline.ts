/**
 * A pipeline: prepare, train 20 variants on spot nodes, evaluate, and notify. The nodes exist only while there are tasks.
 * The folder `training` has the programs. The last line of their output is the result of the state.
 */
import { join } from 'node:path';
import {
  type aws_ec2 as ec2,
  aws_stepfunctions as sfn,
  aws_stepfunctions_tasks as sfnTasks,
  type aws_sns as sns,
} from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { Scaling, SynktiCluster, SynktiSubmitTask, Workload } from 'synkti';

const VARIANTS = 20;

export function pipeline(scope: Construct, vpc: ec2.IVpc, topic: sns.ITopic): SynktiCluster {
  const cluster = new SynktiCluster(scope, 'Pipeline', {
    vpc,
    clusterName: 'pipeline',
    capacity: { min: 0, max: 5 },
    scaling: Scaling.queue({ tasksPerNode: 4 }),
    workload: Workload.tasks({ python: '3.12' }),
  });
  const workdir = join(import.meta.dirname, 'training');
  const prepare = new SynktiSubmitTask(scope, 'Prepare', {
    cluster,
    task: { command: ['python3', 'prepare.py', String(VARIANTS)], workdir },
    outputPath: '$.result',
  });
  const train = new SynktiSubmitTask(scope, 'Train', {
    cluster,
    task: {
      command: ['python3', 'train.py'],
      workdir,
      env: { RATE: sfn.JsonPath.stringAt('$.rate') },
      checkpoint: 'ckpt',
      expected: '1h',
    },
    outputPath: '$.result',
  });
  // When all retries of the task failed, another run continues from the last checkpoint.
  train.addRetry({ errors: ['Synkti.TaskFailed'], maxAttempts: 1 });
  const evaluate = new SynktiSubmitTask(scope, 'Evaluate', {
    cluster,
    task: {
      command: ['python3', 'evaluate.py'],
      workdir,
      env: { MODELS: sfn.JsonPath.jsonToString(sfn.JsonPath.objectAt('$')) },
    },
    outputPath: '$.result',
  });
  const notify = new sfnTasks.SnsPublish(scope, 'Notify', { topic, message: sfn.TaskInput.fromJsonPathAt('$') });
  const variants = new sfn.Map(scope, 'Variants', { itemsPath: '$.variants' }).itemProcessor(train);
  new sfn.StateMachine(scope, 'StateMachine', {
    definitionBody: sfn.DefinitionBody.fromChainable(prepare.next(variants).next(evaluate).next(notify)),
  });
  return cluster;
}
