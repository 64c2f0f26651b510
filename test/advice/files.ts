/** The scenarios of the advice on files, Git, variables, and resources. */
import { COMMIT, program, pyproject, type Scenario, SIX, type Trials } from './scenario.ts';

const reading = (path: string): string => program(`result = open(${path}).read()`);
/** The checks before a run can't see this path. */
const hidden = (path: string): string => `bytes.fromhex("${Buffer.from(path).toString('hex')}").decode()`;
const hiddenInShell = (text: string): string => `$(echo ${btoa(text)} | base64 -d)`;
/** The task does not observe what another program reads. */
const byShell = (line: string): string =>
  program(`import subprocess\nresult = subprocess.check_output('${line}', shell=True)`);
const IN_SUB = { prepare: COMMIT, shell: 'cd sub' };
const COMMIT_ID = program(
  'import subprocess\nresult = subprocess.check_output(["git", "rev-parse", "HEAD"], stderr=2)',
);
const variable = (name: string): string => program(`import os\nresult = os.environ[${name}]`);
const SUBMODULE: Scenario = {
  files: { 'main.py': program('import lib.core\nresult = lib.core.VALUE'), '../origin/core.py': 'VALUE = 7\n' },
  prepare: `(cd ../origin && ${COMMIT}) && git init -q && git submodule -q add ../origin lib && ${COMMIT}`,
  plain: 'python3 -B main.py && git submodule -q deinit --force lib',
};

export const FILES = {
  'send-packages-above': [
    {
      files: { 'sub/main.py': program('result = __import__("six").__version__'), 'requirements.txt': 'six==1.15.0' },
      ...IN_SUB,
      plain: 'uv run -q --no-project --with-requirements ../requirements.txt main.py',
      command: 'synkti run --local --dry-run main.py',
    },
  ],
  'send-requirement-above': [
    {
      files: {
        'sub/main.py': SIX,
        'sub/requirements.txt': '../lib',
        'lib/pyproject.toml': pyproject('lib', '"six==1.15.0"'),
      },
      ...IN_SUB,
      plain: 'uv run -q --no-project --with ../lib main.py',
    },
  ],
  'send-script-above': [
    {
      files: { 'main.py': reading('"n"'), 'sub/n': '7' },
      ...IN_SUB,
      plain: 'python3 ../main.py',
      command: 'synkti run --local ../main.py',
    },
  ],
  'send-results-above': [
    {
      files: { 'sub/main.py': reading('"n"'), 'make.sh': 'echo 7 > sub/n' },
      prepare: 'synkti run --local --id maker sh make.sh',
      shell: 'cd sub',
      plain: '(cd .. && sh make.sh) && python3 main.py && rm n',
      command: 'synkti run --local --results-from maker main.py',
    },
  ],
  'send-argument-above': [
    {
      files: {
        'sub/main.py': program('import sys\nsys.path.append("..")\nimport own\nresult = own.N'),
        'own.py': 'N = 7',
      },
      ...IN_SUB,
    },
    {
      files: { 'sub/main.py': reading('"../n"'), n: '7' },
      shell: 'cd sub',
      command: 'synkti run --local --dry-run main.py',
    },
  ],
  'send-ignored-input': [
    {
      files: { 'main.py': program('import glob\nresult = glob.glob("data/*")'), '.gitignore': 'data/', 'data/n': '7' },
    },
  ],
  'send-dotenv': [
    {
      files: { 'main.py': reading('".env"'), '.gitignore': '.env', '.env': 'SEED=7' },
    },
  ],
  'answer-miss': [
    { files: { 'sub/main.py': reading(hidden('../n')), n: '7' }, shell: 'cd sub' },
    { files: { 'main.py': byShell(`cat ${hiddenInShell('big/n')}`), '.gitignore': 'big/', 'big/n': '7' } },
    {
      files: {
        'main.py': program(`import glob\nresult = glob.glob(${hidden('data/*')})`),
        '.gitignore': 'data/',
        'data/n': '7',
      },
    },
    { files: { 'main.py': variable(hidden('SEED')) }, shell: 'export SEED=7' },
    { files: { 'sub/main.py': reading(hidden('../big/n')), '.gitignore': 'big/', 'big/n': '7' }, ...IN_SUB },
  ],
  'send-only-inputs': [
    {
      files: {
        'main.py':
          'import os\nos.makedirs("data/made", exist_ok=True)\nopen("data/made/n", "w").write(open("data/raw/n").read())',
        '.gitignore': 'data/',
        'data/raw/n': '7',
        'data/made/n': '',
      },
      // The members of an array share a file of this size.
      plain: 'python3 main.py && cat data/made/n && truncate --size 70M data/made/n',
      command: 'synkti run --local --id inputs --array 0 --data data main.py',
      result: 'cat synkti-results/inputs-v2/0/data/made/n',
    },
  ],
  'python-path': [
    {
      files: { 'main.py': program('import helper\nresult = helper.VALUE'), 'code/helper.py': 'VALUE = 7\n' },
      shell: 'export PYTHONPATH=code',
    },
  ],
  'send-repository': [
    { files: { 'main.py': COMMIT_ID }, prepare: COMMIT },
    { files: { 'sub/main.py': COMMIT_ID }, ...IN_SUB, command: 'synkti run --local --dry-run main.py' },
  ],
  'send-repository-root': [
    { files: { 'sub/main.py': COMMIT_ID }, ...IN_SUB, command: 'synkti run --local --git main.py' },
  ],
  'fetch-submodules': [SUBMODULE],
  'fetch-large-files': [
    {
      files: { '../origin/main.py': reading('"n.bin"'), '../origin/n.bin': '7' },
      prepare: `git lfs install --skip-repo && (cd ../origin && git init -q && git lfs track n.bin && ${COMMIT})
        GIT_LFS_SKIP_SMUDGE=1 git clone -q "file://$PWD/../origin" .`,
      plain: 'cd ../origin && python3 main.py',
    },
  ],
  'pass-variables': [
    { files: { 'main.py': program('import os\nresult = os.getenv("SEED")') }, shell: "export SEED='a $b'" },
  ],
  'pass-missing-variable': [
    {
      files: { 'main.py': byShell(`eval "set -u; echo \\\\$${hiddenInShell('MY_SEED')}"`) },
      shell: 'export MY_SEED=7',
    },
  ],
  'pass-native-variables': [
    {
      files: {
        'main.py': program(`import os\nresult = "jax", dict(os.environb).get(${hidden('XLA_FLAGS')}.encode())`),
      },
      shell: 'export XLA_FLAGS=7',
    },
  ],
  'pass-secret': [
    {
      files: { 'main.py': program('import os\nresult = os.getenv("OTHER_TOKEN")') },
      shell: 'export OTHER_TOKEN=sesame; exec < <(printf sesame)',
      command: 'synkti run --local main.py < /dev/null',
      pastes: /secrets set/,
      result: 'synkti run --local --secret OTHER_TOKEN main.py < /dev/null',
    },
  ],
  'secret-for-dotenv': [
    {
      files: {
        'main.py': program(
          'import os\nlines = open(".env").read().split() if os.path.exists(".env") else []\nresult = dict(line.split("=") for line in lines).get("FILE_TOKEN") or os.getenv("FILE_TOKEN")',
        ),
        '.gitignore': '.env',
        '.env': 'FILE_TOKEN=sesame',
      },
      shell: 'exec < <(printf sesame)',
      command: 'synkti run --local main.py < /dev/null',
      pastes: /secrets set/,
      result: 'synkti run --local --secret FILE_TOKEN main.py < /dev/null',
    },
  ],
  'expand-in-shell': [
    {
      files: { 'main.py': 'import sys\nprint(sys.argv[1:], file=open("words", "w"))' },
      plain: "python3 main.py 'a b/1,x' 1 && cat words && rm words",
      command: "synkti run --local --id braces --each N=1 main.py 'a b/{N},x' '{N}'",
      result: 'cat synkti-results/braces/0/words',
    },
  ],
  'secret-for-env': [
    {
      files: { 'main.py': variable('"API_TOKEN"') },
      // The user types the value only when the command for secrets asks for it.
      shell: `export API_TOKEN=open-sesame
        synkti() { if [ "$1" = secrets ]; then printf open-sesame | command synkti "$@"; else command synkti "$@"; fi; }`,
      command: 'synkti run --local --env API_TOKEN main.py',
      pastes: /secrets set|^synkti run .*--secret/,
    },
  ],
  'pass-time-zone': [{ file: 'test/edit-loop/advice.long.test.ts', title: 'passes the time zone' }],
  'more-memory': [{ file: 'test/edit-loop/advice.long.test.ts', title: 'doubles the memory' }],
} satisfies Record<string, Trials>;
