import { expect, it } from 'vitest';
import { parseSpec } from '../../spec/parse.ts';
import { isReserved, parseSecret, reservedSecrets } from '../../spec/secrets.ts';
import { specOf } from '../fixtures.ts';

const arn = (name: string): string => `arn:aws:secretsmanager:eu-west-1:111122223333:secret:${name}`;

it('reads references in the format of ECS', () => {
  const whole = { secretId: arn('db-AbCdEf'), jsonKey: null, versionStage: null, versionId: null };
  expect(parseSecret(arn('db-AbCdEf'))).toEqual(whole);
  expect(parseSecret(`${arn('db-AbCdEf')}:url::`)).toEqual({ ...whole, jsonKey: 'url' });
  expect(parseSecret(`${arn('db-AbCdEf')}::AWSPREVIOUS:`)).toEqual({ ...whole, versionStage: 'AWSPREVIOUS' });
  for (const text of [
    'hunter2',
    'db',
    arn(''),
    `${arn('db')}:url`,
    'arn:aws:ssm:eu-west-1:111122223333:parameter/db',
  ]) {
    expect(parseSecret(text)).toBeNull();
  }
});

it('reserves the gossip key and the secrets of other workloads', () => {
  const workload = (name: string, kind: string, secrets: object) => ({ name, kind, secrets, command: ['a'] });
  const { command: _, ...tasks } = workload('tasks', 'tasks', { HUB: arn('hub-AbCdEf') });
  const workloads = [workload('web', 'process', { URL: `${arn('shop/db')}:url::`, HUB: arn('hub-AbCdEf') }), tasks];
  const parsed = parseSpec(JSON.stringify({ ...specOf(), workloads }));
  if (!parsed.ok) throw new Error(parsed.error);
  const reserved = reservedSecrets(parsed.value);
  const isClosed = (name: string): boolean => isReserved(reserved, { arn: arn(`${name}-123456`), name });
  expect(['shop/db', parsed.value.gossip.secretId].map(isClosed)).toEqual([true, true]);
  expect(isReserved(reserved, { arn: arn('hub-AbCdEf'), name: 'hub' })).toBe(false);
  expect(isClosed('shop/db-2')).toBe(false);
});
