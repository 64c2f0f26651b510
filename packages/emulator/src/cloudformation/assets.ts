import { readdirSync, readFileSync, statSync } from 'node:fs';
import { isAbsolute, join, relative, resolve } from 'node:path';
import { CreateBucketCommand, DeleteBucketCommand, DeleteObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { type ZipEntry, zip } from '@synkti/aws/zip';
import { z } from 'zod';
import { isObject } from '../json.ts';
import type { Clients } from './clients.ts';
import { DeployError } from './errors.ts';
import type { StackFacts } from './forms.ts';
import type { Template } from './template.ts';

/** A file or folder of cdk.out, with its location in the template. */
export interface Asset {
  readonly bucket: string;
  readonly key: string;
  /** Absolute path. */
  readonly source: string;
  readonly packaging: 'file' | 'zip';
}

const manifest = z.looseObject({
  files: z
    .record(
      z.string(),
      z.looseObject({
        source: z.looseObject({
          path: z.string().optional(),
          packaging: z.enum(['file', 'zip']).default('file'),
          executable: z.array(z.string()).optional(),
        }),
        destinations: z.record(z.string(), z.looseObject({ bucketName: z.string(), objectKey: z.string() })),
      }),
    )
    .default({}),
  dockerImages: z.record(z.string(), z.unknown()).default({}),
});

const MAX_FILES = 50_000;

/** Reads the asset manifests of a cloud assembly, without the templates in it. @throws DeployError */
export function readAssets(directory: string, stack: StackFacts): { readonly files: Asset[]; readonly images: number } {
  const files = new Map<string, Asset>();
  let images = 0;
  let names: string[];
  try {
    names = readdirSync(directory).filter((name) => name.endsWith('.assets.json'));
  } catch (error) {
    throw bad(`Folder ${directory} does not exist. Pass the folder that cdk synth wrote.`, error);
  }
  for (const name of names.sort()) {
    const path = join(directory, name);
    let content: z.output<typeof manifest>;
    try {
      content = manifest.parse(JSON.parse(readFileSync(path, 'utf8')));
    } catch (error) {
      throw bad(`Cannot read the asset manifest ${path}. Run cdk synth again.`, error);
    }
    images += Object.keys(content.dockerImages).length;
    for (const [id, { source, destinations }] of Object.entries(content.files)) {
      if (source.path === undefined) {
        throw bad(
          `The asset ${id.slice(0, 20)} is built by a program during deployment, which the emulator does not support.`,
        );
      }
      if (source.path.endsWith('.template.json')) continue;
      for (const { bucketName, objectKey } of Object.values(destinations)) {
        const asset: Asset = {
          bucket: concrete(bucketName, stack),
          key: concrete(objectKey, stack),
          source: isAbsolute(source.path) ? source.path : resolve(directory, source.path),
          packaging: source.packaging,
        };
        files.set(`${asset.bucket}/${asset.key}`, asset);
      }
    }
  }
  return { files: [...files.values()], images };
}

const concrete = (text: string, { accountId, region }: StackFacts): string =>
  text
    .replaceAll(`\${AWS::AccountId}`, accountId)
    .replaceAll(`\${AWS::Region}`, region)
    .replaceAll(`\${AWS::Partition}`, 'aws');

/** Leaves out the code that only functions use, because the emulator reads it from its folder. */
export function assetsToPublish(files: readonly Asset[], { Resources }: Template): readonly Asset[] {
  const text = JSON.stringify([...Resources.values()].map(({ Properties }) => Properties));
  const codeKeys = new Set(
    [...Resources.values()].flatMap(({ Type, Properties: { Code } }) =>
      Type === 'AWS::Lambda::Function' && isObject(Code) ? [Code.S3Key] : [],
    ),
  );
  return files.filter(({ key, packaging }) => packaging !== 'zip' || !codeKeys.has(key) || text.split(key).length > 2);
}

/** Publishes assets as `cdk deploy` does: creates the bootstrap buckets and uploads the files. */
export async function publishAssets(
  { clients: { s3 }, atEnd }: { readonly clients: Clients; readonly atEnd: (undo: () => unknown) => void },
  files: readonly Asset[],
): Promise<void> {
  for (const Bucket of new Set(files.map(({ bucket }) => bucket))) {
    try {
      await s3.send(new CreateBucketCommand({ Bucket }));
      // The bucket belongs to no stack, so it stays if `cdk deploy` has added assets of its own.
      atEnd(() => s3.send(new DeleteBucketCommand({ Bucket })).catch(unlessNamed('BucketNotEmpty')));
    } catch (error) {
      unlessNamed('BucketAlreadyOwnedByYou')(error);
    }
  }
  for (const { bucket: Bucket, key: Key, source, packaging } of files) {
    const Body = packaging === 'zip' ? zip(entriesOf(source)) : read(source);
    await s3.send(new PutObjectCommand({ Bucket, Key, Body }));
    atEnd(() => s3.send(new DeleteObjectCommand({ Bucket, Key })));
  }
}

const unlessNamed =
  (name: string) =>
  (error: unknown): void => {
    if (!(error instanceof Error && error.name === name)) throw error;
  };

function entriesOf(folder: string): ZipEntry[] {
  const entries: ZipEntry[] = [];
  const walk = (directory: string): void => {
    for (const entry of readdirSync(directory).sort()) {
      const path = join(directory, entry);
      if (statSync(path).isDirectory()) walk(path);
      else entries.push({ path: relative(folder, path).replaceAll('\\', '/'), bytes: read(path) });
      if (entries.length > MAX_FILES)
        throw bad(`The asset ${folder} has more than ${MAX_FILES} files, which is the maximum.`);
    }
  };
  try {
    walk(folder);
  } catch (error) {
    throw error instanceof DeployError ? error : bad(`Cannot read the asset ${folder}. Run cdk synth again.`, error);
  }
  return entries;
}

function read(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw bad(`Cannot read the asset ${path}. Run cdk synth again.`, error);
  }
}

const bad = (message: string, cause?: unknown): DeployError => new DeployError('ASSET', message, null, cause);
