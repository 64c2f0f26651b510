/** The types of a cluster's properties, for the checks in types.ts, and advice for those of other constructs. */
import type { CapacityOptions, ScheduledCapacity } from '../capacity.ts';
import type { MonitoringOptions, SynktiClusterProps } from '../cluster-props.ts';
import type { DeploymentOptions } from '../deployment-options.ts';
import type { FailoverOptions } from '../failover.ts';
import type { InstanceRequirements } from '../instance-requirements.ts';
import type { TaskSize } from '../instance-sizes.ts';
import type { MachineOptions, ProxyOptions } from '../machine.ts';
import type { Scaling, ScalingOptions } from '../scaling.ts';
import { duration, instanceTypes, size, texts } from './cdk-types.ts';
import { type Finding, within } from './finding.ts';
import {
  boolean,
  checkTypes,
  having,
  isObject,
  listOf,
  number,
  objectOf,
  type Properties,
  required,
  text,
} from './types.ts';

const requirements = objectOf<InstanceRequirements>({
  vCpuMin: required(number),
  vCpuMax: number,
  memoryMin: required(size),
  memoryMax: size,
  acceleratorCountMin: number,
  acceleratorCountMax: number,
  acceleratorMemoryMin: size,
  acceleratorManufacturers: texts,
  acceleratorNames: texts,
  cpuManufacturers: texts,
  burstablePerformance: text,
  instanceGenerations: texts,
  excludedInstanceTypes: texts,
  maxTypes: number,
});

const capacity = objectOf<CapacityOptions>(
  {
    desired: number,
    min: number,
    max: number,
    overprovision: number,
    schedule: listOf(
      objectOf<ScheduledCapacity>({
        min: required(number),
        start: required(text),
        end: required(text),
        days: texts,
        timeZone: text,
      }),
    ),
    instanceTypes,
    requirements,
    largestTask: objectOf<TaskSize>({ cpus: required(number), memory: required(size) }),
    maxTaskDisk: size,
    totalVCpuMax: number,
    architecture: { what: 'an ec2.InstanceArchitecture', accepts: (value) => value === 'x86_64' || value === 'arm64' },
    onDemandBase: number,
    onDemandFallback: boolean,
    balanceZones: boolean,
    maxZoneSpotPercent: number,
    maxNodeAge: having('toMilliseconds', 'a Duration, such as Duration.days(14)'),
    spotAttempts: number,
  },
  { desiredCapacity: 'Use desired.', desiredCount: 'Use desired.', minCapacity: 'Use min.', maxCapacity: 'Use max.' },
);

const failover = objectOf<FailoverOptions>({
  drainTime: duration,
  rebalance: having('_inSpec', 'a RebalancePolicy, such as RebalancePolicy.REPLACE'),
  taskWaitTime: duration,
  keepServing: duration,
  bootTimeout: duration,
  repair: boolean,
  reconcileInterval: duration,
});

export const ALARM = having('alarmName', 'a cloudwatch.IAlarm, such as Alarm.fromAlarmName(...)');

const deployment = objectOf<DeploymentOptions>(
  {
    trialTime: duration,
    bakeTime: duration,
    alarms: listOf(ALARM),
    serverErrorAlarm: boolean,
    maxSurgePercent: number,
  },
  {
    alarmNames: 'Use alarms, with Alarm.fromAlarmName(...).',
    maxHealthyPercent: 'Use maxSurgePercent, which is 100 less.',
    maximumPercent: 'Use maxSurgePercent, which is 100 less.',
  },
);

const machine = objectOf<MachineOptions>(
  {
    image: having('getImage', 'an ec2.IMachineImage, such as ec2.MachineImage.genericLinux(...)'),
    rootVolumeSize: size,
    rootVolumeThroughput: size,
    rootVolumeIops: number,
    volumeKey: having('keyArn', 'a kms.IKey'),
    imageSnapshots: boolean,
    rootDeviceName: text,
    keepBrokenNodes: boolean,
    bootCommands: texts,
    proxy: objectOf<ProxyOptions>({ url: required(text), noProxy: texts }),
  },
  { maxNodeAge: 'Use capacity: { maxNodeAge }.' },
);

export const monitoring = objectOf<MonitoringOptions>({
  alarmTopic: having('topicArn', 'an sns.ITopic'),
  notifyOnOk: boolean,
  alarms: boolean,
  dashboard: boolean,
  queries: boolean,
  runbookUrl: text,
});

export const WORKLOAD = having('_written', 'a Workload, such as Workload.container({ image, port })');
export const LOAD_BALANCING = having('_bind', 'a LoadBalancing, such as LoadBalancing.ownBalancer()');
const scaling = having('_metric', 'a Scaling, such as Scaling.cpu(60)');

export const CLUSTER = objectOf<SynktiClusterProps>(
  {
    vpc: required(having('selectSubnets', 'an ec2.IVpc, such as ec2.Vpc.fromLookup(...)')),
    workload: required(WORKLOAD),
    clusterName: text,
    subnets: { what: 'an ec2.SubnetSelection, such as { subnets: [subnet] }', accepts: isObject },
    securityGroups: listOf(having('securityGroupId', 'an ec2.ISecurityGroup')),
    capacity,
    scaling,
    loadBalancing: LOAD_BALANCING,
    failover,
    deployment,
    waitForHealthyNode: boolean,
    machine,
    logRetention: { ...number, what: 'a logs.RetentionDays' },
    workloadLogGroup: having('logGroupArn', 'a logs.ILogGroup'),
    removalPolicy: { ...text, what: 'a RemovalPolicy' },
    lease: duration,
    monitoring,
  },
  {
    desiredCapacity: 'Use capacity: { desired }.',
    desiredCount: 'Use capacity: { desired }.',
    minCapacity: 'Use capacity: { min }.',
    maxCapacity: 'Use capacity: { max }.',
    instanceType: 'Use capacity: { instanceTypes }.',
    instanceTypes: 'Use capacity: { instanceTypes }.',
    bakeTime: 'Use deployment: { bakeTime }.',
    deploymentAlarms: 'Use deployment: { alarms }.',
    maxHealthyPercent: 'Use deployment: { maxSurgePercent }.',
    vpcSubnets: 'Use subnets.',
    machineImage: 'Use machine: { image }.',
    userData: 'Use machine: { bootCommands }.',
    workloads: 'Use workload for the first one, and cluster.addWorkload for the others.',
    role: 'Set role of the workload.',
    taskRole: 'Set role of the workload.',
  },
);

const COOLDOWNS: Properties<ScalingOptions> = { scaleOutCooldown: duration, scaleInCooldown: duration };

/** Checks a target, and the options with which it was created. */
export function checkScaling(target: Scaling): readonly Finding[] {
  checkTypes('addScaling', target, scaling);
  const { _name: name, _options: options, _perNode: perNode } = target;
  if (name === 'queue')
    return checkTypes('Scaling.queue', { idleTimeout: options.scaleInCooldown }, objectOf({ idleTimeout: duration }));
  checkTypes(`Scaling.${name}`, perNode, number, 'The target for each node');
  return [
    ...within(
      `Scaling.${name}`,
      checkTypes(`Scaling.${name}`, options, objectOf({ ...COOLDOWNS, messagesPerNode: number })),
    ),
  ];
}
