import { randomUUID } from 'node:crypto';
import type { EventServices } from '../event-services.ts';
import { parseJson } from '../json.ts';
import { AwsError, unsupportedParameter, unsupportedValue } from '../wire/error.ts';
import type { Service, WireRequest, WireResponse } from '../wire/service.ts';
import { type FunctionView, nameOf } from './functions.ts';

interface Call {
  readonly action: 'Invoke' | 'GetFunction' | 'GetFunctionConfiguration' | 'ListFunctions';
  readonly name: string;
}

/** Lambda's REST API to invoke and describe functions. Only deployments create functions. */
export function lambdaService({ functions, async }: Pick<EventServices, 'async' | 'functions'>): Service {
  return {
    name: 'lambda',
    error: lambdaError,
    actionOf: (request) => callOf(request)?.action ?? null,
    handle: async (request) => {
      const call = callOf(request);
      if (call === null) {
        throw new AwsError(
          'UnknownOperationException',
          `The emulator's Lambda does not support ${request.method} ${request.path.slice(0, 100)}`,
          404,
        );
      }
      refuseQuery(request.query);
      switch (call.action) {
        case 'Invoke':
          return invoke(call.name, request);
        case 'GetFunction':
          return answer(200, { Configuration: configuration(functions.get(call.name)), Tags: {} });
        case 'GetFunctionConfiguration':
          return answer(200, configuration(functions.get(call.name)));
        case 'ListFunctions':
          return answer(200, { Functions: functions.list().map(configuration) });
      }
    },
  };

  async function invoke(name: string, request: WireRequest): Promise<WireResponse> {
    functions.get(name);
    const payload = request.body.length === 0 ? 'null' : request.body.toString('utf8');
    if (parseJson(payload) === undefined) {
      throw new AwsError('InvalidRequestContentException', 'Could not parse request body into json');
    }
    switch (request.headers['x-amz-invocation-type'] ?? 'RequestResponse') {
      case 'DryRun':
        return { status: 204 };
      case 'Event':
        async.invoke(name, payload);
        return { status: 202, headers: { 'x-amzn-requestid': randomUUID() } };
      case 'RequestResponse': {
        const outcome = await functions.invoke(name, payload);
        return {
          status: 200,
          headers: {
            'content-type': 'application/json',
            'x-amzn-requestid': randomUUID(),
            'x-amz-executed-version': '$LATEST',
            ...(outcome.ok ? {} : { 'x-amz-function-error': 'Unhandled' }),
          },
          body: outcome.ok ? outcome.value : JSON.stringify(outcome.error),
        };
      }
      default:
        throw new AwsError('InvalidParameterValueException', 'The invocation type is not valid');
    }
  }
}

function callOf({ method, path }: WireRequest): Call | null {
  const match = /^\/\d{4}-\d{2}-\d{2}\/functions(?:\/([^/]+)(?:\/(invocations|configuration))?)?\/?$/.exec(path);
  if (match === null) return null;
  let name: string;
  try {
    name = nameOf(decodeURIComponent(match[1] ?? ''));
  } catch {
    return null;
  }
  if (match[2] === 'invocations') return method === 'POST' ? { action: 'Invoke', name } : null;
  if (method !== 'GET') return null;
  if (name === '') return { action: 'ListFunctions', name };
  return { action: match[2] === 'configuration' ? 'GetFunctionConfiguration' : 'GetFunction', name };
}

/** Functions have one version, and lists have one page. */
function refuseQuery(query: URLSearchParams): void {
  for (const [name, value] of query) {
    if (/^x-amz-/i.test(name)) continue;
    if (name !== 'Qualifier') throw unsupportedParameter(name);
    if (value !== '$LATEST') throw unsupportedValue(name, value, ['$LATEST']);
  }
}

const configuration = ({ code, ReservedConcurrentExecutions, ...settings }: FunctionView): object => ({
  ...settings,
  Version: '$LATEST',
  PackageType: 'Zip',
  State: 'Active',
  LastUpdateStatus: 'Successful',
});

function lambdaError(status: number, code: string, message: string): WireResponse {
  const { status: _, ...rest } = answer(status, {
    Type: status >= 500 ? 'Service' : 'User',
    message,
    Message: message,
  });
  return { status, ...rest, headers: { ...rest.headers, 'x-amzn-errortype': code } };
}

const answer = (status: number, value: object): WireResponse => ({
  status,
  headers: { 'content-type': 'application/json', 'x-amzn-requestid': randomUUID() },
  body: JSON.stringify(value),
});
