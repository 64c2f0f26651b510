import { execFileSync } from 'node:child_process';
import { PYTHON } from '@synkti/testing/programs';
import { expect, it } from 'vitest';

const cwd = new URL('../../../node-scripts/run', import.meta.url);
const EXPLAIN = 'import sys, install; print(install.explain({"wayOut": "Use --active."}, [], sys.argv[1])[0])';

it.skipIf(PYTHON === null).each([
  ['a.c:9:10: fatal error: portaudio.h: No such file or directory', /says: portaudio\.h: No such.*--system-packages/s],
  ['Error: pg_config executable not found.', /says: pg_config executable not found/],
  ['fatal error: Python.h: No such file or directory', /Python's headers/],
  ['ValueError: something else', /cannot be built or installed.*--active/s],
])('explains a build that has said "%s"', { tags: ['python'] }, (said, expected) => {
  expect(execFileSync(PYTHON ?? '', ['-B', '-c', EXPLAIN, said], { cwd, encoding: 'utf8' })).toMatch(expected);
});

it.skipIf(PYTHON === null)('suggests no other Python if Rattler cannot be imported', { tags: ['python'] }, () => {
  const script = `import sys, install
sys.modules["rattler"] = None
print(install.python_with_builds({"keepsPython": True}, ImportError()))`;
  expect(execFileSync(PYTHON ?? '', ['-B', '-c', script], { cwd, encoding: 'utf8' })).toBe('None\n');
});
