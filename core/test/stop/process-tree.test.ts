import { expect, it } from 'vitest';
import {
  forwardedSignal,
  handlersOfTermination,
  isLauncher,
  isMpi,
  isShell,
  programsOf,
  receiversOfNotification,
  type TreeProcess,
} from '../../stop/process-tree.ts';

const member = (
  pid: number,
  parent: number,
  kind: 'shell' | 'launcher' | 'mpi' | 'program',
  ...handles: TreeProcess['handles']
) => ({
  pid,
  parent,
  handles,
  isShell: kind === 'shell',
  isLauncher: kind === 'launcher' || kind === 'mpi',
  isMpi: kind === 'mpi',
});
const pids = (members: readonly TreeProcess[]): number[] => members.map(({ pid }) => pid);

it('selects the workers of a launcher, and spares data loaders and `tee`', () => {
  const tree = [
    member(1, 0, 'shell'),
    member(2, 1, 'launcher', 'SIGUSR1', 'SIGTERM'),
    member(3, 2, 'program', 'SIGUSR1', 'SIGTERM'),
    member(4, 3, 'program', 'SIGUSR1', 'SIGTERM'),
    member(5, 1, 'program'),
  ];
  expect(pids(receiversOfNotification(tree))).toEqual([3]);
  expect(pids(handlersOfTermination(tree, new Set(), new Set()))).toEqual([3]);
});

it('stops a notified program without a handler for SIGTERM, and not its data loader or the shell above', () => {
  const tree = [
    member(1, 0, 'shell', 'SIGTERM'),
    member(2, 1, 'program', 'SIGUSR1'),
    member(3, 2, 'program', 'SIGTERM'),
  ];
  expect(pids(handlersOfTermination(tree, new Set([2]), new Set()))).toEqual([2]);
});

it('spares a helper in Go below a program, but not a command in Go', () => {
  const inGo = (pid: number, parent: number) => ({ ...member(pid, parent, 'program', 'SIGUSR1'), catchesAll: true });
  expect(receiversOfNotification([member(1, 0, 'shell'), member(2, 1, 'program'), inGo(3, 2)])).toEqual([]);
  expect(pids(receiversOfNotification([member(1, 0, 'shell'), inGo(2, 1)]))).toEqual([2]);
  expect(pids(receiversOfNotification([member(1, 0, 'program'), member(2, 1, 'program', 'SIGUSR1')]))).toEqual([2]);
});

it('spares the helper that Open MPI starts below a program without handlers', () => {
  const tree = [member(1, 0, 'shell'), member(2, 1, 'program'), member(3, 2, 'mpi', 'SIGUSR1', 'SIGTERM')];
  expect(receiversOfNotification(tree)).toEqual([]);
  expect(handlersOfTermination(tree, new Set(), new Set())).toEqual([]);
  expect(pids(programsOf(tree, new Set()))).toEqual([2]);
});

it.each([[[]], [['SIGUSR1', 'SIGTERM']]] as const)(
  'selects the ranks below mpirun, with the handlers %j',
  (handles) => {
    const tree = [
      member(1, 0, 'shell', 'SIGTERM'),
      member(2, 1, 'mpi', 'SIGUSR1', 'SIGTERM'),
      member(3, 2, 'mpi', 'SIGUSR1', 'SIGTERM'),
      member(4, 3, 'program', ...handles),
      member(5, 3, 'shell'),
      member(6, 5, 'program', ...handles),
    ];
    expect(pids(receiversOfNotification(tree))).toEqual(handles.length === 0 ? [] : [4, 6]);
    expect(pids(handlersOfTermination(tree, new Set(), new Set()))).toEqual([4, 6]);
  },
);

it('recognizes the processes of Open MPI and MPICH', () => {
  const own = ['/usr/bin/mpirun.openmpi', 'mpiexec.hydra', 'orted', 'prterun', '/bin/hydra_pmi_proxy'];
  const commands = [...own, 'lmp_mpi', 'gmx_mpi', 'sorted'].map((program) => [program, 'mpirun']);
  for (const test of [isMpi, isLauncher]) expect(commands.filter(test).map(([program]) => program)).toEqual(own);
});

it('survives a chain of 20,000 processes', () => {
  const tree = Array.from({ length: 20_000 }, (_, parent) => member(parent + 1, parent, 'shell'));
  expect(handlersOfTermination(tree, new Set(), new Set())).toEqual([]);
});

it('recognizes shells by their arguments', () => {
  const commands = [['/bin/bash', 'run.sh'], ['-zsh'], ['/bin/busybox', 'sh'], ['busybox', 'httpd'], ['ssh'], []];
  expect(commands.map(isShell)).toEqual([true, true, true, false, false, false]);
});

it('recognizes launchers by their arguments', () => {
  const launchers = [
    ['/env/bin/python3.11', '/env/bin/torchrun'],
    ['python', '-m', 'torch.distributed.run'],
    ['uv'],
    ['npm start'],
    ['node', '/opt/yarn/bin/yarn.js', 'start'],
  ];
  const programs = [
    ['python', 'train.py', 'torchrun'],
    ['python', '-m', 'train'],
    ['train', 'timeout'],
    ['node', 'app.js'],
    [],
  ];
  expect([...launchers, ...programs].filter(isLauncher)).toEqual(launchers);
});

it.each([
  ['/usr/bin/dumb-init --rewrite 15:3 -- train', 3],
  ['dumb-init -v --rewrite=15:2 -r 1:3 train', 2],
  ['dumb-init -r 15:2 -cr15:0 train', 0],
  ['dumb-init train -r 15:3', 15],
  ['dumb-init -- -r 15:3', 15],
  ['dumb-init -r 15', 15],
  ['rsync -r 15:3', 15],
])('%s forwards SIGTERM as %d', (command, signal) => {
  expect(forwardedSignal(command.split(' '), 15)).toBe(signal);
});
