import { readFileSync } from 'node:fs';
import { zip } from '@synkti/aws/zip';
import { isObject } from '../../json.ts';
import type { MappingOptions } from '../../sqs/mapping.ts';
import { DeployError } from '../errors.ts';
import type { Props } from '../props.ts';
import { arnOf, type Call, type ResourceTypes, type StackContext } from '../resource-type.ts';
import { recorded } from '../stub-resource.ts';

export const FUNCTION: ResourceTypes = {
  'AWS::Logs::LogGroup': {
    put: (call) => {
      const made = recorded.put(call);
      const { context, before } = call;
      if (before === null) context.cloud.logGroups.create(made.physicalId);
      return { ...made, attributes: { Arn: arnOf(context, 'logs', `log-group:${made.physicalId}:*`) } };
    },
    remove: ({ physicalId }, { cloud }) => cloud.logGroups.delete(physicalId),
  },

  'AWS::Lambda::Function': {
    name: ['FunctionName', 64],
    put: async (call) => {
      const { props, context, name } = call;
      if ((props.text('PackageType') ?? 'Zip') !== 'Zip') {
        throw props.unsupported('PackageType', 'must be "Zip"; the emulator does not support container images');
      }
      if (props.texts('Layers').length > 0)
        throw props.unsupported('Layers', "are not supported: include their files in the function's bundle");
      const Runtime = props.required('Runtime');
      if (!/^nodejs/.test(Runtime)) {
        throw props.unsupported(`Runtime ${Runtime}`, 'is not supported: the emulator runs only Node.js functions');
      }
      const variables = props.struct('Environment').json('Variables');
      const entries = Object.entries(isObject(variables) ? variables : {});
      const LogGroup = props.struct('LoggingConfig').text('LogGroup');
      const TargetArn = props.struct('DeadLetterConfig').text('TargetArn');
      const { FunctionArn } = await context.cloud.functions.create({
        FunctionName: name,
        code: await codeOf(call, props.struct('Code')),
        Runtime,
        Handler: props.required('Handler'),
        Role: props.required('Role'),
        Timeout: props.number('Timeout') ?? 3,
        MemorySize: props.number('MemorySize') ?? 128,
        Environment: { Variables: Object.fromEntries(entries.map(([key, value]) => [key, String(value)])) },
        LoggingConfig: LogGroup === undefined ? undefined : { LogGroup },
        DeadLetterConfig: TargetArn === undefined ? undefined : { TargetArn },
        ReservedConcurrentExecutions: props.number('ReservedConcurrentExecutions'),
      });
      context.cloud.iam.tagResource(FunctionArn, props.tags());
      return { attributes: { Arn: FunctionArn } };
    },
    remove: ({ physicalId }, context) => {
      context.cloud.functions.delete(physicalId);
      context.cloud.iam.tagResource(arnOfFunction(context, physicalId), null);
    },
  },

  /** A statement in the function's resource policy. IAM evaluates it when a service or another account calls it. */
  'AWS::Lambda::Permission': {
    immutable: 'all',
    put: ({ props, context, logicalId, name }) => {
      const functionArn = arnOfFunction(context, props.required('FunctionName'));
      const principal = props.required('Principal');
      const source = props.text('SourceArn');
      const account = props.text('SourceAccount');
      const isService = /^[\w.-]+\.amazonaws\.com$/.test(principal);
      const Statement = {
        Sid: logicalId,
        Effect: 'Allow',
        Principal: principal === '*' ? '*' : { [isService ? 'Service' : 'AWS']: principal },
        Action: props.required('Action'),
        Resource: functionArn,
        Condition: {
          ...(source === undefined ? {} : { ArnLike: { 'aws:SourceArn': source } }),
          ...(account === undefined ? {} : { StringEquals: { 'aws:SourceAccount': account } }),
        },
      };
      context.cloud.iam.putResourcePolicy(functionArn, { Version: '2012-10-17', Statement }, name);
      return { memo: { functionArn } };
    },
    // The ID differs from that of the replacement, which already exists.
    remove: ({ physicalId, memo }, { cloud }) =>
      cloud.iam.putResourcePolicy(String(memo.functionArn), null, physicalId),
  },

  'AWS::Lambda::Version': {
    put: ({ props, context }) => {
      context.note(null, 'All versions of a function run its latest code.');
      return { physicalId: `${arnOfFunction(context, props.required('FunctionName'))}:1` };
    },
  },

  /** Connects a queue to a function. The ID belongs to the connection, so a changed one is a new resource. */
  'AWS::Lambda::EventSourceMapping': {
    put: async (call) => {
      const { cloud } = call.context;
      const options = mappingOf(call);
      if (call.before !== null) await cloud.unmapQueue(call.before.physicalId);
      return { physicalId: cloud.mapQueue(options) };
    },
    remove: ({ physicalId }, { cloud }) => cloud.unmapQueue(physicalId),
  },

  'AWS::Lambda::EventInvokeConfig': {
    put: ({ props, context }) => {
      const destinations = props.struct('DestinationConfig');
      if (destinations.has('OnSuccess')) throw props.unsupported('DestinationConfig.OnSuccess', 'is not supported');
      context.cloud.async.configure(props.required('FunctionName'), {
        MaximumRetryAttempts: props.number('MaximumRetryAttempts'),
        MaximumEventAgeInSeconds: props.number('MaximumEventAgeInSeconds'),
        OnFailure: destinations.struct('OnFailure').text('Destination'),
      });
      return {};
    },
    remove: ({ properties }, { cloud }) => cloud.async.configure(String(properties.FunctionName), null),
  },
};

async function codeOf({ context, logicalId }: Call, code: Props): Promise<string | Buffer> {
  const inline = code.text('ZipFile');
  if (inline !== undefined) return zip([{ path: 'index.js', bytes: Buffer.from(inline, 'utf8') }]);
  const [bucket, key] = [code.required('S3Bucket'), code.required('S3Key')];
  const asset = context.assetAt(bucket, key);
  if (asset !== null) return asset.packaging === 'zip' ? asset.source : readFileSync(asset.source);
  try {
    return await context.cloud.s3.read(bucket, key);
  } catch (error) {
    throw new DeployError(
      'ASSET',
      `The code of ${logicalId} is s3://${bucket}/${key}, which is neither an asset of this app nor in the emulator's S3. Pass the folder that cdk synth wrote, or upload the file.`,
      logicalId,
      error,
    );
  }
}

const arnOfFunction = (context: StackContext, nameOrArn: string): string =>
  nameOrArn.startsWith('arn:') ? nameOrArn : arnOf(context, 'lambda', `function:${nameOrArn}`);

function mappingOf({ props, context }: Call): MappingOptions {
  const EventSourceArn = props.required('EventSourceArn');
  if (!EventSourceArn.startsWith('arn:aws:sqs:')) {
    throw props.unsupported(`EventSourceArn ${EventSourceArn}`, 'is not supported: only queues can invoke functions');
  }
  const filters = props.struct('FilterCriteria').structs('Filters');
  return {
    EventSourceArn,
    FunctionName: arnOfFunction(context, props.required('FunctionName')),
    BatchSize: props.number('BatchSize'),
    MaximumBatchingWindowInSeconds: props.number('MaximumBatchingWindowInSeconds'),
    MaximumConcurrency: props.struct('ScalingConfig').number('MaximumConcurrency'),
    Enabled: props.boolean('Enabled'),
    Filters: filters.map((one) => one.required('Pattern')),
    FunctionResponseTypes: props.texts('FunctionResponseTypes'),
  };
}
