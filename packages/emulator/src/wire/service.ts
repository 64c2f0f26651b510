import type { Readable } from 'node:stream';
import type { AwsError } from './error.ts';

/** A request after routing. The credential scope of its signature selects the service. */
export interface WireRequest {
  /** Signing name: `ec2`, `elasticloadbalancing`, `s3`, `ssm`, `secretsmanager`, `sts`, `events`, ... */
  readonly service: string;
  readonly region: string;
  /** The caller. */
  readonly principal: Principal;
  readonly method: string;
  /** Raw path as sent, still percent-encoded. */
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: Readonly<Record<string, string>>;
  /** The complete body, without aws-chunked framing. */
  readonly body: Buffer;
  /** Returns true when the caller has disconnected. */
  readonly isGone?: () => boolean;
  /** Set by the permission check if the caller may create a fleet, but not its instances. */
  launchDenial?: AwsError;
}

export type Principal =
  /** A user with access keys of this run. */
  | { readonly kind: 'user'; readonly accessKeyId: string }
  /** A node with role credentials from its IMDS. */
  | { readonly kind: 'node'; readonly instanceId: string; readonly roleArn: string }
  /** A Lambda function with role credentials from its environment. */
  | {
      readonly kind: 'function';
      readonly functionName: string;
      readonly functionArn: string;
      readonly roleArn: string;
    }
  /** A role that a user or another role assumed, with credentials from STS. */
  | { readonly kind: 'session'; readonly sessionName: string; readonly roleArn: string };

/** The session name of a role's credentials. */
export function sessionOf(principal: Exclude<Principal, { readonly kind: 'user' }>): string {
  switch (principal.kind) {
    case 'node':
      return principal.instanceId;
    case 'function':
      return principal.functionName;
    case 'session':
      return principal.sessionName;
  }
}

/** An access key that the emulator issued. */
export interface AccessKey {
  readonly secretAccessKey: string;
  readonly principal: Principal;
}

export interface WireResponse {
  readonly status: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Buffer | Readable;
}

/** Headers with lowercase names. */
export type RequestHeaders = Readonly<Record<string, string | string[] | undefined>>;

/** One emulated AWS service. */
export interface Service {
  /** Signing name. */
  readonly name: string;
  /**
   * The action for the call history and for fault injection, such as `CreateFleet` or `GetObject`; null when unknown.
   */
  actionOf(request: WireRequest): string | null;
  handle(request: WireRequest): WireResponse | Promise<WireResponse>;
  /** The error body in this service's protocol. Some services use the protocol of the request. */
  error(status: number, code: string, message: string, asked: RequestHeaders): WireResponse;
}
