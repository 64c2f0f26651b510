import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type AwsEmulator, type EmulatorEvent, type EmulatorOptions, startEmulator } from '../../src/emulator.ts';
import type { FunctionSettings } from '../../src/lambda/functions.ts';

const ZONE = 'us-east-1a';

/** An emulator for functions with code from the test. */
export interface World {
  readonly cloud: AwsEmulator;
  readonly events: EmulatorEvent[];
  /** Creates a function from the code of a handler module, with defaults. */
  create(name: string, code: string, settings?: Partial<FunctionSettings>): Promise<string>;
  /** Allows a service to use a resource. */
  permit(arn: string, action: string, service?: string): void;
  stop(): Promise<void>;
}

export async function startWorld(options: Partial<EmulatorOptions> = {}): Promise<World> {
  const events: EmulatorEvent[] = [];
  const folder = await mkdtemp(join(tmpdir(), 'synkti-test-'));
  const cloud = await startEmulator({
    seed: 1,
    zones: [{ name: ZONE, subnetId: 'subnet-a' }],
    pools: [{ instanceType: 'm5.large', zone: ZONE, spotPrice: 0.03, onDemandPrice: 0.1, capacity: null }],
    launchDelayMs: 0,
    machine: null,
    runDir: folder,
    onEvent: (event) => events.push(event),
    ...options,
  });
  return {
    cloud,
    events,
    create: async (name, code, settings = {}) => {
      const codeDir = await mkdtemp(join(folder, 'code-'));
      await writeFile(join(codeDir, 'index.mjs'), code);
      const { FunctionArn } = await cloud.functions.create({
        FunctionName: name,
        code: codeDir,
        Handler: 'index.handler',
        Runtime: 'nodejs24.x',
        Environment: { Variables: {} },
        Timeout: 10,
        MemorySize: 128,
        Role: `arn:aws:iam::123456789012:role/${name}`,
        ...settings,
      });
      return FunctionArn;
    },
    permit: (arn, Action, Service = 'events.amazonaws.com') =>
      cloud.iam.putResourcePolicy(arn, {
        Version: '2012-10-17',
        Statement: { Effect: 'Allow', Principal: { Service }, Action, Resource: arn },
      }),
    stop: async () => {
      await cloud.stop();
      await rm(folder, { recursive: true, force: true });
    },
  };
}
