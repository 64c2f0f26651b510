/** Reads the registry, the repository, and the architecture of a container image at synth. */
import {
  Aws,
  aws_ec2 as ec2,
  aws_ecr as ecr,
  type aws_ecr_assets as ecrAssets,
  Stack,
  Tokenization,
} from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import type { CapacityOptions } from './capacity.ts';
import { isFixed } from './spec-size.ts';
import type { Workload } from './workload.ts';

/** A private repository in ECR. Each part can contain tokens. */
export interface EcrLocation {
  readonly registry: string;
  readonly account: string;
  readonly region: string;
  readonly name: string;
}

/** The string form of a token contains periods, but neither a slash nor a colon. */
const ECR_IMAGE = /^(([^/]+)\.dkr[.-]ecr(?:-fips)?\.(\$\{[^}]+\}|[a-z0-9-]+)\.[^/]+)\/([^:@]+)/;

/** Returns the location of an image in a private ECR repository, or undefined if its name does not show one. */
export function ecrLocation(stack: Stack, image: string): EcrLocation | undefined {
  const [, registry, account, region, name] = ECR_IMAGE.exec(visibleName(stack, image)) ?? [];
  if (registry === undefined || account === undefined || region === undefined || name === undefined) return undefined;
  return { registry, account, region, name };
}

const PSEUDO_PARAMETERS: Readonly<Record<string, string>> = {
  'AWS::AccountId': Aws.ACCOUNT_ID,
  'AWS::Region': Aws.REGION,
  'AWS::URLSuffix': Aws.URL_SUFFIX,
};

/** Returns the name with tokens only for its unknown parts. The URI of an asset is a single token for an `Fn::Sub`. */
export function visibleName(stack: Stack, image: string): string {
  if (!/^\$\{[^}]+\}$/.test(image) || !isFixed(Tokenization.reverse(image))) return image;
  const resolved = stack.resolve(image);
  const template: unknown = typeof resolved === 'string' ? resolved : resolved?.['Fn::Sub'];
  if (typeof template !== 'string' || /\$\{(?!AWS::(AccountId|Region|URLSuffix)\})/.test(template)) return image;
  return template.replace(/\$\{([^}]+)\}/g, (all, parameter: string) => PSEUDO_PARAMETERS[parameter] ?? all);
}

interface WithManifest {
  readonly assetManifest?: {
    readonly dockerImages?: Readonly<Record<string, { readonly source?: { readonly platform?: string } }>>;
  };
}

/**
 * Returns the architecture that the `platform` of an asset names, `'host'` if the asset has no platform, or undefined if
 * it is unknown. An asset does not keep its platform, so this reads the manifest of the CDK's own synthesizers.
 */
export function assetArchitecture(asset: ecrAssets.DockerImageAsset): ec2.InstanceArchitecture | 'host' | undefined {
  let stack = Stack.of(asset);
  while (stack.nestedStackParent !== undefined) stack = stack.nestedStackParent;
  const source = (stack.synthesizer as WithManifest).assetManifest?.dockerImages?.[asset.assetHash]?.source;
  if (source === undefined) return undefined;
  if (source.platform === undefined) return 'host';
  if (/\b(arm64|aarch64)\b/.test(source.platform)) return ec2.InstanceArchitecture.ARM_64;
  return /\b(amd64|x86_64)\b/.test(source.platform) ? ec2.InstanceArchitecture.X86_64 : undefined;
}

/** An image asset with a platform selects the architecture of the nodes, unless the app selects it. */
export function withImageArchitecture(capacity: CapacityOptions, workload: Workload): CapacityOptions {
  if (capacity.architecture !== undefined || (capacity.instanceTypes ?? []).length > 0) return capacity;
  const architecture = workload._containers
    .map(({ asset }) => asset && assetArchitecture(asset))
    .find((one) => one !== undefined && one !== 'host');
  return architecture === undefined ? capacity : { ...capacity, architecture };
}

export const repositoryArn = (stack: Stack, { account, region, name }: EcrLocation): string =>
  stack.formatArn({ service: 'ecr', account, region, resource: 'repository', resourceName: name });

/** Returns the repository at a location, for an image whose app does not pass it. */
export const importRepository = (scope: Construct, id: string, location: EcrLocation): ecr.IRepository =>
  ecr.Repository.fromRepositoryAttributes(scope, id, {
    repositoryName: location.name,
    repositoryArn: repositoryArn(Stack.of(scope), location),
  });
