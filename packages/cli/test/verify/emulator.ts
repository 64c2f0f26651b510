import { spawnSync } from 'node:child_process';
import { CloudFormationClient, ListStacksCommand } from '@aws-sdk/client-cloudformation';
import { GetParametersByPathCommand, SSMClient } from '@aws-sdk/client-ssm';
import { SHUTDOWN } from '@synkti/diagnostics/test/internals';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator, EmulatorOptions } from '@synkti/emulator/test/internals';

const zones = ['a', 'b'].map((letter) => ({ name: `us-east-1${letter}`, subnetId: `subnet-${letter}` }));
const pools = zones.map(({ name }) => ({
  instanceType: 't3.nano',
  zone: name,
  spotPrice: 0.002,
  onDemandPrice: 0.005,
  capacity: null,
}));

/** The user data of an instance needs these programs. Amazon Linux has them, and this machine may not. */
export const canBoot = ['aws', 'curl', 'python3'].every((name) => spawnSync(name, ['--version']).status === 0);

/** The user data takes these functions for the programs of Amazon Linux. */
const STAND_INS = ['shutdown', 'dnf', 'systemctl', 'groupadd', 'useradd'].map((name) => `${name}() { :; }`);

/** An emulator whose instances run their user data, except for what would change this machine. */
export const startVerifyEmulator = (options: Partial<EmulatorOptions> = {}): Promise<AwsEmulator> =>
  startEmulator({
    seed: 'verify-aws',
    zones,
    pools,
    launchDelayMs: 200,
    shutdownMs: 200,
    balancer: { timeScale: 0.05, deregistrationLagMs: 700 },
    machine: {
      command: [],
      environment: ({ address }) => ({ SYNKTI_BIND_ADDRESS: address }),
      plan: async ({ userData }) => {
        const lines = Buffer.from(userData ?? '', 'base64')
          .toString('utf8')
          .split('\n');
        const script = [...STAND_INS, ...lines.filter((line) => line !== SHUTDOWN)].join('\n');
        const { PATH = '', HOME = '' } = process.env;
        return { command: ['bash', '-c', script], environment: { PATH, HOME } };
      },
    },
    ...options,
  });

/** For the SDK clients of a user. Some emulators lose answers. */
export const clientConfig = ({ endpoint, region, environment }: AwsEmulator) => ({
  endpoint,
  region,
  credentials: {
    accessKeyId: environment.AWS_ACCESS_KEY_ID ?? '',
    secretAccessKey: environment.AWS_SECRET_ACCESS_KEY ?? '',
  },
  maxAttempts: 10,
});

/** Everything in the emulator that a run created and did not remove. */
export async function leftIn(cloud: AwsEmulator): Promise<string[]> {
  const config = clientConfig(cloud);
  const cloudformation = new CloudFormationClient(config);
  const ssm = new SSMClient(config);
  try {
    const { StackSummaries = [] } = await cloudformation.send(new ListStacksCommand({}));
    const { Parameters = [] } = await ssm.send(new GetParametersByPathCommand({ Path: '/', Recursive: true }));
    return [
      ...cloud.instances().flatMap(({ instanceId, state }) => (state === 'terminated' ? [] : [instanceId])),
      ...StackSummaries.flatMap(({ StackName = '', StackStatus }) =>
        StackStatus === 'DELETE_COMPLETE' ? [] : [StackName],
      ),
      ...cloud.s3.objects().map(({ key }) => key),
      ...Parameters.map(({ Name = '' }) => Name),
    ];
  } finally {
    cloudformation.destroy();
    ssm.destroy();
  }
}
