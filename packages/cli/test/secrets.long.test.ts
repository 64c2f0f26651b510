/** The commands `synkti secrets`, with real calls to the emulator. */
import { spawn } from 'node:child_process';
import { SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { listSecrets, type SecretStore, setSecret, stateOf } from '@synkti/client';
import { specOf } from '@synkti/core/test/fixtures';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { PYTHON } from '@synkti/testing/programs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Ended, PROGRAM } from './spawn.ts';

let emulator: AwsEmulator;
beforeAll(async () => {
  const zones = [{ name: 'us-east-1a', subnetId: 'subnet-a' }];
  emulator = await startEmulator({ seed: 1, zones, pools: [], machine: null });
  const secrets = { INDEX: 'arn:aws:secretsmanager:us-east-1:123456789012:secret:synkti/train/tasks/INDEX' };
  const specs = [
    { ...specOf({ cluster: 'train' }), workloads: [{ kind: 'tasks', name: 'tasks', memoryMiB: 4_096, secrets }] },
    specOf({ cluster: 'web' }),
  ];
  for (const spec of specs) {
    emulator.parameters.put({
      Name: `/synkti/${spec.cluster}/spec`,
      Type: 'String',
      Overwrite: false,
      Value: JSON.stringify(spec),
    });
  }
  emulator.s3.createBucket(specOf().bucket);
  emulator.parameters.put({
    Name: '/synkti/train/attributes',
    Type: 'String',
    Overwrite: false,
    Value: 'a,features=clusterSecrets,release=source',
  });
});
afterAll(() => emulator.stop());

function synkti(command: string, input: string | Buffer = '', wrapper: readonly string[] = []): Promise<Ended> {
  const [program = '', ...args] = [...wrapper, process.execPath, PROGRAM, ...command.split(' ')];
  const env = { ...process.env, ...emulator.environment, SYNKTI_CLUSTER: 'train', SYNKTI_DEBUG: '1' };
  const child = spawn(program, args, { env });
  child.stdin.on('error', () => {}).end(input);
  let [out, err] = ['', ''];
  child.stdout.on('data', (chunk) => (out += chunk));
  child.stderr.on('data', (chunk) => (err += chunk));
  return new Promise((resolve) => child.once('close', (code) => resolve({ code, out, err })));
}

const stored = (name: string) => emulator.secrets.read(`synkti/train/tasks/${name}`).SecretString;

it('sets a secret again directly after its deletion, and never prints a value', async () => {
  const first = await synkti('secrets set TOKEN', 'planted-1\n');
  expect([first.code, stored('TOKEN')]).toEqual([0, 'planted-1']);
  expect((await synkti('secrets delete TOKEN')).code).toBe(0);
  expect(() => stored('TOKEN')).toThrow('marked for deletion');
  const second = await synkti('secrets set TOKEN --json', 'planted-2');
  expect(JSON.parse(second.out)).toEqual({ format: 1, cluster: 'train', name: 'TOKEN', replaced: false });
  expect(stored('TOKEN')).toBe('planted-2');
  expect(JSON.stringify([first, second])).not.toContain('planted');
});

describe('the commands', () => {
  it.each([
    ['\uFEFF a b \r\n', ' a b ', 'ends with a space'],
    ['token\r\n\r\n', 'token\r\n\r\n', 'ends with a blank line'],
    ['BEGIN\nkey\nEND\n', 'BEGIN\nkey\nEND\n', undefined],
    ['é'.repeat(32_768), 'é'.repeat(32_768), undefined],
  ])('store input %#', async (input, value, note) => {
    const { code, err } = await synkti('secrets set TEXT', input);
    expect([code, stored('TEXT'), /Note: the value (.*),/.exec(err)?.[1]]).toEqual([0, value, note]);
  });

  it.each<[string, string | Buffer, string]>([
    ['secrets set BAD planted', 'x', 'Give only the name'],
    ['secrets set BAD=planted', 'x', 'Give only the name'],
    ['secrets set sk-planted', 'x', 'named after its environment variable'],
    ['secrets set SYNKTI_RUN', 'x', 'named after its environment variable'],
    ['secrets set BAD', '\n', 'is empty'],
    ['secrets set BAD', 'planted\0', 'not text'],
    ['secrets set BAD', Buffer.from([0xff]), 'not text'],
    ['secrets set BAD', 'x'.repeat(65_537), 'too long'],
    ['secrets set BAD --cluster web', 'planted', 'does not run tasks'],
    ['secrets get BAD', '', 'synkti help secrets'],
    ['secrets --cluster web set BAD', 'planted', 'does not run tasks'],
    ['secrets delete BAD', '', 'has no secret BAD'],
    ['submit --secret BAD -- true', '', 'synkti secrets set BAD --cluster train'],
    ['submit -- true', '', 'synkti secrets set INDEX --cluster train'],
    ['submit --secret BAD=planted -- true', '', 'must be the ARN'],
    ['submit --secret sk-planted -- true', '', 'requires the NAME'],
  ])('refuse case %#: %s', async (command, input, text) => {
    const { code, out, err } = await synkti(command, input);
    expect([code, err.replace(/\s+/g, ' ')]).toEqual([2, expect.stringContaining(text)]);
    expect(`${out}${err}`).not.toContain('planted');
    expect(emulator.secrets.find('synkti/train/tasks/BAD')).toBeNull();
  });

  it('store a secret for a cluster that does not exist yet, and say so', async () => {
    const { code, err } = await synkti('secrets set EARLY --cluster trian', 'planted');
    expect([code, emulator.secrets.read('synkti/trian/tasks/EARLY').SecretString]).toEqual([0, 'planted']);
    expect(err).toMatch(/no cluster "trian".*exist: train.*synkti up --cluster trian --secret EARLY\n/s);
  });

  it('say that only the cluster can give a secret to an installation', async () => {
    expect((await synkti('secrets set PIP_INDEX_URL', 'x')).err).toContain('while dependencies are installed');
  });

  it('warn if every task needs the deleted secret', async () => {
    const errors: string[] = [];
    for (const name of ['INDEX', 'OTHER']) {
      emulator.secrets.create(`synkti/train/tasks/${name}`, { SecretString: 'x' });
      errors.push((await synkti(`secrets delete ${name}`)).err);
    }
    expect(errors.map((text) => text.includes('new tasks will fail'))).toEqual([true, false]);
  });

  it('list and delete the secrets of a cluster that no longer exists', async () => {
    emulator.secrets.create('synkti/gone/tasks/OLD', { SecretString: 'x' });
    expect((await synkti('secrets list --cluster gone')).out).toMatch(/^NAME +CHANGED \(UTC\)\nOLD +\d{4}-.*\n$/);
    expect((await synkti('secrets delete OLD --cluster gone')).code).toBe(0);
    expect((await synkti('secrets list --cluster gone')).out).toContain('Found no secrets for cluster gone');
  });
});

/** Runs its arguments in a terminal, and types its own standard input at the prompt. */
const TYPIST = `import os, pty, sys
def read(terminal):
    shown = os.read(terminal, 4096)
    if b"(hidden)" in shown: os.write(terminal, keys)
    return shown
keys = sys.stdin.buffer.read()
os.dup2(os.pipe()[0], 0)
sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:], read)))`;

describe('the prompt', { skip: PYTHON === null, tags: ['python'] }, () => {
  it.each([
    ['TYPED', 'plantedx\x7f\r', 0, 'planted'],
    ['PASTED', 'planted\rsecond line', 2, null],
    ['CANCELED', 'planted\x03', 130, null],
    ['ENDED', '\x04', 2, null],
  ])('shows nothing of %s', async (name, keys, exitCode, value) => {
    const { code, out } = await synkti(`secrets set ${name}`, keys, [PYTHON ?? '', '-c', TYPIST]);
    expect([code, emulator.secrets.find(`synkti/train/tasks/${name}`) && stored(name)]).toEqual([exitCode, value]);
    expect(out).not.toContain('planted');
  });
});

describe('the store', () => {
  const clients: SecretsManagerClient[] = [];
  afterAll(() => {
    for (const client of clients) client.destroy();
  });

  /** Fails each of the calls once, with its error code. */
  function storeOf(cluster: string, failures: [command: string, code: string][] = []): SecretStore {
    const { endpoint, region, userKeys: credentials } = emulator;
    const client = new SecretsManagerClient({ endpoint, region, credentials });
    client.middlewareStack.add((next, { commandName }) => (args) => {
      if (commandName !== `${failures[0]?.[0]}Command`) return next(args);
      return Promise.reject(Object.assign(new Error('refused'), { name: failures.shift()?.[1] }));
    });
    clients.push(client);
    return { client, cluster };
  }
  const noWait = async (): Promise<void> => {};
  function createDeleted(name: string): void {
    emulator.secrets.create(`synkti/train/tasks/${name}`, { SecretString: 'old' });
    emulator.secrets.delete(`synkti/train/tasks/${name}`, 7);
  }

  it.each<[string, [string, string]]>([
    ['STALE', ['DescribeSecret', 'ResourceNotFoundException']],
    ['LATE', ['PutSecretValue', 'InvalidRequestException']],
  ])('outlasts an answer that is %s', async (name, failure) => {
    createDeleted(name);
    expect([await setSecret(storeOf('train', [failure]), name, 'new', noWait), stored(name)]).toEqual([false, 'new']);
    expect(await setSecret(storeOf('train'), name, 'newer', noWait)).toBe(true);
  });

  it('does not bring back a deleted value if it cannot store the new one', async () => {
    createDeleted('LEAKED');
    const store = storeOf('train', [['PutSecretValue', 'AccessDeniedException']]);
    await expect(setSecret(store, 'LEAKED', 'new', noWait)).rejects.toThrow('refused');
    expect(await stateOf(store, 'LEAKED')).toBe('deleted');
  });

  it('lists all pages, and only the secrets of its cluster', async () => {
    const names = Array.from({ length: 101 }, (_, index) => `S${200 - index}`);
    const ids = [...names.map((name) => `many/tasks/${name}`), 'many-2/tasks/OTHER', 'many/tasks/no-variable'];
    for (const id of ids) emulator.secrets.create(`synkti/${id}`, { SecretString: 'x' });
    expect((await listSecrets(storeOf('many'))).map(({ name }) => name)).toEqual(names.reverse());
  });
});
