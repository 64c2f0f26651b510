/** Tests that Snakemake finds on a node what it needs to give the result of a plain run, or that `submit` says why not. */
import { mkdirSync, mkdtempSync, rmSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { unzip } from '@synkti/aws/zip';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { withTopics } from './omitted.ts';

let root = '';
let seconds = 0;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'snakemake-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

/** Each file is newer than those before it. */
function write(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
    utimesSync(join(root, path), ++seconds, seconds);
  }
}

const encoded = (output: string): string => Buffer.from(output).toString('base64').replaceAll('/', '_');
const record = (output: string, kind = 'metadata'): string => `.snakemake/${kind}/${encoded(output)}`;

function packed(task: object = { checkpoint: '.' }) {
  const [folder] = submissionOf([{ command: ['sh', 'run.sh'], workdir: root, output: 'results', ...task }]).folders;
  if (folder === undefined) throw new Error('nothing is packed');
  return withTopics(folder);
}
const recordsOf = (task?: object): string[] => packed(task).paths.filter((path) => path.includes('.snakemake/'));

const FLOW = { '.gitignore': '.snakemake/\nresults/', Snakefile: '', 'config.yaml': '' };
const RUN = { 'trimmed/reads': '', [record('trimmed/reads')]: '{}', '.snakemake/log/1': '' };

describe('the records of Snakemake', () => {
  it('travel with an output although Git ignores them, and so do those of its deleted inputs', () => {
    const more = { [record('temporary')]: '', [record('history', 'incomplete')]: '', '.snakemake/backups/history': '' };
    write({ ...FLOW, ...RUN, ...more });
    expect(recordsOf().sort()).toEqual([record('trimmed/reads'), ...Object.keys(more)].sort());
    expect(packed().records).toEqual(['.snakemake/']);
  });

  it.each([
    ['a directory', 'pieces/1', record('pieces/')],
    ['an unfinished job', 'half', record('half', 'incomplete')],
    ['a workflow in a subfolder', 'flow/a', `flow/${record('a')}`],
    ['a long name', 'abcdef', `.snakemake/metadata/@${encoded('abc')}/${encoded('def')}`],
    ['the database backend', 'a', '.snakemake/metadata.db'],
  ])('are found for %s', (_, output, path) => {
    write({ ...FLOW, [output]: '', [path]: '' });
    expect(recordsOf()).toEqual([path]);
  });

  it('leave the digest as it is if no output is sent', () => {
    write(FLOW);
    const { sha256 } = packed();
    write({ 'results/all': '', [record('results/all')]: '', [record('/Snakefile')]: '' });
    expect(packed().sha256).toBe(sha256);
  });

  it('are sent without a checkpoint only if the task names Snakemake, with the order of the times', () => {
    write({ ...FLOW, ...RUN });
    expect(recordsOf({})).toEqual([]);
    const task = { command: ['snakemake', '-c1'] };
    expect(recordsOf(task)).toEqual([record('trimmed/reads')]);
    expect(unzip(packed(task).body).find(({ path }) => path === 'trimmed/reads')?.rank).toBe(4);
  });

  it.each([
    ['config.yaml has changed since', { 'config.yaml': 'reads: 1000' }],
    ['its job did not finish', { [record('trimmed/reads', 'incomplete')]: '' }],
  ])('can be excluded, unless %s', (cause, change) => {
    write({ ...FLOW, ...RUN, '.synktiignore': '.snakemake/\n', 'resume.py': '' });
    expect(recordsOf()).toEqual([]);
    write(change);
    expect(packed).toThrow(`Snakemake would use trimmed/reads although ${cause}`);
    expect(packed).toThrow('add the line "/trimmed/reads" to .synktiignore');
    write({ '.synktiignore': '.snakemake/\n/trimmed/reads' });
    expect(packed().paths).not.toContain('trimmed/reads');
  });

  it('are named if the folder would be too large with them', () => {
    write({ ...FLOW, ...RUN });
    truncateSync(join(root, record('trimmed/reads')), BOUNDS.workdirBytes + 1);
    expect(packed()).toMatchObject({ records: [], withoutRoom: ['.snakemake/'] });
  });
});

describe('a rule whose output is the output folder', () => {
  beforeEach(() => write({ 'workflow/Snakefile': `# directory("old")\nrule a:\n  output: directory('results/')` }));

  it.each([
    ['results', ['snakemake', '-c1']],
    ['results/final', ['python3', '-m', 'snakemake']],
    ['results', ['sh', '-c', 'snakemake --cores 1']],
  ])('is refused with the output %s and the command %j', (output, command) => {
    expect(() => packed({ command, output })).toThrow('skip the rule with directory("results") in workflow/Snakefile');
  });

  it.each([
    ['results', ['python3', 'resume.py', '-c1']],
    ['results', ['snakemake', '-c1', '--forceall']],
    ['results', ['sh', '-c', 'rmdir results; snakemake']],
    ['old', ['snakemake']],
    ['.', ['snakemake']],
  ])('is accepted with the output %s and the command %j', (output, command) => {
    expect(packed({ command, output }).paths).toEqual(['workflow/Snakefile']);
  });
});

it('names the folders without a file to send, which leave the digest as it is', () => {
  write({ '.gitignore': '*.log\n*.pyc\nignored/', 'src/a.py': '' });
  const { sha256 } = packed({});
  write({ 'logs/a.log': '', 'src/__pycache__/a.pyc': '' });
  for (const folder of ['plots/a/b', 'src/empty', 'ignored', '.snakemake/locks'])
    mkdirSync(join(root, folder), { recursive: true });
  expect(packed({})).toMatchObject({ sha256, emptyFolders: ['logs/', 'plots/', 'src/empty/'] });
});
