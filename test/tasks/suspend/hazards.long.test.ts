/** What could make a moved task give a wrong result, or reach more than its own files. docs/suspend.md lists the limits. */
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { suspendUserOf } from '@synkti/agent/tasks/program/task-users';
import { BUCKET, newRoot } from '@synkti/agent/test/tasks/world';
import { MKFS_XFS } from '@synkti/testing/programs';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { NEEDS_CRIU, python, shell, useCluster } from './cluster.ts';
import type { TestNode } from './node.ts';

const cluster = useCluster();
const signal = (): AbortSignal => AbortSignal.timeout(60_000);
const startsOver = (cause: string) => ({
  from: null,
  reason: expect.stringMatching(new RegExp(`^The task starts over, because its image cannot be continued: .*${cause}`)),
});

/** Returns a folder that tasks can see, because they have their own /tmp. */
function folderOfMachine(): string {
  const folder = mkdtempSync('/var/lib/synkti-test-');
  chmodSync(folder, 0o755);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

function editImage(node: TestNode, files: RegExp, edit: (content: string) => string): void {
  const folder = join(node.home, 'image/state/memory');
  // The image of a child that has just exited has no credentials to edit.
  const edited = readdirSync(folder).filter((name) => {
    if (!files.test(name)) return false;
    const before = readFileSync(join(folder, name), 'latin1');
    writeFileSync(join(folder, name), edit(before), 'latin1');
    return edit(before) !== before;
  });
  expect(edited).not.toEqual([]);
}

describe('a task with suspend starts over, and says why,', NEEDS_CRIU, () => {
  it('if an open file of the machine differs, even with the same size and time', async () => {
    const path = join(folderOfMachine(), 'table');
    writeFileSync(path, 'a\nb\n');
    const spec = shell(`exec <${path}; read -r one; echo $one > partial; await go; read -r two; echo $one $two $(ls)`);
    const image = await (await cluster.runUntil(spec)).suspend();
    expect(await cluster.finish(spec, image)).toMatchObject({ restart: undefined, tail: 'a b go partial\n' });
    const { mtime } = statSync(path);
    writeFileSync(path, 'c\nd\n');
    utimesSync(path, mtime, mtime);
    const { restart, tail, notes } = await cluster.finish(spec, image);
    expect(restart).toEqual(startsOver(`${path}, which differs`));
    expect(notes).toContain(`synkti: ${restart.reason}\n`);
    expect(tail).toContain('c d go partial\n');
  });

  it('if its data has changed', async () => {
    const put = (text: string) => cluster.bucket.transfer.put('set/file', Buffer.from(text), { signal: signal() });
    await put('a\nb\n');
    const script = 'exec <"$SYNKTI_DATA_DIR/0/file"; read -r one; await go; read -r two; echo $one $two';
    const spec = shell(script, { data: [`s3://${BUCKET}/set`] });
    const image = await (await cluster.runUntil(spec)).suspend();
    expect(await cluster.finish(spec, image)).toMatchObject({ restart: undefined, tail: 'a b\n' });
    await put('c\nd\n');
    expect(await cluster.finish(spec, image)).toMatchObject({
      restart: startsOver('set has changed'),
      tail: expect.stringContaining('c d'),
    });
  });

  it('on another CPU', async () => {
    const spec = shell('await go');
    const image = await (await cluster.runUntil(spec, 'go', { emulatedType: 'm6i.large' })).suspend();
    expect((await cluster.finish(spec, image, { emulatedType: 'r6id.xlarge' })).restart).toBeUndefined();
    expect((await cluster.finish(spec, image, { emulatedType: 'm7i.large' })).restart).toEqual(
      startsOver('another CPU'),
    );
    expect((await cluster.finish(spec, { ...image, cpu: 'other' })).restart).toEqual(startsOver('matching CPU'));
  });

  it('if CRIU refuses its only image, and takes an older one if there is one', async () => {
    const spec = shell('await first; await go; echo done');
    const damaged = async (node: TestNode) => {
      await node.stop();
      editImage(node, /^pstree/, () => 'damaged');
      return node.saved();
    };
    const node = await cluster.node();
    const { restart } = await node.run(spec, await damaged(await cluster.runUntil(spec, 'first')));
    expect(restart).toEqual(startsOver('CRIU cannot restore its processes'));
    node.allow('first');
    await node.prints('awaits go');
    const older = await node.saved();
    const finished = await cluster.finish(spec, await damaged(node));
    expect(finished.restart).toMatchObject({
      from: { doneMs: older.doneMs },
      reason: expect.stringContaining('an older image'),
    });
    expect(finished.notes).toContain(`synkti: ${finished.restart.reason}\n`);
    expect(finished.tail).toBe('done\n');
  });
});

async function serve(onConnection: (socket: Socket) => void): Promise<number> {
  const server = createServer((socket) => onConnection(socket.on('error', () => {})));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

async function expectRefusal(node: TestNode, cause: string): Promise<void> {
  expect(await node.save()).toMatchObject({ ok: false, isBlocked: true, error: expect.stringContaining(cause) });
  node.allow();
  expect(await node.next('task-ended')).toMatchObject({ exitCode: 0 });
}

describe('a task with suspend gets no image, and goes on,', NEEDS_CRIU, () => {
  it('while a process has lost its parent', async () => {
    await expectRefusal(await cluster.runUntil(shell('(sleep 1000 &); await go')), 'has outlived its parent');
  });

  it('while it reads from a connection, even from a slow one', async () => {
    const port = await serve((socket) => {
      const timer = setInterval(() => socket.write('x'), 300);
      socket.on('close', () => clearInterval(timer));
    });
    const code = `import socket, threading
source = socket.create_connection(("127.0.0.1", ${port}))
threading.Thread(target=source.makefile().read, daemon=True).start(); wait("go"); os._exit(0)`;
    await expectRefusal(await cluster.runUntil(python(code)), 'transferring data over TCP');
  });

  it.each(['delete', 'wal'])('while it can write to an SQLite database with the journal mode %s', async (mode) => {
    const code = `import sqlite3; db = sqlite3.connect("db"); db.execute("pragma journal_mode=${mode}")
db.execute("create table t(x)"); wait("go")`;
    await expectRefusal(
      await cluster.runUntil(python(code)),
      'SQLite could lose writes to /srv/task/work/db after a move',
    );
  });

  it('while it has a semaphore of System V', async () => {
    await expectRefusal(await cluster.runUntil(shell('ipcmk --semaphore 1; await go')), 'System V');
  });

  it('if CRIU cannot dump it, as with a corked UDP socket', async () => {
    await expectRefusal(
      await cluster.runUntil(
        python(
          'import socket; corked = socket.socket(type=socket.SOCK_DGRAM); corked.setsockopt(17, 1, 1); wait("go")',
        ),
      ),
      'a socket in a state, that cannot move',
    );
  });
});

describe('a moved task', NEEDS_CRIU, () => {
  it('waits for a process without a parent that ends soon', async () => {
    const spec = shell('(sleep 2 &); await go');
    expect(await cluster.finish(spec, await (await cluster.runUntil(spec)).suspend())).toMatchObject({ exitCode: 0 });
  });

  it('has lost its idle connections, and can open new ones', async () => {
    const port = await serve(() => {});
    const spec = python(`import socket
idle = socket.create_connection(("127.0.0.1", ${port})); wait("go")
try: idle.send(b"x")
except OSError: print("closed")
socket.create_connection(("127.0.0.1", ${port}))`);
    const { exitCode, tail, notes } = await cluster.finish(spec, await (await cluster.runUntil(spec)).suspend());
    expect([exitCode, tail]).toEqual([0, 'closed\n']);
    expect(notes).toContain('The move to this node has closed 1 idle TCP connection.');
    expect(notes).toContain('The log of execution 1 has its earlier output.');
  });

  it('can go on with an SQLite database that it only reads', async () => {
    const spec = python(`import sqlite3
old = sqlite3.connect("old"); old.execute("create table t(x)"); old.close()
old = sqlite3.connect("file:old?mode=ro", uri=True); old.execute("select * from t")
wait("go"); old.execute("select * from t")`);
    expect(await cluster.finish(spec, await (await cluster.runUntil(spec)).suspend())).toMatchObject({ exitCode: 0 });
  });
});

describe.each([
  ['this file system', false],
  ['XFS, which real nodes have', true],
])('a task that lists a folder on %s', (_, isXfs) => {
  const options = { tags: isXfs ? ['criu', 'xfs'] : ['criu'], skip: NEEDS_CRIU.skip || (isXfs && MKFS_XFS === null) };
  /** The C library reads about a thousand entries at once. */
  const lister = (names: string) =>
    python(`os.mkdir("d"); names = ${names}
for name in names: open("d/" + name, "w").close()
entries = os.scandir("d"); seen = [next(entries).name]; wait("go")
assert sorted(seen + [entry.name for entry in entries]) == sorted(names)`);
  const useFileSystem = (): void => {
    if (!isXfs) return;
    const folder = newRoot();
    const [disk, root] = [join(folder, 'disk'), join(folder, 'root')];
    chmodSync(folder, 0o755);
    const script = 'truncate -s 400M "$1"; "$3" -q "$1"; mkdir "$2"; mount -o loop "$1" "$2"';
    execFileSync('sh', ['-ec', script, 'sh', disk, root, MKFS_XFS ?? '']);
    vi.stubEnv('TMPDIR', root);
    onTestFinished(() => {
      vi.unstubAllEnvs();
      execFileSync('umount', ['--lazy', root]);
      rmSync(folder, { recursive: true });
    });
  };

  it('gets no image in the middle of the listing', options, async () => {
    useFileSystem();
    await expectRefusal(await cluster.runUntil(lister('[str(n) for n in range(3000)]')), 'listing /srv/task/work/d,');
  });

  it('continues if it has read all entries', options, async () => {
    useFileSystem();
    const spec = lister('[str(n) for n in range(700)]');
    const image = await (await cluster.runUntil(spec)).suspend();
    expect(await cluster.finish(spec, image)).toMatchObject({ exitCode: 0, restart: undefined });
  });

  it('never gets an entry twice if the restored folder needs another block', options, async () => {
    useFileSystem();
    // In this order, the names fill five blocks of XFS. Sorted, the long ones leave a gap in each block.
    const spec = lister(`[name for block in range(5) for name in
  [f"z{block}{n:02}".ljust(244, "x") for n in range(15)] + [f"b{block}{n}".ljust(12, "x") for n in range(6 if block == 0 else 8)]]`);
    const image = await (await cluster.runUntil(spec)).suspend();
    const restart = isXfs ? startsOver('the listing of /srv/task/work/d cannot continue') : undefined;
    expect(await cluster.finish(spec, image)).toMatchObject({ exitCode: 0, restart });
  });
});

describe('the privileges of a task with suspend', NEEDS_CRIU, () => {
  const SCRIPT = `await go; grep -h -E '^(Uid|CapPrm|CapAmb|NoNewPrivs)' /proc/$$/status /proc/1/status | sort -u`;
  const ofUser = (user: number): string =>
    `CapAmb:\t0000000000000000\nCapPrm:\t0000000000000000\nNoNewPrivs:\t1\nUid:${`\t${user}`.repeat(4)}\n`;
  const varint = (value: number): string =>
    [0, 1, 2, 3, 4]
      .map((at) => String.fromCharCode((Math.floor(value / 128 ** at) % 128) + (at < 4 ? 128 : 0)))
      .join('');

  it('stay the same through a move', async () => {
    const spec = shell(SCRIPT);
    const { tail } = await cluster.finish(spec, await (await cluster.runUntil(spec)).suspend());
    expect(tail).toBe(ofUser(suspendUserOf(spec.id)));
  });

  it.each([
    ['the user root', (core: string, user: number) => core.replaceAll(varint(user), varint(0))],
    // These are the fields 10 and 11 of CRIU's credentials: the permitted and the effective capabilities.
    ['capabilities', (core: string) => core.replaceAll('\x50\0\x50\0\x58\0\x58\0', '\x50\x7f\x50\0\x58\x7f\x58\0')],
  ])('do not grow through an image that claims %s', async (_, edit) => {
    const spec = shell(SCRIPT);
    const user = suspendUserOf(spec.id);
    const node = await cluster.runUntil(spec);
    await node.stop();
    editImage(node, /^core-/, (core) => edit(core, user));
    const { tail } = await cluster.finish(spec, await node.saved());
    expect(tail.slice(tail.indexOf('CapAmb'))).toBe(ofUser(user));
  });

  it("do not reach the agent's files or those of another task, also through links in an image", async () => {
    const node = await cluster.node({});
    const folder = folderOfMachine();
    writeFileSync(join(folder, 'secret'), 'top secret', { mode: 0o600 });
    const spec = shell(`ln -s ${folder}/secret link; ln -s ${folder} /srv/task/image/state/large
      for path in ${folder}/secret /srv/task/image/facts.json /srv/task/node/x; do (: >> $path) 2>/dev/null && echo wrote; done
      await go; cat link; ls /proc | grep -c '^[0-9]'`);
    await node.run(spec);
    await node.prints('awaits go');
    const image = await node.suspend();
    expect(node.log).toBe('awaits go\n');
    for (const name of ['work', 'tmp', 'image/state']) expect(statSync(join(node.home, name)).mode & 0o077).toBe(0);
    const finished = await cluster.finish(spec, image);
    expect(finished.tail).toMatch(/^cat: link: Permission denied\n[1-9]\n$/);
    expect(readdirSync(folder)).toEqual(['secret']);
    expect(statSync(join(finished.node.home, 'image/state')).mode & 0o077).toBe(0);
  });
});
