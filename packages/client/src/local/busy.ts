/** What a user can do about the tasks that keep the local cluster from restarting. */
export const WAIT_OR_STOP =
  'Wait for them. Or stop it, which cancels them and can lose their latest saves:\n  synkti down --local';
