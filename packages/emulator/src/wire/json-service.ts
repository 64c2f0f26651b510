import { randomUUID } from 'node:crypto';
import { z } from 'zod';
import { AwsError, unsupportedParameter, unsupportedValue } from './error.ts';
import type { Service, WireRequest, WireResponse } from './service.ts';

/** One action of a JSON service: validates its input and runs it. */
export interface JsonAction {
  run(input: unknown, request: WireRequest): object | Promise<object>;
}

/** Combines an action with the fields of its input. Unknown fields are rejected. */
export function jsonAction<S extends z.ZodRawShape>(
  fields: S,
  act: (input: z.output<z.ZodObject<S, z.core.$strict>>, request: WireRequest) => object | Promise<object>,
): JsonAction {
  const schema = z.strictObject(fields);
  return { run: (input, request) => act(validated(schema, input), request) };
}

/** @throws AwsError for input that AWS rejects, or that the emulator does not support */
export function validated<S extends z.ZodType>(schema: S, input: unknown): z.output<S> {
  const checked = schema.safeParse(input, { reportInput: true });
  if (checked.success) return checked.data;
  throw inputError(checked.error.issues[0]);
}

/** Accepts the values that the emulator supports. Others are reported as unsupported, because AWS accepts them. */
export const supported = <const T extends string>(...values: readonly T[]) =>
  z.custom<T>((value) => values.some((one) => one === value), { params: { supported: values } });

/** Distinguishes input that AWS rejects from input that only the emulator does not support. */
function inputError(issue: z.core.$ZodIssue | undefined): AwsError {
  const where = issue?.path.join('.') ?? '';
  if (issue?.code === 'unrecognized_keys') return unsupportedParameter([...issue.path, issue.keys[0]].join('.'));
  if (issue?.code === 'custom' && Array.isArray(issue.params?.supported)) {
    return unsupportedValue(where, String(issue.input), issue.params.supported);
  }
  return new AwsError(
    'ValidationException',
    `${where === '' ? 'The input' : `Parameter ${where}`} is not valid: ${issue?.message ?? 'unknown'}`,
  );
}

/**
 * A service with the protocol awsJson1_1 or awsJson1_0, which differ only in name. The header `X-Amz-Target:
 * <prefix>.<Action>` names the action. Input and output are JSON.
 */
export function jsonService(options: {
  readonly name: string;
  readonly targetPrefix: string;
  readonly actions: Readonly<Record<string, JsonAction>>;
  /**
   * Error codes of the service's former query protocol, by current name. Older SDKs and boto3 read them from a header.
   */
  readonly queryCodes?: Readonly<Record<string, string>>;
  /** This sentence follows the error for an action that the service lacks. */
  readonly workaround?: string;
}): Service {
  const actionIn = ({ headers }: WireRequest): [string, JsonAction] | undefined =>
    Object.entries(options.actions).find(([name]) => headers['x-amz-target'] === `${options.targetPrefix}.${name}`);
  return {
    name: options.name,
    error: (status, code, message) => {
      const answer = jsonError(status, code, message);
      if (options.queryCodes === undefined) return answer;
      const queryError = `${options.queryCodes[code] ?? code};${status >= 500 ? 'Receiver' : 'Sender'}`;
      return { ...answer, headers: { ...answer.headers, 'x-amzn-query-error': queryError } };
    },
    actionOf: (request) => actionIn(request)?.[0] ?? null,
    handle: async (request) => {
      const [, action] = actionIn(request) ?? [];
      if (action === undefined) {
        throw new AwsError(
          'UnknownOperationException',
          `The emulator has no operation '${(request.headers['x-amz-target'] ?? '').slice(0, 100)}'${options.workaround ? `. ${options.workaround}` : ''}`,
        );
      }
      let input: unknown;
      try {
        input = request.body.length === 0 ? {} : JSON.parse(request.body.toString('utf8'));
      } catch {
        throw new AwsError('SerializationException', 'The body is not JSON');
      }
      return jsonResponse(200, await action.run(input, request));
    },
  };
}

/** Also used when the service is unknown. */
export function jsonError(status: number, code: string, message: string): WireResponse {
  return jsonResponse(status, { __type: code, ...(message === '' ? {} : { message, Message: message }) });
}

function jsonResponse(status: number, value: object): WireResponse {
  return {
    status,
    headers: { 'content-type': 'application/x-amz-json-1.1', 'x-amzn-requestid': randomUUID() },
    // Times are numbers of seconds.
    body: JSON.stringify(value, function (this: Readonly<Record<string, unknown>>, name, member) {
      return this[name] instanceof Date ? Number(this[name]) / 1_000 : member;
    }),
  };
}
