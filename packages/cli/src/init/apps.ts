/** The apps that `synkti init` writes. Their sources are in examples/init/, and the tutorials show the same files. */
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';

export type AppKind = 'tasks' | 'gpu-tasks' | 'service';

export interface AppFile {
  readonly path: string;
  readonly text: string;
  /** What the file is for, in a few words. */
  readonly purpose: string;
}

export interface App {
  readonly cluster: string;
  readonly files: readonly AppFile[];
  /** The commands of the scripts, by their names. */
  readonly scripts: Readonly<Record<'rehearse' | 'deploy' | 'destroy', string>>;
  /** The command that gives the first result after the deployment. */
  readonly firstUse: readonly [command: string, comment?: string];
  /** This names the account and the Region, if `up` has deployed the cluster. */
  readonly deployedIn?: string;
  /** These assignments lead the next commands to that cluster. Unlike flags, they reach all programs of a script. */
  readonly variables?: readonly string[];
}

const NAME_LINE = /^const name = '(.*)';$/m;

/**
 * Derives the name of a cluster from a folder, so that two projects in one account do not deploy over each other. A name
 * that cannot keep all letters and digits of the folder ends with a hash of them.
 */
function clusterNameOf(folder: string, fallback: string): string {
  const letters = basename(folder).normalize('NFD').replace(/\p{M}/gu, '').toLowerCase();
  const words = (letters.match(/[\p{L}\p{N}]+/gu) ?? []).join('-');
  if (/^[a-z][a-z0-9-]{0,23}$/.test(words)) return words;
  const usable = words.replace(/[^a-z0-9]+/g, '-').replace(/^[^a-z]+/, '');
  const start = usable.slice(0, 19).replace(/-$/, '') || fallback;
  return `${start}-${createHash('sha256').update(letters).digest('hex').slice(0, 4)}`;
}

/** @param root the folder of Synkti's package */
export function appOf(kind: AppKind, folder: string, root: string): App {
  const read = (path: string): string => readFileSync(join(root, 'examples/init', path), 'utf8');
  const copy = (path: string, purpose: string): AppFile => ({ path, text: read(path), purpose });
  const source = read(`${kind}.ts`);
  const cluster = clusterNameOf(folder, NAME_LINE.exec(source)?.[1] ?? kind);
  const common: AppFile[] = [
    { path: 'app.ts', text: source.replace(NAME_LINE, `const name = '${cluster}';`), purpose: 'the cluster' },
    { path: 'cdk.json', text: '{\n  "app": "npx tsx app.ts"\n}\n', purpose: 'tells the CDK how to run app.ts' },
    copy('deploy.mjs', 'checks your account, and deploys'),
  ];
  const scripts = { rehearse: 'synkti rehearse --app', deploy: 'node deploy.mjs', destroy: 'synkti cdk-destroy' };
  if (kind === 'service') {
    const files = [...common, copy('server/server.mjs', 'a sample web server')];
    return { cluster, files, scripts, firstUse: ['curl URL', 'the deployment prints the URL'] };
  }
  const hasGpu = kind === 'gpu-tasks';
  const task = { id: 'train', ...(hasGpu ? { gpus: 1 } : {}), workdir: 'job', checkpoint: 'ckpt', output: 'model' };
  const line = JSON.stringify({ ...task, command: ['python3', 'train.py'] });
  return {
    cluster,
    files: [
      ...common,
      copy('job/train.py', 'a sample program that continues from checkpoints'),
      { path: 'tasks.jsonl', text: `${line}\n`, purpose: 'the task of the rehearsal' },
    ],
    scripts: { ...scripts, rehearse: `${scripts.rehearse} --task-file tasks.jsonl --same-result` },
    firstUse: [
      `npx synkti submit ${hasGpu ? '--gpus 1 ' : ''}--workdir job --checkpoint ckpt --output model \\\n    --wait -- python3 train.py`,
    ],
  };
}
