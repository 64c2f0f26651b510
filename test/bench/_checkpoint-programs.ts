/** Runs Synkti, rclone, and restic against one MinIO, and measures each run from the outside. */
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transferProgram } from '@synkti/embedded/transfer-program';
import { build } from 'esbuild';
import { noCredentialChain, sdkSchemas } from '../../scripts/esbuild-plugins.ts';
import { AGENT_ENVIRONMENT, AGENT_FLAGS } from './_agent-unit.ts';
import type { ClientResult, Mode } from './_checkpoint-client.ts';
import { BUCKET, type Minio } from './_minio.ts';

export const PROGRAMS = ['synkti', 'rclone', 'restic'] as const;
export type Program = (typeof PROGRAMS)[number];

export interface Measurement {
  /** Both times include the start of the program, and all its child processes. */
  readonly cpuSeconds: number;
  readonly seconds: number;
  /** The size of the objects that the run has written. */
  readonly uploadedBytes: number;
  /** What Synkti reports about itself. */
  readonly own: ClientResult | null;
}

const RCLONE = `--transfers=16 --s3-upload-concurrency=8 --s3-chunk-size=16M --multi-thread-streams=8
  --s3-disable-checksum --ignore-checksum --s3-no-check-bucket --s3-provider=Minio --s3-env-auth --quiet`.split(/\s+/);

export async function bundleClient(): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [join(import.meta.dirname, '_checkpoint-client.ts')],
    bundle: true,
    minify: true,
    write: false,
    platform: 'node',
    // These two are the agent's settings in scripts/build.ts, which keep Node.js from loading the library of `fetch`.
    format: 'iife',
    supported: { 'dynamic-import': false },
    mainFields: ['module', 'main'],
    plugins: [sdkSchemas, noCredentialChain],
    banner: { js: "import{createRequire as __cr}from'node:module';const require=__cr(import.meta.url);" },
    define: { SYNKTI_TRANSFER_PROGRAM: JSON.stringify(await transferProgram()) },
  });
  return outputFiles[0]?.text ?? '';
}

/** The CPU time of the children of this process that have ended, in seconds. */
function cpuOfChildren(): number {
  const fields = readFileSync('/proc/self/stat', 'utf8').replace(/^.*\) /s, '');
  const [user = '', system = ''] = fields.split(' ').slice(13);
  return (Number(user) + Number(system)) / 100;
}

/** The size of the files in which MinIO keeps the objects that were written since a time. */
export function storedBytes({ folder }: Minio, sinceMs = 0): number {
  const entries = readdirSync(join(folder, 'objects', BUCKET), { recursive: true, withFileTypes: true });
  const files = entries
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => statSync(join(parentPath, name)));
  return files.reduce((sum, { size, mtimeMs }) => sum + (mtimeMs >= sinceMs ? size : 0), 0);
}

export class Programs {
  readonly minio: Minio;
  readonly #node: string;
  readonly #client: string;

  /** @param node the command for Node.js */
  constructor(minio: Minio, node: string, clientCode: string) {
    this.minio = minio;
    this.#node = node;
    this.#client = join(minio.folder, 'client.mjs');
    writeFileSync(this.#client, clientCode);
  }

  /**
   * Saves or restores a folder. An upload first empties the bucket.
   * @param options.cores limits the program to these cores
   */
  run(program: Program, mode: Mode, folder: string, options: { cores?: string; env?: object } = {}): Measurement {
    const { minio } = this;
    const env = {
      ...minio.environment,
      ...(program === 'synkti' && AGENT_ENVIRONMENT),
      RESTIC_REPOSITORY: `s3:${minio.endpoint}/${BUCKET}/restic`,
      ...options.env,
    };
    const execute = ([command = '', ...args]: readonly string[]): string =>
      execFileSync(command, args, { env, encoding: 'utf8', cwd: mode === 'restore' ? minio.folder : folder });
    if (mode === 'upload') minio.emptyBucket();
    if (mode === 'upload' && program === 'restic') execute(['restic', '--insecure-no-password', '--quiet', 'init']);
    const [startMs, cpuBefore] = [Date.now(), cpuOfChildren()];
    const limit = options.cores === undefined ? [] : ['taskset', '--cpu-list', options.cores];
    const printed = execute([...limit, ...this.#command(program, mode, folder)]);
    return {
      cpuSeconds: cpuOfChildren() - cpuBefore,
      seconds: (Date.now() - startMs) / 1_000,
      uploadedBytes: storedBytes(minio, startMs),
      own: program === 'synkti' ? JSON.parse(printed) : null,
    };
  }

  #command(program: Program, mode: Mode, folder: string): string[] {
    const { endpoint } = this.minio;
    const isRestore = mode === 'restore';
    if (program === 'synkti') {
      return [this.#node, ...AGENT_FLAGS, this.#client, mode, endpoint, BUCKET, folder, `${this.#client}.json`];
    }
    if (program === 'restic') {
      const action = isRestore ? ['restore', 'latest', '--target', folder] : ['backup', '.'];
      return ['restic', '--insecure-no-password', '--quiet', '--no-cache', ...action];
    }
    const paths = [folder, `:s3:${BUCKET}/rclone`];
    return ['rclone', 'copy', ...RCLONE, `--s3-endpoint=${endpoint}`, ...(isRestore ? paths.reverse() : paths)];
  }
}
