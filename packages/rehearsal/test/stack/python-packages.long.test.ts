import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathWithPython } from '@synkti/agent/tasks/inputs/python';
import { CREATE_VENV_SCRIPT } from '@synkti/agent/tasks/inputs/workdir';
import { idOf } from '@synkti/emulator';
import { PYTHON } from '@synkti/testing/programs';
import { afterAll, describe, expect, it } from 'vitest';
import { type NodeMachine, withNodePackages } from '../../src/stack/python-packages.ts';

const folder = mkdtempSync(join(tmpdir(), 'python-packages-'));
afterAll(() => rmSync(folder, { recursive: true }));

/** The parameters with the AMIs of the construct, for x86. */
const PARAMETERS = [
  ...readFileSync(new URL('../../../../lib/machine.ts', import.meta.url), 'utf8').matchAll(/`(\/aws\/service\/.*)`/g),
].map(([, name = '']) => name.replace(/\$\{.*\}/, 'x86_64'));

function adapt(changes: Partial<NodeMachine>, queue: object = {}) {
  const machine = {
    imageId: idOf('Image', PARAMETERS[0] ?? ''),
    parameterOf: () => null,
    hasBootCommands: false,
    isBooted: false,
  };
  const spec = { format: 1, launch: {}, workloads: [{ kind: 'tasks', ...queue }] };
  const { value, changes: notes } = withNodePackages(JSON.stringify(spec), { ...machine, ...changes }, folder);
  return { environment: JSON.parse(value).workloads[0].environment, notes: notes.map(({ text }) => text) };
}

describe.skipIf(PYTHON === null)('the Python packages of this machine', { tags: ['python'] }, () => {
  it('are hidden from tasks and their setups on each default AMI', async () => {
    expect(PARAMETERS).toHaveLength(2);
    for (const name of PARAMETERS) expect(adapt({ imageId: idOf('Image', name) }).notes).toEqual([]);
    const { environment } = adapt({});
    const venv = join(folder, 'setup');
    const env = { ...environment, PATH: await pathWithPython(environment, folder, () => {}), VIRTUAL_ENV: venv };
    const shell = (script: string) => spawnSync('sh', ['-c', script], { env, cwd: folder, encoding: 'utf8' });
    expect(shell('python3 -c "import importlib.metadata as m; print(list(m.distributions()))"').stdout).toBe('[]\n');
    expect(shell('pip install six')).toMatchObject({ status: 127, stderr: expect.stringContaining('setup') });
    shell(CREATE_VENV_SCRIPT);
    // Debian's Python creates no environment with pip unless the package python3-venv is installed.
    const settings = join(venv, 'pyvenv.cfg');
    expect(existsSync(settings) ? readFileSync(settings, 'utf8') : '').not.toContain('system-site-packages = true');
  });

  it('stay hidden after a newer default AMI has been published, so that the workloads do not change', () => {
    const parameterOf = (name: string) => (name === PARAMETERS[0] ? 'ami-123' : null);
    expect(adapt({ imageId: 'ami-123', parameterOf })).toEqual(adapt({}));
  });

  it.each([
    [{ imageId: 'ami-123' }, {}, 'your AMI'],
    [{ hasBootCommands: true }, {}, 'bootCommands'],
    [{ isBooted: true }, {}, '--boot'],
    [{}, { suspend: {} }, 'suspend'],
  ])('stay with %j and %j, and the report says so', (machine, queue, reason) => {
    expect(adapt(machine, queue)).toEqual({ environment: undefined, notes: [expect.stringContaining(reason)] });
  });
});
