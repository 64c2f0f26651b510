/** Finds the calls that AWS has denied, in logs, in the output of commands, and in CloudTrail. */
import { z } from 'zod';
import { serviceUrl } from '../../../aws/hosts.js';
import { pause } from '../../../aws/pause.js';
import { jsonIn } from '../../../core/text/json.js';
import { callJson, type JsonService } from '../account/json-call.js';
import type { Session } from '../account/session.js';

export interface Denial {
  /** For example `ec2:CreateFleet`. */
  readonly action: string;
  /** The name of the role or the user, or null if the message has none. */
  readonly caller: string | null;
}

/** The first wording is AWS's, and the second is that of aws/failure.ts. */
const DENIED =
  /(?:(?:role|user)\/([\w+=,.@-]+)\S* )?(?:is not authorized to perform:|may not call) ([a-z\d-]+:[A-Z]\w+)/g;

export const denialsIn = (text: string): Denial[] =>
  [...text.matchAll(DENIED)].map(([, caller = null, action = '']) => ({ action, caller }));

/** A message that was cut off can lack the caller that another one names. */
export function distinctDenials(denials: readonly Denial[]): Denial[] {
  const distinct = [...new Map(denials.map((one) => [`${one.action} ${one.caller}`, one])).values()];
  const named = new Set(distinct.flatMap(({ action, caller }) => (caller === null ? [] : action)));
  return distinct.filter(({ action, caller }) => caller !== null || !named.has(action));
}

const page = z.object({
  Events: z.array(z.object({ CloudTrailEvent: z.string() })).default([]),
  NextToken: z.string().nullish(),
});
const deniedEvent = z.object({
  eventSource: z.string(),
  eventName: z.string(),
  errorCode: z.string().regex(/AccessDenied|Unauthorized|Forbidden/),
  errorMessage: z.string().default(''),
  userIdentity: z.object({ sessionContext: z.object({ sessionIssuer: z.object({ arn: z.string() }) }) }),
});

/** CloudTrail allows two lookups a second, of 50 events each. */
const LOOKUP_MS = 550;
const MAX_LOOKUPS = 400;

/**
 * Returns what CloudTrail knows about the roles whose names start with the prefix, even if their nodes have left no log. Its
 * history is free and always on, but lags by about five minutes, and lacks the calls for objects in S3.
 *
 * @throws Error after `found` has received the denials so far
 */
export async function readTrail(session: Session, prefix: string, sinceMs: number, found: Denial[]): Promise<void> {
  const trail: JsonService = {
    name: 'cloudtrail',
    region: session.region,
    url: serviceUrl('cloudtrail', session.region),
    jsonVersion: '1.1',
    targetPrefix: 'com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101',
    timeoutMs: 20_000,
  };
  const input = { StartTime: Math.floor(sinceMs / 1_000), MaxResults: 50 };
  let NextToken: string | undefined;
  for (let lookups = 0; lookups < MAX_LOOKUPS; lookups++) {
    const answer = page.parse(await callJson(session, trail, 'LookupEvents', { ...input, NextToken }));
    for (const { CloudTrailEvent } of answer.Events) {
      const event = deniedEvent.safeParse(jsonIn(CloudTrailEvent)).data;
      const caller = event?.userIdentity.sessionContext.sessionIssuer.arn.split('/').at(-1);
      if (event === undefined || caller?.startsWith(prefix) !== true) continue;
      // The message names the permission, which can differ from the call.
      const action =
        denialsIn(event.errorMessage)[0]?.action ?? `${event.eventSource.split('.')[0]}:${event.eventName}`;
      found.push({ action, caller });
    }
    NextToken = answer.NextToken ?? undefined;
    if (NextToken === undefined) return;
    await pause(LOOKUP_MS, new AbortController().signal);
  }
  throw new Error(`Only the newest ${MAX_LOOKUPS * input.MaxResults} events of the account were read.`);
}
