import { type SpawnSyncReturns, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { UserError } from '@synkti/core/text/user-error';
import { findEngine } from '@synkti/local-cluster';

export { findEngine };

/**
 * Checks the engine, and builds or pulls images that it lacks.
 *
 * @param report prints one line
 * @param assetsDir folder that cdk synth wrote, or null
 * @throws UserError
 */
export function prepareImages(
  images: Iterable<string>,
  report: (text: string) => void,
  assetsDir: string | null = null,
): void {
  const found = docker('version');
  if (found.status !== 0 || findEngine() === undefined) {
    const why = found.status === 0 ? 'the current engine is on another computer' : problemOf(found);
    throw new UserError(`Cannot run containers: ${why}. Start Docker on this computer, or leave out --docker.`);
  }
  for (const image of new Set(images)) {
    if (docker('image', 'inspect', image).status === 0) continue;
    const build = assetsDir === null ? null : buildOptions(image, assetsDir);
    if (build !== null) {
      report(`Building ${image}`);
      const built = docker('build', '--quiet', '--tag', image, ...build);
      if (built.status === 0) continue;
      throw new UserError(`Cannot build the image in ${build.at(-1)}: ${problemOf(built)}`);
    }
    report(`Pulling ${image}`);
    const pulled = docker('pull', '--quiet', image);
    if (pulled.status === 0) continue;
    throw new UserError(
      `Cannot pull the image ${image}: ${problemOf(pulled)}. Build it with \`docker build --tag ${image} .\`, log in to its registry with \`docker login\`, or leave out --docker to use stubs.`,
    );
  }
}

interface ImageAsset {
  readonly source: {
    readonly directory?: string;
    readonly dockerFile?: string;
    readonly dockerBuildTarget?: string;
    readonly dockerBuildArgs?: Readonly<Record<string, string>>;
  };
  readonly destinations: Readonly<Record<string, { readonly imageTag: string }>>;
}

/** Returns the options of `docker build` for an image of the app. Null: the app does not build it. */
function buildOptions(image: string, assetsDir: string): string[] | null {
  for (const name of readdirSync(assetsDir).filter((file) => file.endsWith('.assets.json'))) {
    const { dockerImages = {} } = JSON.parse(readFileSync(join(assetsDir, name), 'utf8')) as {
      readonly dockerImages?: Readonly<Record<string, ImageAsset>>;
    };
    for (const { source, destinations } of Object.values(dockerImages)) {
      const { directory, dockerFile, dockerBuildTarget, dockerBuildArgs = {} } = source;
      if (directory === undefined || !Object.values(destinations).some((one) => image.endsWith(`:${one.imageTag}`)))
        continue;
      const folder = resolve(assetsDir, directory);
      return [
        ...(dockerFile === undefined ? [] : ['--file', join(folder, dockerFile)]),
        ...(dockerBuildTarget === undefined ? [] : ['--target', dockerBuildTarget]),
        ...Object.entries(dockerBuildArgs).flatMap(([key, value]) => ['--build-arg', `${key}=${value}`]),
        folder,
      ];
    }
  }
  return null;
}

/**
 * Returns an image in which a program for Node.js has the same path as on this computer. It contains the files of this
 * computer, so that no registry is necessary. @throws UserError
 */
export function imageOf(program: string): string {
  if (process.platform !== 'linux')
    throw new UserError('Cannot run the example tasks in containers on this system. Use --task-file with your images.');
  const listed = spawnSync('ldd', [process.execPath], { encoding: 'utf8' }).stdout ?? '';
  const libraries = [...listed.matchAll(/(\/\S+) \(0x/g)].map(([, path]) => path ?? '');
  const files = [process.execPath, program, ...libraries];
  const digest = createHash('sha256').update(readFileSync(program)).update(files.join()).update(process.version);
  const image = `synkti-example-task:${digest.digest('hex').slice(0, 16)}`;
  if (docker('image', 'inspect', image).status === 0) return image;
  const { stdout: input } = spawnSync('tar', ['-ch', ...files], { maxBuffer: 2 ** 30 });
  // The image lacks the loader's cache, which finds libraries outside the standard folders.
  const search = `ENV LD_LIBRARY_PATH="${[...new Set(libraries.map((path) => dirname(path)))].join(':')}"`;
  const made = spawnSync('docker', ['import', '--change', search, '-', image], { input });
  if (made.status !== 0) throw new UserError(`Cannot create the image of the example tasks: ${made.stderr}`);
  return image;
}

const docker = (...args: readonly string[]): SpawnSyncReturns<string> =>
  spawnSync('docker', args, { encoding: 'utf8' });

/** The last line of the error message, without its prefix. */
const problemOf = ({ stderr, error }: SpawnSyncReturns<string>): string =>
  error?.message ??
  (stderr.trim().split('\n').at(-1) ?? '').replace(/^(ERROR: |Error response from daemon: )+|\.$/gi, '');
