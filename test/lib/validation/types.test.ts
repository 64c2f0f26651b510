/** Apps that run with `tsx` have no type check, so these calls pass `never` where TypeScript would refuse the value. */
import { Duration, aws_ec2 as ec2, aws_ecs as ecs, Stack } from 'aws-cdk-lib';
import { describe, expect, it } from 'vitest';
import { FileSource, LoadBalancing, Scaling, SynktiCluster, Workload } from '../../../lib/index.ts';
import { messages, newApp, synth, WEB } from '../synth.ts';

const container = (options: object): Workload => Workload.container({ image: 'shop:1', ...options } as never);

describe('a value of the wrong type', () => {
  it.each<[() => unknown, string]>([
    [
      () => container({ stopTimeout: 30 }),
      'Workload.container: stopTimeout is the number 30, but it must be a Duration',
    ],
    [() => container({ image: ecs.ContainerImage.fromRegistry('nginx') }), 'image is an instance of RepositoryImage'],
    [() => container({ healthCheck: { path: '/', interval: '5s' } }), 'healthCheck.interval is a string'],
    [() => container({ environment: { WORKERS: 4 } }), 'environment.WORKERS is the number 4, but it must be a string'],
    [() => container({ secrets: { KEY: 'planted' } }), 'secrets.KEY is a string, but it must be an ecs.Secret'],
    [() => container({ sidecars: [{ name: 'proxy' }] }), 'sidecars[0].image is missing'],
    [() => container({ peerPorts: [8786] }), 'peerPorts[0] is the number 8786, but it must be an ec2.Port'],
    [() => Workload.container('nginx' as never), 'The argument is a string, but it must be an object'],
    [() => Workload.process({ command: 'node server.js' } as never), 'command is a string, but it must be an array'],
    [() => Workload.tasks({ memory: 512 } as never), 'memory is the number 512, but it must be a Size'],
    [() => FileSource.bucket('models' as never, 'qwen'), 'FileSource.bucket: bucket is a string'],
    [() => Workload.vllm({} as never), 'Workload.vllm: model is missing'],
    [() => LoadBalancing.ownBalancer({ deregistrationDelay: 30 } as never), 'deregistrationDelay is the number 30'],
    [() => synth({ workload: undefined as never }), 'Test/Web: workload is missing. It must be a Workload'],
    [() => synth({ capacity: { instanceTypes: [7] as never } }), 'capacity.instanceTypes[0] is the number 7'],
    [() => Workload.tasks({ processes: 'false' } as never), 'processes is a string, but it must be true or false'],
    [() => synth({ monitoring: { dashboard: {} as never } }), 'monitoring.dashboard is a plain object'],
    [() => synth({ failover: { drainTime: 60 as never } }), 'failover.drainTime is the number 60'],
    [() => synth({ scaling: Scaling.cpu(60, { scaleInCooldown: 300 as never }) }), 'Scaling.cpu: scaleInCooldown is'],
    [() => synth({}).cluster.addWorkload({ image: 'shop:1' } as never), 'addWorkload: The argument is a plain object'],
  ])('throws a message that names it: %#', (run, message) => {
    expect(run).toThrow(message);
  });

  it('is reported together with the others, and a string is never shown', () => {
    expect(() => container({ memory: 'planted', port: 'planted' })).toThrow(/^(?!.*planted).*port is.*memory is/);
  });

  it('does not include null and undefined', () => {
    expect(container({ port: undefined, stopTimeout: null, environment: { UNSET: undefined } }).port).toBeUndefined();
  });
});

it('refuses a switch as text, and false for an option that is left out', () => {
  expect(() => synth({ monitoring: { dashboard: 'false' as never }, failover: false as never })).toThrow(
    /failover is the boolean false, .* monitoring.dashboard is a string, but it must be true or false/,
  );
});

it('tells of each unknown property, with the option that was meant', () => {
  const workload = container({
    command: ['serve'],
    stopTimout: Duration.seconds(5),
    healthCheck: { command: ['ok'], retries: 3 },
  });
  const props = { workload, desiredCapacity: 2, capacity: { color: 'red' } };
  expect(messages(synth(props as never).stack).map((text) => text.replace(/ \[ack.*/, ''))).toEqual([
    'info: capacity.color is not an option, so it has no effect. Remove it.',
    'info: desiredCapacity is not an option, so it has no effect. Use capacity: { desired }.',
    'info: Workload main: healthCheck.retries is not an option, so it has no effect. Use unhealthyAfter.',
    'info: Workload main: command is not an option, so it has no effect. Use args.',
    'info: Workload main: stopTimout is not an option, so it has no effect. Did you mean stopTimeout?',
  ]);
});

it('tells of a fraction as a percentage, and of a misspelled instance type', () => {
  const instanceTypes = ['m7i.larg', 'm6i.large', 'm5.large', 'r5.large'].map((name) => new ec2.InstanceType(name));
  const { stack } = synth({ scaling: Scaling.cpu(0.6), capacity: { min: 2, max: 9, instanceTypes } });
  expect(messages(stack)).toEqual([
    expect.stringContaining('Did you mean m7i.large?'),
    expect.stringContaining('Did you mean Scaling.cpu(60)?'),
  ]);
});

it('names the option for a VPC without private subnets', () => {
  const stack = new Stack(newApp(), 'Test');
  const vpc = new ec2.Vpc(stack, 'Vpc', { natGateways: 0 });
  expect(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB })).toThrow('Add a NAT gateway, or set subnets');
});
