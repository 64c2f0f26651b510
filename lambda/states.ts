/**
 * The `states` function, which lets a Step Functions state machine run a task on the cluster and wait for its result.
 * aws/tasks/states.ts has the protocol. This file connects it to the AWS clients and dispatches the events.
 */
import { createHash } from 'node:crypto';
import { EC2Client } from '@aws-sdk/client-ec2';
import { GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { clientOptions } from '@synkti/aws/client';
import { PersistentS3Client } from '@synkti/aws/persistent-s3';
import { tellState } from '@synkti/aws/post';
import { NODE_RETRIES } from '@synkti/aws/retry';
import { readBounded, s3Options } from '@synkti/aws/s3';
import { type Room, roomOf, whyUnfit } from '@synkti/aws/tasks/room';
import { answerStates, checkStates, type StateStart, type StatesParts, startState } from '@synkti/aws/tasks/states';
import { queueStore } from '@synkti/aws/tasks/store';
import { parseSpec } from '@synkti/core/spec/parse';
import type { Spec } from '@synkti/core/spec/spec';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { lambdaHandler } from './host.ts';
import { environmentCredentials } from './settings.ts';

/** An event from EventBridge. The schedule's events have none of these details. */
interface Notification {
  readonly detail: {
    /** Set if S3 reports a new journal of ended tasks. */
    readonly object?: { key: string };
    /** Set, along with `stopDate`, if Step Functions reports that an execution has ended. */
    readonly executionArn?: string;
    readonly stopDate?: number | null;
  };
}

/** The spec and the capacity of the cluster's nodes, as they were at `readMs`. */
interface CachedCluster {
  readonly spec: Spec;
  readonly capacity: Room;
  readonly readMs: number;
}

const TIMEOUT_MS = 10 * SECOND_MS;
const MAX_ATTEMPTS = 4;
/** A request must fail well before Lambda ends the function, because only then does the state try again. */
const S3_RETRIES = { ...NODE_RETRIES, giveUpMs: { read: TIMEOUT_MS, write: TIMEOUT_MS } };
const CACHE_TTL_MS = MINUTE_MS;

export const handler = lambdaHandler('states', ({ settings, clock, callAws }) => {
  const config = { region: settings.region, credentials: async () => environmentCredentials(process.env) };
  const s3 = new PersistentS3Client(s3Options(config, 1), S3_RETRIES);
  const bucket = process.env.SYNKTI_BUCKET ?? '';
  const ec2 = new EC2Client(clientOptions(config, MAX_ATTEMPTS));
  let cached: CachedCluster | null = null;

  /**
   * Returns why the cluster can never run a task, or null if it can. A Map state submits many tasks at once, so cached
   * data is good enough to accept a task. A rejection is always based on fresh data.
   */
  async function checkFit(task: TaskSpec): Promise<string | null> {
    const readMs = clock().nowMs;
    const recent = cached !== null && readMs - cached.readMs < CACHE_TTL_MS ? cached : null;
    if (recent !== null && whyUnfit(task, recent.spec, recent.capacity) === null) return null;
    const text = await callAws({ op: 'readSpec', parameter: settings.specParameter }, TIMEOUT_MS);
    if (!text.ok) throw new Error(`Cannot read the spec: ${text.error.code}: ${text.error.message}`);
    const parsed = parseSpec(String(text.value));
    if (!parsed.ok) throw new Error(`Cannot read the spec: ${parsed.error}`);
    cached = { spec: parsed.value, capacity: await roomOf({ client: async () => ec2 }, parsed.value), readMs };
    return whyUnfit(task, cached.spec, cached.capacity);
  }

  const parts: StatesParts = {
    store: queueStore(s3, bucket),
    tell: (action, taskToken, fields) =>
      tellState(config, action, { taskToken, ...fields }, AbortSignal.timeout(TIMEOUT_MS)),
    // Copies a working folder's archive from an `s3://` URL into the cluster's bucket.
    copy: async (url) => {
      const { hostname, pathname } = new URL(url);
      const source = await s3.send(new GetObjectCommand({ Bucket: hostname, Key: pathname.slice(1) }));
      const Body = await readBounded(source.Body, BOUNDS.workdirBytes);
      const sha256 = createHash('sha256').update(Body).digest('hex');
      await s3.send(new PutObjectCommand({ Bucket: bucket, Key: workdirKey(sha256), Body }));
      return { sha256, bytes: Body.length };
    },
    whyUnfit: checkFit,
    nowMs: () => clock().wallMs,
  };
  return async (event: StateStart | Notification): Promise<object | null> => {
    if ('task' in event) {
      return await startState(parts, event).catch((error: unknown) => {
        // Step Functions matches errors by name. The state retries `Synkti.Unavailable`: see lib/submit-task.ts.
        const name = error instanceof UserError ? 'Synkti.InvalidTask' : 'Synkti.Unavailable';
        throw Object.assign(new Error(messageOf(error), { cause: error }), { name });
      });
    }
    const { object, executionArn = null, stopDate } = event.detail;
    if (object === undefined) await checkStates(parts, executionArn, stopDate ?? 0);
    else await answerStates(parts, object.key);
    return null;
  };
});
