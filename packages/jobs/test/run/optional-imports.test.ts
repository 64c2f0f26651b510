import { expect, it } from 'vitest';
import { planRun } from '../../src/run/plan.ts';
import { environmentWith, folderWith } from './planned.ts';

it.each([
  ['def f():\n  try:\n    import six\n    go()\n  except ImportError as e:\n    log("cannot import it")', '', true],
  ['try: import six\nexcept: six = None', '', true],
  ['try: import six\nexcept: six = None', 'six', false],
  ['try:\n  import absent\nexcept ImportError:\n  pass', '', false],
  ['try:\n  import six\nexcept ImportError:\n  import json as six', '', false],
  ['try:\n  import six\nexcept ImportError:\n  sys.exit(1)', '', false],
  ['try:\n  import six\nexcept KeyError:\n  pass', '', false],
])('tells whether %j would silently lack a package, with the requirements %j', async (code, listed, isRefused) => {
  const interpreter = environmentWith({ 'six-1.0.dist-info/INSTALLER': 'pip' });
  const folder = folderWith({ 'a.py': code, ...(listed && { 'requirements.txt': `${listed}==1.0` }) });
  const { advice } = await planRun({ folder, command: ['a.py'], interpreter });
  expect(advice.flatMap(({ refusal, changes }) => (refusal ? [changes] : []))).toEqual(
    isRefused ? [{ active: true }] : [],
  );
});
