import { expect, it } from 'vitest';
import { countDeletedCredentials, findCredentials } from '../../../../tasks/queue/files/credential-files.ts';

it.each([
  '.netrc',
  'home/.netrc',
  '.aws/credentials',
  '.aws/sso/cache/0a1b.json',
  '.cache/huggingface/token',
  '.cache/huggingface/stored_tokens',
  '.git-credentials',
  '.ssh/id_ed25519',
  '.docker/config.json',
  '.config/gcloud/application_default_credentials.json',
  '.kaggle/kaggle.json',
])('finds %s', (path) => {
  expect(findCredentials(['model.pt', path])).toEqual({ files: 1, paths: [path] });
});

it('passes over files that only have similar names', () => {
  const paths = ['token', 'credentials', 'config.json', 'a.netrc', '.aws/config', '.ssh/id_rsa.pub', '.env/bin/python'];
  expect(findCredentials([...paths, '.cache/huggingface/hub/tokenizer.json'])).toBeUndefined();
});

it('counts only the credentials among the missing files', () => {
  const credentials = findCredentials(['.netrc', '.pgpass']);
  expect(countDeletedCredentials(credentials, [{ path: '.netrc' }, { path: '.pgpass' }])).toBe(0);
  expect(countDeletedCredentials(credentials, [{ path: '.netrc' }, { path: 'model' }])).toBe(1);
  expect(countDeletedCredentials(undefined, [])).toBe(0);
});
