import { randomUUID } from 'node:crypto';
import { AwsError } from '../wire/error.ts';
import type { WireResponse } from '../wire/service.ts';
import { writeXml, type XmlObject } from '../wire/xml.ts';

/** Statuses of S3's error codes (S3 API reference, "List of error codes"). Others have status 400. */
const STATUSES: Readonly<Record<string, number>> = {
  BucketAlreadyOwnedByYou: 409,
  BucketNotEmpty: 409,
  ConditionalRequestConflict: 409,
  InternalError: 500,
  InvalidRange: 416,
  MethodNotAllowed: 405,
  NoSuchBucket: 404,
  NoSuchKey: 404,
  NoSuchTagSet: 404,
  NoSuchUpload: 404,
  NotImplemented: 501,
  PreconditionFailed: 412,
};

/** An error with more elements than Code and Message. */
export class S3Error extends AwsError {
  readonly details: Readonly<Record<string, string>>;

  constructor(code: string, message: string, details: Readonly<Record<string, string>>) {
    super(code, message, STATUSES[code] ?? 400);
    this.details = details;
  }
}

export const s3Error = (code: string, message: string, details: Readonly<Record<string, string>> = {}): S3Error =>
  new S3Error(code, message, details);

export const notImplemented = (what: string): S3Error =>
  s3Error('NotImplemented', `The emulator does not implement ${what}`);

/** Returns a successful response. */
export const xmlResponse = (root: string, content: XmlObject): WireResponse =>
  xmlAnswer(200, randomUUID(), { [root]: { '@xmlns': 'http://s3.amazonaws.com/doc/2006-03-01/', ...content } });

/** Returns the response for an error. S3's errors have no XML namespace. */
export function errorResponse(status: number, code: string, message: string, details: XmlObject = {}): WireResponse {
  const id = randomUUID();
  return xmlAnswer(status, id, { Error: { Code: code, Message: message, ...details, RequestId: id } });
}

const xmlAnswer = (status: number, id: string, document: XmlObject): WireResponse => ({
  status,
  headers: { 'content-type': 'application/xml', 'x-amz-request-id': id },
  body: writeXml(document),
});
