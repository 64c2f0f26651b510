import { aws_s3_assets as assets, type aws_s3 as s3 } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { excludeCredentials } from './asset-credentials.ts';
import { allow, type Permission } from './policy.ts';
import { bucketType } from './validation/cdk-types.ts';
import { checkTypes, text } from './validation/types.ts';

/** Files that a node downloads before it joins the cluster, such as a model, data, or a program. */
export interface WorkloadFiles {
  /** Source of the files. */
  readonly source: FileSource;
  /**
   * Absolute path of the target folder. For a process, it is a folder on the node. For a container, it is a read-only
   * folder in the container.
   */
  readonly path: string;
}

/**
 * The source of a workload's files. A node downloads them once, at its first boot.
 *
 * @example
 * declare const models: s3.IBucket;
 * FileSource.bucket(models, 'llama-3.1-8b');
 */
export class FileSource {
  /** Use all objects with a prefix in a bucket. */
  public static bucket(bucket: s3.IBucket, prefix: string): FileSource {
    checkTypes('FileSource.bucket', bucket, bucketType, 'bucket');
    checkTypes('FileSource.bucket', prefix, text, 'prefix');
    return new FileSource(() => fromBucket(bucket, prefix), false);
  }

  /**
   * Use all objects under `files/` and the prefix in the cluster's own bucket. This enables versioning for the bucket.
   */
  public static clusterBucket(prefix: string): FileSource {
    checkTypes('FileSource.clusterBucket', prefix, text, 'prefix');
    return new FileSource((_scope, own) => fromBucket(own, `files/${trimSlashes(prefix)}`), true);
  }

  /**
   * Upload a local folder or file at deployment. Nodes unpack a folder. If it has a file with credentials, such as
   * `.env`, synthesis fails until a `.synktiignore` in the folder excludes that file or includes it with `!`.
   */
  public static asset(path: string): FileSource {
    checkTypes('FileSource.asset', path, text, 'path');
    return new FileSource((scope) => {
      const asset = new assets.Asset(scope, 'Files', { path, exclude: excludeCredentials(scope, path) });
      const name = asset.isZipArchive ? 'files.zip' : (path.split(/[\\/]/).pop() ?? 'file');
      return {
        fetch: (region, folder) => [
          `retry aws s3 cp --only-show-errors --region ${region} ${asset.s3ObjectUrl} ${quote(`${folder}/${name}`)}`,
          ...(asset.isZipArchive ? [`unzip -q -o ${quote(`${folder}/${name}`)} -d ${quote(folder)}`] : []),
          ...(asset.isZipArchive ? [`rm ${quote(`${folder}/${name}`)}`] : []),
        ],
        needsUnzip: asset.isZipArchive,
        permissions: [allow(null, ['s3:GetObject'], [asset.bucket.arnForObjects(asset.s3ObjectKey)])],
      };
    }, false);
  }

  /** @internal */
  public readonly _needsVersions: boolean;
  readonly #bind: (scope: Construct, clusterBucket: s3.IBucket) => BoundFiles;

  private constructor(bind: (scope: Construct, clusterBucket: s3.IBucket) => BoundFiles, needsVersions: boolean) {
    this.#bind = bind;
    this._needsVersions = needsVersions;
  }

  /** @internal */
  public _bind(scope: Construct, clusterBucket: s3.IBucket): BoundFiles {
    return this.#bind(scope, clusterBucket);
  }
}

export interface BoundFiles {
  /** Returns commands that fill an existing folder. */
  readonly fetch: (region: string, folder: string) => readonly string[];
  readonly needsUnzip: boolean;
  /** The URL of the objects, if they can change without a deployment. */
  readonly url?: string;
  readonly permissions: readonly Permission[];
}

function fromBucket(bucket: s3.IBucket, prefix: string): BoundFiles {
  const { url, permissions } = readObjects(bucket, prefix);
  return {
    fetch: (region, folder) => [
      `retry aws s3 sync --only-show-errors --region ${region} ${quote(`${url}/`)} ${quote(folder)}`,
    ],
    needsUnzip: false,
    url,
    permissions,
  };
}

/** Returns the URL of the objects with a prefix, and the permissions to read exactly them. Those include `toList`. */
export function readObjects(
  bucket: s3.IBucket,
  prefix: string,
): { readonly url: string; readonly permissions: readonly Permission[]; readonly toList: Permission } {
  const folderKey = `${trimSlashes(prefix)}/`;
  const toList = (): Permission =>
    allow(null, ['s3:ListBucket'], [bucket.bucketArn], {
      conditions: { StringLike: { 's3:prefix': `${folderKey}*` } },
    });
  return {
    url: `s3://${bucket.bucketName}/${trimSlashes(prefix)}`,
    permissions: [
      allow(null, ['s3:GetObject'], [bucket.arnForObjects(`${folderKey}*`)], {
        wildcards: "The names of the workload's files are unknown. All have the prefix.",
      }),
      toList(),
      ...decryptPermissions(bucket),
    ],
    toList: toList(),
  };
}

export const decryptPermissions = ({ encryptionKey }: s3.IBucket): readonly Permission[] =>
  encryptionKey === undefined ? [] : [allow(null, ['kms:Decrypt'], [encryptionKey.keyArn])];

const trimSlashes = (prefix: string): string => prefix.replace(/^\/+|\/+$/g, '');

/** Quotes text for a shell. Inside single quotes, no character has a special meaning. */
export const quote = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;
