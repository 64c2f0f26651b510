/** Tasks with `suspend` move between nodes that have the privileges of a real agent. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { processesOfUser, suspendUserOf } from '@synkti/agent/tasks/program/task-users';
import { BUCKET } from '@synkti/agent/test/tasks/world';
import { eventually } from '@synkti/agent/test/wait';
import { zip } from '@synkti/aws/zip';
import { commandOf, OWN_FOLDER, START, STDIN } from '@synkti/core/tasks/queue/files/run-layout';
import { storedFolder } from '@synkti/core/tasks/queue/files/task-folders';
import { stdoutKey, workdirKey } from '@synkti/core/tasks/queue/keys';
import { withMetadata } from '@synkti/core/tasks/queue/metadata';
import { MIB } from '@synkti/core/units';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { NEEDS_CRIU, python, shell, useCluster } from './cluster.ts';

const cluster = useCluster();

describe('a task with suspend', NEEDS_CRIU, () => {
  it('keeps its memory, files, process IDs, and exit code through two moves', async () => {
    const spec = shell(`set -e
      kept=memory; exec 5>>appended 6>/tmp/open 7<>deleted; echo one >&5; echo one >&6; rm deleted
      echo shm > /dev/shm/a; echo var > "$TMPDIR/a"; mkfifo pipe; ln appended hard; ln -s /etc/hostname outside
      odd=$(printf 'a\\377\\nb'); mkdir locked; head -c 5000000 /dev/urandom > "locked/$odd"; chmod 500 locked
      state() { stat -c '%n %F %a %h %Y' locked locked/* pipe outside; cksum locked/*; readlink outside; echo $$; }
      before=$(state); pid=$(sh -c 'echo $$')
      await first; echo two >&5; echo two >&6; sleep 600 & await go
      [ "$before" = "$(state)" ]; [ $! -gt $pid ]; kill $!
      echo $kept $(cat hard /tmp/open /dev/shm/a /var/tmp/a) $(id -un) $(cat "$SYNKTI_FENCING_TOKEN_FILE") >> /dev/stderr
      echo $(ls /srv/task/image/state) "\${SYNKTI_CHECKPOINT_DIR:-}"; exit 7`);
    const first = await cluster.runUntil(spec, 'first');
    const image = await first.suspend();
    expect(processesOfUser(suspendUserOf(spec.id))).toEqual([]);
    const second = await cluster.node();
    await second.run(spec, image);
    second.allow('first');
    await second.prints('awaits go');
    const { exitCode, tail, restart } = await cluster.finish(spec, await second.suspend());
    expect({ exitCode, restart }).toEqual({ exitCode: 7, restart: undefined });
    expect(tail.split('\n')[0]).toBe(`memory one two one two shm var synkti-${suspendUserOf(spec.id)} 3`);
    expect(tail).not.toContain('/srv');
  });

  it('uploads only the changed chunks of its memory, although they have moved within the image', async () => {
    const program = python(`
import hashlib
resting = os.urandom(48 << 20); before = hashlib.sha256(resting).digest()
wait("first")
more = [str(number) for number in range(20_000)]
wait("go")
print(hashlib.sha256(resting).digest() == before, len(more))`);
    const spec = program;
    const node = await cluster.runUntil(spec, 'first');
    const first = await node.saved();
    node.allow('first');
    await node.prints('awaits go');
    const second = await node.saved();
    expect(first.sentBytes).toBeGreaterThan(48 * MIB);
    expect(second.sentBytes).toBeLessThan(first.sentBytes - 24 * MIB);
    node.allow();
    await node.next('task-ended');
    expect(await cluster.finish(spec, second)).toMatchObject({ exitCode: 0, tail: 'True 20000\n' });
  });

  it('goes on after a regular image, which has the files of its moment', async () => {
    const spec = python(`
import mmap, multiprocessing
lock = multiprocessing.get_context("spawn").Lock()
os.mkdir("gone")
for name in ("same", "changed", "gone/large", "mapped"): open(name, "wb").write(os.urandom(6 << 20))
file = open("mapped", "r+b"); mapped = mmap.mmap(file.fileno(), 0); mapped[0] = 1
log = open("log", "a", buffering=1); log.write("1\\n")
wait("first")
mapped[0] = 2; os.remove("gone/large"); os.rmdir("gone"); log.write("2\\n")
with open("changed", "r+b") as changed: changed.write(b"new")
wait("go")
log.write("3\\n")
with lock: print(open("mapped", "rb").read(1)[0], open("changed", "rb").read(3), open("log").read().split())
print(sorted(os.listdir(".")), len(os.listdir("/dev/shm")))`);
    const node = await cluster.runUntil(spec, 'first');
    const first = await node.saved();
    node.allow('first');
    await node.prints('awaits go');
    const second = await node.saved();
    expect(first.sentBytes - second.sentBytes).toBeGreaterThan(11 * MIB);
    node.allow();
    const expected = "2 b'new' ['1', '2', '3']\n['changed', 'first', 'go', 'log', 'mapped', 'same'] 1\n";
    expect(await node.next('task-ended')).toMatchObject({ exitCode: 0, tail: expect.stringContaining(expected) });
    expect(await cluster.finish(spec, second)).toMatchObject({ exitCode: 0, tail: expected });
  });

  it('wakes from its sleep on a node that booted a day later', async () => {
    const spec = python(
      'wait("first"); before = time.monotonic(); wait("go"); print(before > 10**8, 0 < time.monotonic() - before < 500)',
    );
    const first = await cluster.runUntil(spec, 'first');
    await first.stop();
    const path = join(first.home, 'image/facts.json');
    const clocks = { monotonic: 10 ** 8, boottime: 10 ** 8 };
    writeFileSync(path, JSON.stringify({ ...JSON.parse(readFileSync(path, 'utf8')), clocks }));
    const second = await cluster.node();
    await second.run(spec, await first.saved());
    second.allow('first');
    await second.prints('awaits go');
    expect((await cluster.finish(spec, await second.suspend())).tail).toBe('True True\n');
  });

  it('keeps what it wrote beside itself before and after a move, without the files of the workdir and the setup', async () => {
    const body = zip(['given', 'edited'].map((path) => ({ path, bytes: Buffer.from('a') })));
    const sha256 = createHash('sha256').update(body).digest('hex');
    await cluster.bucket.transfer.put(workdirKey(sha256), body, { signal: AbortSignal.timeout(60_000) });
    const setup = 'echo b > built; head -c 5000000 /dev/zero > large; ln -s built link';
    const code = 'open("early", "w").close(); open("edited", "w").write("b"); wait("go"); open("late", "w").close()';
    const whole = { output: storedFolder('.'), requires: ['wholeWorkdir'] };
    const spec = python(code, { workdir: { sha256, bytes: body.length, setup }, ...whole });
    const { node } = await cluster.finish(spec, await (await cluster.runUntil(spec)).suspend());
    await node.saveOutput();
    const keys = cluster.bucket.keys('outputs/');
    expect(keys.toSorted()).toEqual(['early', 'edited', 'go', 'late'].map((name) => `outputs/${name}`));
    await cluster.bucket.transfer.remove(keys, AbortSignal.timeout(60_000));
  });

  it('keeps its input, and the file for its stdout, through a move', async () => {
    const start = readFileSync(join(import.meta.dirname, '../../../packages/node-scripts/run/start.sh'));
    const files = { [START]: start, [`${OWN_FOLDER}/project.sh`]: '', [STDIN]: '1\n2\n' };
    const body = zip(Object.entries(files).map(([path, text]) => ({ path, bytes: Buffer.from(text) })));
    const sha256 = createHash('sha256').update(body).digest('hex');
    await cluster.bucket.transfer.put(workdirKey(sha256), body, { signal: AbortSignal.timeout(60_000) });
    const whole = { output: storedFolder('.'), requires: ['wholeWorkdir'] };
    const plain = shell('read a; echo $a; await go >&2; cat', { workdir: { sha256, bytes: body.length }, ...whole });
    const work = { kind: 'process', command: ['sh', START, ...commandOf(plain)] } as const;
    const spec = withMetadata({ ...plain, work }, { runStreams: { stdout: 'file', stdin: '' } });
    const { node, tail } = await cluster.finish(spec, await (await cluster.runUntil(spec)).suspend());
    await node.saveOutput();
    const stored = await cluster.bucket.text(stdoutKey(spec, 2, true));
    expect([tail, stored, cluster.bucket.keys('outputs/')]).toEqual(['2\n', '1\n2\n', ['outputs/go']]);
  });

  it('runs its setup once, takes the virtual environment along, and names the output that it did not write', async () => {
    const body = zip([{ path: 'out/given', bytes: Buffer.from('a') }]);
    const sha256 = createHash('sha256').update(body).digest('hex');
    await cluster.bucket.transfer.put(workdirKey(sha256), body, { signal: AbortSignal.timeout(60_000) });
    const setup = `echo setup; echo 'VALUE = 5' > "$(python -c 'import site; print(site.getsitepackages()[0])')/late.py"`;
    const code = 'wait("go"); import late; open(os.environ["SYNKTI_OUTPUT_DIR"] + "/own", "w").write(str(late.VALUE))';
    const spec = python(code, { workdir: { sha256, bytes: body.length, setup }, output: 'out' });
    const first = await cluster.runUntil(spec);
    expect(first.log).toBe('setup\nawaits go\n');
    const { node, exitCode, tail } = await cluster.finish(spec, await first.suspend());
    expect({ exitCode, tail }).toEqual({ exitCode: 0, tail: '' });
    expect(await node.saveOutput()).toMatchObject({ unchanged: ['given'] });
    expect(cluster.bucket.keys('outputs/').toSorted()).toEqual(['outputs/given', 'outputs/own']);

    const failing = await cluster.node();
    await failing.run(shell('echo ran', { workdir: { sha256, bytes: body.length, setup: 'exit 3' } }));
    expect(await failing.next('task-ended')).toMatchObject({
      exitCode: 3,
      tail: 'synkti: The setup exited with code 3.\n',
    });
  });

  it("gets the credentials of its role from each node, with the first one's variables", async () => {
    async function accessOf(name: string) {
      const server = createServer((request, response) =>
        response.end(request.headers.authorization === name ? `keys-${name}` : ''),
      );
      await once(server.listen(0, '127.0.0.1'), 'listening');
      onTestFinished(() => void server.close());
      const environment = {
        AWS_CONTAINER_CREDENTIALS_FULL_URI: `http://127.0.0.1:${(server.address() as AddressInfo).port}/credentials`,
        AWS_CONTAINER_AUTHORIZATION_TOKEN: name,
        AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: '/v2/credentials/secret',
      };
      return { access: { environment, hosts: [], capDrop: [] } };
    }
    const spec = python(`
from urllib.request import Request, urlopen
def ask(token):
    try: return urlopen(Request(os.environ["AWS_CONTAINER_CREDENTIALS_FULL_URI"], headers={"Authorization": token})).read()
    except OSError as error: return error.code
token = os.environ["AWS_CONTAINER_AUTHORIZATION_TOKEN"]
before = ask(token); wait("go"); print(before, ask(token), ask("b"), "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI" in os.environ)`);
    const first = await cluster.runUntil(spec, 'go', await accessOf('a'));
    const { tail } = await cluster.finish(spec, await first.suspend(), await accessOf('b'));
    expect(tail).toBe("b'keys-a' b'keys-b' 403 False\n");
  });

  it("runs on a node whose folders are below /srv, and cannot reach that node's /srv", async () => {
    const folder = mkdtempSync('/srv/synkti-test-');
    chmodSync(folder, 0o755);
    vi.stubEnv('TMPDIR', folder);
    onTestFinished(() => {
      vi.unstubAllEnvs();
      rmSync(folder, { recursive: true });
    });
    await cluster.bucket.transfer.put('set/file', Buffer.from('a'), { signal: AbortSignal.timeout(60_000) });
    const script = `echo $(ls /srv) $(ls -l /proc/1/fd/ | grep -c ' /srv$') $(cat ../data/0/file) $(grep -c ' /srv/task/data/0 ro,' /proc/self/mountinfo)`;
    const node = await cluster.node();
    await node.run(shell(script, { data: [`s3://${BUCKET}/set`] }));
    expect((await node.next('task-ended')).tail).toBe('criu task 0 a 1\n');
  });

  it('gets SIGTERM in a stop without an image', async () => {
    const spec = python('import signal; signal.signal(15, lambda *_: (print("cleaned up"), os._exit(0))); wait("go")');
    const node = await cluster.runUntil(spec);
    expect((await node.stop({ suspends: false })).tail).toContain('cleaned up');
    expect(await node.save()).toMatchObject({ ok: false, isBlocked: true, error: 'the program has ended' });
  });

  it('is killed if its image is not ready in time', async () => {
    const node = await cluster.runUntil(shell('await go'));
    expect(await node.stop({ timeoutMs: 1 })).toMatchObject({ exitCode: null });
    expect(await node.save()).toMatchObject({ ok: false, isBlocked: true });
  });

  it('reports the exit of a program that ends at once or does not exist', async () => {
    const node = await cluster.node();
    await node.run(shell('exit 3'));
    expect(await node.next('task-ended')).toMatchObject({ exitCode: 3 });
    await node.run(shell('', { work: { kind: 'process', command: ['nothing-here'] } }));
    expect(await node.next('task-ended')).toMatchObject({
      exitCode: 127,
      tail: expect.stringContaining('nothing-here'),
    });
  });

  it('reports the size of its next image', async () => {
    const node = await cluster.runUntil(
      python('a = os.urandom(50 << 20); open("large", "wb").write(a[: 20 << 20]); wait("go")'),
    );
    const { bytes, changedBytes } = await node.next('task-size', (size) => size.bytes > 70 * MIB);
    expect([changedBytes, bytes < 120 * MIB]).toEqual([bytes, true]);
  });

  it('ends with its agent', async () => {
    const spec = shell('setsid sleep 1000 & await go');
    const node = await cluster.runUntil(spec);
    expect(processesOfUser(suspendUserOf(spec.id)).length).toBeGreaterThan(2);
    node.crash();
    await eventually(
      () => processesOfUser(suspendUserOf(spec.id)).length,
      (count) => count === 0,
    );
  });
});

it('names the reason why CRIU does not work on a node', NEEDS_CRIU, async () => {
  const node = await cluster.node({ criuFolder: '/nothing' });
  expect((await node.next('ready')).found.error).toMatch(/^a test with the CRIU of the bundle failed: .*\/nothing/);
  await expect(node.run(shell('true'))).rejects.toThrow('this node cannot suspend tasks');
  expect(await node.next('task-ended')).toMatchObject({ isNodeProblem: true });
});
