import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { partBytes, type Transfer } from '@synkti/aws/transfer';
import { MAX_ENTRY_DELAY_MS } from '@synkti/core/tasks/marked-state';
import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { Damaged } from '../../../tasks/bucket/download.ts';
import {
  BUCKET,
  type Bucket,
  contents,
  openBucket,
  openFixture,
  restored,
  saved,
  storeAsWholeFiles,
  type TaskFixture,
} from '../world.ts';

let bucket: Bucket;
const places: TaskFixture[] = [];
const roots: string[] = [];
beforeAll(async () => {
  bucket = await openBucket();
});
afterEach(async () => {
  await Promise.all(places.splice(0).map((place) => place.close()));
  for (const root of roots.splice(0)) rmSync(root, { recursive: true, force: true });
});
afterAll(() => bucket.close());

function place(options: Partial<Parameters<typeof openFixture>[0]> = {}): TaskFixture {
  const made = openFixture({ bucket, ...options });
  places.push(made);
  return made;
}
async function back(ref: Parameters<typeof restored>[1]) {
  const got = await restored(bucket, ref);
  roots.push(got.root);
  return got;
}
let fences = 0;
const fencingToken = (): number => ++fences;

describe('checkpoint', () => {
  it('restores folders, modes, empty files, and large files', async () => {
    const at = place({ fencingToken: fencingToken() });
    at.write('a/b/deep.txt', 'deep');
    at.write('empty', '');
    at.write('model.bin', Buffer.alloc(17 * 1_048_576, 'weights'));
    chmodSync(join(at.folder, 'a/b/deep.txt'), 0o640);
    mkdirSync(join(at.folder, 'a/empty/deeper'), { recursive: true });
    at.marker(0.25);
    const ref = await saved(at, 1);
    expect(ref).toMatchObject({ seq: 1, bytes: 17 * 1_048_576 + 4, progress: 0.25 });
    const got = await back(ref);
    expect(contents(got.folder)).toEqual(contents(at.folder));
    expect(statSync(join(got.folder, 'a/empty/deeper')).isDirectory()).toBe(true);
    expect(got.manifest.emptyFolders).toEqual(['a/empty/deeper']);
    expect(statSync(join(got.folder, 'a/b/deep.txt')).mode & 0o777).toBe(0o640);
  });

  it('uploads only changed contents, and each content once', async () => {
    const first = fencingToken();
    const at = place({ fencingToken: first });
    at.write('same', 'same');
    at.write('copy-1', 'copy');
    at.write('copy-2', 'copy');
    expect((await saved(at, 1)).cost?.sentBytes).toBe('samecopy'.length);
    at.replace('changed', 'new');
    at.replace('same', 'same');
    at.marker();
    const before = bucket.requests('PutObject');
    const ref = await saved(at, 2);
    // These are the new content, the details, and the manifest.
    expect(bucket.requests('PutObject') - before).toBe(3);
    // The next holder reuses the contents of the previous one, and uploads only its own.
    const got = await back(ref);
    const second = fencingToken();
    const next = place({ fencingToken: second, restored: { files: got.files, root: got.root } });
    next.replace('copy-3', 'copy');
    next.replace('mine', 'mine');
    const later = await saved(next, 1);
    expect(later.cost?.sentBytes).toBe('mine'.length);
    expect(contents((await back(later)).folder)).toEqual(contents(next.folder));
  });

  it('has the state of the latest marker while the task writes the next state', async () => {
    const at = place({ fencingToken: fencingToken() });
    at.replace('step', '1');
    at.replace('digest', 'one');
    at.marker(0.1);
    await at.checkpoints.onMarkerReplaced();
    at.replace('step', '2');
    const ref = await saved(at, 1);
    expect(ref.progress).toBe(0.1);
    expect(contents((await back(ref)).folder)).toEqual({ digest: 'one', step: '1' });
    // The new state is not consistent, so the agent does not save it.
    expect(contents((await back(await saved(at, 2))).folder)).toEqual({ digest: 'one', step: '1' });
    at.marker(0.15);
    await sleep(MAX_ENTRY_DELAY_MS + 20);
    at.replace('step', '3');
    const torn = await at.checkpoints.save(3, performance.now() + 300);
    expect(torn).toMatchObject({ ok: false, error: expect.stringContaining('"step" was replaced after the') });
    at.replace('digest', 'two');
    at.marker(0.2);
    expect(contents((await back(await saved(at, 4))).folder)).toEqual({ digest: 'two', step: '3' });
  });

  it('is consistent when a task changes files in place', async () => {
    // Overwrites each file during its upload, for a limited number of times.
    let left = 3;
    let at: TaskFixture | null = null;
    const transfer: Transfer = {
      ...bucket.transfer,
      async put(key, body, options) {
        if (left > 0 && key.includes('/packs/')) {
          left -= 1;
          writeFileSync(join(at?.folder ?? '', 'a'), `a${left}`);
          writeFileSync(join(at?.folder ?? '', 'b'), `b${left}`);
        }
        await bucket.transfer.put(key, body, options);
      },
    };
    at = place({ fencingToken: fencingToken(), transfer });
    at.write('a', 'a9');
    at.write('b', 'b9');
    const ref = await saved(at, 1);
    const found = contents((await back(ref)).folder);
    expect(found.a?.slice(1)).toBe(found.b?.slice(1));
  });

  it('keeps the marked state if the task writes into small files during the upload', async () => {
    const names = Array.from({ length: 200 }, (_, index) => `part-${index}`);
    let hasWritten = false;
    const put: Transfer['put'] = (key, body, options) => {
      if (!hasWritten) for (const name of names) at.write(name, `new ${name}`);
      hasWritten = true;
      return bucket.transfer.put(key, body, options);
    };
    const at: TaskFixture = place({ fencingToken: fencingToken(), transfer: { ...bucket.transfer, put } });
    for (const name of names) at.write(name, `old ${name}`);
    at.marker();
    await sleep(100);
    const found = contents((await back(await saved(at, 1))).folder);
    expect(found).toEqual(Object.fromEntries(names.map((name) => [name, `old ${name}`])));
  });

  it('rejects links to files outside, and ignores special files', async () => {
    const at = place({ fencingToken: fencingToken() });
    at.write('real', 'x');
    symlinkSync('real', join(at.folder, 'latest'));
    execFileSync('mkfifo', [join(at.folder, 'pipe')]);
    const ref = await saved(at, 1);
    expect(contents((await back(ref)).folder)).toEqual({ latest: 'x', real: 'x' });
    expect(at.skipped).toEqual(['pipe']);
    symlinkSync('/etc/hostname', join(at.folder, 'out'));
    const refused = await at.checkpoints.save(2, performance.now() + 60_000);
    expect(refused).toMatchObject({ ok: false, error: 'the checkpoint folder has a link to a file outside: "out"' });
  });

  it('keeps links to folders and to missing files', async () => {
    const at = place({ fencingToken: fencingToken() });
    at.write('step_5/state.json', '5');
    at.write('runs/a/step_7/state.json', '7');
    const links = {
      LATEST: 'step_5',
      'runs/best': 'a/step_7',
      'runs/a/first': '../../step_5',
      absolute: join(at.folder, 'runs', 'a'),
      chain: 'LATEST',
      file: 'LATEST/state.json',
      missing: 'step_1/',
      self: '.',
    };
    for (const [link, to] of Object.entries(links)) symlinkSync(to, join(at.folder, link));
    const got = await back(await saved(at, 1));
    const restoredLinks = Object.keys(links).map((link) => [link, readlinkSync(join(got.folder, link))]);
    expect(Object.fromEntries(restoredLinks)).toEqual({ ...links, absolute: 'runs/a', missing: 'step_1' });
    expect(readFileSync(join(got.folder, 'LATEST', 'state.json'), 'utf8')).toBe('5');
    expect(readdirSync(got.folder).sort()).toEqual(
      ['LATEST', 'absolute', 'chain', 'file', 'missing', 'runs', 'self', 'step_5'].sort(),
    );
    // The next holder replaces the link.
    const next = place({ fencingToken: fencingToken(), restored: { files: got.files, root: got.root } });
    next.write('step_9/state.json', '9');
    rmSync(join(next.folder, 'LATEST'));
    symlinkSync('step_9', join(next.folder, 'LATEST'));
    expect(readlinkSync(join((await back(await saved(next, 1))).folder, 'LATEST'))).toBe('step_9');
  });

  it('rejects a folder that the task replaced by a link', async () => {
    const at = place({ fencingToken: fencingToken() });
    rmSync(at.folder, { recursive: true });
    symlinkSync('/etc', at.folder);
    const refused = await at.checkpoints.save(1, performance.now() + 60_000);
    expect(refused).toMatchObject({ ok: false, error: expect.stringContaining('its path contains a link') });
  });

  it('fails at its deadline, and succeeds later', async () => {
    let hang = true;
    let reached = false;
    const transfer: Transfer = {
      ...bucket.transfer,
      put: (key, body, options) => {
        if (!hang) return bucket.transfer.put(key, body, options);
        reached = true;
        return new Promise((_, reject) => {
          // Like the SDK, this also fails if the deadline has passed.
          if (options.signal.aborted) reject(new Error('aborted'));
          options.signal.addEventListener('abort', () => reject(new Error('aborted')));
        });
      },
    };
    const at = place({ fencingToken: fencingToken(), transfer });
    at.write('large', Buffer.alloc(18 * 1_048_576, 1));
    // A busy machine needs longer to reach the upload.
    for (let ms = 500; !reached; ms *= 2) {
      expect(await at.checkpoints.save(1, performance.now() + ms)).toMatchObject({
        ok: false,
        error: expect.stringMatching(/^not enough time($| for large \(18 MiB\)$)/),
        isLate: true,
      });
    }
    hang = false;
    await saved(at, 2);
  });

  it('deletes only contents that no checkpoint uses', async () => {
    const own = fencingToken();
    const at = place({ fencingToken: own });
    at.write('stays', 'stays');
    at.write('state', 'one');
    at.marker();
    await saved(at, 1);
    at.replace('state', 'two');
    at.marker();
    const second = await saved(at, 2);
    at.replace('state', 'three');
    at.marker();
    const third = await saved(at, 3);
    await at.checkpoints.prune([third, second]);
    expect(bucket.keys(`tasks/checkpoints/train.1/${own}/packs/`)).toHaveLength(3);
    expect(bucket.keys(`tasks/checkpoints/train.1/${own}/1.json`)).toEqual([]);
    for (const ref of [second, third]) await back(ref);
    // Uploads a deleted content again when the task needs it again.
    at.replace('state', 'one');
    at.marker();
    const again = await saved(at, 4);
    expect(contents((await back(again)).folder)).toEqual({ stays: 'stays', state: 'one' });
  });

  it('is complete after a late deletion', async () => {
    const late: (() => Promise<void>)[] = [];
    const transfer: Transfer = {
      ...bucket.transfer,
      remove: async (keys) => {
        late.push(() => bucket.transfer.remove(keys, new AbortController().signal));
        throw new Error('no answer');
      },
    };
    const at = place({ fencingToken: fencingToken(), transfer });
    const states = ['one', 'two', 'three', 'one', 'two'];
    const refs = [];
    for (const [index, state] of states.entries()) {
      at.replace('state', state);
      refs.push(await saved(at, index + 1));
      await at.checkpoints.prune(refs.slice(-2)).catch(() => {});
    }
    expect(late.length).toBeGreaterThan(2);
    for (const arrive of late) await arrive();
    for (const [index, ref] of refs.entries()) {
      if (index >= refs.length - 2) expect(contents((await back(ref)).folder)).toEqual({ state: states[index] });
    }
  });

  it('restores the latest saved state after any changes by the task', async () => {
    const edit = fc.record({
      path: fc.constantFrom('a', 'b', 'dir/a', 'dir/b', 'dir/sub/c'),
      content: fc.constantFrom('', 'x', 'y', 'longer text'),
      act: fc.constantFrom('write', 'replace', 'remove'),
    });
    await fc.assert(
      fc.asyncProperty(fc.array(fc.array(edit, { maxLength: 4 }), { minLength: 1, maxLength: 4 }), async (rounds) => {
        const at = place({ fencingToken: fencingToken() });
        let seq = 0;
        let last = null;
        for (const edits of rounds) {
          for (const { path, content, act } of edits) {
            if (act === 'remove') rmSync(join(at.folder, path), { force: true });
            else at[act as 'write' | 'replace'](path, content);
          }
          seq += 1;
          const before = last;
          last = await saved(at, seq);
          if (before !== null) await at.checkpoints.prune([last, before]);
        }
        if (last === null) return;
        expect(contents((await back(last)).folder)).toEqual(contents(at.folder));
      }),
      { numRuns: 12 },
    );
  });
});

describe('restore', () => {
  it('rejects changed contents of whole files, missing contents, and a missing manifest', async () => {
    const own = fencingToken();
    const at = place({ fencingToken: own });
    at.write('state', 'precious');
    const ref = await saved(at, 1);
    await storeAsWholeFiles(bucket.transfer, ref);
    const [content = ''] = bucket.keys(`tasks/checkpoints/train.1/${own}/files/`);
    const { signal } = new AbortController();
    await bucket.transfer.put(content, Buffer.from('precioux'), { signal });
    await expect(back(ref)).rejects.toThrow(Damaged);
    await bucket.transfer.remove([content], signal);
    await expect(back(ref)).rejects.toThrow(/does not exist/);
    await expect(back({ ...ref, seq: 2 })).rejects.toThrow(/belongs to/);
    await bucket.transfer.put(ref.manifest, Buffer.from('{'), { signal });
    await expect(back(ref)).rejects.toThrow(Damaged);
    await bucket.transfer.remove([ref.manifest], signal);
    await expect(back(ref)).rejects.toThrow(/does not exist/);
  });

  it('accepts a later run of the same task, and no other', async () => {
    const at = place({ fencingToken: fencingToken() });
    at.write('state', 'precious');
    const ref = await saved(at, 1);
    const next = await restored(bucket, ref, 'train.2');
    roots.push(next.root);
    expect(contents(next.folder)).toEqual(contents(at.folder));
    for (const other of ['train.0', 'other.2', 'train-x.2']) {
      await expect(restored(bucket, ref, other)).rejects.toThrow(/belongs to train.1/);
    }
  });

  it('never writes outside of its folder', async () => {
    const own = fencingToken();
    const at = place({ fencingToken: own });
    at.write('state', 'x');
    const ref = await saved(at, 1);
    const { signal } = new AbortController();
    const text = readFileSync(join(at.folder, 'state'), 'utf8');
    expect(text).toBe('x');
    for (const path of ['../out', '/etc/out', 'a/../../out', 'a\\b', '']) {
      const manifest = JSON.parse(
        Buffer.concat(await bucket.transfer.get({ bucket: BUCKET, key: ref.manifest }, null, 9_999, signal)).toString(),
      );
      manifest.files[0].path = path;
      await bucket.transfer.put(ref.manifest, Buffer.from(JSON.stringify(manifest)), { signal });
      await expect(back(ref)).rejects.toThrow(Damaged);
    }
  });
});

it('keeps the size of parts within the limits of S3', () => {
  expect(partBytes(17 * 1_048_576)).toBe(8 * 1_048_576);
  const huge = 5 * 1_024 ** 4;
  expect(Math.ceil(huge / partBytes(huge))).toBeLessThanOrEqual(10_000);
});
