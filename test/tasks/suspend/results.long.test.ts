/** Programs that a dump or a move would give a wrong result without any error. */
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BUCKET } from '@synkti/agent/test/tasks/world';
import { describe, expect, it } from 'vitest';
import { NEEDS_CRIU, python, shell, useCluster } from './cluster.ts';

const cluster = useCluster();
/** An image then waits only for half of this time for an obstacle to go away. */
const IMPATIENT = { checkpoint: { folder: 'image', intervalMs: 500, notify: { by: 'none' } } } as const;
const refusal = (cause: string) => ({ ok: false, isBlocked: true, error: expect.stringContaining(cause) });

describe('Python that writes into a full pipe', NEEDS_CRIU, () => {
  /** The reader takes one byte, so the writer is within its write when the test goes on. */
  const pipeline = (options: string) =>
    shell(
      `python3 ${options} -c 'print("x" * 1_000_000)' | { dd bs=1 count=1 2>/dev/null >first; await go; wc -c; }`,
      IMPATIENT,
    );

  it('has a buffer by default, and loses nothing in an image or a move', async () => {
    const spec = pipeline('');
    const node = await cluster.runUntil(spec);
    await node.saved();
    expect(await cluster.finish(spec, await node.suspend())).toMatchObject({ restart: undefined, tail: '1000000\n' });
  });

  it('gets no image without a buffer, and loses nothing', async () => {
    const node = await cluster.runUntil(pipeline('-u'));
    expect(await node.save()).toMatchObject(refusal('unbuffered Python is writing into a pipe'));
    node.allow();
    expect(await node.next('task-ended')).toMatchObject({
      exitCode: 0,
      tail: 'awaits go\n1000000\n',
    });
  });

  it('moves without a buffer while it computes, unnoticed by a shell with job control', async () => {
    const code = 'import os\nprint("awaits go")\nwhile not os.path.exists("go"): sum(range(9999))\nprint("done")';
    const spec = shell(`bash -mc 'python3 -u -c "$0" | cat; echo status $?' '${code}' 2>/dev/null`);
    const node = await cluster.runUntil(spec);
    await node.saved();
    const finished = await cluster.finish(spec, await node.suspend());
    expect(finished).toMatchObject({ restart: undefined, tail: 'done\nstatus 0\n' });
  });
});

describe('a task with suspend gets no image, and goes on,', NEEDS_CRIU, () => {
  it.each([
    [
      'find is walking through directories',
      shell(
        'mkdir -p a/b/c/d/e/f; (cd a/b/c/d/e/f; touch $(seq -f %0200g 900)); find a | { read -r _; await go; cat >list; }',
        IMPATIENT,
      ),
    ],
    [
      'connected to each other over TCP',
      python(
        `import socket
server = socket.create_server(("127.0.0.1", 0)); client = socket.create_connection(server.getsockname()); other = server.accept()
wait("go"); client.send(b"x"); assert other[0].recv(1) == b"x"`,
        IMPATIENT,
      ),
    ],
    [
      'watches files with inotify',
      python(
        'import ctypes; c = ctypes.CDLL(None); c.inotify_add_watch(c.inotify_init(), b".", 2); wait("go")',
        IMPATIENT,
      ),
    ],
    ['in a terminal of its own', python('os.openpty(); wait("go")', IMPATIENT)],
  ])('for the reason "%s"', async (cause, spec) => {
    const node = await cluster.runUntil(spec);
    expect(await node.save()).toMatchObject(refusal(cause));
    node.allow();
    expect(await node.next('task-ended')).toMatchObject({ exitCode: 0 });
  });
});

describe('a task with suspend', NEEDS_CRIU, () => {
  it('continues with a log that it has opened again through /dev/stderr', async () => {
    const spec = shell('{ await go >&2; echo one >&2; } 2>/dev/stderr; echo two');
    const finished = await cluster.finish(spec, await (await cluster.runUntil(spec)).suspend());
    expect(finished).toMatchObject({ restart: undefined, tail: 'one\ntwo\n' });
    expect(finished.notes).toContain('The program continues from its image.');
  });

  it('reports that it has ended by itself while its stop waited for an image', async () => {
    const node = await cluster.runUntil(shell('(sleep 1000 &); await go'));
    const ended = node.stop();
    node.allow();
    expect(await ended).toMatchObject({ exitCode: 0, endedByItself: true });
  });

  it('does not report that after a signal', async () => {
    const node = await cluster.runUntil(shell('trap "exit 0" TERM; await go'));
    expect(await node.stop({ suspends: false })).not.toHaveProperty('endedByItself');
  });

  it('starts over only if another file of HDF5 has the inode of an open one', async () => {
    const script = `printf '\\211HDF\\r\\n\\032\\n' > open.h5; exec 5<open.h5; await go`;
    const key = 'set/other.h5';
    const signal = AbortSignal.timeout(60_000);
    await cluster.bucket.transfer.put(key, Buffer.from('\x89HDF\r\n\x1a\n', 'latin1'), { signal });
    const spec = shell(script, { data: [`s3://${BUCKET}/set`] });
    const first = await cluster.runUntil(spec);
    expect((await cluster.finish(spec, await first.saved())).restart).toBeUndefined();

    // No test can choose an inode, so the image claims that of a file which the next node has in its cache.
    const next = await cluster.node();
    await next.run(shell('stat -c %d:%i "$SYNKTI_DATA_DIR/0/other.h5"', { data: spec.data }));
    const id = (await next.next('task-ended')).tail.trim();
    await first.stop();
    const path = join(first.home, 'image/facts.json');
    const facts = JSON.parse(readFileSync(path, 'utf8'));
    const { dev, ino } = statSync(join(first.home, 'work/open.h5'));
    expect(facts.hdf5Files).toEqual([{ path: '/srv/task/work/open.h5', id: `${dev}:${ino}` }]);
    writeFileSync(path, JSON.stringify({ ...facts, hdf5Files: [{ ...facts.hdf5Files[0], id }] }));
    const { restart } = await next.run(spec, await first.saved());
    expect(restart.reason).toContain(
      'HDF5 would take /srv/task/data/0/other.h5 for the open file /srv/task/work/open.h5',
    );
  });
});
