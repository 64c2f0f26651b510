/**
 * Permissions for calls to S3.
 *
 * @see https://docs.aws.amazon.com/AmazonS3/latest/userguide/using-with-s3-policy-actions.html
 */
import { bucketAndKeyOf, parseXml, records, textOf } from '../../s3/request.ts';
import type { WireRequest } from '../../wire/service.ts';
import type { Permission } from '../evaluate.ts';
import { needs, type PermissionHost } from './permission.ts';

/** Operations that need the permission of another action. */
const ACTIONS: Readonly<Record<string, string>> = {
  ListBuckets: 'ListAllMyBuckets',
  HeadBucket: 'ListBucket',
  GetBucketEncryption: 'GetEncryptionConfiguration',
  ListObjects: 'ListBucket',
  ListObjectsV2: 'ListBucket',
  ListObjectVersions: 'ListBucketVersions',
  ListMultipartUploads: 'ListBucketMultipartUploads',
  ListParts: 'ListMultipartUploadParts',
  HeadObject: 'GetObject',
  CopyObject: 'PutObject',
  CreateMultipartUpload: 'PutObject',
  UploadPart: 'PutObject',
  CompleteMultipartUpload: 'PutObject',
};

const LIST_KEYS = ['prefix', 'delimiter', 'max-keys'];
const WRITE_KEYS = 'if-match if-none-match x-amz-server-side-encryption x-amz-acl x-amz-storage-class'.split(' ');

export function s3Permissions(host: PermissionHost, operation: string, request: WireRequest): Permission[] {
  const { bucket, key } = bucketAndKeyOf(request.path);
  const action = `s3:${ACTIONS[operation] ?? operation}`;
  if (bucket === null) return [needs(action)];
  const ofBucket = `arn:aws:s3:::${bucket}`;
  if (operation === 'DeleteObjects') {
    return toDelete(request).flatMap(({ key: one, version }) =>
      ['s3:DeleteObject', ...(version ? ['s3:DeleteObjectVersion'] : [])].map((each) =>
        needs(each, `${ofBucket}/${one}`),
      ),
    );
  }
  if (key === null) {
    return [
      needs(
        action,
        ofBucket,
        contextOf(LIST_KEYS, (name) => request.query.get(name)),
      ),
    ];
  }
  const context = contextOf(WRITE_KEYS, (name) => request.headers[name]);
  const permissions = [needs(action, `${ofBucket}/${key}`, context)];
  if (request.headers['x-amz-copy-source'] !== undefined) {
    const source = (request.headers['x-amz-copy-source'] ?? '').replace(/^\//, '').replace(/\?.*$/, '');
    permissions.unshift(needs('s3:GetObject', `arn:aws:s3:::${decodeURIComponent(source)}`));
  }
  // For a missing object, callers without permission to list the bucket receive 403 instead of 404.
  if (action === 's3:GetObject' && !host.hasObject(bucket, key)) {
    permissions.push(needs('s3:ListBucket', ofBucket));
  }
  return permissions;
}

/** Returns the condition keys that have a value. */
const contextOf = (names: readonly string[], read: (name: string) => string | null | undefined) =>
  Object.fromEntries(names.flatMap((name) => [read(name) ?? []].flat().map((value) => [`s3:${name}`, value])));

/** Returns no keys for invalid input, because the call itself rejects it. */
function toDelete(request: WireRequest): { readonly key: string; readonly version: boolean }[] {
  try {
    return records(parseXml(request.body, 'Delete'), 'Object').flatMap((one) => {
      const key = textOf(one, 'Key');
      return key === undefined ? [] : [{ key, version: textOf(one, 'VersionId') !== undefined }];
    });
  } catch {
    return [{ key: '', version: false }];
  }
}
