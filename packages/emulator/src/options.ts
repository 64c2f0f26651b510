import type { AwsBehavior } from '@synkti/aws/behavior';
import type { Tunnel } from '@synkti/core/loopback';
import { messageOf } from '@synkti/core/text/error-message';
import type { TemplateHooks } from './cloudformation/hooks.ts';
import type { PoolOptions, ZoneOptions } from './ec2/model/types.ts';
import type { Elbv2Options } from './elbv2/options.ts';
import { type FaultInput, faultOptions } from './faults/options.ts';
import type { RoleCredentials } from './imds/credentials.ts';
import type { ContainerEngine } from './machines/containers.ts';
import type { EmulatorEvent } from './run.ts';

export interface EmulatorOptions {
  readonly seed: number | string;
  /** Port of the AWS endpoint on 127.0.0.1. Default 0: any free port. */
  readonly port?: number;
  /** On macOS, use the addresses of `aliasCommand` for this many nodes if they are free. Default: nodes share 127.0.0.1. */
  readonly aliases?: number;
  /** Default `us-east-1`. */
  readonly region?: string;
  readonly zones: readonly ZoneOptions[];
  readonly pools: readonly PoolOptions[];
  /** Time from pending to running, in ms. Default 16,000. */
  readonly launchDelayMs?: number;
  /** Time from shutting-down to terminated, in ms. It limits the time of processes after SIGTERM. Default 5,000. */
  readonly shutdownMs?: number;
  /** Default time between an interruption notice and the interruption, in ms. Default 120,000. */
  readonly noticeMs?: number;
  /** The default duration of the credentials from `AssumeRole`, in ms. Default 3,600,000. */
  readonly roleSessionMs?: number;
  /** The programs of each instance; null for instances without processes. */
  readonly machine: MachineOptions | null;
  /** Parent of the run's directory. Default: the system's temporary directory. */
  readonly runDir?: string;
  /** Keep the run's directory, with the nodes' logs, after the emulator stops. Default false. */
  readonly keepFiles?: boolean;
  readonly faults?: FaultInput;
  /** Behavior that AWS does not document. Default: the first value of each setting. */
  readonly behavior?: Partial<AwsBehavior>;
  readonly balancer?: Elbv2Options;
  readonly onEvent?: (event: EmulatorEvent) => void;
  /** Real seconds per second of schedules and retry delays. Default 1. */
  readonly timeScale?: number;
  /** Real seconds per second of queue delays and visibility timeouts. Default: `timeScale`. */
  readonly queueScale?: number;
  /** Address of another emulator, for calls to services that this one lacks. */
  readonly otherServices?: URL;
  /** `node_modules` folders with packages of the AWS SDK. Functions can import them, as in Lambda. Default: none. */
  readonly lambdaSdk?: readonly string[];
  /** The account has the service-linked role for spot instances. Default: the first caller who may create it does so. */
  readonly hasUsedSpot?: boolean;
  /** Hooks for stacks that are created through CloudFormation's API. */
  readonly stacks?: TemplateHooks;
}

export interface MachineOptions {
  /** Program and arguments, without a shell. */
  readonly command: readonly string[];
  /** Environment variables of the machine's main process, in addition to those for AWS. */
  readonly environment?: (machine: MachinePlace) => Readonly<Record<string, string>>;
  /**
   * Ports of the machines' services. Each machine has another local port for them, so its services can listen on all
   * addresses. Load balancers use the local ports. Default: none.
   */
  readonly ports?: readonly number[];
  /** The main process listens on these ports. They get local ports only if machines share their address. Default: none. */
  readonly mainPorts?: readonly number[];
  /** These services are also reachable at the private IP of their machine, under their own port. Default: none. */
  readonly privatePorts?: readonly number[];
  /** Name of the systemd unit that SSM commands find on the machine. Default `main`. */
  readonly unit?: string;
  /** Containers with this label end with their machine. Default: machines start no containers. */
  readonly containers?: ContainerEngine | undefined;
  /** Exit codes of the main process after which the machine powers off. Default: none. */
  readonly powerOffExitCodes?: readonly number[];
  /** Returns the programs of a booting instance, instead of `command`. A failure terminates the instance. */
  readonly plan?: (node: BootingNode) => Promise<BootPlan>;
}

export interface MachinePlace {
  /** The address that its processes bind. */
  readonly address: string;
  /** Local ports by the ports of `MachineOptions.ports`. */
  readonly ports: ReadonlyMap<number, number>;
  /** It reaches other machines through this if they share their address. Otherwise, it is null. */
  readonly tunnel: Tunnel | null;
  /** Its working directory. */
  readonly directory: string;
  /** `<run>/<instance ID>`, which is unique on this computer. */
  readonly mark: string;
}

/** The data that a booting instance can read. */
export interface BootingNode {
  readonly instanceId: string;
  /** The loopback address at which its programs listen. */
  readonly address: string;
  /** Base64, as in the request. */
  readonly userData: string | null;
  /** Credentials of its role; null without a role. */
  readonly credentials: () => RoleCredentials | null;
  /** The AWS endpoint. */
  readonly endpoint: string;
  readonly region: string;
  /** The run's directory. */
  readonly runDir: string;
  /** Writes a line to its console. */
  readonly print: (line: string) => void;
}

export interface BootPlan {
  readonly command: readonly string[];
  /** If the main process keeps failing, the machine prints this and its last line, and powers off. Default: it stays on. */
  readonly failurePrefix?: string | undefined;
  readonly environment: Readonly<Record<string, string>>;
}

/** The emulator cannot start, for a reason that the user can fix. */
export class EmulatorError extends Error {
  override readonly name = 'EmulatorError';
  readonly code: 'PORT_IN_USE' | 'PORT_FORBIDDEN' | 'BAD_OPTIONS';

  constructor(code: EmulatorError['code'], message: string, cause?: unknown) {
    super(message, { cause });
    this.code = code;
  }
}

/** @throws EmulatorError `BAD_OPTIONS` */
export function checked(options: EmulatorOptions) {
  const bad = (why: string, cause?: unknown): EmulatorError => new EmulatorError('BAD_OPTIONS', why, cause);
  const port = options.port ?? 0;
  const noticeMs = options.noticeMs ?? 120_000;
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw bad(`Invalid port ${port}. Use a port from 0 to 65535.`);
  if (options.zones.length === 0 || options.zones.length > 16) throw bad('The emulator requires 1 to 16 zones.');
  const zones = new Set(options.zones.map(({ name }) => name));
  const subnets = new Set(options.zones.map(({ subnetId }) => subnetId));
  if (zones.size < options.zones.length || subnets.size < options.zones.length) {
    throw bad('Two zones have the same name or subnet. Use a different name and subnet for each zone.');
  }
  const stray = options.pools.find(({ zone }) => !zones.has(zone));
  if (stray !== undefined)
    throw bad(`The pool of ${stray.instanceType} is in ${stray.zone}, which is not a zone of the emulator.`);
  const { timeScale = 1 } = options;
  if (!(timeScale > 0 && timeScale <= 100))
    throw bad(`timeScale must be greater than 0 and at most 100, not ${timeScale}.`);
  for (const [name, value] of Object.entries({ ...pickTimes(options), noticeMs })) {
    if (!(value >= 0 && value <= 86_400_000)) throw bad(`${name} must be from 0 to 86,400,000 ms, not ${value}.`);
  }
  if (options.machine !== null && options.machine.plan === undefined && options.machine.command.length === 0)
    throw bad('machine.command is empty.');
  try {
    return { noticeMs, region: options.region ?? 'us-east-1', faults: faultOptions(options.faults) };
  } catch (error) {
    throw bad(messageOf(error), error);
  }
}

const pickTimes = ({ launchDelayMs = 0, shutdownMs = 0 }: EmulatorOptions) => ({ launchDelayMs, shutdownMs });

/** Explains errors for the port that the user selected. */
export function portError(error: unknown, port: number): unknown {
  switch ((error as NodeJS.ErrnoException).code) {
    case 'EADDRINUSE':
      return new EmulatorError(
        'PORT_IN_USE',
        `Port ${port} on 127.0.0.1 is in use. Stop the program that uses it, or select another port.`,
        error,
      );
    case 'EACCES':
      return new EmulatorError(
        'PORT_FORBIDDEN',
        `Cannot listen on port ${port} because ports below 1024 require root. Select a port above 1023.`,
        error,
      );
    default:
      return error;
  }
}
