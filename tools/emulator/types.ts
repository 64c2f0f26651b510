import type { CloudClock } from './clock.js';
import type { Alarms } from './cloudwatch/alarms.js';
import type { Dashboards } from './cloudwatch/dashboards.js';
import type { Declared } from './declared.js';
import type { Ec2Controls } from './ec2/controls.js';
import type { Elbv2 } from './elbv2/elbv2.js';
import type { EventServices } from './event-services.js';
import type { UserKeys } from './imds/credentials.js';
import type { LogGroups } from './logs/service.js';
import type { ProcessUsage } from './machines/processes.js';
import type { Network } from './network/network.js';
import type { S3 } from './s3/service.js';
import type { Secrets } from './secretsmanager/service.js';
import type { Documents } from './ssm/documents.js';
import type { ParameterStore } from './ssm/service.js';
import type { CallCount } from './wire/history.js';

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
