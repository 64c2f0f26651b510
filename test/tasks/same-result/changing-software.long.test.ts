/**
 * A task gives the result of a run that never moved, although its package index, its Git branch, or the tag of its image
 * changes meanwhile. This uses the real command line, uv, Git, and Docker. `.ci/release` runs it.
 */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createEngine } from '@synkti/agent/drivers/docker-engine';
import type { TasksHost } from '@synkti/agent/tasks/host';
import { wallMs } from '@synkti/core/time';
import { BUSYBOX, COMPARED_PROGRAMS } from '@synkti/testing/programs';
import { openRepositories } from '@synkti/testing/repositories';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Lab, openLab } from '../../edit-loop/lab.ts';

let lab: Lab;
let repositories: Awaited<ReturnType<typeof openRepositories>>;
let nodes: TasksHost[] = [];

const sh = (line: string) => promisify(execFile)('sh', ['-ec', line], { cwd: lab.directory });
const run = (id: string, ...words: string[]) => lab.synkti('run', '--id', id, '--workdir', 'job', ...words);
const shown = async (id: string) => JSON.parse((await lab.synkti('tasks', 'show', id, '--json')).out);
const lastLines = ({ err }: { readonly err: string }): string =>
  err.replace(/^.*\nResults: /s, '').replace(/\s+/g, ' ');

/** Interrupts the last node, and starts one with an empty disk. */
function replaceNode(): void {
  nodes.at(-1)?.push({ type: 'leaving', cause: 'interruption', deadlineMs: wallMs(Date.now() + 113_000) });
  const stateDir = join(lab.directory, `node-${nodes.length}`);
  nodes.push(lab.startNode(undefined, { stateDir, engine: () => createEngine(undefined, `test-${process.pid}`) }));
}

/** Counts the installations on the last node. */
function installations(): number {
  const cache = join(lab.directory, `node-${nodes.length - 1}`, 'data');
  return readdirSync(cache).filter((name) => existsSync(join(cache, name, 'installation.json'))).length;
}

/** The first execution waits for its interruption. */
const PROGRAM = `import os, sys, time, outer, inner
if "waits" in sys.argv and os.environ["SYNKTI_FENCING_TOKEN"] == "1":
    open(os.environ["LAB"] + "/" + os.environ["SYNKTI_TASK_ID"], "w"); time.sleep(3600)
print(outer.VERSION, inner.VERSION, file=open("versions", "w")); print(outer.VERSION, inner.VERSION)
sys.exit("fails" in sys.argv)`;

async function moved(id: string, change: () => unknown, ...flags: string[]) {
  await run(id, '--detach', ...flags, 'job.py', 'waits');
  await expect.poll(() => existsSync(join(lab.directory, id)), { timeout: 1_800_000 }).toBe(true);
  await change();
  replaceNode();
  return lab.synkti('run', '--attach', id);
}

describe('software that changes', {
  tags: ['compared-programs'],
  skip: COMPARED_PROGRAMS === null,
  timeout: 3_600_000,
}, () => {
  beforeEach(async () => {
    [lab, repositories] = [await openLab(), await openRepositories()];
    nodes = [];
    repositories.publish('outer', '1.0', ['inner']);
    repositories.publish('inner', '1.0');
    lab.write({ 'job.py': PROGRAM, 'requirements.txt': `--index-url ${repositories.index}\nouter\n` });
    replaceNode();
  });
  afterEach(async () => {
    await Promise.all(nodes.map((node) => node.close()));
    repositories.close();
    await lab.close();
  });

  it('keeps packages after a move and in a retry, and resolves them again for --continue', async () => {
    const first = await moved('a', () => repositories.publish('inner', '2.0'));
    expect(first.out, first.said).toBe('1.0 1.0\n');
    expect(await shown('a')).toMatchObject({ versions: { outer: '1.0', inner: '1.0' }, versionChanges: [] });

    // A new submission takes over the node's recent installation.
    expect(await run('b', 'job.py', 'fails')).toMatchObject({ code: 1, out: '1.0 1.0\n' });
    const fixed = await run('c', '--continue', 'b', 'job.py', 'fails');
    expect(fixed.out).toBe('1.0 2.0\n');
    expect(fixed.said).toContain('other versions than b, which it continues: inner 2.0 (was: 1.0).');
    const same = await run('d', '--continue', 'c', 'job.py');
    expect([same.out, installations(), (await shown('d')).versionChanges]).toEqual(['1.0 2.0\n', 2, []]);

    await lab.synkti('tasks', 'retry', 'b');
    expect((await lab.synkti('run', '--attach', 'b')).out).toBe('1.0 1.0\n');
  });

  it('keeps the packages of a sweep that is extended, and names a release that was deleted', async () => {
    await run('s', '--each', 'N=1', '--with', 'inner', 'job.py');
    repositories.publish('outer', '2.0', ['inner']);
    repositories.publish('inner', '2.0');
    replaceNode();
    await run('s', '--each', 'N=1,2', '--with', 'inner', 'job.py');
    expect((await shown('s-1')).versions).toMatchObject({ outer: '1.0', inner: '1.0' });

    repositories.withdraw('inner', '1.0');
    replaceNode();
    const change = 'since this work began: inner 2.0 (was: 1.0). The results may mix both.';
    expect(lastLines(await run('s', '--each', 'N=1,2,3', '--with', 'inner', 'job.py'))).toContain(change);
    for (const id of ['s', 's-2']) expect((await lab.synkti('tasks', 'show', id)).said).toContain(change);
    expect((await shown('s-2')).notes.join()).toContain(change);
  });

  it('keeps the commit of a branch, and the packages of its extra', async () => {
    const backend = (version: string): string => `import zipfile
def build_wheel(folder, *_, **__):
    with zipfile.ZipFile(folder + "/outer-1-py3-none-any.whl", "w") as wheel:
        wheel.writestr("outer.py", "VERSION = '${version}'")
        wheel.writestr("outer-1.dist-info/METADATA", "Metadata-Version: 2.1\\nName: outer\\nVersion: 1\\nProvides-Extra: more\\nRequires-Dist: inner; extra == 'more'\\n")
        wheel.writestr("outer-1.dist-info/WHEEL", "Wheel-Version: 1.0\\nRoot-Is-Purelib: true\\nTag: py3-none-any\\n")
        wheel.writestr("outer-1.dist-info/RECORD", "")
    return "outer-1-py3-none-any.whl"`;
    const commit = (version: string) => {
      const project = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n';
      lab.write({ 'backend.py': backend(version), 'pyproject.toml': project }, 'library');
      return sh('cd library; git init -qb main; git add .; git -c user.name=a -c user.email=a@b commit -qm a');
    };
    await commit('first');
    const line = `outer[more] @ git+file://localhost${lab.directory}/library@main`;
    lab.write({ 'requirements.txt': `--index-url ${repositories.index}\n${line}\n` });
    const ended = await moved('a', () => commit('second').then(() => repositories.publish('inner', '2.0')));
    expect(ended.out, ended.said).toBe('first 1.0\n');
    expect((await shown('a')).versions.outer).toMatch(/^git\+file:.*\/library@[\da-f]{40}$/);
  });

  it('names what has changed in a setup of the user', async () => {
    const setup = `pip install --quiet --index-url ${repositories.index} outer`;
    const ended = await moved('a', () => repositories.publish('inner', '2.0'), '--setup', setup);
    expect(lastLines(ended)).toMatch(/inner 2.0 \(was: 1.0\).*your own setup/);
  });

  it('keeps the digest of an image, and names one that was deleted', async () => {
    const folder = join(lab.directory, 'image');
    mkdirSync(folder);
    cpSync(BUSYBOX ?? '', join(folder, 'busybox'), { dereference: true });
    const { image } = repositories;
    const containers = async () => (await sh(`docker ps -aq --filter label=synkti.owner=test-${process.pid}`)).stdout;
    const forget = async (...images: string[]) => {
      // While a container exists, Docker keeps its image, and can pull it by its digest without the registry.
      await expect.poll(containers, { timeout: 60_000 }).toBe('');
      await sh(`docker rmi --force ${images.join(' ')} || true`);
    };
    const version = async (id: string, ...flags: string[]) => {
      const ran = await run(id, '--image', image, ...flags, '/busybox', 'sh', '-c', 'echo $VERSION; exit 1');
      return { ...ran, version: (await shown(id)).versions?.image };
    };
    const retried = async (id: string) => {
      await lab.synkti('tasks', 'retry', id);
      return lab.synkti('run', '--attach', id);
    };
    const first = repositories.push(folder, '1');
    expect(await version('a')).toMatchObject({ out: '1\n', version: first });
    const second = repositories.push(folder, '2');
    const fixed = await version('b', '--continue', 'a');
    expect(fixed).toMatchObject({ out: '2\n', said: expect.stringContaining(`image ${second} (was: ${first})`) });
    await forget(image, first, second);
    expect((await retried('a')).out).toBe('1\n');

    await forget(first);
    repositories.deleteImage(first);
    const changed = await retried('a');
    await forget(image, second);
    expect(changed).toMatchObject({ out: '2\n', said: expect.stringContaining(`image ${second} (was: ${first})`) });
  });
});
