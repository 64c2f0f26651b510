import { join } from 'node:path';
import type { ClientConfig } from '@synkti/aws/client';
import { ALL_TYPES } from '@synkti/client/up';
import { UserError } from '@synkti/core/text/user-error';
import {
  AddressError,
  type AwsEmulator,
  CATALOGUE,
  EmulatorError,
  type EmulatorEvent,
  examplePrices,
  type RunningEmulator,
  startEmulator,
} from '@synkti/emulator';
import { BOOTED_SHUTDOWN_MS, planOfBoot } from './boot/node.ts';
import type { Bundles } from './bundles.ts';
import { wantedAddresses } from './node/addresses.ts';
import { NODE_MACHINE, planFromUserData } from './node/boot.ts';
import { subnetOf } from './pools.ts';
import type { Settings } from './settings.ts';
import { specTimes, stubFor } from './stack/adapt-spec.ts';
import { templateHooks } from './stack/hooks.ts';
import type { DeployedStack } from './stack/settings.ts';

/** Connection timeout of an ALB, in its own ms. */
const CONNECT_TIMEOUT_MS = 10_000;
/** Time between SIGTERM and power-off of a terminated machine. */
const SHUTDOWN_MS = 3_000;

/** Starts the emulator for a rehearsal. @throws UserError for invalid settings */
export async function openCloud(
  settings: Settings,
  stack: DeployedStack,
  bundles: Bundles,
  onEvent: (event: EmulatorEvent) => void,
): Promise<RunningEmulator> {
  const { location, timings, engine, boot } = settings;
  const command = settings.sameResult?.command;
  try {
    const cloud = await startEmulator({
      seed: settings.seed,
      aliases: wantedAddresses(settings),
      port: settings.endpointPort,
      ...(settings.otherServices === null ? {} : { otherServices: settings.otherServices }),
      region: location.region,
      zones: location.zones.map((name) => ({ name, subnetId: subnetOf(name) })),
      pools: location.pools.map((pool) => ({ ...pool, capacity: null })),
      launchDelayMs: timings.launchDelayMs,
      shutdownMs: boot === null ? SHUTDOWN_MS : BOOTED_SHUTDOWN_MS,
      noticeMs: timings.noticeMs,
      timeScale: timings.waitScale,
      queueScale: timings.pace,
      // Functions of the user may need more packages, which the app's project often has.
      lambdaSdk: [bundles.lambdaSdk, join(process.cwd(), 'node_modules')],
      machine: {
        ...NODE_MACHINE,
        environment: (place) => ({
          ...NODE_MACHINE.environment(place),
          ...(command && {
            ...command.variables,
            SYNKTI_CACHE_DIR: join(command.folder, 'cache'),
            SYNKTI_QUICK_NOTICES: '1',
          }),
          ...(settings.mountPoints === undefined ? {} : { SYNKTI_MOUNT_POINTS: settings.mountPoints }),
          ...(engine === undefined ? {} : { SYNKTI_DOCKER_SOCKET: engine.socket }),
        }),
        containers: engine,
        ports: stack.ports,
        privatePorts: stack.privatePorts ?? [],
        command: [],
        plan: boot === null ? planFromUserData() : planOfBoot(boot),
      },
      // Resources that a user creates in this emulator keep these times.
      stacks: templateHooks({
        docker: stack.docker,
        isBooted: boot !== null,
        hidesPackages: true,
        ...specTimes(timings),
        stubFor: ({ port, healthPath }) => stubFor(bundles.exampleService, port, healthPath),
      }),
      faults: settings.faults,
      behavior: settings.behavior,
      balancer: {
        timeScale: timings.balancerScale,
        deregistrationLagMs: timings.deregistrationLagMs,
        connectTimeoutMs: CONNECT_TIMEOUT_MS * timings.balancerScale,
      },
      ...(settings.keepLogs === null ? {} : { runDir: settings.keepLogs, keepFiles: true }),
      onEvent,
    });
    if (settings.keep && settings.stack === null) offerTypesOfUp(cloud);
    for (const { zone, nodes } of settings.scenario.atStart) cloud.setCapacity({ zone, capacityType: 'spot' }, nodes);
    return cloud;
  } catch (error) {
    if (error instanceof EmulatorError && error.code !== 'BAD_OPTIONS') {
      throw new UserError(`--endpoint-port ${settings.endpointPort}: ${error.message}`);
    }
    if (error instanceof AddressError) throw new UserError(error.message);
    throw error;
  }
}

/** Users can practice `synkti up` beside the rehearsal's own cluster, and that command asks which types the Region has. */
export function offerTypesOfUp(cloud: AwsEmulator): void {
  for (const instanceType of ALL_TYPES.filter((type) => CATALOGUE.has(type))) {
    for (const zone of cloud.zones()) {
      cloud.addPool({ instanceType, zone, ...examplePrices(instanceType, zone), capacity: null });
    }
  }
}

export const clientConfig = (cloud: AwsEmulator): ClientConfig => ({
  region: cloud.region,
  endpoint: cloud.endpoint,
  credentials: async () => cloud.userKeys,
});
