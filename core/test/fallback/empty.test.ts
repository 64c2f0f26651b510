import { expect, it } from 'vitest';
import type { CloudError } from '../../cloud/calls.ts';
import type { AnyCall, AnyOutcome, ObjectVersion } from '../../cloud/fallback-calls.ts';
import { emptyBucket } from '../../fallback/deployment.ts';
import { monoMs } from '../../time.ts';
import { play } from './play.ts';

const failure = (kind: CloudError['kind'], code: string): AnyOutcome => ({
  ok: false,
  error: { kind, code, message: 'because' },
});

/** Runs the script with a bucket. Each call takes 100 ms. `refuse` can replace the bucket's response. */
function empty(count: number, refuse: (call: AnyCall, index: number) => AnyOutcome | null = () => null) {
  let versions: ObjectVersion[] = Array.from({ length: count }, (_, i) => ({ key: `k${i}`, versionId: 'null' }));
  const ops: string[] = [];
  const answer = (call: AnyCall): AnyOutcome => {
    const refused = refuse(call, ops.length);
    ops.push(call.op);
    if (refused !== null) return refused;
    if (call.op === 'findVersions') return { ok: true, value: versions.slice(0, 2) };
    if (call.op !== 'deleteVersions') throw new Error(call.op);
    const gone = new Set(call.versions.map(({ key }) => key));
    versions = versions.filter(({ key }) => !gone.has(key));
    return { ok: true, value: null };
  };
  const { result } = play(emptyBucket('b', monoMs(60_000)), answer);
  return { result, ops, left: versions.length };
}

it('needs one call for an empty bucket', () => {
  expect(empty(0)).toEqual({ result: { deleted: 0, error: null }, ops: ['findVersions'], left: 0 });
});

it('continues with each page until the bucket is empty', () => {
  const { result, ops, left } = empty(5);
  expect({ result, left }).toEqual({ result: { deleted: 5, error: null }, left: 0 });
  expect(ops.filter((op) => op === 'deleteVersions')).toHaveLength(3);
});

it('retries temporary errors, and returns configuration errors immediately', () => {
  expect(empty(3, (_call, i) => (i === 1 ? failure('unknown', 'NoAnswer') : null)).result.error).toBeNull();
  const denied = empty(3, () => failure('configuration', 'AccessDenied'));
  expect(denied.result.error?.code).toBe('AccessDenied');
  expect(denied.ops).toHaveLength(1);
});

it('succeeds when the bucket does not exist', () => {
  expect(empty(3, () => failure('configuration', 'NoSuchBucket')).result.error).toBeNull();
});

it('stops when its time is over', () => {
  const { result, ops } = empty(3, (call) => (call.op === 'deleteVersions' ? failure('throttle', 'SlowDown') : null));
  expect(result).toEqual({ deleted: 0, error: { kind: 'throttle', code: 'SlowDown', message: 'because' } });
  expect(ops.length).toBeLessThan(100);
});
