import type { SecretMask } from '@synkti/core/text/secret-mask';
import type { ExecutionOptions } from './execution-options.ts';

/**
 * Returns options that add each secret of an execution to its mask, and apply that to the execution's events. Their
 * texts can name what the program has chosen, such as a file, and reach the lease and EventBridge.
 */
export function withMask(options: ExecutionOptions, mask: SecretMask): ExecutionOptions {
  const { readSecret, access, onEvent } = options;
  return {
    ...options,
    async readSecret(reference) {
      const secret = await readSecret(reference);
      if (secret.ok) mask.add(secret.value);
      return secret;
    },
    ...(access && {
      async access(...request) {
        const granted = await access(...request);
        if (granted.ok) mask.add(granted.value.environment.AWS_CONTAINER_AUTHORIZATION_TOKEN ?? '');
        return granted;
      },
    }),
    onEvent: (event) => onEvent(mask.hideInFields(event)),
  };
}
