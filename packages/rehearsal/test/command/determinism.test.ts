import { expect, it } from 'vitest';
import { refusedOperation } from '../../src/command/determinism.ts';
import { rehearsedFlags } from '../../src/command/flags.ts';

it.each([
  [['A=1'], ['A=1', 'XLA_FLAGS=--xla_gpu_deterministic_ops=true']],
  [['XLA_FLAGS=--own=1'], ['XLA_FLAGS=--own=1 --xla_gpu_deterministic_ops=true']],
  [['XLA_FLAGS'], ['XLA_FLAGS=--shell --xla_gpu_deterministic_ops=true']],
])('adds the variables for deterministic kernels to %j', (env, expected) => {
  const { flags, notes } = rehearsedFlags({ gpus: 'L4:1', env }, { XLA_FLAGS: '--shell' });
  expect(flags.env).toEqual(expect.arrayContaining([...expected, 'REHEARSAL_DETERMINISTIC=1']));
  expect(flags.env).toHaveLength(expected.length + 3);
  expect(notes).toEqual([expect.stringContaining('deterministic kernels')]);
});

it.each([undefined, 'none'])('leaves a program alone with --gpus %s', (gpus) => {
  expect(rehearsedFlags({ gpus }).flags.env).toBeUndefined();
});

it.each([
  ['[rank0]: RuntimeError: put_ does not have a deterministic implementation, but you set', 'put_'],
  [
    'RuntimeError: _histc_cuda with floating point input does not have a deterministic implementation',
    '_histc_cuda with floating point input',
  ],
  ['UserWarning: put_ does not have a deterministic implementation\nValueError: other', undefined],
])('finds the operation in %j', (log, operation) => {
  expect(refusedOperation(`step 1\n${log}`)).toBe(operation);
});
