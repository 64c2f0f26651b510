import type { CloudClock } from './clock.ts';
import type { Alarms } from './cloudwatch/alarms.ts';
import type { Dashboards } from './cloudwatch/dashboards.ts';
import type { Declared } from './declared.ts';
import type { Ec2Controls } from './ec2/controls.ts';
import type { Elbv2 } from './elbv2/elbv2.ts';
import type { EventServices } from './event-services.ts';
import type { UserKeys } from './imds/credentials.ts';
import type { LogGroups } from './logs/service.ts';
import type { ProcessUsage } from './machines/processes.ts';
import type { Network } from './network/network.ts';
import type { S3 } from './s3/service.ts';
import type { Secrets } from './secretsmanager/service.ts';
import type { Documents } from './ssm/documents.ts';
import type { ParameterStore } from './ssm/service.ts';
import type { CallCount } from './wire/history.ts';

export interface AwsEmulator
  extends Ec2Controls,
    Pick<EventServices, 'iam' | 'functions' | 'async' | 'queues' | 'bus' | 'mapQueue' | 'unmapQueue'> {
  /** Value for `AWS_ENDPOINT_URL`. */
  readonly endpoint: string;
  readonly region: string;
  readonly runDir: string;
  readonly clock: CloudClock;
  readonly userKeys: UserKeys;
  /** Access keys for the deployment of stacks. Fault injection does not affect their calls. */
  readonly deployerKeys: UserKeys;
  /** Environment variables for the AWS CLI and SDKs. */
  readonly environment: Readonly<Record<string, string>>;
  /** This is true if all nodes listen on 127.0.0.1, because the system has no addresses for them. */
  readonly sharesAddress: boolean;
  readonly network: Network;
  readonly elb: Elbv2;
  readonly s3: S3;
  readonly alarms: Alarms;
  readonly dashboards: Dashboards;
  readonly logGroups: LogGroups;
  readonly secrets: Secrets;
  readonly parameters: ParameterStore;
  readonly documents: Documents;
  /** The status of each stack that `deploy` runs, by its ID. */
  readonly stackStatuses: Map<string, () => string>;
  readonly declared: Declared;
  /** The value of a parameter in SSM, or of its version `name:version`; null when it does not exist. @throws AwsError */
  parameter(name: string): string | null;
  calls(): CallCount[];
  /** Memory and processor time of a node's processes. */
  usage(instanceId: string): Promise<ProcessUsage>;
  /** Stops all processes and servers, and deletes the files of the run. Idempotent. */
  stop(): Promise<void>;
}
