/**
 * The bytes that two tasks of one project download on a node for the same model, with the real huggingface_hub and a Unix user
 * for each task. Limit: the second downloads under 1% of the first.
 *
 *     npm run bench -- model-cache --release 0.8.0 --model sentence-transformers/all-MiniLM-L6-v2
 *
 * It needs root, the `venv` module of /usr/bin/python3, and access to PyPI and Hugging Face.
 */
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { createBareNode, taskWith, uploadWorkdir } from '@synkti/agent/test/tasks/execution/bare-node';
import { openBucket } from '@synkti/agent/test/tasks/world';
import { OWN_FOLDER, START } from '@synkti/core/tasks/queue/files/run-layout';
import { withMetadata } from '@synkti/core/tasks/queue/metadata';
import { embeddedFile } from '@synkti/embedded';
import { releaseOf } from '@synkti/testing/releases';
import { buildSync } from 'esbuild';
import { withSources } from '../released/build.ts';
import { atMost } from './_limits.ts';

const LIMIT_PERCENT = 1;
const USERS = [70_330, 70_331];
const BARE_NODE = 'agent/test/tasks/execution/bare-node.ts';
const { values } = parseArgs({
  strict: false,
  options: {
    release: { type: 'string' },
    model: { type: 'string', default: 'sentence-transformers/all-MiniLM-L6-v2' },
  },
});

async function nodeOfRelease(version: string): Promise<typeof createBareNode> {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-bench-'));
  const outfile = join(folder, 'node.mjs');
  withSources(releaseOf(version).version, (cwd) => {
    cpSync(join(import.meta.dirname, '../..', BARE_NODE), join(cwd, BARE_NODE));
    const banner = { js: "import{createRequire as __cr}from'node:module';const require=__cr(import.meta.url);" };
    buildSync({ entryPoints: [join(cwd, BARE_NODE)], bundle: true, platform: 'node', format: 'esm', banner, outfile });
  });
  return (await import(outfile).finally(() => rmSync(folder, { recursive: true }))).createBareNode;
}

/** Returns the share of the second task in percent. */
async function measure(name: string, createNode: typeof createBareNode): Promise<number> {
  const bucket = await openBucket();
  // Xet has a client of its own, whose bytes the program could not count.
  const node = createNode(bucket, { users: USERS, environment: { PATH: '/usr/bin:/bin', HF_HUB_DISABLE_XET: '1' } });
  try {
    const files = await uploadWorkdir(bucket, {
      [START]: embeddedFile('run-start.sh'),
      [`${OWN_FOLDER}/environment.py`]: embeddedFile('run-environment.py'),
      [`${OWN_FOLDER}/cached_models.py`]: embeddedFile('run-cached-models.py'),
      [`${OWN_FOLDER}/project.sh`]: '',
      'load.py': readFileSync(join(import.meta.dirname, '_load-model.py'), 'utf8'),
    });
    const workdir = { ...files, setup: 'pip install huggingface_hub' };
    const work = { kind: 'process', command: ['sh', START, 'python', 'load.py', String(values.model)] } as const;
    const load = async (id: string): Promise<{ bytes: number; sha256: string; library: string }> => {
      const { exitCode, tail, problem } = await node.run(
        withMetadata(taskWith({ id, work, workdir }), { runPlace: { root: '/project' } }),
      );
      if (exitCode !== 0) throw new Error(`The task has failed: ${problem}\n${tail}`);
      return JSON.parse(tail.slice(tail.lastIndexOf('{')));
    };
    const [first, second] = [await load('first'), await load('second')];
    if (first.sha256 !== second.sha256) throw new Error('The second task has got other weights.');
    process.stdout.write(`${name}, huggingface_hub ${first.library}: ${first.bytes} bytes, and then ${second.bytes}\n`);
    return (100 * second.bytes) / first.bytes;
  } finally {
    await node.close();
    await bucket.close();
  }
}

if (process.platform !== 'linux' || process.getuid?.() !== 0) {
  process.stdout.write('Skipped, because only root on Linux can run tasks as other users.\n');
} else {
  if (values.release !== undefined) await measure(String(values.release), await nodeOfRelease(String(values.release)));
  const percent = await measure('This checkout', createBareNode);
  process.stdout.write(`The later task downloads ${percent.toFixed(2)}% ${atMost(percent, LIMIT_PERCENT, '%')}\n`);
}
