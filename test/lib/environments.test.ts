/** The construct and the command line must agree on the virtual environments that a task uses. */

import { usesEnvironment } from '@synkti/jobs/test/internals';
import { expect, it } from 'vitest';
import { usesEnvironment as stateUsesEnvironment } from '../../lib/environments.ts';

it.each([
  ['.venv', true, 'src:.venv/lib/site'],
  ['.venv', true, 'sh -c PYTHONPATH=$PWD/.venv/lib python job.py'],
  ['a/env', true, '. ./a/env/bin/activate'],
  ['env', true, 'env'],
  ['env', false, '/usr/bin/env A=1 env B=2 python --env prod'],
  ['venv', false, '/opt/venv/bin/python .venv/bin/pip myvenv/lib'],
  ['venv', false, 'python3 -m venv --clear ./venv && venv/bin/pip install numpy'],
  ['venv', true, 'python3 -m venv other && PYTHONPATH=venv/lib other/bin/python'],
  ['.venv', false, 'uv sync && .venv/bin/python job.py'],
])('counts the environment %s as used: %s, for %s', (path, isUsed, text) => {
  expect([usesEnvironment([text], path), stateUsesEnvironment([text], path)]).toEqual([isUsed, isUsed]);
});
