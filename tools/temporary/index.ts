/** The functions that `Synkti` loads on first use. */
export { createTemporaryCluster } from './create.js';
export { TemporaryClusterError } from './error.js';
export { listTemporaryClusters } from './list.js';
export { submitTasks } from './submit.js';
export { cancelTasks, describeTasks, getTaskLogs } from './tasks.js';
export { waitForTasks } from './wait.js';
