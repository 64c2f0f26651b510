export * from './answer-relay.ts';
export * from './batch-task.ts';
export type { CapacityOptions, ScheduledCapacity } from './capacity.ts';
export * from './cluster.ts';
export * from './cluster-props.ts';
export type { DeploymentOptions } from './deployment-options.ts';
export { type FailoverOptions, RebalancePolicy } from './failover.ts';
export { FileSource, type WorkloadFiles } from './files.ts';
export type { InstanceRequirements } from './instance-requirements.ts';
export type { TaskSize } from './instance-sizes.ts';
export {
  type ExistingBalancerOptions,
  type ListenerOptions,
  LoadBalancing,
  type OwnBalancerOptions,
  type TargetOptions,
} from './load-balancing.ts';
export type { MachineOptions, ProxyOptions } from './machine.ts';
export { type QueueScalingOptions, Scaling, type ScalingOptions, type SqsScalingOptions } from './scaling.ts';
export * from './submit-task.ts';
export type { SuspendOptions, TaskImage, TasksOptions } from './tasks-options.ts';
export { ModelWeights, type VllmOptions } from './vllm.ts';
export { Workload } from './workload.ts';
export * from './workload-options.ts';
