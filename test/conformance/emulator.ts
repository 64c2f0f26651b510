import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import type { Target } from './fact.ts';

const ZONES = ['us-east-1a', 'us-east-1b'];

/** Starts Synkti's own emulator with everything that the facts need. */
export const startConformanceEmulator = (): Promise<AwsEmulator> =>
  startEmulator({
    seed: 'conformance',
    zones: ZONES.map((name) => ({ name, subnetId: `subnet-${name.at(-1)}` })),
    pools: ZONES.flatMap((zone) =>
      ['t3.nano', 't3.micro'].map((instanceType) => ({
        instanceType,
        zone,
        spotPrice: 0.002,
        onDemandPrice: 0.005,
        capacity: null,
      })),
    ),
    launchDelayMs: 0,
    shutdownMs: 0,
    machine: null,
  });

export const targetOf = ({ endpoint, region, environment }: AwsEmulator): Target => ({
  endpoint,
  region,
  credentials: {
    accessKeyId: environment.AWS_ACCESS_KEY_ID ?? '',
    secretAccessKey: environment.AWS_SECRET_ACCESS_KEY ?? '',
  },
});
