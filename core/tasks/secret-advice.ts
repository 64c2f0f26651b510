/** Says what to do if a node cannot read a secret for a task. AWS's own message names only the missing permission. */
import type { CloudError } from '../cloud/calls.ts';
import { parseSecret, VARIABLE } from '../spec/secrets.ts';
import { clusterSecretIn, setSecretCommand } from './cluster-secrets.ts';

/** Secrets Manager adds six random letters and digits to a name. A last word in lowercase is more likely the name's own. */
export const RANDOM_SUFFIX = /-(?![a-z]{6})[A-Za-z0-9]{6}$/;

/**
 * @param reference a value of `secretsOfTask`
 * @returns null if the error suggests no fix
 */
export function secretAdvice(cluster: string, reference: string, { code, message }: CloudError): string | null {
  const name = clusterSecretIn(cluster, reference) ?? reference;
  if (VARIABLE.test(name)) {
    // A secret that is scheduled for deletion gives InvalidRequestException.
    const isMissing = code === 'ResourceNotFoundException' || code === 'InvalidRequestException';
    return isMissing ? `Set the secret, and retry the task: ${setSecretCommand(cluster, name)}` : null;
  }
  const arn = parseSecret(reference)?.secretId;
  if (arn === undefined || !code.startsWith('AccessDenied')) return null;
  // No grant overrides an explicit denial.
  if (/explicit deny/.test(message)) return null;
  if (/\bKMS\b/.test(message)) {
    return "The nodes may not use the secret's KMS key. Call key.grantDecrypt(cluster) in your CDK app, and deploy it.";
  }
  const method = RANDOM_SUFFIX.test(arn) ? 'fromSecretCompleteArn' : 'fromSecretPartialArn';
  const id = `Secret-${arn.replace(/.*:secret:/, '').replaceAll('/', '-')}`;
  return [
    'Add these lines to your CDK app, after `const cluster = new SynktiCluster(...)`, and deploy it:',
    "  import { Secret } from 'aws-cdk-lib/aws-secretsmanager';",
    `  Secret.${method}(cluster, '${id}', '${arn}').grantRead(cluster);`,
    // Summaries of a failure show only its last line.
    'The nodes have no grant for a secret. The log of the task has the lines to add to your app.',
  ].join('\n');
}
