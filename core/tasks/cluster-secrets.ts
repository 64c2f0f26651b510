/**
 * The secrets that `synkti secrets set` stores for the tasks of one cluster. A task names only the variable, and the node
 * derives the secret from its own cluster, so the same task file works on every cluster and in a rehearsal.
 */
import type { TaskSpec } from './queue/task.ts';

/**
 * Starts the name of each such secret in Secrets Manager. lib/cluster-secrets.ts has the same text. A cluster's name has
 * no slash, so the prefix of `train` never matches a secret of `train-2`.
 */
export const secretPrefix = (cluster: string): string => `synkti/${cluster}/tasks/`;

export const clusterSecretId = (cluster: string, name: string): string => `${secretPrefix(cluster)}${name}`;

/** Returns the name of the cluster's secret to which a partial ARN refers, as those of `synkti up --secret` do. */
export const clusterSecretIn = (cluster: string, arn: string): string | undefined =>
  arn.split(`:secret:${secretPrefix(cluster)}`)[1];

/** Maps each secret variable of a task to an ARN, or to its own name if the secret is one of the cluster. */
export const secretsOfTask = ({ secrets, clusterSecrets = [] }: TaskSpec): Readonly<Record<string, string>> => ({
  ...secrets,
  ...Object.fromEntries(clusterSecrets.map((name) => [name, name])),
});

/** The inverse of {@link secretsOfTask}. */
export function storedSecrets(secrets?: TaskSpec['secrets']): Pick<TaskSpec, 'secrets' | 'clusterSecrets'> {
  const entries = Object.entries(secrets ?? {});
  const names = entries.flatMap(([name, reference]) => (reference === name ? name : []));
  if (names.length === 0) return secrets === undefined ? {} : { secrets };
  const others = entries.filter(([name]) => !names.includes(name));
  return { ...(others.length === 0 ? {} : { secrets: Object.fromEntries(others) }), clusterSecrets: names };
}

export const clusterSecretsOf = (tasks: readonly TaskSpec[]): readonly string[] => [
  ...new Set(tasks.flatMap(({ clusterSecrets = [] }) => clusterSecrets)),
];

export const setSecretCommand = (cluster: string, name: string): string =>
  `synkti secrets set ${name} --cluster ${cluster}`;
