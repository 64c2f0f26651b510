/** Tests which files of a working folder reach the bucket, and how often. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { BUCKET, openBucket } from '@synkti/agent/test/tasks/world';
import { s3Client } from '@synkti/aws/s3';
import { queueStore } from '@synkti/aws/tasks/store';
import { unzip } from '@synkti/aws/zip';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { createPacker, uploadFolder } from '../../src/tasks/upload/workdir.ts';
import { withTopics } from './omitted.ts';

let root = '';
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'workdir-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

function write(files: Readonly<Record<string, string | Buffer>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

function packed(folder = root, texts: readonly string[] = []) {
  const packer = createPacker();
  const result = packer.pack(folder, texts);
  if (!result.ok) throw new Error(result.error);
  const [only] = packer.folders;
  if (only === undefined) throw new Error('nothing is packed');
  return withTopics(only);
}
const pathsIn = (body: Buffer): string[] => unzip(body).map(({ path }) => path);

describe('a working folder', () => {
  it('leaves out ignored files, as Git does', () => {
    write({
      '.gitignore': '*.log\n/data/\n__pycache__/\n',
      '.synktiignore': '!keep.log\nnotes.md\n',
      'train.py': 'print(1)',
      'notes.md': '',
      'run.log': '',
      'keep.log': '',
      'data/set.bin': '',
      'src/data/small.csv': '',
      'src/__pycache__/a.pyc': '',
      'src/.gitignore': '!run.log\n',
      'src/run.log': '',
      '.git/HEAD': '',
    });
    const all = ['.gitignore', '.synktiignore', 'keep.log', 'src/.gitignore', 'src/data/small.csv', 'src/run.log'];
    expect(pathsIn(packed().body)).toEqual([...all, 'train.py']);
    // The rules of the repository also apply to its subfolders.
    write({ 'src/notes.md': '', 'src/other.log': '' });
    expect(pathsIn(packed(join(root, 'src')).body)).toEqual(['.gitignore', 'data/small.csv', 'run.log']);
  });

  it('has the files that Git tracks, unless .synktiignore excludes them', () => {
    const tracked = ['config.log', 'data/labels.csv', 'data/large.bin', 'data/ü ber.txt'];
    write({ '.gitignore': '*.log\ndata/\n', '.synktiignore': '*.bin\n', 'run.log': '', 'data/set.csv': '' });
    write(Object.fromEntries(tracked.map((path) => [path, ''])));
    for (const args of [
      ['init', '--quiet'],
      ['add', '--force', ...tracked],
    ])
      execFileSync('git', args, { cwd: root, stdio: 'ignore' });
    expect(pathsIn(packed().body)).toEqual([
      '.gitignore',
      '.synktiignore',
      'config.log',
      'data/labels.csv',
      'data/ü ber.txt',
    ]);
    expect(pathsIn(packed(join(root, 'data')).body)).toEqual(['labels.csv', 'ü ber.txt']);
  });

  it('has no virtual environments', () => {
    write({ '.venv/pyvenv.cfg': '', 'a/conda/conda-meta/history': '', 'env/gym.py': '', 'kept/pyvenv.cfg': '' });
    write({ '.synktiignore': '!kept\n' });
    const { body, environments } = packed();
    expect(pathsIn(body)).toEqual(['.synktiignore', 'env/gym.py', 'kept/pyvenv.cfg']);
    expect(environments).toEqual(['.venv', 'a/conda']);
  });

  it('is sent without the ignored files that Git tracks if it is too large with them', () => {
    write({ 'job.py': '', 'data/labels.csv': '', 'data/train.bin': '' });
    for (const args of [
      ['init', '--quiet'],
      ['add', '.'],
    ])
      execFileSync('git', args, { cwd: root, stdio: 'ignore' });
    write({ '.gitignore': 'data/\n' });
    const both = ['data/labels.csv', 'data/train.bin'];
    expect(packed()).toMatchObject({ files: 4, tracked: both, withoutRoom: [] });
    truncateSync(join(root, 'data/train.bin'), 201 * 2 ** 20);
    expect(packed()).toMatchObject({ files: 2, tracked: [], withoutRoom: both });
  });

  it('has a virtual environment only for the tasks that use it, if there is room', () => {
    write({ 'job.py': '', 'venv/pyvenv.cfg': '', 'venv/.gitignore': '*', 'venv/lib/dep.py': '' });
    const task = { command: ['python3', 'job.py'], workdir: root };
    const { folders } = submissionOf([task, { ...task, env: { PYTHONPATH: 'venv/lib' } }, task]);
    expect(folders.map(({ body }) => pathsIn(body).includes('venv/lib/dep.py'))).toEqual([false, true]);
    truncateSync(join(root, 'venv/lib/dep.py'), 201 * 2 ** 20);
    expect(packed(root, ['venv/lib'])).toMatchObject({ files: 1, withoutRoom: ['venv'] });
    write({ '.gitignore': 'venv' });
    expect(packed(root, ['venv/lib'])).toMatchObject({ files: 2, excludedEnvironments: ['venv'] });
    expect(packed().excludedEnvironments).toEqual([]);
    write({ '.synktiignore': '!venv/', 'venv/lib/dep.py': '' });
    expect(pathsIn(packed().body)).toContain('venv/lib/dep.py');
  });

  it.each(['utf16le', 'latin1'] as const)('sends nothing if a rule was appended in %s', (encoding) => {
    write({ '.synktiignore': Buffer.concat([Buffer.from('a.txt\n'), Buffer.from('geheim-ü.txt\n', encoding)]) });
    expect(() => packed()).toThrow(/\.synktiignore: line 2 is not valid UTF-8/);
  });

  it.each([
    ['UTF-16', Buffer.from('\ufeffa.txt\r\ngeheim-ü.txt\r\n', 'utf16le')],
    [
      'UTF-8 with a comment in Windows-1252',
      Buffer.concat([Buffer.from('# ü\n', 'latin1'), Buffer.from('a.txt\ngeheim-ü.txt')]),
    ],
    ['CR line ends', Buffer.from('a.txt\rgeheim-ü.txt\r')],
    ['UTF-8 with a byte-order mark', Buffer.from('\ufeffa.txt\ngeheim-ü.txt')],
  ])('honors rules in %s', (_, rules) => {
    write({ '.gitignore': 'b.txt', '.synktiignore': rules, 'a.txt': '', 'b.txt': '', 'geheim-ü.txt': '' });
    expect(pathsIn(packed().body)).toEqual(['.gitignore', '.synktiignore']);
  });

  it.each([
    ['NFC', 'NFD'],
    ['NFD', 'NFC'],
  ])('honors a rule in %s for a name in %s', (rule, name) => {
    const files = { '.gitignore': 'é.txt'.normalize(rule), '.synktiignore': 'ü.txt'.normalize(rule) };
    write({ ...files, ['é.txt'.normalize(name)]: '', ['ü.txt'.normalize(name)]: '' });
    expect(pathsIn(packed().body)).toEqual(Object.keys(files));
  });

  it('is not sent if its rules are unreadable', () => {
    write({ '.synktiignore': Buffer.from([1, 0, 2]) });
    expect(() => packed()).toThrow('.synktiignore: line 1 is not valid UTF-8');
  });

  it('names what is excluded only because matching ignores case', () => {
    write({ '.synktiignore': 'data\n*.pem\nb.PEM', 'Data/a': '', 'a.PEM': '', 'b.PEM': '', 'c.pem': '' });
    expect(packed()).toMatchObject({ files: 1, otherCase: ['Data/', 'a.PEM'] });
  });

  it('follows links only to files inside', () => {
    write({ 'a/model.txt': 'weights' });
    symlinkSync('a/model.txt', join(root, 'inside'));
    symlinkSync('/etc/hostname', join(root, 'outside'));
    symlinkSync('nowhere', join(root, 'broken'));
    const { body, links } = packed();
    expect(pathsIn(body)).toEqual(['a/model.txt', 'inside']);
    expect(links).toEqual(['broken', 'outside']);
  });

  it('follows no link into .git, except to the data files of git-annex', () => {
    write({ '.git/config': 'token', '.git/annex/objects/a': '', 'sub/.git/config': 'token' });
    const targets = { notes: '.git/config', inner: 'sub/.git/config', chain: 'notes', set: '.git/annex/objects/a' };
    for (const [path, target] of Object.entries(targets)) symlinkSync(target, join(root, path));
    expect(packed()).toMatchObject({ paths: ['set'], gitLinks: ['chain', 'inner', 'notes'] });
  });

  it('has what .synktiignore includes beside a tracked placeholder, if there is room', () => {
    write({ '.gitignore': 'in', '.synktiignore': '!in/**', 'in/raw/.keep': '', 'in/raw/n': '', 'in/new/m': '' });
    execFileSync('sh', ['-c', 'git init -q && git add -f in/raw/.keep'], { cwd: root });
    expect(packed().paths.slice(2)).toEqual(['in/new/m', 'in/raw/.keep', 'in/raw/n']);
    truncateSync(join(root, 'in/raw/n'), 201 * 2 ** 20);
    expect(packed()).toMatchObject({ tracked: ['in/raw/.keep'], withoutRoom: ['in/new/m', 'in/raw/n'] });
  });

  it('reports the largest entries when it is too large', () => {
    write({ 'train.py': 'x', 'data/set.bin': '', '.venv/lib.so': '' });
    truncateSync(join(root, 'data/set.bin'), 3 * 2 ** 30);
    truncateSync(join(root, '.venv/lib.so'), 2 ** 30);
    expect(() => packed()).toThrow(
      'has 4 GiB, and the limit is 200 MiB. The largest entries are data/ (3 GiB), .venv/ (1 GiB), train.py (1 B).',
    );
  });

  it('is uploaded once, in parts if it is large', async () => {
    const bucket = await openBucket();
    const client = s3Client(bucket.client);
    try {
      const store = queueStore(client, BUCKET);
      const { signal } = new AbortController();
      write({ 'train.py': 'print(1)' });
      // Random bytes cannot be compressed.
      writeFileSync(join(root, 'noise'), randomBytes(9 * 1_048_576));
      const folder = packed();
      const sent: number[] = [];
      const upload = () =>
        uploadFolder(store, bucket.transfer, folder, { signal, onSent: (bytes) => sent.push(bytes) });
      expect(await upload()).toBe(true);
      expect(sent.at(-1)).toBe(folder.body.length);
      expect(await upload()).toBe(false);
      const stored = await bucket.transfer.get({ bucket: null, key: workdirKey(folder.sha256) }, null, 2 ** 30, signal);
      expect(Buffer.concat(stored).equals(folder.body)).toBe(true);
      // The same contents have the same digest.
      expect(packed().sha256).toBe(folder.sha256);
    } finally {
      client.destroy();
      await bucket.close();
    }
  });
});

describe('a working folder that is the checkpoint', () => {
  const submit = (checkpoint = '.') =>
    submissionOf([{ command: ['flow'], workdir: root, checkpoint, output: 'results' }]);
  const FLOW = { rules: 'inputs = glob("data/{sample}.txt"); output = "results/all"', 'data/a.txt': 'a' };

  it.each([
    ['data/', 'data/'],
    ['*.txt', 'data/a.txt'],
  ])('is refused if the rule %s of Git hides an input, until the user decides', (rule, path) => {
    write({ ...FLOW, '.gitignore': rule });
    expect(submit).toThrow(`the task may read ${path}, which would not be sent. Git ignores it.`);
    expect(submit('state').tasks).toHaveLength(1);
    write({ '.synktiignore': `!${path}` });
    expect(submit().folders[0]?.paths).toContain('data/a.txt');
    write({ '.synktiignore': path });
    expect(submit().folders[0]?.paths).not.toContain('data/a.txt');
  });

  it('is refused if an input is a link to another place', () => {
    write({ rules: FLOW.rules });
    symlinkSync(tmpdir(), join(root, 'data'));
    expect(submit).toThrow('the task may read data, which would not be sent. It links to another place.');
  });

  it('may lack its old results, caches, and ignored files that nothing names', () => {
    const ignored = {
      'results/all': 'old',
      '.snakemake/log': '',
      '__pycache__/a.pyc': '',
      'notes.txt2': '',
      'build/x': '',
    };
    write({
      ...FLOW,
      ...ignored,
      'README.md': 'See build/.',
      '.gitignore': 'results\n.snakemake\n__pycache__\n*.txt2\nbuild',
    });
    expect(submit().folders[0]?.paths).toEqual(['.gitignore', 'README.md', 'data/a.txt', 'rules']);
  });
});
