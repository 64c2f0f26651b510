/**
 * Uploads the assets and the template to the CDK bootstrap bucket, like `cdk deploy`. Assets are named by their
 * content and shared by all stacks, so they stay. The template is deleted after use.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { isAbsolute, join, relative, resolve } from 'node:path';
import {
  CreateBucketCommand,
  DeleteObjectCommand,
  HeadBucketCommand,
  HeadObjectCommand,
  PutObjectCommand,
} from '@aws-sdk/client-s3';
import { classify, isNotFound } from '@synkti/aws/errors';
import { serviceUrl } from '@synkti/aws/hosts';
import { type ZipEntry, zip } from '@synkti/aws/zip';
import { isLoopback } from '@synkti/core/loopback';
import type { Aws, Caller } from './aws.ts';
import { TemporaryClusterError } from './error.ts';
import { isObject } from './options-aws.ts';

export interface Asset {
  readonly bucket: string;
  readonly key: string;
  /** Absolute path of a file, or of a folder to zip. */
  readonly source: string;
  readonly packaging: 'file' | 'zip';
}

/** CloudFormation accepts larger templates only by URL. */
export const MAX_TEMPLATE_BODY = 51_200;
const MAX_FILES = 50_000;

export const bootstrapBucket = (qualifier: string, { account }: Caller, region: string): string =>
  `cdk-${qualifier}-assets-${account}-${region}`;

/**
 * Returns the files of an asset manifest, without its template. Pure.
 *
 * @throws TemporaryClusterError TEMPLATE for assets that only the CDK CLI can build
 */
export function assetsIn(manifest: unknown, folder: string): Asset[] {
  const { files, dockerImages } = (isObject(manifest) ? manifest : {}) as { files?: object; dockerImages?: object };
  if (Object.keys(dockerImages ?? {}).length > 0) {
    throw new TemporaryClusterError(
      'TEMPLATE',
      'This cluster needs a container image that is not built yet. Push the image to a registry and use its name.',
    );
  }
  const assets: Asset[] = [];
  for (const file of Object.values((files ?? {}) as Record<string, ManifestFile>)) {
    const { path, packaging } = file.source;
    if (path === undefined)
      throw new TemporaryClusterError(
        'TEMPLATE',
        'This cluster has an asset that a program creates at deployment, which temporary clusters do not support.',
      );
    if (path.endsWith('.template.json')) continue;
    for (const { bucketName, objectKey } of Object.values(file.destinations)) {
      const source = isAbsolute(path) ? path : resolve(folder, path);
      assets.push({ bucket: bucketName, key: objectKey, source, packaging: packaging === 'zip' ? 'zip' : 'file' });
    }
  }
  return assets;
}

/** Format of the asset manifest in aws-cdk-lib. */
interface ManifestFile {
  readonly source: { readonly path?: string; readonly packaging?: string };
  readonly destinations: Readonly<Record<string, { readonly bucketName: string; readonly objectKey: string }>>;
}

/**
 * Checks the bootstrap bucket. In the AWS emulator, it creates the bucket.
 *
 * @throws TemporaryClusterError BOOTSTRAP if the account has no such bucket, or errors of the SDK
 */
export async function requireBootstrap(aws: Aws, bucket: string, caller: Caller, signal: AbortSignal): Promise<void> {
  try {
    const query = new HeadBucketCommand({ Bucket: bucket, ExpectedBucketOwner: caller.account });
    await aws.s3.send(query, { abortSignal: signal });
  } catch (error) {
    if (!isNotFound(classify(error)) && classify(error).code !== 'NotFound') throw error;
    if (aws.endpoint !== null && isLoopback(aws.endpoint)) {
      await aws.s3.send(new CreateBucketCommand({ Bucket: bucket }), { abortSignal: signal });
      return;
    }
    throw new TemporaryClusterError(
      'BOOTSTRAP',
      `The bucket ${bucket} does not exist. Prepare this Region of the account once with npx cdk bootstrap aws://${caller.account}/${aws.region}.`,
      error,
    );
  }
}

/** Uploads missing assets and returns their number. @throws errors of the SDK */
export async function upload(aws: Aws, assets: readonly Asset[], caller: Caller, signal: AbortSignal): Promise<number> {
  let uploaded = 0;
  for (const { bucket: Bucket, key: Key, source, packaging } of assets) {
    const place = { Bucket, Key, ExpectedBucketOwner: caller.account };
    if (await isThere(aws, place, signal)) continue;
    const Body = packaging === 'zip' ? zip(await entriesOf(source)) : await readFile(source);
    await aws.s3.send(new PutObjectCommand({ ...place, Body }), { abortSignal: signal });
    uploaded += 1;
  }
  return uploaded;
}

async function isThere(aws: Aws, place: { Bucket: string; Key: string }, signal: AbortSignal): Promise<boolean> {
  try {
    await aws.s3.send(new HeadObjectCommand(place), { abortSignal: signal });
    return true;
  } catch (error) {
    const { kind, code } = classify(error);
    // Without permission to list the bucket, S3 returns 403 for missing objects. The upload then shows any real
    // permission problem.
    if (kind === 'not-found' || code === 'NotFound' || code === '403' || code === 'Forbidden') return false;
    throw error;
  }
}

/** Uploads a template, and returns a function that deletes it. */
export async function placeTemplate(
  aws: Aws,
  place: { readonly bucket: string; readonly key: string },
  template: string,
  caller: Caller,
  signal: AbortSignal,
): Promise<() => Promise<void>> {
  const object = { Bucket: place.bucket, Key: place.key, ExpectedBucketOwner: caller.account };
  await aws.s3.send(new PutObjectCommand({ ...object, Body: template, ContentType: 'application/json' }), {
    abortSignal: signal,
  });
  return async () => void (await aws.s3.send(new DeleteObjectCommand(object)));
}

/** URL of the template for CloudFormation. */
export const templateAddress = (aws: Aws, { bucket, key }: { readonly bucket: string; readonly key: string }): string =>
  `${aws.endpoint ?? serviceUrl('s3', aws.region)}/${bucket}/${key}`;

async function entriesOf(folder: string): Promise<ZipEntry[]> {
  const paths = (await readdir(folder, { recursive: true })).sort();
  if (paths.length > MAX_FILES)
    throw new TemporaryClusterError('TEMPLATE', `The folder ${folder} has more than ${MAX_FILES} files.`);
  const entries: ZipEntry[] = [];
  for (const path of paths) {
    const full = join(folder, path);
    if (!(await stat(full)).isFile()) continue;
    entries.push({ path: relative(folder, full).replaceAll('\\', '/'), bytes: await readFile(full) });
  }
  return entries;
}
