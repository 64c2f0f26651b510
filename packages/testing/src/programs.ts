/** Optional programs that some tests need. Tests name them by tag, and the summary gives the reason for each skipped test. */
import { spawnSync } from 'node:child_process';
import { accessSync, constants, existsSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';
import { hasAllAddresses } from '@synkti/emulator/test/internals';

/** Tags for Vitest: `npm run test:long -- --tags-filter browser` runs the tests that need a browser. */
export const PROGRAM_TAGS = [
  { name: 'browser', description: 'Chromium is not on PATH. Install it, or set CHROME_BIN to the path of a browser.' },
  { name: 'addresses', description: 'These tests need all loopback addresses of 127.0.0.0/8, which only Linux has.' },
  { name: 'linux', description: 'These tests need Linux.' },
  { name: 'aws-cli', description: 'The AWS CLI is not on PATH. Install it (Debian: awscli).' },
  {
    name: 'docker',
    description:
      'Docker does not run, or BusyBox is missing. Install both (Debian: docker.io busybox-static), and start Docker.',
  },
  {
    name: 'criu',
    description: 'Suspending tasks needs root on Linux, and SYNKTI_TEST_CRIU with a folder from: synkti bundle-criu',
  },
  {
    name: 'compared-programs',
    description: 'Comparing real programs needs root on Debian. To install and compare them, run: .ci/release programs',
  },
  { name: 'dumb-init', description: 'dumb-init is not on PATH. Install it (Debian: dumb-init).' },
  {
    name: 'llama',
    description:
      "llama.cpp's server or its model is missing. Install llama.cpp (conda-forge: llama.cpp), and run: pip install " +
      'gguf huggingface_hub && python3 agent/test/relay/model.py',
  },
  { name: 'python', description: 'python3 is not on PATH. Install it.' },
  {
    name: 'stored-python',
    description: 'The stored calls of an Executor need the Python that made them (3.11).',
  },
  { name: 'vllm', description: 'vLLM is missing. To install and test it, run: .ci/release vllm' },
  { name: 'xfs', description: 'Mounting XFS needs root, a loop device, and mkfs.xfs (Debian: xfsprogs).' },
  {
    name: 'history',
    description: 'The history of Git lacks the earlier releases. Clone the repository, or run: git fetch --unshallow',
  },
];

/** These are the options of a test that needs more loopback addresses than 127.0.0.1. */
export const WITH_ADDRESSES = { tags: ['addresses'], skip: !(await hasAllAddresses()) };
export const ON_LINUX = { tags: ['linux'], skip: process.platform !== 'linux' };

/** The path of a browser, or null. */
export const BROWSER =
  process.env.CHROME_BIN ?? findProgram('chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable');
export const AWS_CLI = findProgram('aws');
export const CRIU = process.getuid?.() === 0 ? (process.env.SYNKTI_TEST_CRIU ?? null) : null;
/** The folder in which `.ci/release` has installed the libraries and runtimes of agent/test/tasks/same-result. */
export const COMPARED_PROGRAMS = process.env.SYNKTI_TEST_PROGRAMS ?? null;
/** A Python that can run agent/test/relay/vllm/server.py. */
export const VLLM_PYTHON = process.env.SYNKTI_TEST_VLLM ?? null;
export const DUMB_INIT = findProgram('dumb-init');
export const PYTHON = findProgram('python3');
export const hasPython = (version: string): boolean => spawnSync(`python${version}`, ['--version']).status === 0;
export const MKFS_XFS = process.getuid?.() === 0 ? findProgram('mkfs.xfs') : null;
/** A program without shared libraries, from which tests build their images. Null if it or a Docker engine is missing. */
export const BUSYBOX =
  spawnSync('docker', ['version'], { timeout: 10_000 }).status === 0 ? findProgram('busybox') : null;
const llamaServer = findProgram('llama-server');
const llamaModel = join(process.env.XDG_CACHE_HOME || join(homedir(), '.cache'), 'synkti', 'distilgpt2.gguf');
/** The program and the model that agent/test/relay/model.py downloads, or null. */
export const LLAMA =
  llamaServer === null || !existsSync(llamaModel) ? null : { server: llamaServer, model: llamaModel };

/** What this machine has for each tag. A test with such a tag can still be skipped, for example because it is slow. */
const FOUND: Readonly<Record<string, unknown>> = {
  addresses: WITH_ADDRESSES.skip ? null : true,
  linux: ON_LINUX.skip ? null : true,
  browser: BROWSER,
  'aws-cli': AWS_CLI,
  'compared-programs': COMPARED_PROGRAMS,
  criu: CRIU,
  docker: BUSYBOX,
  'dumb-init': DUMB_INIT,
  llama: LLAMA,
  python: PYTHON,
  vllm: VLLM_PYTHON,
  xfs: MKFS_XFS,
};
export const isFound = (tag: string): boolean => (FOUND[tag] ?? null) !== null;

function findProgram(...names: readonly string[]): string | null {
  const folders = (process.env.PATH ?? '').split(delimiter).filter((folder) => folder !== '');
  const paths = names.flatMap((name) => folders.map((folder) => join(folder, name)));
  return paths.find(isExecutable) ?? null;
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
