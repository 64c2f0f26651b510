import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { AssetStaging, type aws_s3_assets as assets, Duration, Size, aws_stepfunctions as sfn } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import {
  type BatchTask,
  SynktiCluster,
  SynktiSubmitTask,
  type SynktiSubmitTaskProps,
  Workload,
} from '../../lib/index.ts';
import { messages, newStack, synth } from './synth.ts';

const { JsonPath } = sfn;

function machineWith(
  task: BatchTask,
  more: Partial<SynktiSubmitTaskProps> = {},
  workload = Workload.tasks(),
  queryLanguage = more.queryLanguage,
) {
  const { stack, vpc } = newStack();
  const cluster = new SynktiCluster(stack, 'Batch', { vpc, workload, clusterName: 'batch' });
  const train = new SynktiSubmitTask(stack, 'Train', { cluster, task, ...more });
  const definitionBody = sfn.DefinitionBody.fromChainable(train);
  new sfn.StateMachine(stack, 'Pipeline', { definitionBody, queryLanguage });
  return { stack, cluster };
}

function stateOf(task: BatchTask, more: Partial<SynktiSubmitTaskProps> = {}, queryLanguage?: sfn.QueryLanguage) {
  const { stack } = machineWith(task, more, undefined, queryLanguage);
  const [machine] = Object.values(Template.fromStack(stack).findResources('AWS::StepFunctions::StateMachine'));
  const parts: unknown[] = machine?.Properties.DefinitionString['Fn::Join'][1];
  return JSON.parse(parts.map((part) => (typeof part === 'string' ? part : 'REF')).join('')).States.Train;
}

describe('a state that runs a task', () => {
  it('sends checkpointPause as a task file has it', () => {
    const { task } = stateOf({ command: ['a'], checkpoint: 'ck', checkpointPause: true }).Parameters.Payload;
    expect(task).toEqual({ command: ['a'], checkpoint: { folder: 'ck', pause: true } });
  });

  it('sends the task, its token, and what identifies the attempt', () => {
    const command = ['python3', 'train.py', JsonPath.stringAt('$.rate')];
    const state = stateOf(
      { command, memory: '4GiB', env: { SEED: JsonPath.stringAt('$.seed') } },
      { resultPath: '$.x' },
    );
    expect(state).toMatchObject({ Resource: 'arn:REF:states:::lambda:invoke.waitForTaskToken', ResultPath: '$.x' });
    expect(state.Parameters.Payload).toEqual({
      task: {
        'command.$': "States.Array('python3', 'train.py', $.rate)",
        memory: '4GiB',
        env: { 'SEED.$': '$.seed' },
      },
      'token.$': '$$.Task.Token',
      'execution.$': '$$.Execution.Id',
      'state.$': '$$.State.Name',
      'enteredTime.$': '$$.State.EnteredTime',
      'retryCount.$': '$$.State.RetryCount',
    });
  });

  it('takes the output of an earlier state as data', () => {
    const { Parameters } = stateOf({ command: ['a'], output: 'out', data: [JsonPath.stringAt('$.outputUri')] });
    expect(Parameters.Payload.task).toEqual({ command: ['a'], output: 'out', 'data.$': 'States.Array($.outputUri)' });
  });

  it('does not wait with REQUEST_RESPONSE', () => {
    const integrationPattern = sfn.IntegrationPattern.REQUEST_RESPONSE;
    const { Resource, Parameters } = stateOf({ command: ['true'] }, { integrationPattern });
    expect(Resource).toBe('REF');
    expect(Parameters).not.toHaveProperty(['token.$']);
  });

  it.each([
    ['state', { queryLanguage: sfn.QueryLanguage.JSONATA }],
    ['state machine', {}],
  ])('supports JSONata as the query language of the %s', (_, more) => {
    const task = { command: ['train', '{% $states.input.rate %}'] };
    const { Arguments } = stateOf(task, more, sfn.QueryLanguage.JSONATA);
    expect(Arguments.Payload).toEqual({
      task,
      token: '{% $states.context.Task.Token %}',
      execution: '{% $states.context.Execution.Id %}',
      state: '{% $states.context.State.Name %}',
      enteredTime: '{% $states.context.State.EnteredTime %}',
      retryCount: '{% $states.context.State.RetryCount %}',
    });
  });

  it('lets the function delete what a late request submitted again', () => {
    const { stack } = machineWith({ command: ['true'] });
    const policies = Template.fromStack(stack).findResources('AWS::IAM::Policy');
    const [states] = Object.entries(policies).flatMap(([id, policy]) => (id.includes('States') ? [policy] : []));
    const deletes = states?.Properties.PolicyDocument.Statement.filter(
      ({ Action }: { Action: unknown }) => Action === 's3:DeleteObject',
    );
    expect(JSON.stringify(deletes)).toMatch(/states\/\*.*tasks\/open\/\*/);
  });

  it('reads the uploaded folder with the function', () => {
    const { stack } = machineWith({ command: ['./run'], workdir: import.meta.dirname });
    const policies = Template.fromStack(stack).findResources('AWS::IAM::Policy');
    const [states] = Object.entries(policies).flatMap(([id, policy]) => (id.includes('States') ? [policy] : []));
    expect(JSON.stringify(states)).toMatch(/"s3:GetObject".*cdk-hnb659fds-assets/);
  });
});

it.each([
  [{}, Workload.tasks(), 'Set either command or image of the task.'],
  [{ command: ['a'], image: 'b' }, Workload.tasks(), 'Set either command or image of the task.'],
  [{ command: ['a'], memory: '8GiB' }, Workload.tasks({ memory: Size.gibibytes(4) }), 'The task needs 8GiB of memory'],
  [{ command: ['a'], memory: '8GB' }, Workload.tasks({ memory: Size.gibibytes(4) }), 'The task needs 8GB of memory'],
  [{ image: 'a', gpuMemory: '16GiB' }, Workload.tasks(), 'The task needs 16GiB of GPU memory'],
  [{ image: 'a', checkpointPause: true }, Workload.tasks(), 'checkpointPause requires a folder'],
  [{ image: 'a', onDemand: true, onDemandAfter: 1 }, Workload.tasks(), 'has onDemand and onDemandAfter'],
  [{ image: 'a', gpus: 1 }, Workload.tasks(), 'The task needs a GPU'],
  [{ image: 'a' }, Workload.tasks({ containers: false }), 'the cluster runs no containers'],
  [{ command: ['a'] }, Workload.tasks({ processes: false }), 'the cluster runs only containers'],
  [{ command: ['a'] }, Workload.process({ command: ['b'] }), 'The cluster batch runs no tasks.'],
])('reports a mistake before the deployment: %j', (task, workload, message) => {
  const { stack } = machineWith(task, {}, workload);
  expect(() => Template.fromStack(stack)).toThrow(message);
});

it('names the risk of a heartbeatTimeout that cancels longer tasks', () => {
  const after = (minutes: number) => ({ heartbeatTimeout: sfn.Timeout.duration(Duration.minutes(minutes)) });
  const said = (more: object) =>
    messages(machineWith({ command: ['a'] }, more).stack).filter((one) => /heartbeat/.test(one));
  expect(stateOf({ command: ['a'] }, after(5)).HeartbeatSeconds).toBe(300);
  expect(said(after(5))).toEqual([expect.stringMatching(/^info: .*cancels healthy tasks.*Use at least 6 minutes/)]);
  expect(said(after(6))).toEqual([]);
});

it('uploads a working folder without the virtual environments that the task does not use, or credentials', () => {
  const workdir = mkdtempSync(join(tmpdir(), 'state-workdir-'));
  try {
    const omitted = ['.venv', 'env[3]', '#{a,b}', '!env', 'tools/.venv'].map((folder) => `${folder}/pyvenv.cfg`);
    omitted.push('.env');
    const kept = ['env3', 'lib/.venv/a.py', '.a (b)/env[3]/.venv', 'train.py'];
    // Only some file systems can have both spellings.
    if (process.platform === 'linux') kept.push('.Venv/a.py');
    for (const path of [...omitted, ...kept]) {
      mkdirSync(dirname(join(workdir, path)), { recursive: true });
      writeFileSync(join(workdir, path), '');
    }
    const { stack } = machineWith({ command: ['a'], workdir });
    const asset = stack.node.findChild('TrainWorkdir') as assets.Asset;
    expect(messages(stack).join('\n')).toMatch(/^error: .* can hold credentials.*\n.*\n\n\/\.env$/m);
    const hashWith = (task: BatchTask) =>
      (machineWith({ command: ['a'], workdir, ...task }).stack.node.findChild('TrainWorkdir') as assets.Asset)
        .assetHash;
    const env = { PYTHONPATH: 'src:.venv/lib/site' };
    expect(hashWith({ env })).not.toBe(asset.assetHash);
    expect(hashWith({ env, setup: 'python -m venv .venv' })).toBe(asset.assetHash);
    const isUploaded = (path: string): boolean => {
      const before = hashWith({});
      writeFileSync(join(workdir, path), 'changed');
      AssetStaging.clearAssetHashCache();
      return hashWith({}) !== before;
    };
    expect([...omitted, ...kept].filter(isUploaded)).toEqual(kept);
  } finally {
    rmSync(workdir, { recursive: true, force: true });
  }
});

it('adds nothing to clusters without states', () => {
  const { template } = synth({ workload: Workload.tasks() });
  expect(JSON.stringify(template)).not.toMatch(/states:|aws\.states/);
});
