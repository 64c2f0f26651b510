/** Copies of a running task's files, and the files of a canceled one. */
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { abilitiesKey } from '@synkti/core/tasks/queue/nodes/abilities';
import { MIB } from '@synkti/core/units';
import { cancelNamed } from '@synkti/jobs';
import type { LiveCopyState } from '@synkti/jobs/inspect';
import { getFiles } from '@synkti/jobs/test/internals';
import { PYTHON } from '@synkti/testing/programs';
import { describe, it } from 'vitest';
import { eventually } from '../../wait.ts';
import { contents } from '../world.ts';
import { runTask, WAIT } from './lab.ts';

const IDLE = { command: ['sh', '-c', WAIT], output: 'out' };
const read = (path: string): string | null => (existsSync(path) ? readFileSync(path, 'latin1') : null);

describe.concurrent('a live copy', () => {
  it('gets only what has changed', async (context) => {
    const { expect } = context;
    const { exec, get, folder, cluster } = await runTask(context, IDLE);
    const inodes: number[] = [];
    for (const [change, bytes] of [
      [`head -c ${3 * MIB + 5} /dev/urandom > f; chmod +x f`, 3 * MIB + 5],
      ['touch f', 0],
      ['echo more >> f', 5],
      [`echo changed | dd of=f bs=1 seek=${MIB} conv=notrunc; echo x >> f`, MIB + 2],
      [`dd if=/dev/null of=f bs=1 seek=${2 * MIB}`, 0],
      [': > f', 0],
    ] as const) {
      await exec(`cd out; ${change}; cp f "$DIARY"`);
      expect((await get('./out/')).transferredBytes, change).toBe(bytes);
      expect(read(`${folder}/out/f`) === read(cluster.diaryPath), change).toBe(true);
      expect(statSync(`${folder}/out/f`).mode & 0o100).toBe(0o100);
      inodes.push(statSync(`${folder}/out/f`).ino);
    }
    expect(inodes.slice(1, 4).map((inode) => inode === inodes[0])).toEqual([true, true, false]);
    expect(readdirSync(folder)).toEqual(['.synkti-live', 'out']);
  });

  it('deletes nothing, and replaces only what it wrote', async (context) => {
    const { expect } = context;
    const { exec, get, folder, cluster } = await runTask(context, IDLE);
    await exec('cd out; mkdir link; for name in edited equal folder gone link/a mine own; do echo 1 > $name; done');
    const [out, elsewhere] = [join(folder, 'out'), join(cluster.root, 'elsewhere')];
    for (const path of [`${out}/folder`, elsewhere]) mkdirSync(path, { recursive: true });
    symlinkSync(elsewhere, `${out}/link`);
    writeFileSync(`${out}/mine`, 'm\n');
    writeFileSync(`${out}/equal`, '1\n');
    expect([...(await get('$SYNKTI_OUTPUT_DIR')).conflicts]).toEqual(['out/folder', 'out/link/a', 'out/mine']);
    appendFileSync(`${out}/edited`, 'e');
    await exec('cd out; rm gone; for name in edited equal own; do echo 2 > $name; done');
    await get('.');
    expect(contents(out)).toEqual({ edited: '1\ne', equal: '1\n', gone: '1\n', mine: 'm\n', own: '2\n' });
    expect([...(await get('out', { force: true })).conflicts]).toEqual(['out/folder', 'out/link/a']);
    expect(contents(out)).toEqual({ edited: '2\n', equal: '2\n', gone: '1\n', mine: '1\n', own: '2\n' });
  });

  it('follows links only within the folders of the task', async (context) => {
    const { expect } = context;
    const { exec, get, folder, notes } = await runTask(context, IDLE);
    await exec(`echo private > "$DIARY"; mkdir d; echo 1 > d/a; ln -s "$PWD/d/a" out/absolute; cd out; mkfifo pipe
      ln -s ../d/a near; ln -s ../d latest; ln -s "$DIARY" far; ln -s ../.. up; ln -s loop loop; echo 2 > 'é\\b'`);
    expect((await get('out')).found).toEqual({ files: 3, bytes: 6 });
    expect(notes.map((note) => note.replace(' is left out, because it', ''))).toEqual([
      "out/far leads out of the task's folders.",
      'out/latest is a link to a folder.',
      'out/loop leads through too many links.',
      'out/pipe is not a regular file.',
      "out/up leads out of the task's folders.",
      'out/é%5Cb has escapes in place of characters that not every system allows.',
    ]);
    await get('out/latest');
    for (const path of ['out/far', 'out/up/task.log', '../task.log', '/'])
      await expect(get(path)).rejects.toThrow('leads out');
    await expect(get('typo')).rejects.toThrow('does not exist.\nThe working directory has d, out.');
    expect(contents(`${folder}/out`)).toEqual({ absolute: '1\n', 'latest/a': '1\n', near: '1\n', 'é%5Cb': '2\n' });
  });

  it.skipIf(PYTHON === null || process.platform !== 'linux')(
    'sees writes through a mapping',
    { tags: ['python'] },
    async (context) => {
      const code = `import mmap, os, time
file = open("out/m", "w+b", 0); file.write(b"0"); memory = mmap.mmap(file.fileno(), 1)
for step in "12":
    memory[0] = ord(step)
    while not os.path.exists(step): time.sleep(0.1)
memory[0] = ord("3")`;
      const { exec, get, folder } = await runTask(context, { ...IDLE, command: [PYTHON, '-c', code] });
      const following = get('out', { follows: true });
      for (const step of ['1', '2']) {
        await context.expect.poll(() => read(`${folder}/out/m`)).toBe(step);
        await exec(`touch ${step}`);
      }
      await following;
      context.expect(read(`${folder}/out/m`)).toBe('3');
    },
  );

  it('follows the task to its next node and to its end', async (context) => {
    const { expect } = context;
    const command = ['sh', '-c', `echo $SYNKTI_FENCING_TOKEN >> ck/log; ${WAIT}; echo end >> ck/log`];
    const { exec, get, folder, node, startNode, reaches } = await runTask(context, {
      command,
      checkpoint: { folder: 'ck', notify: 'none' },
    });
    let transferredBytes = 0;
    const onProgress = (copied: LiveCopyState): void => {
      transferredBytes = copied.transferredBytes;
    };
    const following = get('ck', { follows: true, onProgress });
    const shows = (text: string) => expect.poll(() => read(`${folder}/ck/log`)).toBe(text);
    await shows('1\n');
    node.interrupt();
    await reaches('free');
    await startNode();
    await shows('1\n2\n');
    expect(transferredBytes).toBe(4);
    rmSync(folder, { recursive: true });
    await exec('echo 3 >> ck/log');
    await shows('1\n2\n3\n');
    await exec('touch go');
    expect(await following).toMatchObject({ isCurrent: true, task: { state: 'done' } });
    await shows('1\n2\n3\nend\n');
  });
});

describe.concurrent('a cancellation that keeps the files', () => {
  it.for([
    ['echo last > out/a; echo 1 > other', { 'out/a': 'last\n' }],
    [':', {}],
  ] as const)('has what the program left after: %s', async ([atStop, files], context) => {
    const script = `trap '${atStop}; exit' TERM; echo ready > $DIARY; ${WAIT}`;
    const { queue, folder, cluster } = await runTask(context, {
      ...IDLE,
      command: ['sh', '-c', script],
      checkpoint: 'ck',
    });
    await eventually(() => cluster.diary().length, Boolean);
    await cancelNamed(queue(), ['job']);
    const waiting = { leaseMs: 60_000, onWait() {} };
    await getFiles({ ...queue(), name: 'job', what: 'kept files', folder, force: false, onProgress() {}, waiting });
    context.expect(contents(folder)).toEqual(files);
  });

  it('refuses a command on a node without inspection', async (context) => {
    const { expect } = context;
    const { queue, cluster, exec } = await runTask(context, { command: IDLE.command });
    const { store } = queue();
    await store.remove([abilitiesKey('i-0')]);
    await expect(exec('true')).rejects.toThrow('i-0, which is older');
    expect((await cluster.lease())?.state).toBe('held');
  });
});
