import { task } from '@synkti/core/test/tasks/worker/bench';
import { Secrets, SYSTEM_CLOCK } from '@synkti/emulator/parts';
import { expect, it } from 'vitest';
import { provideSecrets } from '../../src/tasks/secrets.ts';

const newSecrets = () => new Secrets({ region: 'us-east-1', accountId: '123456789012', clock: SYSTEM_CLOCK });
const ARN = 'arn:aws:secretsmanager:eu-west-1:111122223333:secret';

it("takes a secret from the shell, except for AWS's keys, and does not print it", () => {
  const secrets = newSecrets();
  const clusterSecrets = ['TOKEN', 'UNSET', 'AWS_SECRET_ACCESS_KEY'];
  const tasks = [task('a', { clusterSecrets }), task('b', { clusterSecrets })];
  const notes = provideSecrets(secrets, 'lab', tasks, { TOKEN: 'planted', AWS_SECRET_ACCESS_KEY: 'real' });
  const values = clusterSecrets.map((name) => secrets.read(`synkti/lab/tasks/${name}`).SecretString);
  expect(values).toEqual(['planted', 'rehearsal', 'rehearsal']);
  expect(notes).toHaveLength(3);
  expect(notes.join()).not.toContain('planted');
});

it('creates the secrets of ARNs with their fields, and keeps those of the stack', () => {
  const secrets = newSecrets();
  const own = secrets.create('own', { SecretString: 'of the stack' }).ARN;
  const references = { A: `${ARN}:db-AbCdEf:user::`, B: `${ARN}:db-AbCdEf:password::`, C: `${ARN}:ml/token`, D: own };
  provideSecrets(secrets, 'lab', [task('a', { secrets: references })], {});
  expect([`${ARN}:db-AbCdEf`, references.C, own].map((id) => secrets.read(id).SecretString)).toEqual([
    '{"user":"rehearsal","password":"rehearsal"}',
    'rehearsal',
    'of the stack',
  ]);
});
