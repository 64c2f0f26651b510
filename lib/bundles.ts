import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { dirname, isAbsolute, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { aws_s3_assets as assets } from 'aws-cdk-lib';
import type { Construct, IConstruct } from 'constructs';
import { allow, type Permission } from './policy.ts';

/** Context key for a folder with custom bundles, for users who build their own. */
const CONTEXT_KEY = 'synkti:bundles';

/** A file that the package's build bundled, so that synth bundles and downloads nothing. */
export interface Bundle {
  readonly path: string;
  /** SHA-256 of the file, in hex. */
  readonly sha256: string;
}

/** Finds a shipped bundle, such as `agent.mjs`. Throws if the package was never built. */
export function bundle(scope: IConstruct, file: string): Bundle {
  const path = find(scope, file, file);
  return { path, sha256: createHash('sha256').update(readFileSync(path)).digest('hex') };
}

/** Finds the folder of a function's bundle, such as `lambda/reconciler`. Throws like {@link bundle}. */
export function bundleFolder(scope: IConstruct, folder: string): string {
  return dirname(find(scope, join(folder, 'index.mjs'), folder));
}

function find(scope: IConstruct, file: string, name: string): string {
  const folder = bundlesFolder(scope);
  const path = join(folder, file);
  if (existsSync(path)) return path;
  throw new Error(`Cannot find the bundle ${name} in ${folder}. Run "npm run build" in the synkti package.`);
}

function bundlesFolder(scope: IConstruct): string {
  const own = scope.node.tryGetContext(CONTEXT_KEY);
  if (typeof own === 'string') {
    if (!isAbsolute(own)) throw new Error(`The context ${CONTEXT_KEY} is ${own}. Use an absolute path.`);
    return own;
  }
  // This module is dist/lib/bundles.js in the package and lib/bundles.ts in the repository.
  const here = dirname(fileURLToPath(import.meta.url));
  return here.endsWith(join('dist', 'lib')) ? dirname(here) : join(dirname(here), 'dist');
}

/** The agent's bundle in S3. */
export interface AgentAsset {
  /** `s3://...` */
  readonly url: string;
  readonly sha256: string;
  readonly permission: Permission;
}

/**
 * Uploads the agent's bundle at deployment.
 *
 * Nodes may read the bundles of all releases. Until an update or a rollback is complete, an interrupted node can get a
 * replacement from the former launch template.
 */
export function agentAsset(scope: Construct): AgentAsset {
  const { path, sha256 } = bundle(scope, 'agent.mjs');
  const asset = new assets.Asset(scope, 'Agent', { path });
  return {
    url: asset.s3ObjectUrl,
    sha256,
    permission: allow('FetchAgent', ['s3:GetObject'], [asset.bucket.arnForObjects('*.mjs')], {
      wildcards: 'The keys are the digests of the bundles.',
    }),
  };
}
