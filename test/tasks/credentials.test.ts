/** Each upload refuses the same files, and obeys both lines that its refusal shows. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { credentialsProblem, mayBeSecretVariable, mayHoldCredentials } from '@synkti/core/text/credentials';
import { createDataLister, createPacker, screenFiles } from '@synkti/jobs/submit';
import { Project, type ProjectFiles } from '@synkti/jobs/test/internals';
import { IgnoreStrategy, Stack } from 'aws-cdk-lib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { excludeCredentials } from '../../lib/asset-credentials.ts';

const KEY = `-----BEGIN PRIVATE KEY-----\n${'A'.repeat(64)}\n`;
const CERTIFICATE = '-----BEGIN CERTIFICATE-----\n';
const PRIVATE = {
  '.env': '',
  '.aws/credentials': '',
  'a [1]/id_rsa': '',
  'a [1]/Prod.ENV': '',
  'chain.pem': `${CERTIFICATE.repeat(1_000)}${KEY}`,
  'client.p12': '',
  deploy: KEY,
  'master.key': '0123456789abcdef\n',
};
const PLAIN = {
  '.env.example': '',
  'id_rsa.pub': '',
  'main.py': '',
  'node_modules/tls/test.key': KEY,
  'public/chain.pem': CERTIFICATE,
  'trials.key': 'a b target\n',
};
const [PRIVATE_PATHS, PLAIN_PATHS] = [[...Object.keys(PRIVATE), 'settings'], Object.keys(PLAIN)];
const ALL = [...PRIVATE_PATHS, ...PLAIN_PATHS];

let root: string;
const cwd = process.cwd();
beforeEach(() => {
  root = realpathSync(mkdtempSync(join(tmpdir(), 'synkti-credentials-')));
  write({ ...PRIVATE, ...PLAIN });
  symlinkSync('.env', join(root, 'settings'));
});
afterEach(() => {
  process.chdir(cwd);
  rmSync(root, { recursive: true });
});

function write(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

function workdir(project?: ProjectFiles): readonly string[] {
  const packer = createPacker(false, project);
  const result = packer.pack(root);
  if (!result.ok) throw new Error(result.error);
  return packer.folders.flatMap(({ paths }) => paths);
}

function data(path = root): readonly string[] {
  const lister = createDataLister();
  const result = lister.add(path, undefined);
  if (!result.ok) throw new Error(result.error);
  return lister.folders.flatMap(({ files }) => files.map((file) => file.path));
}

function workflow(): readonly string[] {
  process.chdir(root);
  const omitted = screenFiles(ALL);
  return ALL.filter((path) => !omitted.includes(path));
}

function asset(): readonly string[] {
  const stack = new Stack();
  const rules = IgnoreStrategy.glob(root, excludeCredentials(stack, root));
  for (const { type, data } of stack.node.metadata) if (type === 'aws:cdk:error') throw new Error(String(data));
  return ALL.filter((path) => !rules.ignores(join(root, path)));
}

function linesIn(upload: () => unknown, pattern: RegExp): string[] {
  try {
    upload();
    return [];
  } catch (error) {
    return [...(String(error).match(pattern) ?? [])];
  }
}
const [LEAVING, SENDING] = [/^\/.*/gm, /^!.*/gm];

describe.each([workdir, data, workflow, asset])('the upload of a $name', (upload) => {
  const sent = (): string[] =>
    upload()
      .filter((path) => path !== '.synktiignore')
      .sort();

  it.each([
    ['leave out', LEAVING, PLAIN_PATHS],
    ['send', SENDING, ALL],
  ])('shows the lines that %s its credentials', (_, pattern, wanted) => {
    const lines = linesIn(upload, pattern);
    expect(lines).toHaveLength(PRIVATE_PATHS.length);
    write({ '.synktiignore': lines.join('\n') });
    expect(sent()).toEqual(wanted.toSorted());
  });

  it('sends none because their folder is included', () => {
    write({ '.synktiignore': '!.aws/\n!/.aws\n' });
    expect(linesIn(upload, LEAVING)).toContain('/.aws/credentials');
  });
});

it('sends a file of data that the user names, but not the folder that gives it away', () => {
  expect(data(join(root, '.env'))).toEqual(['.env']);
  expect(linesIn(() => data(join(root, '.aws')), LEAVING)).toEqual(['/credentials']);
});

it('lets run skip only the clear cases, because the others can be inputs', () => {
  const run = () => workdir({ rescan: new Project(root).rescan, added: [] });
  expect(linesIn(run, LEAVING)).toEqual(['/a \\[1\\]/Prod.ENV', '/chain.pem', '/client.p12', '/master.key']);
});

it("counts an asset's repository as credentials", () => {
  write({ '.git/HEAD': '' });
  expect(linesIn(asset, LEAVING)).toContain('/.git');
  write({ '.synktiignore': '.git/' });
  expect(linesIn(asset, LEAVING)).not.toContain('/.git');
});

it.each([
  ['API_TOKEN', 'abcd', true],
  ['PGPASSWORD', '12345678', true],
  ['AWS_ACCESS_KEY_ID', 'abcd', true],
  ['DATABASE', 'postgres://me:abcd@db/shop', true],
  ['HUB', `hf_${'a'.repeat(30)}`, true],
  ['SERVICE', 'f3a9'.repeat(8), true],
  ['SSH_KEY', '~/.ssh/id_rsa', false],
  ['EOS_TOKEN', '<|endoftext|>', false],
  ['EOS_TOKEN', 'open-sesame', true],
  ['SORT_KEY', 'created_at', false],
  ['SORT_KEY', 'x7Kq-2mPz', true],
  ['SIGNING_KEY', 'created_at', true],
  ['TOKEN_FILE', 'data/tokens.txt', false],
  ['TOKEN_FILE', 'wJal/K7MDENG/bPxR', true],
  ['USE_AUTH', 'true', false],
  ['MAX_TOKENS', '4096', false],
  ['GATE', 'http://127.0.0.1:8080/wait', false],
])('takes the variable %s=%s for a credential: %s', (name, value, wanted) => {
  expect(mayBeSecretVariable(name, value)).toBe(wanted);
});

it('refuses the credentials of an asset if a line names only their folder, whose other files it would send', () => {
  write({ '.synktiignore': '.aws/\n' });
  expect(linesIn(asset, LEAVING)).toContain('/.aws/credentials');
});

it.each([
  ['.npmrc', 'save-exact=true\nregistry=https://registry.example/\nalways-auth=true', false],
  ['.npmrc', '//registry.example/:_authToken=$TOKEN', false],
  ['.npmrc', '//registry.example/:_authToken=abcdefgh', true],
  ['.npmrc', '_auth = "YWJjZA=="', true],
  ['.npmrc', 'registry=https://me:abcd@registry.example/', true],
  ['.Renviron', 'R_LIBS_USER=~/lib/R', false],
  ['.Renviron', 'R_LIBS_USER=~/lib/R\r\nCENSUS_KEY="abcd"', true],
  ['.flaskenv', 'FLASK_APP=shop.py', false],
  ['.env [old]', '', true],
  ['.env-example', '', false],
  ['.env~', '', true],
  ['hub', `hf_${'a'.repeat(34)}\r\n`, true],
  ['db_password.txt', 'hunter2!\n', true],
  ['answer_key.txt', 'A\nC\nB\nD\nA\n', false],
  ['monkey.txt', 'orangutan', false],
  ['zone', 'asia-northeast1-a\n', false],
  ['id', `ASIA${'A'.repeat(16)}`, true],
])('takes %s with %j for credentials: %s', (name, text, wanted) => {
  expect(mayHoldCredentials({ paths: [`a/${name}`], bytes: text.length, read: () => text })).toBe(wanted);
});

it('lists many files once, and ends with the reason and the way to send one', () => {
  const lines = credentialsProblem(
    Array.from({ length: 35 }, (_, n) => `${n}.pem`),
    'rules',
  ).split('\n');
  expect(lines.filter((line) => line.startsWith('/'))).toHaveLength(35);
  expect(lines.slice(-5).join(' ')).toMatch(/can hold credentials.* !\/0\.pem /);
});
