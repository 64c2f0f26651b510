/**
 * Custom resources. The emulator calls the function as CloudFormation does, and receives the response at a loopback
 * URL. If the function fails without a response, the resource fails immediately. AWS would wait for the timeout.
 */
import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { MIB } from '@synkti/core/units';
import { z } from 'zod';
import { isList, isObject, type Json, type JsonObject, parseJson } from '../../json.ts';
import { readBody } from '../../wire/body.ts';
import { closeServer, listen } from '../../wire/server.ts';
import { DeployError } from '../errors.ts';
import type { ResourceType, StackContext } from '../resource-type.ts';

const answer = z.looseObject({
  Status: z.enum(['SUCCESS', 'FAILED']),
  Reason: z.string().optional(),
  PhysicalResourceId: z.string().min(1).max(1024).optional(),
  Data: z.record(z.string(), z.json()).optional(),
});

const DEFAULT_TIMEOUT_S = 3_600;
const MAX_TIMEOUT_S = 14_400;
/** Maximum delay of a response after the function returned. */
const AFTER_RETURN_MS = 5_000;
/** Time for the function to finish after its response. */
const AFTER_ANSWER_MS = 3_000;

interface Request {
  readonly type: 'Create' | 'Update' | 'Delete';
  readonly logicalId: string;
  readonly resourceType: string;
  readonly properties: JsonObject;
  readonly former?: JsonObject;
  readonly physicalId?: string;
}

/** CloudFormation passes all values as strings. */
function asTexts(value: Json): Json {
  if (isList(value)) return value.map(asTexts);
  if (isObject(value)) return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, asTexts(one)]));
  return String(value);
}

/** Reads the timeout before the function is called. @throws DeployError */
function timeoutOf({ logicalId, properties }: Request): number {
  const seconds = Number(properties.ServiceTimeout ?? DEFAULT_TIMEOUT_S);
  if (Number.isInteger(seconds) && seconds >= 1 && seconds <= MAX_TIMEOUT_S) return seconds;
  throw new DeployError(
    'TEMPLATE',
    `${logicalId}: ServiceTimeout must be an integer between 1 and ${MAX_TIMEOUT_S} seconds`,
    logicalId,
  );
}

/** The function failed because the emulator lacks a service, an operation, or a package of the SDK. */
const isUnsupported = (why: string): boolean =>
  /\bemulator\b|(?:Cannot find (?:module|package) '|Package )@(?:aws-sdk|smithy)\//i.test(why);

async function ask(context: StackContext, request: Request): Promise<z.output<typeof answer>> {
  const { logicalId, properties, former, physicalId, resourceType, type } = request;
  const token = String(properties.ServiceToken ?? '');
  const fail = (why: string, cause?: unknown): DeployError => failure(request, why, cause);
  if (!/^arn:aws:lambda:/.test(token)) {
    throw new DeployError(
      'UNSUPPORTED',
      `${logicalId}: its ServiceToken ${token} is not a Lambda function.`,
      logicalId,
    );
  }
  if (context.cloud.functions.find(token) === null) {
    throw new DeployError('UNSUPPORTED', `${logicalId}: the emulator has no function ${token}.`, logicalId);
  }
  const timeoutMs = timeoutOf(request) * 1000;
  const ended = new AbortController();
  const after = (ms: number) => sleep(ms, undefined, { signal: ended.signal });
  const desk = await openResponseDesk();
  const payload = {
    RequestType: type,
    ServiceToken: token,
    ResponseURL: desk.url,
    StackId: context.stack.id,
    RequestId: randomUUID(),
    ResourceType: resourceType,
    LogicalResourceId: logicalId,
    ...(physicalId === undefined ? {} : { PhysicalResourceId: physicalId }),
    ResourceProperties: asTexts(properties),
    ...(former === undefined ? {} : { OldResourceProperties: asTexts(former) }),
  };
  const invoked = context.cloud.functions.invoke(token, JSON.stringify(payload));
  const returned = async (): Promise<never> => {
    const outcome = await invoked;
    if (!outcome.ok) throw fail(`failed without a response: ${outcome.error.errorType}: ${outcome.error.errorMessage}`);
    await after(AFTER_RETURN_MS);
    throw fail('returned without a response.');
  };
  const late = async (): Promise<never> => {
    await after(timeoutMs);
    throw new Error('CloudFormation did not receive a response from your Custom Resource');
  };
  try {
    const body = await Promise.race([desk.body, returned(), late()]);
    if (body.length > MAX_ANSWER) throw new Error('Response object is too long');
    const json = parseJson(body.toString('utf8'));
    if (json === undefined) throw new Error('its response is not JSON');
    const checked = answer.safeParse(json);
    if (!checked.success) throw fail(`sent an invalid response: ${checked.error.issues[0]?.message}.`);
    return checked.data;
  } catch (error) {
    throw error instanceof DeployError
      ? error
      : fail(error instanceof Error ? `failed: ${error.message}.` : 'failed.', error);
  } finally {
    // The function may be deleted next, so let it finish first.
    await Promise.race([invoked, after(AFTER_ANSWER_MS)]).catch(() => {});
    ended.abort();
    desk.close();
  }
}

/** In bytes. A longer response is read, but fails the resource. */
const MAX_ANSWER = 4_096;
const MAX_RECEIVED = MIB;

/**
 * Receives one response of a function: a loopback server that replaces the presigned URL of S3. The functions' runtime
 * connects to the port in the host name.
 */
async function openResponseDesk(): Promise<{ url: string; body: Promise<Buffer>; close: () => void }> {
  const path = `/${randomUUID()}`;
  const server = createServer();
  const body = new Promise<Buffer>((resolve) => {
    server.on('request', (request, response) => {
      const isExpected = request.method === 'PUT' && request.url === path;
      readBody(request, MAX_RECEIVED).then(
        (received) => {
          response.writeHead(isExpected ? 200 : 403).end();
          if (isExpected) resolve(received);
        },
        () => request.destroy(),
      );
    });
  });
  const port = await listen(server, '127.0.0.1', 0);
  return {
    url: `https://cloudformation-custom-resource-response-${port}.s3.amazonaws.com${path}`,
    body,
    close: () => void closeServer(server),
  };
}

const failure = ({ type, logicalId, resourceType }: Request, why: string, cause?: unknown): DeployError =>
  new DeployError(
    isUnsupported(why) ? 'UNSUPPORTED' : 'RESOURCE',
    `${logicalId} (${resourceType}): ${type} by its function ${why}`,
    logicalId,
    cause,
  );

export const customResource: ResourceType = {
  name: ['', 128],
  immutable: ['ServiceToken'],

  put: async ({ logicalId, type: resourceType, props, context, name, before }) => {
    const request: Request = {
      type: before === null ? 'Create' : 'Update',
      logicalId,
      resourceType,
      properties: props.all,
      ...(before === null ? {} : { former: before.properties, physicalId: name }),
    };
    let physicalId = name;
    try {
      const given = await ask(context, request);
      physicalId = given.PhysicalResourceId ?? name;
      refuseFailure(request, given);
      return { physicalId, attributes: given.Data ?? {} };
    } catch (error) {
      // A failed creation may have created a resource, even without a response. CloudFormation deletes it, too.
      const wasAsked = before === null && error instanceof DeployError && error.code !== 'TEMPLATE';
      if (wasAsked) await ask(context, { ...request, type: 'Delete', physicalId }).catch(() => {});
      throw error;
    }
  },

  remove: async ({ logicalId, type: resourceType, properties, physicalId }, context) => {
    const request: Request = { type: 'Delete', logicalId, resourceType, properties, physicalId };
    refuseFailure(request, await ask(context, request));
  },
};

function refuseFailure(request: Request, { Status, Reason = 'no reason was given' }: z.output<typeof answer>): void {
  if (Status === 'FAILED') throw failure(request, `failed: ${Reason}`);
}
