/**
 * Builds both Python wheels, and prints the path of the full one: `npm run wheel [-- FOLDER]`. The default folder is
 * `wheels/`. With `--no-build`, it uses the results of `npm run prepack` that exist.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { messageOf } from '@synkti/core/text/error-message';

const root = join(import.meta.dirname, '..');
const args = process.argv.slice(2);
const given = args.find((word) => word !== '--no-build');
// npm runs scripts in the root of the package, and keeps the user's directory in INIT_CWD.
const output = given === undefined ? join(root, 'wheels') : resolve(process.env.INIT_CWD ?? '.', given);

/** Names a step on stderr, because the build takes minutes. */
const announce = (step: string): boolean =>
  process.stderr.write(`${`${Math.round(process.uptime())} s`.padStart(6)}  ${step}\n`);

/** Writes the program's output to stderr, so that stdout has only the path. */
function run(failure: string, program: string, ...words: readonly string[]): void {
  if (spawnSync(program, words, { cwd: root, stdio: ['ignore', 2, 2] }).status !== 0) throw new Error(failure);
}

function buildWheels(work: string): string {
  const venv = join(work, 'venv');
  announce('Creating a virtual environment');
  run('The wheel needs python3 with venv. On Debian, run: apt-get install python3-venv', 'python3', '-m', 'venv', venv);
  if (!args.includes('--no-build')) {
    announce('Bundling the agent, the functions, and the command line');
    run('npm run build failed.', 'npm', 'run', '--silent', 'build');
    announce('Compiling the construct with jsii, which can take minutes');
    run('npm run construct failed.', 'npm', 'run', '--silent', 'construct');
  }
  const pacmak = join(root, 'node_modules/.bin/jsii-pacmak');
  announce('Generating the Python package');
  // jsii-pacmak calls `npm pack`, which would build everything a second time.
  process.env.npm_config_ignore_scripts = 'true';
  run('jsii-pacmak failed.', pacmak, '--target', 'python', '--code-only', '--outdir', work);
  const [light, full] = (['light', 'full'] as const).map((kind) => {
    const [source, built] = [join(work, kind), join(work, `${kind}-built`)];
    writeSources(kind, join(work, 'python'), source);
    const pip = ['wheel', '--quiet', '--disable-pip-version-check', '--no-deps', '--wheel-dir', built];
    announce(`Building the ${kind} wheel`);
    run('pip cannot build the wheel.', join(venv, 'bin/pip'), ...pip, source);
    cpSync(built, output, { recursive: true });
    return join(output, readdirSync(built)[0] ?? '');
  });
  announce(`The wheel without the construct is ${light}`);
  return full ?? '';
}

/** Joins python/ with what jsii-pacmak has generated: the npm package, and for the full wheel, the construct. */
function writeSources(kind: 'light' | 'full', generated: string, target: string): void {
  const read = (path: string): string => readFileSync(join(generated, path), 'utf8');
  const edit = (path: string, old: string, text: string): void => {
    const before = readFileSync(join(target, path), 'utf8');
    if (!before.includes(old)) throw new Error(`${path} lacks the text ${old}`);
    writeFileSync(join(target, path), before.replace(old, text));
  };
  const copy = (from: string, to: string): void => cpSync(join(generated, from), join(target, to));
  const { version, install_requires: requirements } = JSON.parse(read('setup.py').split('"""')[1] ?? '');
  const construct = read('src/synkti/__init__.py');
  const names = /^__all__ = (\[[^\]]+\])/m.exec(construct)?.[1]?.match(/\w+/g);
  if (names == null) throw new Error('The module of jsii-pacmak has no list of its names.');
  run('Cannot write the Python project.', 'python3', 'scripts/installer/python_project.py', target, ...names);
  const archive = `synkti@${version}.jsii.tgz`;
  copy(`src/synkti/_jsii/${archive}`, `synkti/${kind === 'full' ? '_jsii' : '_npm'}/${archive}`);
  if (kind === 'light') return;
  edit('pyproject.toml', '"synkti-light"', '"synkti"');
  edit('pyproject.toml', 'dependencies = [', `dependencies = ${JSON.stringify(requirements).slice(0, -1)}, `);
  copy('src/synkti/_jsii/__init__.py', 'synkti/_jsii/__init__.py');
  const withDicts = '\nfrom ._dicts import accept_dicts as _accept_dicts\n\n_accept_dicts(globals())\n';
  writeFileSync(join(target, 'synkti/_construct.py'), construct + withDicts);
  edit('synkti/_construct.py', '__path__ = extend_path(__path__, __name__)', '');
}

const work = mkdtempSync(join(tmpdir(), 'synkti-wheel-'));
try {
  process.stdout.write(`${buildWheels(work)}\n`);
} catch (error) {
  process.stderr.write(`${messageOf(error)}\n`);
  process.exitCode = 1;
} finally {
  rmSync(work, { recursive: true, force: true });
}
