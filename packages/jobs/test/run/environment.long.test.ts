/** Runs start.sh with real pip, on wheels in a folder. */
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { zip } from '@synkti/aws/zip';
import { embeddedFile } from '@synkti/embedded';
import { expect, it } from 'vitest';
import { folderWith } from './planned.ts';

function wheel(version: number): Buffer {
  const files = {
    'tool/__init__.py': `def main(): print(${version})`,
    [`tool-${version}.data/data/share/tool/version`]: `${version}`,
    [`tool-${version}.dist-info/METADATA`]: `Metadata-Version: 2.1\nName: tool\nVersion: ${version}\n`,
    [`tool-${version}.dist-info/WHEEL`]: 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
    [`tool-${version}.dist-info/entry_points.txt`]: '[console_scripts]\ntool = tool:main\n',
  };
  const record = {
    [`tool-${version}.dist-info/RECORD`]: Object.keys(files)
      .map((path) => `${path},,\n`)
      .join(''),
  };
  return zip(Object.entries({ ...files, ...record }).map(([path, text]) => ({ path, bytes: Buffer.from(text) })));
}

function node() {
  const folder = folderWith({ 'tool-1-py3-none-any.whl': wheel(1), 'tool-2-py3-none-any.whl': wheel(2) });
  const env = {
    PATH: `${folder}/shared/bin:${process.env.PATH}`,
    PIP_NO_INDEX: '1',
    PIP_FIND_LINKS: folder,
    PIP_QUIET: '2',
  };
  const shell = (line: string): string => execFileSync('sh', ['-c', line], { cwd: folder, env, encoding: 'utf8' });
  function task(line: string, variables: Readonly<Record<string, string>> = {}): string {
    const cwd = `${folderWith({
      'work/.synkti-run/start.sh': embeddedFile('run-start.sh'),
      'work/.synkti-run/environment.py': embeddedFile('run-environment.py'),
      'work/.synkti-run/project.sh': '',
    })}/work`;
    const said = execFileSync('sh', ['.synkti-run/start.sh', 'sh', '-ec', line], {
      cwd,
      env: { ...env, HOME: cwd, ...variables },
    });
    expect(readdirSync(cwd)).toEqual(['.synkti-run']);
    return String(said).trim();
  }
  return { shared: `${folder}/shared`, shell, task };
}

it('keeps what a task installs or removes away from the shared environment', () => {
  const { shared, shell, task } = node();
  shell('python3 -m venv shared && shared/bin/pip install tool==1');
  const kernel = 'share/jupyter/kernels/python3';
  shell(`mkdir -p shared/${kernel} && echo ${shared}/bin/python > shared/${kernel}/kernel.json`);
  const contents = (): string => shell('find shared -type f -exec cksum {} + | sort');
  const [before, active] = [contents(), { VIRTUAL_ENV: shared }];
  const show = 'tool; cat "$VIRTUAL_ENV/share/tool/version"';
  expect(task(`pip install tool==2; ${show}`, active)).toBe('2\n2');
  expect(task('python -m pip uninstall -y tool; python -c "import tool" 2>&1 || true', active)).toContain('No module');
  expect(task(show, active)).toBe('1\n1');
  expect(task('head -1 "$(command -v tool)"', active)).not.toContain(shared);
  expect(task(`cat "$VIRTUAL_ENV/${kernel}/kernel.json"`, active)).toMatch(/marker\/python\/bin\/python$/);
  expect(contents()).toBe(before);
  const suspended = { ...active, SYNKTI_FENCING_TOKEN_FILE: 'token', TMPDIR: folderWith({}) };
  expect(task('echo "$VIRTUAL_ENV"', suspended)).toBe(shared);
});

it.each([
  ["the machine's Python", 'true'],
  ['a Python without pip', 'python3 -m venv --without-pip shared'],
])('gives pip to a task without a setup on %s', (_, prepare) => {
  const { shell, task } = node();
  shell(prepare);
  expect(task('pip install --require-virtualenv tool; tool')).toBe('2');
  expect(task('python -c "import tool" 2>&1 || true')).toContain('No module');
});
