/**
 * Finds and cancels the tasks that a user names. The other entry points take its `TaskQueue`. Start with `findTasks`.
 */

export { ClusterDeleted, watchingCluster } from '../src/tasks/deleted-cluster.ts';
export { type BucketQueue, emptyBucketText, openBucket, readBucketName } from '../src/tasks/kept-bucket.ts';
export { type Canceled, cancelNamed, type FindOptions, findTasks, type TaskQueue } from '../src/tasks/named-tasks.ts';
