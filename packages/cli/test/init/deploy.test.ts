/** Runs the script that `synkti init` writes, with a stub in place of npx. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LONG } from '@synkti/testing/campaign';
import { PYTHON } from '@synkti/testing/programs';
import { describe, expect, it } from 'vitest';

const SCRIPT = join(import.meta.dirname, '../../../../examples/init/deploy.mjs');
const NPX = `#!/bin/sh
shift
echo "$*" >> "$(dirname "$0")/calls"
case "$2" in doctor) exit "$DOCTOR" ;; bootstrap) exit "$BOOTSTRAP" ;; esac
`;
/** Runs a command in a terminal, and types the first argument at the question. */
const IN_TERMINAL = `
import os, pty, sys
def read(terminal):
    data = os.read(terminal, 1024)
    if b"[y/N]" in data and sys.argv[1]:
        os.write(terminal, sys.argv[1].encode())
        sys.argv[1] = ""
    return data
sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[2:], read)))
`;

interface Case {
  readonly doctor: number;
  readonly bootstrap?: number;
  readonly args?: readonly string[];
  /** Without an answer, the script has no terminal. */
  readonly answer?: string;
}

function deploy({ doctor, bootstrap = 0, args = [], answer }: Case) {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-deploy-'));
  try {
    writeFileSync(join(folder, 'npx'), NPX, { mode: 0o755 });
    const terminal = answer === undefined ? [] : [PYTHON ?? '', '-c', IN_TERMINAL, answer];
    const [program = '', ...words] = [...terminal, process.execPath, SCRIPT, ...args];
    const env = { PATH: `${folder}:${process.env.PATH}`, DOCTOR: String(doctor), BOOTSTRAP: String(bootstrap) };
    const { status, stdout, stderr } = spawnSync(program, words, { env, encoding: 'utf8' });
    return { status, text: stdout + stderr, calls: readFileSync(join(folder, 'calls'), 'utf8').trim().split('\n') };
  } finally {
    rmSync(folder, { recursive: true });
  }
}

const CHECK = 'synkti doctor --app';

it('checks the same account that it deploys to', () => {
  const args = ['--require-approval', 'never', '--profile=lab', '--region', 'eu-north-1'];
  const calls = [`${CHECK} --profile lab --region eu-north-1`, `cdk deploy ${args.join(' ')}`];
  expect(deploy({ doctor: 0, args })).toMatchObject({ status: 0, calls });
});

it('says how other commands get the profile of the deployment', () => {
  expect(deploy({ doctor: 0, args: ['--profile', 'my lab'] }).text).toContain("  export AWS_PROFILE='my lab'\n");
  expect(deploy({ doctor: 0 }).text).toBe('');
});

it.each([1, 2])('checks the app of the arguments, and repeats them all after the exit code %i', (doctor) => {
  const { status, calls, text } = deploy({ doctor, args: ['Lab', '-a', 'node lab.js', '-c', "who=o'neil"] });
  expect([status, calls]).toEqual([doctor, [`${CHECK} node lab.js`]]);
  expect(text).toContain('ignores --context');
  expect(text).toContain(String.raw`  npx cdk deploy Lab -a 'node lab.js' -c 'who=o'\''neil'`);
});

it.each([
  [1, 1, /despite the problem, run:\n {2}npx cdk bootstrap +# only if .*\n {2}npx cdk deploy\n$/],
  [2, 2, /^$/],
  [3, 2, /deploy again:\n {2}npx cdk bootstrap\n$/],
])('changes nothing without a terminal if the check exits with %i', (doctor, status, text) => {
  expect(deploy({ doctor })).toEqual({ status, calls: [CHECK], text: expect.stringMatching(text) });
});

describe.skipIf(!LONG || PYTHON === null)('in a terminal', { tags: ['python'] }, () => {
  it('bootstraps after a yes, and deploys only if that succeeds', () => {
    const calls = [CHECK, 'cdk bootstrap'];
    expect(deploy({ doctor: 3, answer: 'y\r' })).toMatchObject({ status: 0, calls: [...calls, 'cdk deploy'] });
    expect(deploy({ doctor: 3, answer: 'y\r', bootstrap: 1 })).toMatchObject({ status: 1, calls });
  });

  it.each(['\r', 'no\r', '\x03', '\x04'])('changes nothing after the answer %j', (answer) => {
    expect(deploy({ doctor: 3, answer })).toMatchObject({ status: 2, calls: [CHECK] });
  });
});
