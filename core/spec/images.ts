/** The container images that a new node pulls. */
import type { Spec } from './spec.ts';

export interface WorkloadImage {
  /** The name of the workload. That of a sidecar follows after a period. */
  readonly name: string;
  readonly image: string;
  /** True if nodes log in to the registry with a secret, without which it may deny that the image exists. */
  readonly hasLogin: boolean;
}

export const imagesOf = ({ workloads }: Pick<Spec, 'workloads'>): readonly WorkloadImage[] =>
  workloads.flatMap((workload) => {
    if (workload.kind !== 'container') return [];
    const sidecars = (workload.sidecars ?? []).map((one) => ({ ...one, name: `${workload.name}.${one.name}` }));
    return [workload, ...sidecars].map(({ name, image, credentialsArn }) => ({
      name,
      image,
      hasLogin: credentialsArn !== undefined,
    }));
  });

export interface ImageName {
  /** The host of the registry, with its port if it has one. */
  readonly registry: string;
  readonly repository: string;
  /** The digest, or else the tag. */
  readonly reference: string;
  /** Null unless the registry is a private one of ECR. */
  readonly ecr: { readonly account: string; readonly region: string } | null;
}

const ECR_HOST = /^(\d{12})\.dkr[.-]ecr(?:-fips)?\.([a-z0-9-]+)\./;

/** Applies Docker's defaults: Docker Hub, its folder of official images, and the tag `latest`. */
export function parseImageName(image: string): ImageName {
  const [, path = '', tag = 'latest', digest] = /^(.*?)(?::([^:/@]+))?(?:@(.+))?$/.exec(image) ?? [];
  const [first = '', ...rest] = path.split('/');
  const hasHost = rest.length > 0 && (/[.:]/.test(first) || first === 'localhost');
  const parts = hasHost ? rest : [first, ...rest];
  const isHub = !hasHost || first === 'docker.io' || first === 'index.docker.io';
  const [, account, region] = (hasHost && ECR_HOST.exec(first)) || [];
  return {
    registry: isHub ? 'registry-1.docker.io' : first,
    repository: (isHub && parts.length === 1 ? ['library', ...parts] : parts).join('/'),
    reference: digest ?? tag,
    ecr: account === undefined || region === undefined ? null : { account, region },
  };
}
