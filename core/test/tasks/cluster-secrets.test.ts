import { describe, expect, it } from 'vitest';
import { secretsOfTask } from '../../tasks/cluster-secrets.ts';
import { changesBetween } from '../../tasks/continuation/changes.ts';
import { taskFrom } from '../../tasks/queue/submission.ts';
import type { TaskSpec } from '../../tasks/queue/task.ts';
import { secretAdvice } from '../../tasks/secret-advice.ts';
import { wallMs } from '../../time.ts';

const ARN = 'arn:aws:secretsmanager:eu-west-1:111122223333:secret:ml/hub-AbCdEf';

function specWith(secrets: object): TaskSpec {
  const context = { wallMs: wallMs(0), newId: () => 'a', variable: () => 'planted' };
  const pack = () => ({ ok: false, error: 'unused' }) as const;
  const parsed = taskFrom({ command: ['true'], secrets }, 'The task', { ...context, pack });
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

describe("a task with a cluster's secret", () => {
  it.each([null, 'TOKEN'])('stores only the name for %s, and keeps older nodes away', (value) => {
    const spec = specWith({ TOKEN: value, HUB: ARN });
    expect(spec).toMatchObject({ format: 2, requires: ['clusterSecrets'], clusterSecrets: ['TOKEN'] });
    expect(spec.secrets).toEqual({ HUB: ARN });
    expect(secretsOfTask(spec)).toEqual({ TOKEN: 'TOKEN', HUB: ARN });
    expect(JSON.stringify(spec)).not.toContain('planted');
  });

  it('differs from a task without it', () => {
    expect(changesBetween(specWith({}), specWith({ TOKEN: null }))).toEqual(['the variable TOKEN']);
  });
});

describe('the advice for a secret that a node cannot read', () => {
  const advice = (reference: string, code: string, message = '') =>
    secretAdvice('train', reference, { kind: 'configuration', code, message });

  it.each([
    [ARN, `Secret.fromSecretCompleteArn(cluster, 'Secret-ml-hub-AbCdEf', '${ARN}').grantRead(cluster);`],
    [`${ARN}:field::`, `'${ARN}').grantRead(cluster);`],
    [ARN.slice(0, -7), 'Secret.fromSecretPartialArn('],
    [ARN.replace('AbCdEf', 'tokens'), 'Secret.fromSecretPartialArn('],
  ])('has the grant for %s', (reference, line) => {
    expect(advice(reference, 'AccessDeniedException')).toContain(line);
  });

  it('names the key if KMS has refused', () => {
    expect(advice(ARN, 'AccessDeniedException', 'Access to KMS is not allowed')).toContain('key.grantDecrypt(cluster)');
  });

  it('is absent if a grant or a value would not help', () => {
    expect(advice(ARN, 'AccessDeniedException', 'with an explicit deny in a resource-based policy')).toBeNull();
    expect(advice(ARN, 'ResourceNotFoundException')).toBeNull();
    expect(advice('TOKEN', 'ThrottlingException')).toBeNull();
  });
});
