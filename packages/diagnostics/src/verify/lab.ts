/** Shared functions of the experiments: callers, launches, and waiting. */
import {
  type _InstanceType,
  CreateFleetCommand,
  type CreateFleetCommandInput,
  EC2Client,
  type FleetBlockDeviceMappingRequest,
  type Instance,
  TerminateInstancesCommand,
} from '@aws-sdk/client-ec2';
import { AssumeRoleCommand } from '@aws-sdk/client-sts';
import { describeInstances } from '@synkti/aws/describe';
import { classify } from '@synkti/aws/errors';
import { watchCalls } from '@synkti/aws/failed-call';
import { pause } from '@synkti/aws/pause';
import { type Session, userClientOptions } from '@synkti/client';
import { ALLOCATION_STRATEGY } from '@synkti/core/slots/launch';
import { NODE_TYPES } from './agent-start.ts';
import type { Launch } from './decide.ts';
import { LAUNCH_TAGS, type RoleName, TYPES } from './template.ts';

/** How long the experiments wait, in ms. */
export interface Pace {
  readonly pollMs: number;
  /** New roles, profiles and permissions work after this time at the latest. */
  readonly settleMs: number;
  /** Describe calls know a new instance after this time at the latest. */
  readonly lagMs: number;
  readonly bootMs: number;
  /** A load balancer that sent no request for this time has stopped. */
  readonly quietMs: number;
}

export const AWS_PACE: Pace = {
  pollMs: 2_000,
  settleMs: 240_000,
  lagMs: 60_000,
  bootMs: 420_000,
  quietMs: 40_000,
};
/** Sufficient for the emulator. */
export const EMULATOR_PACE: Pace = {
  pollMs: 50,
  settleMs: 60_000,
  lagMs: 1_000,
  bootMs: 60_000,
  quietMs: 1_500,
};

/** The user stopped the command. */
export class Stopped extends Error {
  override readonly name = 'Stopped';
}

/** An experiment that cannot answer its question. */
export class Unclear extends Error {
  override readonly name = 'Unclear';
}

/** Below the spot prices of these types. EC2 accepts only prices above 0.001. */
const TOO_LOW = '0.0011';

const DENIED = 'UnauthorizedOperation';
const deniedBy = (text: string | undefined, as: 'response' | 'error'): Pick<Launch, 'denial'> =>
  text === undefined ? {} : { denial: { text, as } };

interface LabOptions {
  readonly session: Session;
  readonly signal: AbortSignal;
  readonly pace: Pace;
  readonly run: string;
  readonly subnetIds: readonly string[];
  /** Of the stack. */
  readonly outputs: Readonly<Record<string, string>>;
}

interface LaunchOptions {
  /** Asks for spot capacity at a price that EC2 refuses. */
  readonly tooCheap?: boolean;
  /** Asks for spot capacity as a node does. */
  readonly spot?: boolean;
  /** The index of the only subnet to use. Absent: all subnets. */
  readonly zone?: number;
  /** Launches the template that has a volume, with this one in each override. */
  readonly mapping?: FleetBlockDeviceMappingRequest;
  /** Launches the template that starts an agent, and prefers the types of nodes. */
  readonly startsAgent?: boolean;
}

export class Lab {
  readonly session: Session;
  readonly pace: Pace;
  readonly #options: LabOptions;
  readonly #callers = new Map<string, Promise<EC2Client>>();
  #tokens = 0;

  constructor(options: LabOptions) {
    this.#options = options;
    this.session = options.session;
    this.pace = options.pace;
  }

  output(name: string): string {
    const value = this.#options.outputs[name];
    if (value === undefined) throw new Error(`The stack has no output ${name}`);
    return value;
  }

  newToken(): string {
    this.#tokens++;
    return `${this.#options.run}-${this.#tokens}`;
  }

  /** A client with the credentials of a role; sessions of one role differ in their name. */
  caller(role: RoleName, sessionName = 'one'): Promise<EC2Client> {
    const key = `${role}/${sessionName}`;
    const known = this.#callers.get(key) ?? this.#assume(role, sessionName);
    this.#callers.set(key, known);
    return known;
  }

  async #assume(role: RoleName, RoleSessionName: string): Promise<EC2Client> {
    const sts = await this.session.client('sts');
    const command = new AssumeRoleCommand({ RoleArn: this.output(role), RoleSessionName });
    // IAM needs some seconds to know a new role everywhere.
    const { Credentials } = await this.settled(() => sts.send(command));
    const { region, endpoint } = this.session;
    const client = new EC2Client(
      userClientOptions({
        region,
        endpoint,
        profile: null,
        keys: {
          accessKeyId: Credentials?.AccessKeyId ?? '',
          secretAccessKey: Credentials?.SecretAccessKey ?? '',
          sessionToken: Credentials?.SessionToken ?? '',
        },
      }),
    );
    watchCalls(client, 'ec2');
    return client;
  }

  /** Calls CreateFleet once. Rejections are part of the result. It throws only if the result is unknown. */
  async launch(
    client: EC2Client,
    ClientToken: string,
    { tooCheap = false, spot = false, zone, mapping, startsAgent = false }: LaunchOptions = {},
  ): Promise<Launch> {
    const subnetIds = this.#options.subnetIds.filter((_, index) => index === (zone ?? index));
    const Overrides = (startsAgent ? [...NODE_TYPES, ...TYPES] : TYPES).flatMap((InstanceType, Priority) =>
      subnetIds.map((SubnetId) => ({
        InstanceType: InstanceType as _InstanceType,
        SubnetId,
        ...(tooCheap ? { MaxPrice: TOO_LOW } : {}),
        ...(startsAgent && { Priority }),
        ...(mapping && { BlockDeviceMappings: [mapping] }),
      })),
    );
    const LaunchTemplateId = this.output(startsAgent ? 'AgentTemplate' : mapping ? 'VolumeTemplate' : 'Template');
    const input: CreateFleetCommandInput = {
      Type: 'instant',
      ClientToken,
      LaunchTemplateConfigs: [{ LaunchTemplateSpecification: { LaunchTemplateId, Version: '1' }, Overrides }],
      TagSpecifications: (['instance', 'fleet'] as const).map((ResourceType) => ({ ResourceType, Tags: LAUNCH_TAGS })),
      TargetCapacitySpecification: {
        TotalTargetCapacity: 1,
        // On-demand, because a spot interruption would disturb an experiment.
        DefaultTargetCapacityType: tooCheap || spot ? 'spot' : 'on-demand',
      },
      ...(startsAgent && { OnDemandOptions: { AllocationStrategy: 'prioritized' } }),
      ...(spot ? { SpotOptions: { AllocationStrategy: ALLOCATION_STRATEGY.spot } } : {}),
    };
    try {
      const { Instances = [], Errors = [] } = await client.send(new CreateFleetCommand(input));
      return {
        instanceIds: Instances.flatMap(({ InstanceIds = [] }) => InstanceIds),
        pools: Instances.map(
          ({ LaunchTemplateAndOverrides: { Overrides: pool } = {} }) => `${pool?.InstanceType} ${pool?.SubnetId}`,
        ),
        errors: [...new Set(Errors.map(({ ErrorCode = 'Unknown' }) => ErrorCode))],
        ...deniedBy(Errors.find(({ ErrorCode }) => ErrorCode === DENIED)?.ErrorMessage, 'response'),
      };
    } catch (error) {
      const { code, kind, message } = classify(error);
      if (kind === 'unknown' || kind === 'throttle') throw error;
      return { instanceIds: [], errors: [code], ...deniedBy(code === DENIED ? message : undefined, 'error') };
    }
  }

  /**
   * Launches one instance. It retries until the new role and profile work, each time with a new token, because EC2 may
   * answer a repeated token with the first failure.
   */
  async launchOne(client: EC2Client, options: LaunchOptions = {}, limitMs = this.pace.settleMs): Promise<string> {
    return (await this.launchTimed(client, options, limitMs)).id;
  }

  /** Does the same, and also returns when the successful request was sent, on the clock of `performance.now`. */
  async launchTimed(
    client: EC2Client,
    options: LaunchOptions,
    limitMs = this.pace.settleMs,
  ): Promise<{ readonly id: string; readonly requestedMs: number }> {
    let requestedMs = 0;
    let errors: readonly string[] = [];
    const id = await this.waitFor(limitMs, async () => {
      requestedMs = performance.now();
      const answer = await this.launch(client, this.newToken(), options);
      errors = answer.errors;
      return answer.instanceIds[0] ?? null;
    });
    if (id === null) throw new Unclear(`EC2 launched no instance: ${errors.join(', ') || 'it gave no reason'}`);
    return { id, requestedMs };
  }

  /** Repeats the call until EC2 knows the instances. Returns the ms from the first call to the one that succeeds. */
  async terminate(InstanceIds: readonly string[]): Promise<number> {
    if (InstanceIds.length === 0) return 0;
    const ec2 = await this.session.client('ec2');
    const began = performance.now();
    let lastMs = 0;
    await this.settled(() => {
      lastMs = performance.now() - began;
      return ec2.send(new TerminateInstancesCommand({ InstanceIds: [...InstanceIds] }));
    }, 'InvalidInstanceID.NotFound');
    return Math.round(lastMs);
  }

  /** Null: EC2 does not know it, or not yet. */
  async describe(instanceId: string): Promise<Instance | null> {
    const ec2 = await this.session.client('ec2');
    try {
      return (await describeInstances(ec2, { InstanceIds: [instanceId] }))[0] ?? null;
    } catch (error) {
      if (classify(error).code === 'InvalidInstanceID.NotFound') return null;
      throw error;
    }
  }

  /** Polls until there is a result. Null: none within the limit. @throws Stopped */
  async waitFor<T>(limitMs: number, look: () => Promise<T | null>): Promise<T | null> {
    const began = performance.now();
    for (;;) {
      const found = await look();
      if (found !== null) return found;
      if (performance.now() - began > limitMs) return null;
      await this.rest();
    }
  }

  /** @throws Stopped */
  async rest(ms = this.pace.pollMs): Promise<void> {
    await pause(ms, this.#options.signal);
    if (this.#options.signal.aborted) throw new Stopped();
  }

  /** Retries a call while AWS rejects it with this code. @throws the last error */
  async settled<T>(call: () => Promise<T>, code = 'AccessDenied'): Promise<T> {
    let refusal: unknown;
    const done = await this.waitFor(this.pace.settleMs, async () => {
      try {
        return { answer: await call() };
      } catch (error) {
        if (classify(error).code !== code) throw error;
        refusal = error;
        return null;
      }
    });
    if (done === null) throw refusal;
    return done.answer;
  }

  async close(): Promise<void> {
    for (const one of this.#callers.values()) {
      await one.then(
        (client) => client.destroy(),
        () => {},
      );
    }
  }
}
