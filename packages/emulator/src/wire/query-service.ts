import { randomUUID } from 'node:crypto';
import { AwsError } from './error.ts';
import { Params } from './form.ts';
import type { Service, WireRequest, WireResponse } from './service.ts';
import { writeXml, type XmlObject } from './xml.ts';

/** Runs one action and returns the elements of the response. */
export type QueryAction = (params: Params, request: WireRequest) => XmlObject | Promise<XmlObject>;

interface QueryServiceOptions {
  /** Signing name. */
  readonly name: string;
  /** `ec2` has its own response format. `query` is awsQuery, for ELBv2, STS, and IAM. */
  readonly protocol: 'ec2' | 'query';
  /** `xmlns` of responses. */
  readonly namespace: string;
  readonly actions: ReadonlyMap<string, QueryAction>;
  /** Error code for an invalid parameter. Default `InvalidParameterValue`, as in EC2. */
  readonly invalidCode?: string;
  /** Returns a sentence on how to do without an action that the service lacks, or null. */
  readonly workaround?: (action: string) => string | null;
}

/**
 * A service with a query protocol. Every action reads its parameters and then calls `params.refuseUnread()`, so that
 * unsupported parameters are rejected and not ignored.
 */
export function queryService(options: QueryServiceOptions): Service {
  const error = (status: number, given: string, message: string): WireResponse => {
    const code = given === 'InvalidParameterValue' ? (options.invalidCode ?? given) : given;
    return options.protocol === 'ec2'
      ? ec2Error(status, code, message)
      : queryError(status, code, message, options.namespace);
  };
  return {
    name: options.name,
    error,
    actionOf: (request) => {
      const action = pairsOf(request).get('Action');
      return action !== null && options.actions.has(action) ? action : null;
    },
    handle: async (request) => {
      const pairs = pairsOf(request);
      const action = pairs.get('Action');
      if (action === null) throw new AwsError('MissingAction', 'The request must contain the parameter Action');
      const run = options.actions.get(action);
      if (run === undefined) {
        const sentences = [`The emulator has no action ${action.slice(0, 100)}`, options.workaround?.(action) ?? []];
        throw new AwsError('InvalidAction', sentences.flat().join('. '));
      }
      const params = Params.parse(pairs);
      params.string('Action');
      params.string('Version');
      const members = await run(params, request);
      const xmlns = { '@xmlns': options.namespace };
      // EC2 confirms actions without other output.
      const confirmed = Object.keys(members).length === 0 ? { return: true } : members;
      return xmlResponse(200, (id) => ({
        [`${action}Response`]:
          options.protocol === 'ec2'
            ? { ...xmlns, requestId: id, ...confirmed }
            : { ...xmlns, [`${action}Result`]: members, ResponseMetadata: { RequestId: id } },
      }));
    },
  };
}

/** Parameters are in the body, or in the query of a GET request. */
export function pairsOf(request: WireRequest): URLSearchParams {
  return request.body.length > 0 ? new URLSearchParams(request.body.toString('utf8')) : request.query;
}

function ec2Error(status: number, code: string, message: string): WireResponse {
  return xmlResponse(status, (id) => ({
    Response: { Errors: { Error: { Code: code, Message: message } }, RequestID: id },
  }));
}

/** Also used when the service is unknown. */
export function queryError(status: number, code: string, message: string, namespace?: string): WireResponse {
  return xmlResponse(status, (id) => ({
    ErrorResponse: {
      '@xmlns': namespace,
      Error: { Type: status >= 500 ? 'Receiver' : 'Sender', Code: code, Message: message },
      RequestId: id,
    },
  }));
}

function xmlResponse(status: number, document: (requestId: string) => XmlObject): WireResponse {
  const id = randomUUID();
  return {
    status,
    headers: { 'content-type': 'text/xml;charset=UTF-8', 'x-amzn-requestid': id },
    body: writeXml(document(id)),
  };
}
