/**
 * A model of EC2 instances, launch templates, client tokens, and capacity pools. Pure: each call receives the time and
 * randomness, so that it works with a real clock and in virtual time. Errors are thrown as `AwsError`. Errors that EC2
 * reports in a response with status 200 are returned.
 */
import type {
  CreateFleetError,
  CreateFleetInstance,
  CreateFleetRequest,
  InstanceMetadataOptionsResponse,
  RequestLaunchTemplateData,
  StateReason,
  VolumeType,
} from '@aws-sdk/client-ec2';
import type { AwsBehavior } from '@synkti/aws/behavior';
import type { MonoMs, WallMs } from '@synkti/core/time';
import type { Declared } from '../../declared.ts';
import type { Output } from '../../wire/action.ts';

export type InstanceState = 'pending' | 'running' | 'shutting-down' | 'terminated' | 'stopping' | 'stopped';

export interface Ec2Options {
  readonly region: string;
  readonly accountId: string;
  readonly zones: readonly ZoneOptions[];
  readonly pools: readonly PoolOptions[];
  /** Time from pending to running, in ms. */
  readonly launchDelayMs: number;
  /** Time from shutting-down to terminated, in ms. */
  readonly shutdownMs: number;
  /** Time from running until the status checks pass, in ms. */
  readonly statusCheckMs: number;
  /** Time that a terminated instance stays visible, in ms. */
  readonly visibleMs: number;
  /** Each Describe call returns data of an age between 0 and this, in ms. Calls that change an instance lag, too. */
  readonly describeLagMs: number;
  /** Behavior that AWS does not document. */
  readonly behavior: AwsBehavior;
  /** Returns the private IP of the next instance in a zone; null when the subnet is full. */
  readonly nextAddress: (zone: string) => string | null;
}

export interface ZoneOptions {
  readonly name: string;
  readonly subnetId: string;
}

export interface Subnet extends ZoneOptions {
  /** Absent if no stack created the subnet. It then fits into any VPC, and is described as part of the default VPC. */
  readonly vpcId?: string | undefined;
  readonly cidr?: string | undefined;
  /** The stack that created the subnet. */
  readonly stackName?: string;
}

/** A capacity pool. `capacity` limits the number of running instances; null for no limit. */
export interface PoolOptions {
  readonly instanceType: string;
  readonly zone: string;
  /** US dollars per hour. */
  readonly spotPrice: number;
  readonly onDemandPrice: number;
  /** Limit for spot instances. */
  readonly capacity: number | null;
}

export type CapacityType = 'spot' | 'on-demand';

/** The most vCPUs that instances of one capacity type may have together; null for no limit. */
export interface VCpuQuotas {
  readonly standard: number | null;
  /** Applies to each of the other groups of families, such as G or P. */
  readonly other: number | null;
}

export type InterruptionAction = 'terminate' | 'stop' | 'hibernate';
/** Where EC2 publishes a notice: in IMDS, in EventBridge, in both, or not at all. */
export type Announce = 'both' | 'imds' | 'event' | 'none';
/** `guest`: the machine shut itself down. */
export type EndCause = 'user' | 'guest' | 'interruption' | 'failure';

export type Tags = Readonly<Record<string, string>>;

/** One version of an instance. Each change creates a new version. */
export interface InstanceRecord {
  readonly instanceId: string;
  /** Order of launch, for paging. */
  readonly seq: number;
  readonly reservationId: string;
  readonly state: InstanceState;
  readonly stateReason: StateReason | null;
  /** `User initiated (2026-01-17 10:30:00 GMT)`; empty while the instance runs. */
  readonly transitionReason: string;
  readonly instanceType: string;
  readonly zone: string;
  readonly subnetId: string;
  readonly privateIp: string;
  readonly lifecycle: CapacityType;
  readonly interruptionBehavior: InterruptionAction;
  readonly launchTimeMs: WallMs;
  readonly clientToken: string;
  readonly imageId: string;
  readonly keyName: string | null;
  readonly userData: string | null;
  readonly securityGroupIds: readonly string[];
  /** ARN. */
  readonly instanceProfile: string | null;
  readonly metadata: InstanceMetadataOptionsResponse;
  /** The volumes that the launch has created. */
  readonly volumes: readonly InstanceVolume[];
  readonly tags: Tags;
  /** False when the status checks fail. */
  readonly statusOk: boolean;
  readonly runningSinceMs: WallMs | null;
  readonly interruption: Interruption | null;
  readonly rebalanceNoticeMs: WallMs | null;
  readonly maintenance: readonly MaintenanceEvent[];
}

export interface InstanceVolume {
  readonly deviceName: string;
  readonly type: VolumeType;
  readonly sizeGiB: number;
  readonly iops: number;
  /** In MiB/s. */
  readonly throughput: number;
  readonly isEncrypted: boolean;
  /** This is null if the launch named no key. */
  readonly keyId: string | null;
  readonly isDeletedOnTermination: boolean;
}

export interface Interruption {
  readonly action: InterruptionAction;
  readonly atMs: WallMs;
  readonly announce: Announce;
}

/** With the names of `InstanceStatusEvent`. */
export interface MaintenanceEvent {
  readonly InstanceEventId: string;
  readonly Code: 'instance-reboot' | 'system-reboot' | 'system-maintenance' | 'instance-retirement' | 'instance-stop';
  readonly Description: string;
  readonly NotBefore: Date;
  readonly NotAfter: Date;
}

/** An instance with its recent versions, newest last, and its scheduled changes. */
export interface Instance {
  readonly instanceId: string;
  record: InstanceRecord;
  readonly past: { readonly untilMs: MonoMs; readonly record: InstanceRecord | null }[];
  due: Due[];
}

export interface Due {
  readonly atMs: MonoMs;
  readonly what: 'run' | 'reclaim' | 'terminated' | 'stopped' | 'failed-seen' | 'forget';
}

export interface Pool {
  readonly options: PoolOptions;
  readonly capacity: Record<CapacityType, number | null>;
  /** Error code when the pool has no capacity. */
  readonly shortage: Record<CapacityType, string>;
  spotPrice: number;
  /** Newest first. */
  readonly prices: { readonly atMs: WallMs; readonly price: number }[];
}

export interface Fleet {
  readonly fleetId: string;
  readonly createTimeMs: WallMs;
  readonly request: FleetRequest;
  readonly answer: FleetAnswer;
  tags: Tags;
}

export interface LaunchTemplate {
  readonly templateId: string;
  readonly name: string;
  readonly createTimeMs: WallMs;
  defaultVersion: number;
  tags: Tags;
  readonly versions: TemplateVersion[];
}

export interface TemplateVersion {
  readonly version: number;
  readonly description: string | null;
  readonly createTimeMs: WallMs;
  /** Including settings without an effect, for Describe calls. */
  readonly data: RequestLaunchTemplateData;
}

/** The caller of a request, for client tokens and permissions. */
export interface Caller {
  readonly role: string;
  readonly session: string;
  /** Returns true when this caller may create the service-linked role of a service. Default: true. */
  readonly canCreateRole?: (service: string) => boolean;
  /** Why this caller may not launch instances. Absent: it may. */
  readonly launchDenial?: { readonly code: string; readonly message: string };
}

/** CreateFleet of type instant, with the parameters that the emulator supports. */
export type FleetRequest = Pick<
  CreateFleetRequest,
  | 'ClientToken'
  | 'LaunchTemplateConfigs'
  | 'TargetCapacitySpecification'
  | 'SpotOptions'
  | 'OnDemandOptions'
  | 'TagSpecifications'
>;

export interface FleetAnswer {
  readonly FleetId: string;
  readonly Instances: readonly Output<CreateFleetInstance>[];
  readonly Errors: readonly Output<CreateFleetError>[];
}

/** A snapshot, or a resource that can outlive its instance. */
export interface Leftover {
  readonly id: string;
  readonly kind: 'volume' | 'network-interface' | 'snapshot';
  readonly sizeGiB?: number;
  /** The instance with the volume. Absent: none. */
  readonly attachedTo?: string;
  /** The source of a volume. Absent or null: none. */
  readonly snapshotId?: string | null;
  /** The token of the request that created a volume. Absent or null: none. */
  readonly clientToken?: string | null;
  /** The source of a snapshot. */
  readonly volumeId?: string;
  readonly zone: string;
  readonly createTimeMs: WallMs;
  readonly tags: Tags;
}

/** The result of a request with a client token. */
export interface TokenRecord {
  /** The parameters, for the comparison with a repeated call. */
  readonly fingerprint: string;
  readonly instanceIds: readonly string[];
  readonly answer: FleetAnswer | null;
}

/** What an administrator can set for the Region. */
export interface AccountSettings {
  readonly vpcQuota: number;
  readonly blockPublicAccess: 'off' | 'block-ingress' | 'block-bidirectional';
  /** The IDs of the VPCs and subnets that the block spares. Null: the organization allows no exclusions. */
  readonly exclusions: readonly string[] | null;
  readonly defaultEbsKey: string;
}

export interface Ec2Model {
  readonly options: Ec2Options;
  /** Subnets for instances. Initially one per zone. */
  readonly subnets: Subnet[];
  readonly instances: Map<string, Instance>;
  readonly pools: Map<string, Pool>;
  readonly quotas: Record<CapacityType, VCpuQuotas>;
  /** What keeps the account from launching instances, apart from its quotas. See account.ts. */
  lock: { readonly kind: 'verification' | 'free-plan' | 'policy'; readonly isPerPool: boolean } | null;
  readonly settings: AccountSettings;
  readonly declared: Declared;
  /** The families of instance types that no zone of the Region has, such as `c6i`. */
  readonly lackingFamilies: Set<string>;
  readonly fleets: Map<string, Fleet>;
  readonly templates: Map<string, LaunchTemplate>;
  readonly tokens: Map<string, TokenRecord>;
  /** Services whose service-linked role exists in the account. */
  readonly serviceRoles: Set<string>;
  /** Snapshots, separately created volumes, and resources that outlived their instance. */
  readonly leftovers: Map<string, Leftover>;
  /** Transitions that `advance` has not returned yet. */
  outbox: Transition[];
  nextSeq: number;
}

/** A change of an instance. */
export type Transition = { readonly instanceId: string; readonly wallMs: WallMs } & (
  | {
      readonly type: 'state';
      readonly from: InstanceState | null;
      readonly to: InstanceState;
      readonly cause: 'launch' | EndCause;
    }
  | { readonly type: 'interruption-notice'; readonly interruption: Interruption }
  | { readonly type: 'rebalance-recommendation' }
  | { readonly type: 'maintenance'; readonly event: MaintenanceEvent }
  /** The machine failed without notice, and EC2 has not detected it yet. */
  | { readonly type: 'failed' }
  /**
   * The interruption deadline passed. The machine stops immediately, regardless of the instance state that EC2 reports.
   */
  | { readonly type: 'reclaimed' }
);
