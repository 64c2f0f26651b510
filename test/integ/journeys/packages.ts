/**
 * A researcher chooses the packages of `synkti run --local` with its flags, and follows its advice. It needs PyPI and
 * conda-forge. The arguments select stories, for example `workspace active`.
 */
import { join } from 'node:path';
import { check, journey } from './shell.ts';

interface StoryFolder {
  write(files: Readonly<Record<string, string>>): void;
  /** Runs a line of the shell, in which `run` is `synkti run --local`. Returns the first group of the expected output. */
  expect(line: string, pattern: RegExp): string;
}

const project = (name: string, more = ''): string =>
  `[project]\nname = "${name}"\nversion = "1"\nrequires-python = ">=3.9"\n${more}\n`;
const LISTS = 'optional-dependencies = { train = ["six==1.15.0"] }\n[dependency-groups]\nplots = ["idna==3.6"]';
const SHOW = `import importlib.metadata, sys
found = {one.metadata["Name"]: one.version for one in importlib.metadata.distributions()}
print("has", *(found.get(name) for name in sys.argv[1:]))
`;

const STORIES: Readonly<Record<string, (folder: StoryFolder) => void>> = {
  workspace({ write, expect }) {
    write({
      'pyproject.toml': '[tool.uv]\nworkspace = { members = ["apps/*", "util"] }\nsources.util.workspace = true',
      'util/pyproject.toml': project('util', 'dependencies = ["mdurl==0.1.1"]'),
      'apps/fit/pyproject.toml': project('fit', `dependencies = ["toml"]\n${LISTS}\nshared = ["util"]`),
      'apps/fit/show.py': SHOW,
    });
    const show = 'show.py toml six idna mdurl';
    expect(
      `uv lock -P toml==0.10.1 && cd apps/fit && run --extra train --group plots ${show}`,
      /has 0.10.1 1.15.0 3.6 None/,
    );
    const flag = expect(`cd apps/fit && run --group shared ${show}`, /add: (--project .*)/);
    const inline = 'python -c "$(cat show.py)" toml six mdurl';
    expect(`cd apps/fit && run ${flag} --group shared ${inline}`, /has 0.10.1 None 0.1.1/);
    expect(`cd apps/fit && run ${flag} ${inline}`, /has 0.10.1 None None/);
    const fix = expect(
      `cd apps/fit && sed -i 's/"toml"/"toml>0.10.1"/' pyproject.toml && run --dry-run ${show}`,
      /out of date[^:]*:\s+(.*)/,
    );
    expect(`cd apps/fit && ${fix} && run --with conda:jq sh -c 'jq -n 1 && python ${show}'`, /has 0.10.2 None/);
  },
  active({ write, expect }) {
    write({
      'app/a.py': `import six, inner\n${SHOW}`,
      'outer/pyproject.toml': project('toml'),
      'app/lib/inner.py': '',
    });
    write({ 'app/lib/pyproject.toml': project('inner', 'dependencies = ["toml", "idna"]') });
    const enter = '. env/bin/activate && cd app';
    const flag = expect(
      `uv venv env && ${enter} && uv pip install six==1.15.0 ../outer -e lib && run --dry-run a.py`,
      /imports six.*synkti run .*(--active)/s,
    );
    // With a suffix, the node resolves dependencies, and PyPI has a package with the name of the outer one.
    const suffix = '(cd env/lib/*/site-packages && mv six-1.15.0.dist-info six-1.15.0+cpu.dist-info)';
    expect(`${suffix} && ${enter} && run ${flag} --with idna==3.6 a.py six inner toml idna`, /has 1.15.0 1 None 3.6/);
  },
  conda({ write, expect }) {
    const specs = [
      'python=3.12.*',
      'conda-forge/osx-arm64::six==1.16.0=pyhd3eb1b0_1',
      'appnope=0.1.3=py312hca03da5_1001',
      'libcxx=14.0.6=h848a8c0_0',
      'ca-certificates=2023.08.22=hca03da5_0',
      'toml 0.10.2',
    ];
    write({ 'environment.yml': `channels: [defaults]\ndependencies: ${JSON.stringify(specs)}` });
    expect("run sh -c 'pip install six==1.15.0 && python show.py six toml'", /has 1.15.0 0.10.2/);
    expect('run show.py six appnope', /has 1.16.0 None/);
    const create =
      'micromamba create -qy -p "$HOME/env" -c conda-forge python=3.10 six=1.16.0 && PATH="$HOME/env/bin:$PATH"';
    expect(
      `${create} && uv pip install -p "$HOME/env" idna==3.6 && run --active sh -c 'python -V; python show.py six idna toml'`,
      /Python 3.10.*\nhas 1.16.0 3.6 None/,
    );
  },
  old({ write, expect }) {
    write({ 'requirements.txt': '--only-binary numpy,scipy\nnumpy==1.19.5' });
    const flag = expect('run show.py numpy', /for this task, add: (.*)/);
    expect(`run ${flag} show.py numpy`, /has 1.19.5/);
  },
  installers({ write, expect }) {
    write({
      'requirements.txt': 'six==1.15.0\nidna==3.6\nuv',
      'twin/idna/__init__.py': '__version__ = "twin"',
      'twin/pyproject.toml': project('twin'),
    });
    // One package needs a shared one, and another overwrites a shared file.
    const install = 'uv pip install --link-mode copy python-dateutil ./twin';
    const version = `python -c 'import idna; print("is", idna.__version__)'`;
    expect(
      `run sh -c "${install} && python show.py six && uv pip install six==1.14.0 && python show.py six"`,
      /has 1.15.0.*has 1.14.0/s,
    );
    expect(`run show.py six python-dateutil && run ${version}`, /has 1.15.0 None.*is 3.6/s);
  },
  lists({ write, expect }) {
    write({ 'pyproject.toml': project('fit', LISTS), 'remote/pyproject.toml': project('remote') });
    const git = 'git init -q && git add . && git -c user.name=a -c user.email=a@example.com commit -qm a';
    write({ 'requirements.txt': '--pre --trusted-host example.com\ntoml==0.10.2 --config-settings a=b\n' });
    const line = 'echo "-e git+file://$PWD/remote#egg=remote" >> requirements.txt';
    expect(
      `(cd remote && ${git}) && ${line} && run --extra train --group plots --with toml==0.10.1 show.py six idna toml remote`,
      /has 1.15.0 3.6 0.10.1 1/,
    );
    const setup = "--setup 'jq -n 1 && pip install six==1.14.0 # mine'";
    expect(`run ${setup} --with conda:jq,idna==3.5 show.py six idna`, /has 1.14.0 3.5/);
  },
  locks({ write, expect }) {
    expect('echo six==1.14.0 | uv pip compile -q - -o pylock.toml && run show.py six', /has 1.14.0/);
    write({ Pipfile: '[packages]\nsix = "==1.15.0"' });
    // Releases of PDM break with later versions of their own dependencies, but a Pipenv of that age fails on Python 3.15.
    const uvx = (tool: string): string =>
      `"$HOME"/../tools/bin/uvx --exclude-newer ${tool === 'pdm' ? '2025-09-01' : '2027-01-09'} ${tool}`;
    const follow = (first: string): string =>
      expect(`${first} && run --dry-run show.py`, /your\s+command:\s+(.*)/).replace(/\b(pipenv|pdm)(?= )/g, uvx);
    expect(`${follow('rm pylock.toml')} && run show.py six`, /has 1.15.0/);
    write({ 'pyproject.toml': project('fit', 'dependencies = ["six==1.16.0"]') });
    expect(
      `${follow(`rm Pipfile* requirements.txt && ${uvx('pdm')} lock`)} && run show.py six`,
      /from requirements.txt.*has 1.16.0/s,
    );
    write({ 'pyproject.toml': project('fit', `${LISTS}\n[tool.poetry.group.plots]\noptional = true`) });
    expect('uvx poetry lock && run --extra train --group plots show.py six idna', /from poetry.lock.*has 1.15.0 3.6/s);
  },
  pixi({ write, expect }) {
    write({
      'pixi.toml': '[workspace]\nchannels = ["conda-forge"]\nplatforms = ["linux-64"]\n[dependencies]\nsix = "1.16.*"',
    });
    const command = expect('run --dry-run show.py', /your\s+command:\s+(.*)/);
    expect(
      `micromamba create -qy -p "$HOME/pixi" -c conda-forge pixi && "$HOME"/pixi/bin/${command} && run show.py six`,
      /has 1.16.0/,
    );
  },
};

await journey(async (user) => {
  user.install();
  user.shell('python3 -m venv tools && tools/bin/pip install --quiet uv && mkdir home');
  user.environment.HOME = join(user.folder, 'home');
  // The user's uv is not on the PATH, because the local node would find it there.
  const tools = ['uv', 'uvx'].map((name) => `${name}() { ${user.folder}/tools/bin/${name} "$@"; };`).join(' ');
  const wanted = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(STORIES);
  try {
    for (const [name, story] of Object.entries(STORIES).filter(([one]) => wanted.includes(one))) {
      user.write(`${name}/show.py`, SHOW);
      story({
        write(files) {
          for (const [path, text] of Object.entries(files)) user.write(`${name}/${path}`, text);
        },
        expect(line, pattern) {
          const options = { cwd: join(user.folder, name), codes: null };
          const said = user.shell(`exec 2>&1; ${tools} run() { synkti run --local "$@"; }; ${line}`, options);
          check(pattern.test(said), `${name}: the output matches ${pattern}`, said);
          return pattern.exec(said)?.[1] ?? '';
        },
      });
    }
  } finally {
    user.shell('synkti down --local --yes', { codes: null });
  }
});
