/**
 * Pins everything in which the surroundings of a task differ from those of a plain shell, or of a plain `docker run`.
 * docs/task-reference.md lists these differences, so a new one belongs there too.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createEngine } from '@synkti/agent/drivers/docker-engine';
import { buildImage, docker } from '@synkti/agent/test/drivers/engine';
import { openCluster } from '@synkti/agent/test/tasks/live-cluster';
import { openBucket } from '@synkti/agent/test/tasks/world';
import { eventually } from '@synkti/agent/test/wait';
import { COMPARED_PROGRAMS } from '@synkti/testing/programs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MODES } from './compare.ts';
import { Machine } from './machine.ts';
import { submit } from './queue.ts';

const SCRIPT = readFileSync(join(import.meta.dirname, 'surroundings.sh'), 'utf8');
const FILES = { 'data.txt': 'text\n' };
const COMMAND = ['sh', '-c', SCRIPT];

/** What systemd.exec(5) and the unit of lib/node/user-data.ts give the agent. */
const AGENT_VARIABLES = {
  USER: 'synkti',
  LOGNAME: 'synkti',
  SHELL: '/sbin/nologin',
  INVOCATION_ID: 'f'.repeat(32),
  JOURNAL_STREAM: '8:1234',
  SYSTEMD_EXEC_PID: '1234',
  STATE_DIRECTORY: '/mnt/state',
  SYNKTI_STATE_DIR: '/mnt/state',
  SYNKTI_PREPARED_FILE: '/mnt/state/prepared',
  SYNKTI_INTERRUPTION_FUNCTION: 'function',
  SYNKTI_TASK_USERS: '70000-70003',
};

/** Returns the task's value for each name that differs, or null if the task lacks it. */
function differences(plain: string, task: string): Record<string, string | null> {
  const parse = (text: string) =>
    new Map([...text.matchAll(/^([^:\n]+):(.*)/gm)].map(([, name = '', value = '']) => [name, value.trim()]));
  const [expected, found] = [parse(plain), parse(task)];
  expect(expected.size, plain).toBeGreaterThan(40);
  const names = [...expected.keys(), ...found.keys()].filter((name) => expected.get(name) !== found.get(name));
  return Object.fromEntries(names.map((name) => [name, found.get(name) ?? null]));
}

const ANY = expect.any(String);
const OF_ALL_TASKS = {
  NoNewPrivs: '1',
  'mode of the working folder': '700',
  'mode of a submitted file': '745',
  'a submitted file is new': 'yes',
  'variable HOME': ANY,
  'variable SYNKTI_TASK_ID': ANY,
  'variable SYNKTI_RESULT_FILE': ANY,
  'variable SYNKTI_RUN': '1',
  'variable SYNKTI_FENCING_TOKEN': '1',
};
const APPENDED_FILE = expect.stringMatching(/^regular file \d+2001$/);
const OF_ALL_COMMANDS = {
  ...OF_ALL_TASKS,
  'descriptor 1': APPENDED_FILE,
  'descriptor 2': APPENDED_FILE,
  'variable PWD': expect.stringMatching(/\/work$/),
  'variable TMPDIR': '/var/tmp',
  // A shell sets these two for each command.
  'variable SHLVL': null,
  'variable _': null,
};
const OF_COMMANDS = {
  ...OF_ALL_COMMANDS,
  'leads its group': 'yes',
  'leads its session': 'yes',
  'variable PYTHONUNBUFFERED': '1',
};
const WITH_CHECKPOINTS = {
  ...OF_COMMANDS,
  'variable SYNKTI_CHECKPOINT_DIR': ANY,
  'variable SYNKTI_CHECKPOINT_MARKER': ANY,
};
const WITH_SUSPEND = {
  ...OF_ALL_COMMANDS,
  'first process': 'cat',
  // Its /dev/shm is on the node's disk.
  'shared memory': ANY,
  'variable USER': ANY,
  'variable LOGNAME': ANY,
  'variable SYNKTI_FENCING_TOKEN_FILE': ANY,
};
/** A container has the agent's user, which is root in this test. Root lacks only the capability MKNOD. */
const OF_CONTAINERS = {
  ...OF_ALL_TASKS,
  ...Object.fromEntries(['CapBnd', 'CapEff', 'CapPrm'].map((name) => [name, '00000000a00425fb'])),
  'shared memory': `${512 * 1024}`,
  'variable HOME': '/tmp',
  'variable USER': 'synkti',
  'variable LOGNAME': 'synkti',
  'variable PYTHONUNBUFFERED': '1',
  // Each container has another name.
  'variable HOSTNAME': ANY,
};

describe('the surroundings', { tags: ['compared-programs'], skip: COMPARED_PROGRAMS === null }, () => {
  it.each([
    ['a command', {}, OF_COMMANDS],
    ['a command with checkpoints', MODES.checkpoint, WITH_CHECKPOINTS],
    ['a command with suspend', { suspend: true }, WITH_SUSPEND],
  ])('of %s differ from a plain shell only as documented', async (_, options, expected) => {
    const [bucket, machine] = [await openBucket(), new Machine(true)];
    onTestFinished(() => machine.close().finally(() => bucket.close()));
    const plain = await machine.runPlainly(COMMAND, FILES);
    const task = await submit(bucket, { command: COMMAND, retries: 0, ...options }, FILES);
    const node = await machine.startNode(bucket, 'suspend' in options, AGENT_VARIABLES);
    const lease = await eventually(task.lease, (found) => found !== null && found.state !== 'held');
    await node.close();
    expect(differences(plain.log, lease === null ? '' : await task.log(lease))).toEqual(expected);
  });

  it('of a container differ from `docker run` only as documented', async () => {
    const image = buildImage('synkti-test-surroundings');
    const cluster = await openCluster();
    onTestFinished(() => cluster.close().finally(() => docker('rmi', image)));

    const plain = docker('run', '--rm', image, ...COMMAND);
    const task = await submit(cluster.bucket, { image, args: COMMAND, retries: 0 }, FILES);
    const node = cluster.start(undefined, { engine: () => createEngine() });
    const lease = await eventually(task.lease, (found) => found !== null && found.state !== 'held');
    await node.host.close();
    expect(differences(plain, lease === null ? '' : await task.log(lease))).toEqual(OF_CONTAINERS);
  });
});
