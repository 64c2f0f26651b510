/** Finds images that nodes could not pull or run. */
import { aws_ec2 as ec2, type Stack } from 'aws-cdk-lib';
import type { Container } from '../container.ts';
import { assetArchitecture, ecrLocation, visibleName } from '../images.ts';
import type { Finding } from './finding.ts';

/** @param architecture that of the nodes */
export function* imageProblems(
  stack: Stack,
  container: Container,
  architecture: ec2.InstanceArchitecture,
): Generator<Finding> {
  const { repository, credentials } = container;
  const image = visibleName(stack, container.image);
  if (!/^\S+$/.test(image)) {
    yield 'The name of the image is empty or contains spaces. Correct image.';
    return;
  }
  const isInEcr = ecrLocation(stack, image) !== undefined;
  if (credentials !== undefined && (isInEcr || repository !== undefined)) {
    yield 'credentials are for registries other than ECR. Remove them, because the nodes log in to ECR with their role.';
  }
  const isRegistryHidden = image.startsWith('${') && !isInEcr;
  if (isRegistryHidden && repository === undefined && credentials === undefined) {
    yield [
      'synkti:repository',
      'The registry of the image is known only at deployment. If it is private, nodes cannot pull the image: set repository for ECR, or credentials for another registry. If it is public, acknowledge this message.',
    ];
  }
  if (repository !== undefined && !isInEcr && !isRegistryHidden) {
    yield [
      'synkti:repository',
      'repository is set, but image does not name its registry, so nodes do not pull from it. Set image to repository.repositoryUriForTag(tag).',
    ];
  }
  yield* architectureProblems(container, architecture);
}

function* architectureProblems({ asset }: Container, nodes: ec2.InstanceArchitecture): Generator<Finding> {
  const built = asset === undefined ? undefined : assetArchitecture(asset);
  const platform = nodes === ec2.InstanceArchitecture.ARM_64 ? 'Platform.LINUX_ARM64' : 'Platform.LINUX_AMD64';
  if (built === 'host') {
    const host = process.arch === 'arm64' ? ec2.InstanceArchitecture.ARM_64 : ec2.InstanceArchitecture.X86_64;
    if (host === nodes) return;
    yield [
      'synkti:platform',
      `The image asset has no platform, so this computer builds it for ${host}, but the nodes are ${nodes}. Set platform: ${platform} on the asset.`,
    ];
  } else if (built !== undefined && built !== nodes) {
    yield `The image asset is built for ${built}, but the nodes are ${nodes}. Set platform: ${platform} on the asset, or use instance types for ${built}.`;
  }
}
