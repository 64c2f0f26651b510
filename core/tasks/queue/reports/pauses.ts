/** Tells the user that a pause for an outage of S3 (worker/running/pause.ts) may have changed a result. */

export const PAUSE_EFFECT = "The program's own timeouts and measured times include the pause, so check its results.";
