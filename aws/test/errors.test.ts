import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { classify, isUnknown, kindOfCode } from '../errors.ts';

const sdkError = (name: string, httpStatusCode?: number) =>
  Object.assign(new Error('m'), { name, ...(httpStatusCode === undefined ? {} : { $metadata: { httpStatusCode } }) });

describe('error kinds', () => {
  it('uses the code before the status', () => {
    expect(classify(sdkError('InsufficientInstanceCapacity', 500)).kind).toBe('capacity');
    expect(classify(sdkError('RequestLimitExceeded', 503)).kind).toBe('throttle');
  });

  it.each(['ParameterNotFound', 'ResourceNotFoundException', 'TargetGroupNotFoundException', 'NoSuchKey'])(
    'classifies %s as not found',
    (code) => expect(kindOfCode(code)).toBe('not-found'),
  );

  it.each(['ThrottlingException', 'Throttling', 'TooManyRequestsException', 'SlowDown'])(
    'classifies %s as throttling',
    (code) => expect(kindOfCode(code)).toBe('throttle'),
  );

  it('classifies an unknown target as not found, and other invalid values as configuration errors', () => {
    const refusal = (message: string) => Object.assign(new Error(message), { name: 'ValidationError' });
    const unknown = refusal("The following targets are not valid instances: 'i-0123456789abcdef0'");
    expect(classify(Object.assign(unknown, { $metadata: { httpStatusCode: 400 } })).kind).toBe('not-found');
    const port = refusal('Member must have value less than or equal to 65535');
    expect(classify(Object.assign(port, { $metadata: { httpStatusCode: 400 } })).kind).toBe('configuration');
  });

  it('classifies a type that a zone does not offer as missing capacity, but a wrong request as a mistake', () => {
    expect(kindOfCode('InvalidFleetConfiguration')).toBe('capacity');
    expect(kindOfCode('InvalidFleetConfig')).toBe('configuration');
  });

  it('classifies a broken connection as unknown', () => {
    for (const code of ['ECONNRESET', 'EPIPE', 'ETIMEDOUT', 'ECONNREFUSED']) {
      expect(isUnknown(classify(Object.assign(new Error('x'), { code })))).toBe(true);
    }
  });

  it('classifies expired credentials as temporary', () => {
    expect(classify(sdkError('ExpiredTokenException', 400)).kind).toBe('throttle');
  });

  it('accepts an object without a text form', () => {
    expect(classify({ toString: '' })).toEqual({ kind: 'unknown', code: 'Unknown', message: 'no message' });
    expect(classify(Object.create(null)).kind).toBe('unknown');
  });

  it('never throws for any thrown value', () => {
    fc.assert(
      fc.property(fc.anything(), (thrown) => {
        const { kind, code, message } = classify(thrown);
        expect(typeof kind).toBe('string');
        expect(code.length).toBeGreaterThan(0);
        expect(message.length).toBeLessThanOrEqual(500);
      }),
    );
  });
});
