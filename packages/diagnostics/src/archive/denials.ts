/** Finds the calls that AWS has denied, in logs, in the output of commands, and in CloudTrail. */

import { classify } from '@synkti/aws/errors';
import { serviceUrl } from '@synkti/aws/hosts';
import { pause } from '@synkti/aws/pause';
import { callJson, type JsonService, type Session } from '@synkti/client';
import { jsonIn } from '@synkti/core/text/json';
import { z } from 'zod';

export interface Denial {
  /** For example `ec2:CreateFleet`. */
  readonly action: string;
  /** The name of the role, or null if the message has none. The name of a user is a person's, so it is left out. */
  readonly caller: string | null;
}

export interface TimedDenial extends Denial {
  readonly atMs: number;
}

/** The first wording is AWS's, and the second is that of aws/failure.ts. */
const DENIED = /(?:role\/([\w+=,.@-]+)\S* )?(?:is not authorized to perform:|may not call) ([a-z\d-]+:[A-Z]\w+)/g;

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
  eventTime: z.string(),
  eventSource: z.string(),
  eventName: z.string(),
  errorCode: z.string().regex(/AccessDenied|Unauthorized|Forbidden/),
  errorMessage: z.string().default(''),
  userIdentity: z.object({ sessionContext: z.object({ sessionIssuer: z.object({ arn: z.string() }) }) }),
});

/** CloudTrail allows two lookups a second, of 50 events each. */
const LOOKUP_MS = 550;
const PAGE_SIZE = 50;
const MAX_LOOKUPS = 400;

/**
 * Returns what CloudTrail knows about the roles whose names start with the prefix, even if their nodes have left no log. Its
 * history is free and always on, but lags by about five minutes, and lacks the calls for objects in S3.
 *
 * @throws Error after `found` has received the denials so far
 */
export async function readTrail(
  session: Session,
  prefix: string,
  sinceMs: number,
  found: TimedDenial[],
): Promise<void> {
  const trail: JsonService = {
    name: 'cloudtrail',
    region: session.region,
    url: serviceUrl('cloudtrail', session.region),
    jsonVersion: '1.1',
    targetPrefix: 'com.amazonaws.cloudtrail.v20131101.CloudTrail_20131101',
    timeoutMs: 20_000,
  };
  // Reads are by far the most events, so they must not crowd out the changes.
  for (const AttributeValue of ['false', 'true']) {
    const LookupAttributes = [{ AttributeKey: 'ReadOnly', AttributeValue }];
    const input = { StartTime: Math.floor(sinceMs / 1_000), MaxResults: PAGE_SIZE, LookupAttributes };
    for await (const event of lookUp(session, trail, input)) found.push(...denialOf(event, prefix));
  }
}

async function* lookUp(session: Session, trail: JsonService, input: object): AsyncGenerator<string> {
  let NextToken: string | undefined;
  for (let lookups = 0; lookups < MAX_LOOKUPS; lookups++) {
    await pause(LOOKUP_MS, new AbortController().signal);
    const answer = await callJson(session, trail, 'LookupEvents', { ...input, NextToken }).catch((error: unknown) => {
      if (classify(error).kind !== 'throttle') throw error;
    });
    if (answer === undefined) continue;
    const { Events, NextToken: next } = page.parse(answer);
    yield* Events.map(({ CloudTrailEvent }) => CloudTrailEvent);
    if (next == null) return;
    NextToken = next;
  }
  throw new Error('The account has too many events, so only the newest were read.');
}

/** The SSM Agent keeps trying these. The role of the nodes leaves them out on purpose. */
const UNNEEDED = /^(ssm:List(Instance)?Associations|ec2messages:\w+)$/;

function denialOf(json: string, prefix: string): TimedDenial[] {
  const event = deniedEvent.safeParse(jsonIn(json)).data;
  const caller = event?.userIdentity.sessionContext.sessionIssuer.arn.split('/').at(-1);
  if (event === undefined || caller?.startsWith(prefix) !== true) return [];
  // The message names the permission, which can differ from the call.
  const action = denialsIn(event.errorMessage)[0]?.action ?? `${event.eventSource.split('.')[0]}:${event.eventName}`;
  return UNNEEDED.test(action) ? [] : [{ action, caller, atMs: Date.parse(event.eventTime) }];
}
