import type { Context, WallMs } from '@synkti/core/time';
import type { AddressBlock } from './address.ts';
import type { CloudClock } from './clock.ts';
import type { Ec2Model, EndCause, InstanceRecord, InstanceState, Transition } from './ec2/model/types.ts';
import type { TargetHealthChange } from './elbv2/options.ts';
import type { BusEvent } from './events/pattern.ts';
import type { FaultInjector } from './faults/injector.ts';
import type { Denial } from './iam/permission-log.ts';
import type { CredentialIssuer } from './imds/credentials.ts';
import type { FunctionError } from './lambda/sandbox.ts';
import type { MachineEvent } from './machines/machine.ts';
import type { RunDir } from './machines/run-dir.ts';
import type { Network } from './network/network.ts';
import type { ObjectChange } from './s3/service.ts';
import type { Call } from './wire/history.ts';

/** What all parts of a running emulator share. */
export interface Run {
  readonly region: string;
  readonly accountId: string;
  readonly clock: CloudClock;
  /** Time and randomness for a call of the EC2 model. */
  readonly context: () => Context;
  /** Real seconds per second of schedules and retry delays. */
  readonly timeScale: number;
  /** Real seconds per second of queue delays and visibility timeouts. */
  readonly queueScale: number;
  /** Default time between an interruption notice and the interruption, in ms. */
  readonly noticeMs: number;
  readonly dir: RunDir;
  readonly addresses: AddressBlock;
  readonly model: Ec2Model;
  readonly faults: FaultInjector;
  readonly network: Network;
  readonly credentials: CredentialIssuer;
  /** URL of the AWS endpoint; empty until it has started. */
  endpoint: string;
  /** Default time: now. */
  readonly report: (what: Happening, atMs?: WallMs) => void;
  /** Reports an error in the emulator itself, such as a port that is in use. */
  readonly trouble: (instanceId: string | null, message: string) => void;
}

type Shown =
  | 'instanceId'
  | 'state'
  | 'zone'
  | 'subnetId'
  | 'instanceType'
  | 'lifecycle'
  | 'privateIp'
  | 'launchTimeMs'
  | 'tags'
  | 'interruption'
  | 'rebalanceNoticeMs';

/** The current state of an instance, without the lag of Describe calls. `privateIp` is the address that peers see. */
export interface InstanceView extends Pick<InstanceRecord, Shown> {
  /** The address that its processes bind. */
  readonly insideIp: string;
  /** Its processes listen on these local ports in place of the usual ones. */
  readonly localPorts: Readonly<Record<number, number>>;
  /** True while the instance is disconnected from the network. */
  readonly cut: boolean;
  /** Process ID of the main process; null when it does not run. */
  readonly pid: number | null;
}

/** Events for live views and reports. */
export type EmulatorEvent = { readonly atMs: WallMs } & Happening;

type Notice<T> = Omit<Extract<Transition, { readonly type: T }>, 'wallMs'>;

type Happening =
  | {
      readonly type: 'instance-state';
      readonly instanceId: string;
      readonly from: InstanceState | null;
      readonly to: InstanceState;
      readonly cause: 'launch' | EndCause;
      readonly instance: InstanceView;
    }
  | Notice<'interruption-notice'>
  | Notice<'rebalance-recommendation'>
  | Notice<'maintenance'>
  /** The network and the processes of a node stopped. */
  | { readonly type: 'cut-off'; readonly instanceId: string; readonly cause: 'interruption' | 'failure' }
  | { readonly type: 'machine'; readonly instanceId: string; readonly event: MachineEvent }
  | { readonly type: 'call'; readonly call: Call }
  | { readonly type: 'target-health'; readonly change: TargetHealthChange }
  | { readonly type: 'object'; readonly change: ObjectChange }
  /** An event on the bus, also if it was lost. */
  | { readonly type: 'bus'; readonly event: BusEvent }
  /** The policies of a role do not allow a call. Reported once for each role, action, resource, and reason. */
  | { readonly type: 'denied'; readonly denial: Denial }
  /** A fleet launched no instance. The error is the last one in its response. */
  | { readonly type: 'launch-failed'; readonly code: string; readonly message: string }
  /** A function ran. `atMs` is the start time. */
  | {
      readonly type: 'invocation';
      readonly name: string;
      readonly requestId: string;
      readonly durationMs: number;
      readonly coldStart: boolean;
      readonly error: FunctionError | null;
    }
  /** The delivery of a message or event failed permanently. `to` is null when there is no dead-letter queue. */
  | {
      readonly type: 'dead-letter';
      readonly from: string;
      readonly to: string | null;
      readonly messageId: string;
      readonly body: string;
    }
  | {
      readonly type: 'trouble';
      readonly instanceId: string | null;
      readonly message: string;
      readonly preventsBoot?: true;
    };
