/** Finds mistakes in the environment variables and secrets of a workload or a sidecar. */

import { hasPassword, isSecretVariable } from '@synkti/core/text/credentials';
import { type Stack, Token } from 'aws-cdk-lib';
import type { Sidecar } from '../workload-options.ts';
import type { Finding } from './finding.ts';

export function* environmentProblems(
  stack: Stack,
  { environment = {}, secrets = {}, args = [] }: Pick<Sidecar, 'environment' | 'secrets' | 'args'>,
): Generator<Finding> {
  for (const key of Object.keys(secrets)) {
    if (key in environment) yield `environment and secrets both set ${key}. Remove one of them.`;
    // The arguments are joined, because a condition in a JavaScript app can leave one of them undefined.
    if (args.join(' ').includes(`$(${key})`)) {
      yield `args contain the secret ${key}, so the list of processes would show it. Read the environment variable in the program.`;
    }
  }
  for (const key of Object.keys({ ...environment, ...secrets })) {
    if (!/^[a-zA-Z_][a-zA-Z0-9_]*$/.test(key)) {
      yield `The environment variable ${key} has an invalid name. Use letters, digits, and underscores, and do not start with a digit.`;
    }
  }
  for (const [key, value] of Object.entries(environment)) {
    if (typeof value !== 'string') continue;
    if (JSON.stringify(stack.resolve(value) ?? '').includes('{{resolve:')) {
      yield `environment.${key} contains a dynamic reference, which CloudFormation does not resolve in the spec. Move it to secrets, with ecs.Secret.fromSecretsManager or ecs.Secret.fromSsmParameter.`;
    } else if (looksSecret(key, value)) {
      yield [
        `synkti:plainSecret:${key}`,
        `environment.${key} looks like a secret, but everyone who can read the template or the cluster's spec can see it. Move it to secrets, or acknowledge this message.`,
      ];
    }
  }
}

/** A token of the CDK refers to a secret at most. */
const looksSecret = (key: string, value: string): boolean =>
  hasPassword(value) || (!Token.isUnresolved(value) && isSecretVariable(key, value));
