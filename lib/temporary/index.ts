/** The functions that `Synkti` loads on first use. */
export { createTemporaryCluster } from './create.ts';
export { TemporaryClusterError } from './error.ts';
export { listTemporaryClusters } from './list.ts';
export { submitTasks } from './submit.ts';
export { cancelTasks, describeTasks, getTaskLogs } from './tasks.ts';
export { waitForTasks } from './wait.ts';
