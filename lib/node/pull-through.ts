/**
 * Lets the nodes fill the pull through caches of the app. The first pull of an image imports it from the upstream
 * registry, and creates its repository.
 *
 * @see https://docs.aws.amazon.com/AmazonECR/latest/userguide/pull-through-cache-iam.html
 */
import { AspectPriority, Aspects, aws_ecr as ecr, type aws_iam as iam, Stack } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { ecrLocation, repositoryArn } from '../images.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { addPermissions, allow } from '../policy.ts';
import type { Workload } from '../workload.ts';

interface Repository {
  readonly repositoryName: string;
  readonly repositoryArn: string;
}

interface CachedRepository extends Repository {
  readonly rules: readonly ecr.CfnPullThroughCacheRule[];
}

/** The rule with this prefix applies to all repositories that no other rule matches. */
const ANY_PREFIX = 'ROOT';

export function allowPullThrough(cluster: OwnCluster, nodePolicy: iam.Policy): void {
  const granted = new Set<string>();
  // The app can create a rule after the cluster.
  const visit = (node: Construct): void => {
    if (node !== cluster) return;
    for (const { repositoryArn, rules } of cachedRepositories(cluster)) {
      if (granted.has(repositoryArn)) continue;
      granted.add(repositoryArn);
      addPermissions(
        nodePolicy,
        allow(null, ['ecr:BatchImportUpstreamImage', 'ecr:CreateRepository'], [repositoryArn]),
      );
      // The first nodes must not pull before the rule exists.
      cluster.specParameter.node.addDependency(...rules.filter(({ stack }) => stack === Stack.of(cluster)));
    }
  };
  Aspects.of(cluster).add({ visit }, { priority: AspectPriority.DEFAULT });
}

/** Returns the repositories of the cluster's images that a rule in any stack of the app fills. */
export function cachedRepositories(cluster: OwnCluster): readonly CachedRepository[] {
  const all = cluster.node.root.node.findAll().filter((one) => one instanceof ecr.CfnPullThroughCacheRule);
  if (all.length === 0) return [];
  return cluster._workloads
    .flatMap((workload) => repositoriesOf(Stack.of(cluster), workload))
    .map(({ repositoryName, repositoryArn }) => {
      return { repositoryName, repositoryArn, rules: all.filter((rule) => isCachedBy(rule, repositoryName)) };
    })
    .filter(({ rules }) => rules.length > 0);
}

const repositoriesOf = (stack: Stack, { _containers: containers, _tasks: tasks }: Workload): readonly Repository[] =>
  [...containers, ...(tasks?.images ?? [])].flatMap(({ image, repository }): Repository[] => {
    if (repository !== undefined) return [repository];
    const location = ecrLocation(stack, image);
    return location === undefined
      ? []
      : [{ repositoryName: location.name, repositoryArn: repositoryArn(stack, location) }];
  });

function isCachedBy(rule: ecr.CfnPullThroughCacheRule, name: string): boolean {
  const { ecrRepositoryPrefix: prefix = ANY_PREFIX } = rule;
  // The `ref` of a rule is its prefix.
  return prefix === ANY_PREFIX || [prefix.replace(/\/$/, ''), rule.ref].some((one) => name.startsWith(`${one}/`));
}
